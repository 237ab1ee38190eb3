package outputs

import (
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stop"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// unitStop is what the runtime knows about the safe state of its Unit.
//
// When the stop sequence has ended, attempt is set. Each call of assessStop then collects new inputs, advances state, and derives due,
// equipment and report. If the equipment keeps moving, failed is set and stays until CLEAR. After CLEAR, provingSince and proven follow
// whether the equipment stays safe.
type unitStop struct {
	// attempt tracks the stop commands and the time to stop. It is nil unless the run and its last sequence have ended.
	attempt *stop.Attempt
	// command is the ID of the user's last command when the attempt began. Another ID in the desired state begins a new attempt.
	command string
	// equipment is the result for the Unit's status. It is nil if no stop is required, or if the safe state consists only of safe values.
	equipment *runtimeapi.Equipment
	// due has the names of the IOModules whose stop commands must be sent now.
	due map[string]bool
	// state is the state machine that decides whether the stop is confirmed, overdue or failed.
	state stopstate.Machine
	// inputs are the observations that state has received last.
	inputs stopstate.Inputs
	// report is the summary of state and inputs for the server.
	report runtimeapi.Stop
	// movedAt is the time of the last reading that has shown a movement after a standstill, or zero.
	movedAt time.Time
	// holdPlan is the digest of the stop's settings at the last assessment. An edit of these settings invalidates a confirmed stop.
	holdPlan string
	// exempt has the devices that were out of service at the last assessment, and the tags that were bypassed. The return of one of them
	// invalidates a confirmed stop, because the confirmation did not cover it.
	exempt []string
	// previousDeadline is the end of the time to stop that a previous runtime has begun, or zero.
	previousDeadline time.Time
	// readback is the time that the devices have to show their safe values.
	readback safevalue.Wait
	// failed describes why the stop has failed. It is nil unless state is in the phase stopstate.Failed.
	failed *v1alpha1.FailedStop
	// proven is the ID of a cleared failure, once the equipment has been safe for a whole time to stop since CLEAR. Otherwise it is "".
	proven string
	// provingSince is the beginning of that safe period, or zero.
	provingSince time.Time
	// failoverCheck detects after a failover that the previous runtime has stopped the equipment without informing the server.
	failoverCheck failoverCheck
}

// deadline returns the end of the time to stop, or zero if that time has not begun. After a takeover, the equipment keeps the time
// that it had left under the previous runtime.
func (s *unitStop) deadline(m *mode) time.Time {
	deadline := s.attempt.Deadline(m.config.Logic.TimeToStop())
	if deadline.IsZero() {
		return deadline
	}
	return times.Later(deadline, s.previousDeadline)
}

// isOverdue reports whether the deadline has passed at the given time.
func (s *unitStop) isOverdue(m *mode, at time.Time) bool {
	deadline := s.deadline(m)
	return !deadline.IsZero() && !at.Before(deadline)
}

// stopCheck is the state of safeWhen, the stop commands and the pulses at one moment.
type stopCheck struct {
	safeWhenCheck
	// pulses are the open pulses of the devices in service.
	pulses []*schedule.Pulse
	// failures has a message for each stop command or end of a pulse that a device refuses or ignores.
	failures []string
}

// fails reports whether safeWhen is not true, or a device does not take a write.
func (c stopCheck) fails() bool { return !c.met || len(c.failures) > 0 }

func (s *unitStop) isLatched(id string) bool { return s.failed != nil && s.failed.ID == id }

// adopt takes over a failed stop that the server or the state file has stored. stored may be nil.
func (s *unitStop) adopt(stored *v1alpha1.FailedStop) {
	if !stored.Latched() || s.isLatched(stored.ID) {
		return
	}
	s.failed = &v1alpha1.FailedStop{ID: stored.ID, Tag: stored.Tag, Message: stored.Message}
	s.state = stopstate.NewFailed()
}

// atStandstill reports whether the equipment is known to stand still. It also uses the last readings, because the phase of a failed stop
// does not change when the movement ends.
func (s *unitStop) atStandstill() bool {
	return s.state.Phase() == stopstate.Confirmed || s.inputs.Motion == stopstate.MotionEnded
}
