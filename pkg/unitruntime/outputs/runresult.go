package outputs

import (
	"cmp"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// runResult follows one run until its result is recorded. STOP, ABORT or a completion sets outcome. The end of that sequence sets
// stoppedAt, and the result is then pending. When the equipment is at rest, the result is recorded. A new run resets all fields.
type runResult struct {
	runID string
	// outcome is Complete, Stopped or Aborted. It is empty while the run can continue, which includes Held.
	outcome isa88.State
	// why is the reason for the outcome, as the journal shows it.
	why string
	// outcomeFinal is true once the server has stored the outcome. Until then, a later command such as ABORT can replace it.
	outcomeFinal bool
	// stoppedAt is when the last sequence of the run ended. It is zero before that, and in a runtime that is not the active one.
	stoppedAt time.Time
	// recorded prevents a second result for the same run.
	recorded bool
}

// follow updates the result after a change of the mode.
func (r *runResult) follow(m *mode, now time.Time) {
	if id := m.run().ID; id != r.runID {
		*r = runResult{runID: id}
	}
	if r.runID == "" {
		return
	}
	if !r.outcomeFinal {
		r.setOutcome(m)
		r.outcomeFinal = m.Desired.RunFinished
	}
	sequenceEnded := r.outcome != "" && !m.unfinished()
	if sequenceEnded && m.inCharge() {
		r.stoppedAt = cmp.Or(r.stoppedAt, now)
	} else {
		r.stoppedAt = time.Time{}
	}
}

func (r *runResult) setOutcome(m *mode) {
	switch m.goal {
	case v1alpha1.SequenceStop:
		r.outcome = isa88.Stopped
		r.why = "STOP command"
	case v1alpha1.SequenceAbort:
		r.outcome = isa88.Aborted
		r.why = "ABORT command"
	case v1alpha1.SequenceComplete:
		r.outcome = isa88.Complete
		if m.Decision != nil {
			r.why = "completeWhen: " + m.Decision.Completion
		}
	default:
		r.outcome = ""
		r.why = ""
	}
}

// pending reports whether the result only waits for the equipment to come to rest.
func (r *runResult) pending() bool { return !r.stoppedAt.IsZero() && !r.recorded }
