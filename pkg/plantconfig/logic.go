package plantconfig

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// DefaultPeriod is the period of a tag that sets none.
const DefaultPeriod = time.Second

// Logic is the part of a Unit's spec that its runtime evaluates and executes autonomously. It goes into the digest of the HoldPlan, which
// shows whether two configurations behave alike. It therefore omits texts that are only for people.
type Logic struct {
	Interlocks   []v1alpha1.Interlock     `json:"interlocks,omitempty"`
	Parameters   []v1alpha1.UnitParameter `json:"parameters,omitempty"`
	CompleteWhen *v1alpha1.CompleteWhen   `json:"completeWhen,omitempty"`
	Sequences    *v1alpha1.Sequences      `json:"sequences,omitempty"`
	SafeWhen     []v1alpha1.TagCondition  `json:"safeWhen,omitempty"`
	SafeWithin   *scalar.Duration         `json:"safeWithin,omitempty"`
}

// LogicOf returns the logic of a Unit.
func LogicOf(spec *v1alpha1.UnitSpec) Logic {
	logic := Logic{
		Interlocks: slices.Clone(spec.Interlocks), CompleteWhen: spec.CompleteWhen, Sequences: spec.Sequences,
		SafeWhen: spec.SafeWhen, SafeWithin: spec.SafeWithin, Parameters: slices.Clone(spec.Parameters),
	}
	for i := range logic.Parameters {
		logic.Parameters[i].Description = ""
	}
	// Clear the fields that only the server's advice uses, so that an edit of them does not change the hold plan.
	for i := range logic.Interlocks {
		logic.Interlocks[i].Instruction = ""
		logic.Interlocks[i].NeedsReset = false
	}
	return logic
}

// Empty reports whether the Unit declares no logic.
func (l Logic) Empty() bool {
	hasSteps := func(name v1alpha1.SequenceName) bool { return len(l.Sequences.Steps(name)) > 0 }
	hasSettings := l.SafeWithin != nil || len(l.Parameters) > 0
	if hasSettings || l.HasConditions() {
		return false
	}
	return !slices.ContainsFunc(v1alpha1.SequenceNames(), hasSteps)
}

// HasConditions reports whether the Unit has interlocks, completeWhen or safeWhen.
func (l Logic) HasConditions() bool {
	endsRuns := len(l.Interlocks) > 0 || l.CompleteWhen != nil
	return endsRuns || len(l.SafeWhen) > 0
}

// TimeToStop returns safeWithin or its default.
func (l Logic) TimeToStop() time.Duration {
	if l.SafeWithin == nil {
		return v1alpha1.DefaultSafeWithin
	}
	return l.SafeWithin.Duration
}

// HasSteps reports whether a Unit has a sequence for a state.
func HasSteps[State ~string](unit *v1alpha1.Unit, state State) bool {
	return len(unit.Spec.Sequences.Steps(v1alpha1.UnitState(state).Sequence())) > 0
}

// StoppedFromIdle reports whether the Unit has left Idle by STOP or ABORT.
func StoppedFromIdle(unit *v1alpha1.Unit) bool {
	return unit.Status.Hold != nil && unit.Status.Hold.PreviousState == v1alpha1.UnitIdle
}

// StepsIn returns the steps that a Unit executes in a state. STOP and ABORT execute none until the Unit has been started.
func StepsIn(unit *v1alpha1.Unit, state isa88.State) []v1alpha1.Step {
	neverStarted := unit.Status.State == v1alpha1.UnitIdle || StoppedFromIdle(unit)
	if isa88.Holds(state) && neverStarted {
		return nil
	}
	return unit.Spec.Sequences.Steps(v1alpha1.UnitState(state).Sequence())
}

// TagsOfStep returns the tags that a step writes or waits for.
func TagsOfStep(step v1alpha1.Step) []string {
	var tags []string
	if step.Write != nil {
		tags = append(tags, step.Write.Tag)
	}
	if step.Until != nil {
		for _, comparison := range step.Until.Comparisons() {
			tags = append(tags, comparison.Tag, comparison.LimitTag())
		}
	}
	return slices.DeleteFunc(tags, func(tag string) bool { return tag == "" })
}

// WritesTag reports whether one of the steps writes a tag, given as CONTROLMODULE/TAG.
func WritesTag(steps []v1alpha1.Step, tag string) bool {
	return slices.ContainsFunc(steps, func(step v1alpha1.Step) bool { return step.Write != nil && step.Write.Tag == tag })
}

// StartsNothing reports whether a write cannot switch equipment on. For a tag with a safe value, that is true only for this value. For
// other tags, it is true for two kinds of values:
//   - 0, which ends a pulse, like the release of a push button
//   - a value that a hold, stop or abort sequence writes to the same tag, such as the stop command of a drive
func StartsNothing(w v1alpha1.TagWrite, safeValue *string, sequences *v1alpha1.Sequences) bool {
	switch {
	case safeValue != nil:
		return SameValue(w.Value, *safeValue)
	case SameValue(w.Value, "0"):
		return true
	}
	isWrite := func(step v1alpha1.Step) bool {
		writesTag := step.Write != nil && step.Write.Tag == w.Tag
		return writesTag && SameValue(step.Write.Value, w.Value)
	}
	return slices.ContainsFunc(v1alpha1.SequenceNames(), func(name v1alpha1.SequenceName) bool {
		return name.Stops() && slices.ContainsFunc(sequences.Declared(name), isWrite)
	})
}
