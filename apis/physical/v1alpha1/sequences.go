package v1alpha1

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"k8s.io/utils/ptr"
)

// DefaultSafeWithin is the time for spec.safeWithin of a Unit that sets none.
const DefaultSafeWithin = 10 * time.Second

// DefaultManualFor is the length of a manual run whose command sets none.
const DefaultManualFor = 15 * time.Minute

// Objects of a hold's cause that have no name of their own.
const (
	// ObjectCompleteWhen: the cause concerns completeWhen. No interlock can have this name.
	ObjectCompleteWhen = "completeWhen"
	// ObjectUntil: the time of a manual run is over.
	ObjectUntil = "until"
	// ObjectRuntime: the runtime is lost, or had to end before a standby runtime took over.
	ObjectRuntime = "runtime"
	// ObjectSupervision: the server and the runtime were lost at the same time, as in a power cut.
	ObjectSupervision = "supervision"
	// ObjectOutputs: a previous runtime seems to have stopped the equipment, or a stop failed just before a start.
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
	return n.Stops() || n == SequenceComplete
}

// Stops reports whether the sequence is hold, stop or abort. These start nothing, so any runtime may repeat them.
func (n SequenceName) Stops() bool {
	return slices.Contains([]SequenceName{SequenceHold, SequenceStop, SequenceAbort}, n)
}

// Steps returns the steps that run for a sequence before the hold values: a missing hold or complete uses stop. s may be nil.
func (s *Sequences) Steps(name SequenceName) []Step {
	steps := s.Declared(name)
	defaultsToStop := name == SequenceHold || name == SequenceComplete
	if len(steps) == 0 && defaultsToStop {
		return s.Declared(SequenceStop)
	}
	return steps
}

// StopSteps returns the steps that are repeated until the equipment has stopped, after a sequence that ends with hold values.
func (s *Sequences) StopSteps(name SequenceName) []Step {
	if steps := s.Declared(name); len(steps) > 0 && name.Stops() {
		return steps
	}
	return s.Declared(SequenceStop)
}

// Declared returns the field of a sequence. s may be nil.
func (s *Sequences) Declared(name SequenceName) []Step {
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
	case s.Write != nil && s.Write.ValueParameter != "":
		return fmt.Sprintf("write parameter %s to %s", s.Write.ValueParameter, s.Write.Tag)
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

// Comparisons returns the condition's own comparison, and those in its field "and".
func (c *TagCondition) Comparisons() []TagComparison {
	own := TagComparison{
		Tag: c.Tag, In: c.In, Above: c.Above, Below: c.Below,
		AboveParameter: c.AboveParameter, BelowParameter: c.BelowParameter, AboveTag: c.AboveTag, BelowTag: c.BelowTag,
	}
	return append([]TagComparison{own}, c.And...)
}

// Describe returns a text such as "tank/level is above 90 for 2s".
func (c *TagCondition) Describe() string { return c.Tag + " is " + c.Comparison() }

// Describe returns a text such as "dosing/dosed has counted at least parameter size (Batch)".
func (c *CompleteWhen) Describe() string {
	if c.Counter == "" {
		return c.TagCondition.Describe()
	}
	return fmt.Sprintf("%s has counted at least %s (%s)", c.Tag, strings.TrimPrefix(c.Comparison(), "above "), c.Counter)
}

// Comparison returns a text such as "below 1 and dosing/pump-running is true for 3s".
func (c *TagCondition) Comparison() string {
	text := c.Comparisons()[0].Describe()
	for _, other := range c.And {
		text += " and " + other.Tag + " is " + other.Describe()
	}
	if delay := c.Delay(); delay > 0 {
		text += " for " + delay.String()
	}
	return text
}

// Delay returns how long the comparisons must be true.
func (c *TagCondition) Delay() time.Duration {
	if c.For == nil {
		return 0
	}
	return c.For.Duration
}

// Parameter returns the name of the parameter that is the limit, or "".
func (c TagComparison) Parameter() string { return cmp.Or(c.AboveParameter, c.BelowParameter) }

// LimitTag returns the tag that is the limit, or "".
func (c TagComparison) LimitTag() string { return cmp.Or(c.AboveTag, c.BelowTag) }

// IsAbove reports whether the value must be greater than a limit.
func (c TagComparison) IsAbove() bool {
	aboveVariable := c.AboveParameter != "" || c.AboveTag != ""
	return c.Above != nil || aboveVariable
}

// Describe returns a text such as "above 90" or "below parameter size".
func (c TagComparison) Describe() string {
	side := "below "
	if c.IsAbove() {
		side = "above "
	}
	switch limit := cmp.Or(c.Above, c.Below); {
	case limit != nil:
		return side + FormatNumber(*limit)
	case c.Parameter() != "":
		return side + "parameter " + c.Parameter()
	case c.LimitTag() != "":
		return side + c.LimitTag()
	default:
		return strings.Join(c.In, " or ")
	}
}

// FormatNumber returns a limit or the value of a parameter as text.
func FormatNumber(number float64) string { return strconv.FormatFloat(number, 'f', -1, 64) }

// RoleOf returns the role of a tag: the declared one, or Output if it has a hold value.
func RoleOf(declared TagRole, holdValue *string) TagRole {
	if declared == "" && holdValue != nil {
		return TagRoleOutput
	}
	return declared
}

// ParameterValues returns the value of each declared parameter: the last one in the lists that names it, or its default.
func ParameterValues(declared []UnitParameter, lists ...[]ParameterValue) []ParameterValue {
	var values []ParameterValue
	for _, parameter := range declared {
		value := ParameterValue{Name: parameter.Name, Value: ptr.Deref(parameter.Default, 0)}
		for _, set := range slices.Concat(lists...) {
			if set.Name == parameter.Name {
				value = set
			}
		}
		values = append(values, value)
	}
	return values
}

// Latched reports whether the stop has failed, and no user has sent CLEAR since. f may be nil.
func (f *FailedStop) Latched() bool { return f != nil && f.ClearedAt == nil }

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
