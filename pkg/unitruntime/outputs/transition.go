package outputs

import (
	"maps"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
)

// transition is one change of the mode. Its predicates name the events that a change can contain.
type transition struct {
	before, after *mode
	now           time.Time
}

// becameActive reports whether this runtime has just become the active one with a config. After a restart of the process, the desired
// state that names it may come from the state file.
func (t transition) becameActive() bool { return t.after.inCharge() && !t.before.inCharge() }

// tookOver is like becameActive, but the desired state must come from the server.
func (t transition) tookOver() bool {
	confirmed := func(m *mode) bool { return m.inCharge() && m.FromServer }
	return confirmed(t.after) && !confirmed(t.before)
}

func (t transition) reconfigured() bool { return t.after.plan != t.before.plan }

// holdPlanChanged reports whether a hold now does something else: its settings were edited, or the server excludes other tags from it.
func (t transition) holdPlanChanged() bool {
	return t.after.config.HoldPlan != t.before.config.HoldPlan || !maps.Equal(t.after.skipped, t.before.skipped)
}

// writesChanged reports whether the server's list of the last written values has changed.
func (t transition) writesChanged() bool {
	return t.before.Desired == nil || !slices.Equal(t.after.Desired.Written, t.before.Desired.Written)
}

func (t transition) leftIdle() bool {
	return t.before.phase() == schedule.PhaseIdle && t.after.phase() != schedule.PhaseIdle
}

func (t transition) epochEnded() bool { return t.after.epoch != t.before.epoch }

// holdStepsEnded reports whether the hold sequence has ended while STOP was waiting for it.
func (t transition) holdStepsEnded() bool {
	// One sequence is due while another executes only if STOP has arrived during the steps of a hold.
	stopWaited := t.before.due && t.before.executes()
	if !stopWaited || t.after.goal != t.before.goal {
		return false
	}
	return t.epochEnded()
}

// keepsSafeValues reports whether the safe values must be enforced even during a hold, stop or abort sequence. That is so if an earlier
// such sequence has ended, as with ABORT in Held. The second sequence must not suspend or delay the safe values that follow the first.
func (t transition) keepsSafeValues() bool {
	if !t.after.goal.Stops() || t.after.SteppedDown {
		return false
	}
	return t.before.enforced || t.holdStepsEnded()
}

func (t transition) safeValuesBegan() bool { return t.after.enforced && !t.before.enforced }
