package physical

import (
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// newAlarmTable defines the columns of kubectl get alarms.
func newAlarmTable(clock clock.PassiveClock) object.Table[*physical.Alarm] {
	return object.Table[*physical.Alarm]{Clock: clock, Columns: []object.Column[*physical.Alarm]{
		{Name: "State", Description: "State by ISA-18.2.", Cell: alarmState},
		{Name: "Priority", Description: "How soon to act.", Cell: func(a *physical.Alarm) any { return string(a.Status.Priority) }},
		{
			Name:        "Count",
			Description: "Number of occurrences since the source was Normal.",
			Type:        "integer",
			Wide:        true,
			Cell:        func(a *physical.Alarm) any { return int64(a.Status.Count) },
		},
		{
			Name:        "Consequences",
			Description: "Number of alarms that this one suppresses.",
			Type:        "integer",
			Wide:        true,
			Cell:        func(a *physical.Alarm) any { return int64(a.Status.ConsequenceCount) },
		},
	}, Texts: []object.Column[*physical.Alarm]{
		{Name: "Summary", Description: "What is wrong.", Cell: func(a *physical.Alarm) any { return a.Status.Summary }},
		{
			Name:        "Instruction",
			Description: "Operator instruction.",
			Wide:        true,
			Cell:        func(a *physical.Alarm) any { return a.Status.Instruction },
		},
		{Name: "Details", Description: "Additional details.", Wide: true, Cell: func(a *physical.Alarm) any { return a.Status.Details }},
	}}
}

func alarmState(alarm *physical.Alarm) any {
	if isa18.Normal(alarm) {
		return "Normal"
	}
	return string(alarm.Status.State)
}
