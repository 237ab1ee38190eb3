package outputs

import (
	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/conditions"
)

// failoverCheck detects that a previous runtime has stopped the equipment without reaching the server. The Unit would then stay Running
// with stopped equipment. The sign is that safeWhen is unexpectedly true at a failover.
type failoverCheck struct {
	// pending is true while a standstill could be the work of the previous runtime. It is set during a failover, and cleared by the first
	// conclusive reading of safeWhen after the failover.
	pending bool
	// expected is true if a standstill needs no explanation: this runtime has already seen it, or the run has not moved the equipment yet.
	expected bool
}

// observe reports whether the equipment seems to have been stopped by another runtime.
func (s *failoverCheck) observe(m *mode, feedback []conditions.Feedback) (stopped bool) {
	failover := m.Desired.Phase == runtimeapi.PhaseFailover
	s.pending = s.pending || failover
	shown := summarize(feedback)
	switch {
	case m.observedState() != isa88.Running || m.Desired.Manual() != nil:
		// A standstill is normal outside an automatic run.
		s.expected = true
	case shown.contradiction != nil:
		// The equipment moves, so a later standstill needs an explanation.
		s.expected = false
	case len(feedback) == 0 || !shown.met:
		// safeWhen shows neither a movement nor a standstill. Keep the check pending.
		return false
	default:
		// The equipment is at standstill. Suspect the previous runtime only if the Unit has stop commands that it could have sent.
		surprising := s.pending && !s.expected
		stopped = surprising && len(m.commandedDevices(v1alpha1.SequenceHold)) > 0
		s.expected = true
	}
	// This observation was conclusive. Keep checking only while the failover lasts, because the previous runtime may still act.
	s.pending = failover
	return stopped
}
