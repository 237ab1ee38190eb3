package physical

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

type unitTable = object.Table[*physical.Unit]

// newUnitTable defines the columns of kubectl get units.
func newUnitTable(clock clock.PassiveClock) unitTable {
	table := unitTable{Clock: clock}
	table.Columns = []object.Column[*physical.Unit]{
		{Name: "State", Description: "ISA-88 state or Monitoring, and whether the Unit has a manual run, a bypass or an unlock.",
			Cell: func(u *physical.Unit) any { return stateText(u, clock.Now()) }},
		{Name: "Since", Description: "Time since the last state change.",
			Cell: func(u *physical.Unit) any { return table.SinceIfSet(u.Status.LastTransitionTime) }},
		{Name: "Ready", Description: "Whether the Unit has its runtime, its tags and its devices, or else the reason.",
			Cell: func(u *physical.Unit) any { return conditionText(u, physical.ConditionReady) }},
		{Name: "Safe", Description: "Whether safeWhen confirms that the equipment has stopped. It is empty while the Unit is Idle or runs.",
			Cell: func(u *physical.Unit) any { return safeText(u) }},
		{Name: "Held By", Description: "Why the Unit is held, and which sequence failed.",
			Cell: func(u *physical.Unit) any { return holdCause(u) }},
		{
			Name:        "Tag-Alarms",
			Description: "Number of active tag alarms. The alarms resource also lists hold and interlock alarms.",
			Type:        "integer",
			Wide:        true,
			Cell:        func(u *physical.Unit) any { return int64(u.Status.AlarmCount) },
		},
		{
			Name:        "Run",
			Description: "ID of the current run.",
			Wide:        true,
			Cell:        func(u *physical.Unit) any { return ptr.Deref(u.Status.Run, physical.UnitRun{}).ID },
		},
		{
			Name:        "IOModules",
			Description: "IOModules that hold the Unit.",
			Wide:        true,
			Cell:        func(u *physical.Unit) any { return shortList(u.Status.Hold.Modules()) },
		},
		{
			Name:        "Step",
			Description: "The current step of a sequence.",
			Wide:        true,
			Cell:        func(u *physical.Unit) any { return currentStep(u) },
		},
		{
			Name:        "Last Command",
			Description: "The last command, its sender and its outcome.",
			Wide:        true,
			Cell:        func(u *physical.Unit) any { return lastCommand(u) },
		},
		{
			Name:        "Runtime Pod",
			Description: "Pod that runs the Unit.",
			Wide:        true,
			Cell:        func(u *physical.Unit) any { return u.Status.RuntimePodName },
		},
		{Name: "Message", Description: "Why the Unit is not ready.", Wide: true,
			Cell: func(u *physical.Unit) any { return whyNotReady(u) }},
	}
	return table
}

// stateText returns a string such as "Held" or "Running(Bypass,Manual)".
func stateText(u *physical.Unit, now time.Time) string {
	details := sets.New[string]()
	if plantconfig.ManualRun(&u.Status) != nil {
		details.Insert(physical.ReasonManual)
	}
	for _, override := range u.Status.TimedOverrides {
		if override.ActiveAt(now) {
			details.Insert(string(override.Type))
		}
	}
	return withDetail(plantconfig.DisplayState(u), strings.Join(sets.List(details), ","))
}

// conditionText returns "True", a string such as "False(ModuleMissing)", or "" if the Unit does not have the condition.
func conditionText(u *physical.Unit, kind string) string {
	switch condition := meta.FindStatusCondition(u.Status.Conditions, kind); {
	case condition == nil:
		return ""
	case condition.Status == metav1.ConditionTrue:
		return string(condition.Status)
	default:
		return withDetail(string(condition.Status), condition.Reason)
	}
}

// safeText returns the condition SafeState. It shows "True" only if spec.safeWhen has confirmed that the equipment has stopped. If the
// condition is True for another reason, it shows that reason, so that users do not take it for a confirmation.
func safeText(u *physical.Unit) string {
	safe := meta.FindStatusCondition(u.Status.Conditions, physical.ConditionSafeState)
	isTrue := safe != nil && safe.Status == metav1.ConditionTrue
	if isTrue && safe.Reason != physical.ReasonConfirmed {
		return safe.Reason
	}
	return conditionText(u, physical.ConditionSafeState)
}

func whyNotReady(u *physical.Unit) string {
	ready := meta.FindStatusCondition(u.Status.Conditions, physical.ConditionReady)
	if ready != nil && ready.Status != metav1.ConditionTrue {
		return ready.Message
	}
	return ""
}

// holdCause returns a string such as "Interlock(overfill),Sequence(hold)".
func holdCause(u *physical.Unit) string {
	var parts []string
	if hold := u.Status.Hold; hold != nil {
		parts = append(parts, firstCause(hold))
	}
	if sequence := u.Status.Sequence; sequence != nil && sequence.Phase == physical.SequenceFailed {
		parts = append(parts, withDetail(string(physical.HoldCauseSequence), string(sequence.Name)))
	}
	return strings.Join(slices.Compact(parts), ",")
}

func withDetail(text, detail string) string {
	if detail == "" {
		return text
	}
	return fmt.Sprintf("%s(%s)", text, detail)
}

// firstCause returns the cause that began a hold, with its object. It leaves out the name of a user, which can be very long.
func firstCause(hold *physical.UnitHold) string {
	if len(hold.Causes) == 0 || hold.Cause() == physical.HoldCauseOperator {
		return string(hold.Cause())
	}
	return withDetail(hold.Causes[0].Label())
}

// currentStep returns a string such as "hold 2/3: wait 2s", or "" if no sequence runs.
func currentStep(u *physical.Unit) string {
	sequence := u.Status.Sequence
	if sequence == nil || sequence.Phase != physical.SequenceRunning {
		return ""
	}
	return fmt.Sprintf("%s %d/%d: %s", sequence.Name, sequence.Step, sequence.Steps, physicalrules.Cut(sequence.Message))
}

func lastCommand(u *physical.Unit) string {
	last := u.Status.LastCommand
	if last == nil {
		return ""
	}
	return fmt.Sprintf("%s by %s: %s", last.Command, userName(last.Actor), last.Outcome)
}
