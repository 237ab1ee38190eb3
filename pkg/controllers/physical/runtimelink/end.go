package runtimelink

import (
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// A Unit can be deleted while its equipment runs. No controller then sets its desired state any longer, so the session sends the state
// Aborting by itself. The runtime then writes its safe values.
//
// The session knows three desired states, and each may be nil:
//   - s.desired is the one that the controller wants to send now. It may be that of a new Unit with the same name.
//   - s.lastDesired is the last one that the controller has set for this pod's Unit. It outlasts the deletion.
//   - s.reported.Desired is the last one that the runtime has accepted.

// end makes the runtime of a deleted Unit abort, and so write its safe values. The caller repeats the call until it returns true, which
// means that the pod may be deleted: the Unit was at rest, the equipment is in its safe state, or runtimeapi.EndLimit has passed.
func (s *session) end() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.deletedAt.IsZero() {
		s.deletedAt = s.clock.Now()
	}
	if s.abortingSince.IsZero() {
		if s.atRest() {
			return true
		}
		if s.lastDesired == nil && s.lastReportedAt.IsZero() {
			// The server has restarted, and knows nothing about the deleted Unit. Wait for the first reported state, because a Unit that
			// was Idle must not get safe values.
			return s.clock.Since(s.deletedAt) >= runtimeapi.EndLimit
		}
		s.beginAbort()
	}
	hasAborted := s.acceptedAbort() && s.reported.Applied && s.reported.AtGoal()
	return hasAborted || s.clock.Since(s.abortingSince) >= runtimeapi.EndLimit
}

// beginAbort cancels the request that is under way, and makes the session send Aborting from now on. The caller holds mu.
func (s *session) beginAbort() {
	s.abortingSince = s.clock.Now()
	if s.interrupt != nil {
		s.interrupt()
	}
	s.wake()
}

// acceptedAbort reports whether the runtime of a deleted Unit has accepted Aborting, which is its last state. The caller holds mu.
func (s *session) acceptedAbort() bool {
	accepted := s.reported.Desired
	return !s.abortingSince.IsZero() && accepted != nil && accepted.State == isa88.Aborting
}

// atRest reports whether the deleted Unit is known to have been Idle, Complete, Stopped or Aborted, so that there is nothing to abort. In
// this function, "active" means any other state. The caller holds mu.
func (s *session) atRest() bool {
	accepted := s.reported.Desired
	reportedActive := accepted != nil && isa88.Active(accepted.State)
	desiredActive := s.desired != nil && s.desired.UID == string(s.pod.unitUID) && isa88.Active(s.desired.State)
	if reportedActive || desiredActive {
		return false
	}
	// An old reported state is not enough: an unresponsive runtime may have accepted a later desired state.
	recentlyReported := accepted != nil && s.clock.Since(s.lastReportedAt) <= responseTimeout
	wasIdle := s.lastDesired != nil && s.lastDesired.State == isa88.Idle
	return wasIdle || recentlyReported
}

// abortingState builds the desired state Aborting for a deleted Unit, which no controller handles any longer. The caller holds mu.
//
// The other fields, such as the active runtime, must stay as they were. They are copied first from the state that the runtime has accepted,
// and then from the controller's last state, which may be newer. The revision is higher than both, because the runtime refuses an old
// revision.
func (s *session) abortingState() *runtimeapi.DesiredState {
	desired := &runtimeapi.DesiredState{UID: string(s.pod.unitUID), State: isa88.Aborting, Deleted: true}
	continueFrom := func(before *runtimeapi.DesiredState) {
		desired.ActiveRuntime = before.ActiveRuntime
		desired.Phase = before.Phase
		desired.Skipped = before.Skipped
		desired.Run = before.Run
		desired.FailedStop = before.FailedStop
		desired.Revision = max(desired.Revision, before.Revision+1)
	}
	if accepted := s.reported.Desired; accepted != nil {
		continueFrom(accepted)
		if accepted.State == isa88.Aborting {
			// The runtime already aborts, so only repeat its state. Otherwise the revision would grow with each request.
			desired.Revision = accepted.Revision
			return desired
		}
	}
	if s.lastDesired != nil {
		continueFrom(s.lastDesired)
	}
	return desired
}
