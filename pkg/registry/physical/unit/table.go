package unit

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical"
	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/physical/validation"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

type table = object.Table[*physical.Unit]

// newTable defines the columns of kubectl get units.
func newTable(clock clock.PassiveClock) table {
	table := table{Clock: clock}
	table.Columns = []object.Column[*physical.Unit]{
		{Name: "State", Description: "ISA-88 state.", Cell: func(u *physical.Unit) any { return string(u.Status.State) }},
		{Name: "Since", Description: "Time since the last change of state.", Cell: func(u *physical.Unit) any { return since(table, u) }},
		{Name: "Mode", Description: "ISA-88 mode.", Cell: func(u *physical.Unit) any { return string(u.Status.Mode) }},
		{Name: "Hold", Description: "Why the Unit is held, which sequence failed, and why hold values are not confirmed.",
			Cell: func(u *physical.Unit) any { return holdCause(u) }},
		{
			Name:        "Alarms",
			Description: "Number of active alarms of tags.",
			Type:        "integer",
			Cell:        func(u *physical.Unit) any { return int64(u.Status.AlarmCount) },
		},
		{
			Name:        "Modules",
			Description: "IOModules that hold the Unit.",
			Wide:        true,
			Cell:        func(u *physical.Unit) any { return holdModules(u) },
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

func holdCause(u *physical.Unit) string {
	var parts []string
	hold := u.Status.Hold
	if hold != nil {
		parts = append(parts, withDetail(hold.Cause, firstInterlock(hold)))
	}
	if sequence := u.Status.Sequence; sequence != nil && sequence.Phase == physical.SequenceFailed {
		if hold != nil && hold.Cause == physical.HoldCauseSequenceFailed {
			parts = nil
		}
		parts = append(parts, withDetail(physical.HoldCauseSequenceFailed, string(sequence.Name)))
	}
	written := meta.FindStatusCondition(u.Status.Conditions, v1alpha1.ConditionHoldValuesWritten)
	if written != nil && written.Status != metav1.ConditionTrue {
		parts = append(parts, written.Reason)
	}
	return strings.Join(parts, ",")
}

func withDetail(cause physical.HoldCause, detail string) string {
	if detail == "" {
		return string(cause)
	}
	return fmt.Sprintf("%s(%s)", cause, detail)
}

// firstInterlock returns the name of the interlock that began a hold, or "".
func firstInterlock(hold *physical.UnitHold) string {
	if len(hold.Causes) == 0 {
		return ""
	}
	return hold.Causes[0].Interlock
}

// currentStep returns a text such as "hold 2/3: wait 2s", or "" if no sequence runs.
func currentStep(u *physical.Unit) string {
	sequence := u.Status.Sequence
	if sequence == nil || sequence.Phase != physical.SequenceRunning {
		return ""
	}
	return fmt.Sprintf("%s %d/%d: %s", sequence.Name, sequence.Step, sequence.Steps, validation.Cut(sequence.Message))
}

func holdModules(u *physical.Unit) string {
	if u.Status.Hold == nil {
		return ""
	}
	return shortList(u.Status.Hold.Modules)
}

func lastCommand(u *physical.Unit) string {
	last := u.Status.LastCommand
	if last == nil {
		return ""
	}
	return fmt.Sprintf("%s by %s: %s", last.Command, userName(last.Actor), last.Outcome)
}

func since(table table, u *physical.Unit) any {
	if u.Status.LastTransitionTime == nil {
		return ""
	}
	return table.Since(*u.Status.LastTransitionTime)
}
