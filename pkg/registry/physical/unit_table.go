package physical

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/physical/validation"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

type unitTable = object.Table[*physical.Unit]

// newUnitTable defines the columns of kubectl get units.
func newUnitTable(clock clock.PassiveClock) unitTable {
	table := unitTable{Clock: clock}
	table.Columns = []object.Column[*physical.Unit]{
		{Name: "State", Description: "ISA-88 state, and whether the run is manual.",
			Cell: func(u *physical.Unit) any { return stateText(u) }},
		{Name: "Since", Description: "Time since the last change of state.",
			Cell: func(u *physical.Unit) any { return table.SinceIfSet(u.Status.LastTransitionTime) }},
		{Name: "Hold", Description: "Whether the equipment is not safe, why the Unit is held, and which sequence failed.",
			Cell: func(u *physical.Unit) any { return holdCause(u) }},
		{
			Name:        "Tag-Alarms",
			Description: "Number of active alarms of tags. The resource alarms also has those of holds and interlocks.",
			Type:        "integer",
			Cell:        func(u *physical.Unit) any { return int64(u.Status.AlarmCount) },
		},
		{
			Name:        "Run",
			Description: "Id of the current run.",
			Wide:        true,
			Cell:        func(u *physical.Unit) any { return ptr.Deref(u.Status.Run, physical.UnitRun{}).ID },
		},
		{
			Name:        "Modules",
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
			Name:        "Command",
			Description: "The last command, its sender and its outcome.",
			Wide:        true,
			Cell:        func(u *physical.Unit) any { return lastCommand(u) },
		},
		{
			Name:        "Runtime",
			Description: "Pod that runs the Unit.",
			Wide:        true,
			Cell:        func(u *physical.Unit) any { return u.Status.RuntimePodName },
		},
	}
	return table
}

// stateText returns a text such as "Held" or "Running(Manual)".
func stateText(u *physical.Unit) string {
	if effective.ManualRun(&u.Status) != nil {
		return withDetail(string(u.Status.State), physical.ReasonManual)
	}
	return string(u.Status.State)
}

// holdCause returns a text such as "NotSafe(NotReached),Interlock(overfill)".
func holdCause(u *physical.Unit) string {
	var parts []string
	switch safe := meta.FindStatusCondition(u.Status.Conditions, physical.ConditionSafeState); {
	case safe == nil:
	case safe.Status == metav1.ConditionFalse:
		parts = append(parts, withDetail("NotSafe", safe.Reason))
	case safe.Status == metav1.ConditionUnknown:
		parts = append(parts, withDetail("Unconfirmed", safe.Reason))
	}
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
	if hold.Cause() == physical.HoldCauseOperator {
		return string(hold.Cause())
	}
	return withDetail(string(hold.Cause()), firstObject(hold))
}

func firstObject(hold *physical.UnitHold) string {
	if len(hold.Causes) == 0 {
		return ""
	}
	return hold.Causes[0].Object
}

// currentStep returns a text such as "hold 2/3: wait 2s", or "" if no sequence runs.
func currentStep(u *physical.Unit) string {
	sequence := u.Status.Sequence
	if sequence == nil || sequence.Phase != physical.SequenceRunning {
		return ""
	}
	return fmt.Sprintf("%s %d/%d: %s", sequence.Name, sequence.Step, sequence.Steps, validation.Cut(sequence.Message))
}

func lastCommand(u *physical.Unit) string {
	last := u.Status.LastCommand
	if last == nil {
		return ""
	}
	return fmt.Sprintf("%s by %s: %s", last.Command, userName(last.Actor), last.Outcome)
}
