package frontend

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// FindCondition returns a condition with this status, or nil. The Unit may be nil.
func FindCondition(unit *physical.Unit, kind string, status metav1.ConditionStatus) *metav1.Condition {
	if unit == nil {
		return nil
	}
	if found := meta.FindStatusCondition(unit.Status.Conditions, kind); found != nil && found.Status == status {
		return found
	}
	return nil
}

// UnlistedBlockers returns the number of blockers that the status of a Unit only counts.
func UnlistedBlockers(unit *physical.Unit) int {
	return max(0, int(unit.Status.BlockerCount)-len(unit.Status.Blockers))
}

// RunningSequence returns the progress of the sequence that runs now, or nil. The Unit may be nil.
func RunningSequence(unit *physical.Unit) *physical.SequenceStatus {
	hasSequence := unit != nil && unit.Status.Sequence != nil
	if !hasSequence || unit.Status.Sequence.Phase != physical.SequenceRunning {
		return nil
	}
	return unit.Status.Sequence
}

// StepsOf returns the steps of the sequence in a status. It returns nil if an edit has changed their number.
func StepsOf(unit *physical.Unit, sequence *physical.SequenceStatus) []physical.Step {
	if steps := unit.Spec.Sequences.Steps(sequence.Name); len(steps) == int(sequence.Steps) {
		return steps
	}
	return nil
}

// SafeState returns the condition SafeState, or nil. A Unit has it only while it "holds": while its equipment should be in the safe
// state.
func SafeState(unit *physical.Unit) *metav1.Condition {
	return meta.FindStatusCondition(unit.Status.Conditions, physical.ConditionSafeState)
}

// Unsafe returns the condition SafeState if a user must act: it is False, or no runtime can confirm it.
func Unsafe(unit *physical.Unit) *metav1.Condition {
	safe := SafeState(unit)
	if safe == nil || safe.Status == metav1.ConditionTrue {
		return nil
	}
	// The equipment still has time to stop, or the runtime does not supervise all of it.
	if safe.Reason == physical.ReasonPending || plantconfig.NotSupervised(safe) {
		return nil
	}
	return safe
}

// SafeStateLabel returns the condition SafeState in a few words, or "" if the Unit does not hold. The label is "safe" only for a Unit
// with spec.safeWhen, because only these conditions measure the equipment. Without them, only the values of the outputs are known.
func SafeStateLabel(unit *physical.Unit) string {
	switch safe := SafeState(unit); {
	case safe == nil:
		return ""
	case safe.Status == metav1.ConditionFalse:
		return "NOT SAFE"
	case safe.Reason == physical.ReasonBypassed:
		return "not confirmed"
	case plantconfig.NotSupervised(safe):
		return "not supervised"
	case safe.Status != metav1.ConditionTrue:
		return "not confirmed"
	case safe.Reason == physical.ReasonNothingToStop:
		return "nothing to stop"
	case len(unit.Spec.SafeWhen) == 0:
		return "outputs have their hold values"
	default:
		return "safe"
	}
}

// ClearWarning is what a user must know before CLEAR.
const ClearWarning = "Equipment may move: after CLEAR, the watchdogs run again. Repair the cause first, and keep people away."

// DescribeFailedStop explains a stop that has not brought the equipment to its safe state, or returns "". The runtime then stops serving
// the watchdogs of the devices, so that the devices switch off by themselves. There are three cases: the failure is latched and needs the
// command CLEAR; the watchdogs only pause until the equipment is safe; or CLEAR was already sent.
func DescribeFailedStop(unit *physical.Unit) string {
	overrideHint := ""
	if stop := plantconfig.StopOf(unit); stop.Clear == physical.ClearNeedsOverride {
		overrideHint = " CLEAR needs override, because " + stop.Message + "."
	}
	switch failed := unit.Status.FailedStop; {
	case failed.Latched():
		return join(". ", strings.TrimSuffix(failed.Message, "."), "The watchdogs stay stopped until CLEAR.") + overrideHint
	case plantconfig.Clearable(unit):
		return "Watchdogs pause until the equipment is safe." + overrideHint
	case failed == nil:
		return ""
	default:
		return fmt.Sprintf("CLEAR was sent. RESET and RESTART wait until the equipment has stood still for %s.",
			plantconfig.LogicOf(&unit.Spec).TimeToStop())
	}
}

// States of an interlock. A bypass does not change them. A blind interlock has tripped because its tag has no value.
const (
	InterlockClear    = "clear"
	InterlockTripped  = "tripped"
	InterlockBlind    = "blind"
	InterlockNotArmed = "not armed"
	InterlockUnknown  = "unknown"
)

// Interlock is an interlock of a Unit with its state.
type Interlock struct {
	physical.Interlock
	State string
	// Trip is the entry in the Unit's status, or nil.
	Trip *physical.TrippedInterlock
	// Bypass is the one that is in effect, or nil.
	Bypass *physical.TimedOverride
	// Tolerated is true if a manual run began while it was tripped, and it has not cleared since.
	Tolerated bool
}

// Urgent reports whether the interlock is tripped, and neither bypassed nor tolerated.
func (i Interlock) Urgent() bool {
	accepted := i.Bypass != nil || i.Tolerated
	return i.Trip != nil && !accepted
}

// Interlocks returns the interlocks of a Unit, in the order of its spec.
func Interlocks(unit *physical.Unit, now time.Time) []Interlock {
	status := &unit.Status
	// The status lists only tripped interlocks. A missing entry means "clear" only while a runtime can evaluate the interlocks.
	observed := meta.IsStatusConditionTrue(status.Conditions, physical.ConditionRuntimeReady) && UnresolvedReferences(unit) == nil
	running := status.State == physical.UnitRunning
	manual := plantconfig.ManualRun(&unit.Status)
	var all []Interlock
	for _, declared := range unit.Spec.Interlocks {
		interlock := Interlock{Interlock: declared, State: InterlockClear, Bypass: unit.BypassAt(declared.Name, now)}
		toleratedByRun := manual != nil && slices.Contains(manual.Tolerated, declared.Name)
		interlock.Tolerated = toleratedByRun && interlock.Bypass == nil
		// An interlock with "armed: Running" applies only while the Unit runs, and not in a manual run that may ignore it.
		ignored := manual != nil && declared.Manual == physical.ManualIgnore
		armedByRun := running && !ignored
		trip := slices.IndexFunc(status.Interlocks, func(trip physical.TrippedInterlock) bool { return trip.Name == declared.Name })
		switch {
		case trip >= 0:
			interlock.State = InterlockTripped
			interlock.Trip = &status.Interlocks[trip]
			if interlock.Trip.BlindTag != "" {
				interlock.State = InterlockBlind
			}
		case interlock.Tolerated:
			interlock.State = InterlockTripped
		case declared.Armed == physical.ArmedRunning && !armedByRun:
			interlock.State = InterlockNotArmed
		case !observed:
			interlock.State = InterlockUnknown
		}
		all = append(all, interlock)
	}
	return all
}

// UnresolvedReferences returns the condition ReferencesResolved if it is False.
func UnresolvedReferences(unit *physical.Unit) *metav1.Condition {
	return FindCondition(unit, physical.ConditionReferencesResolved, metav1.ConditionFalse)
}

// Texts maps a tag and one of its numbers to the text for that number, such as "17" to "Complete".
type Texts map[runtimeapi.TagKey]map[string]string

// NamedValues returns the conditions and steps of a Unit that name a value, which may have a text.
func NamedValues(unit *physical.Unit) []plantconfig.Reference {
	return slices.DeleteFunc(plantconfig.LogicOf(&unit.Spec).References(), func(r plantconfig.Reference) bool {
		listsValues := r.Condition != nil && len(r.Condition.In) > 0
		return r.Write == nil && !listsValues
	})
}

// Label returns a Unit whose conditions and steps have values such as "17 (Complete)". The result is only for display.
func (t Texts) Label(unit *physical.Unit) *physical.Unit {
	if len(t) == 0 {
		return unit
	}
	labeled := unit.DeepCopy()
	// Each r points into labeled, so the assignments below edit that copy.
	for _, r := range NamedValues(labeled) {
		if r.Write != nil {
			r.Write.Value = t.label(r.Tag, r.Write.Value)
			continue
		}
		for i, value := range r.Condition.In {
			r.Condition.In[i] = t.label(r.Tag, value)
		}
	}
	return labeled
}

func (t Texts) label(tag runtimeapi.TagKey, value string) string {
	number := value
	switch value {
	case "false":
		number = "0"
	case "true":
		number = "1"
	}
	if text := t[tag][number]; text != "" {
		return fmt.Sprintf("%s (%s)", value, text)
	}
	return value
}
