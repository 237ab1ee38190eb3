package v1alpha1

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// DefaultSafeWithin is the time for spec.safeWithin of a Unit that sets none.
const DefaultSafeWithin = 10 * time.Second

// Objects of a hold's cause that have no name of their own.
const (
	// ObjectCompleteWhen: the tag of completeWhen has no good value. No interlock can have this name.
	ObjectCompleteWhen = "completeWhen"
	// ObjectRuntime: the runtime is lost, or had to end before a standby runtime took over.
	ObjectRuntime = "runtime"
	// ObjectSupervision: the server and the runtime were lost at the same time, as in a power cut.
	ObjectSupervision = "supervision"
	// ObjectOutputs: a previous runtime seems to have stopped the equipment.
	ObjectOutputs = "outputs"
	// ObjectHoldPlan: an edit takes an output away from the Unit.
	ObjectHoldPlan = "holdPlan"
	// ObjectStore: the store was restored from a snapshot.
	ObjectStore = "store"
)

// SequenceNames returns the names of all sequences.
func SequenceNames() []SequenceName {
	return []SequenceName{SequenceStart, SequenceHold, SequenceRestart, SequenceStop, SequenceAbort, SequenceComplete, SequenceReset}
}

// Sequence returns the sequence that runs in a state, or "".
func (s UnitState) Sequence() SequenceName {
	switch s {
	case UnitStarting:
		return SequenceStart
	case UnitHolding:
		return SequenceHold
	case UnitRestarting:
		return SequenceRestart
	case UnitStopping:
		return SequenceStop
	case UnitAborting:
		return SequenceAbort
	case UnitCompleting:
		return SequenceComplete
	case UnitResetting:
		return SequenceReset
	default:
		return ""
	}
}

// EndsWithHoldValues reports whether hold values follow the sequence.
func (n SequenceName) EndsWithHoldValues() bool {
	return n == SequenceHold || n == SequenceStop || n == SequenceAbort || n == SequenceComplete
}

// Steps returns the steps of a sequence. s may be nil.
func (s *Sequences) Steps(name SequenceName) []Step {
	if s == nil {
		return nil
	}
	switch name {
	case SequenceStart:
		return s.Start
	case SequenceHold:
		return s.Hold
	case SequenceRestart:
		return s.Restart
	case SequenceStop:
		return s.Stop
	case SequenceAbort:
		return s.Abort
	case SequenceComplete:
		return s.Complete
	case SequenceReset:
		return s.ResetSteps
	default:
		return nil
	}
}

// TotalWait returns the sum of the waits and timeouts of a sequence. s may be nil.
func (s *Sequences) TotalWait(name SequenceName) time.Duration {
	var total time.Duration
	for _, step := range s.Steps(name) {
		if step.Wait != nil {
			total += step.Wait.Duration
		}
		if step.Until != nil && step.Until.Timeout != nil {
			total += step.Until.Timeout.Duration
		}
	}
	return total
}

// Describe returns a text such as "wait until dosing/flow is below 1, at most 5s".
func (s *Step) Describe() string {
	switch {
	case s.Write != nil:
		return fmt.Sprintf("write %s to %s", s.Write.Value, s.Write.Tag)
	case s.Wait != nil:
		return fmt.Sprintf("wait %s", s.Wait.Duration)
	case s.Until != nil && s.Until.Timeout != nil:
		return fmt.Sprintf("wait until %s, at most %s", s.Until.Describe(), s.Until.Timeout.Duration)
	default:
		return "invalid step"
	}
}

// Describe returns a text such as "tank/level is above 90 for 2s".
func (c *TagCondition) Describe() string { return c.Tag + " is " + c.Comparison() }

// Comparison returns a text such as "above 90 for 2s".
func (c *TagCondition) Comparison() string {
	var text string
	switch {
	case c.UnchangedFor != nil:
		text = "unchanged"
	case c.Above != nil:
		text = "above " + strconv.FormatFloat(*c.Above, 'f', -1, 64)
	case c.Below != nil:
		text = "below " + strconv.FormatFloat(*c.Below, 'f', -1, 64)
	default:
		text = strings.Join(c.In, " or ")
	}
	if delay := c.Delay(); delay > 0 {
		text += " for " + delay.String()
	}
	return text
}

// Delay returns how long the comparison must be true.
func (c *TagCondition) Delay() time.Duration {
	switch {
	case c.UnchangedFor != nil:
		return c.UnchangedFor.Duration
	case c.For != nil:
		return c.For.Duration
	default:
		return 0
	}
}

// BypassedAt reports whether the interlock is bypassed at the given time.
func (i *Interlock) BypassedAt(now time.Time) bool {
	return i.Bypass != nil && now.Before(i.Bypass.Until.Time)
}

// Describe returns a text such as "hold sequence, step 2 of 3: wait 2s".
func (s *SequenceStatus) Describe() string {
	switch {
	case s.Phase == SequenceDone:
		return fmt.Sprintf("%s sequence done", s.Name)
	case s.Phase == SequenceFailed && s.Step == 0:
		return fmt.Sprintf("%s sequence failed: %s", s.Name, s.Message)
	case s.Phase == SequenceFailed:
		return fmt.Sprintf("%s sequence failed at step %d of %d: %s", s.Name, s.Step, s.Steps, s.Message)
	default:
		return fmt.Sprintf("%s sequence, step %d of %d: %s", s.Name, s.Step, s.Steps, s.Message)
	}
}
