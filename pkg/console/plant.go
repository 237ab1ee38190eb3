package console

import (
	"slices"
	"strings"
	"time"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// PlantHead is what the plant shows besides its Units: the alarms that affect none of them, and notices.
type PlantHead struct {
	SomeAlarms `tstype:",extends"`
	// Machines has the alarms about machines, and Notices what machines wait for.
	Machines SomeAlarms `json:"machines"`
	Notices  []Notice   `json:"notices,omitempty"`
	// ValuesProblem is the reason if some tiles get no values.
	ValuesProblem string `json:"valuesProblem,omitempty"`
}

func plantHeadOf(s *snapshot, a *alarms) PlantHead {
	var process, machines []*Alarm
	for _, alarm := range a.ofNoUnit {
		if alarm.Machine {
			machines = append(machines, alarm)
		} else {
			process = append(process, alarm)
		}
	}
	return PlantHead{SomeAlarms: firstOf(process), Machines: firstOf(machines), Notices: waitingMachines(s)}
}

// UnitRow is a Unit in the plant.
type UnitRow struct {
	Standing    `tstype:",extends"`
	Description string `json:"description,omitempty"`
	Area        string `json:"area,omitempty"`
	Since       int64  `json:"since,omitempty"`
	// Returned counts the alarms that have ended, and wait for an operator.
	Returned int `json:"returned,omitempty"`
	// Subject and What are a sentence: why the Unit needs action, or what it waits for.
	Subject string `json:"subject,omitempty"`
	What    string `json:"what,omitempty"`
	Todo    string `json:"todo,omitempty"`
	// OtherAlarms counts the other active alarms.
	OtherAlarms int `json:"otherAlarms,omitempty"`
	// Step is a sentence about the step that runs. Bypassed has the bypassed interlocks and tags, and Unlocked the users who may edit.
	Step     string   `json:"step,omitempty"`
	Bypassed []string `json:"bypassed,omitempty"`
	Unlocked []string `json:"unlocked,omitempty"`
	// OwedStops has a sentence for each device that has missed its stop while it was out of service.
	OwedStops []string `json:"owedStops,omitempty"`
	// Tolerated has the names of the tripped interlocks that do not hold a manual run.
	Tolerated []string `json:"tolerated,omitempty"`
	// RunParameters is a text such as "size = 40 l".
	RunParameters string `json:"runParameters,omitempty"`
	// Command is the next command for the Unit, such as HOLD or RESTART. It is empty if the user may not send it.
	Command string     `json:"command,omitempty"`
	Values  []TagValue `json:"values,omitempty"`
	// Awaited is the value that the step waits for, unless it is one of Values.
	Awaited *TagValue `json:"awaited,omitempty"`
	// Recoverable is set if the Unit can restart together with others.
	Recoverable *Recoverable `json:"recoverable,omitempty"`
	// Old is true if the values are not current.
	Old bool `json:"old,omitempty"`
}

func rowOf(s *snapshot, a *alarms, unit *physical.Unit, now time.Time) UnitRow {
	row := UnitRow{
		Standing: standingOf(s, a, unit, now), Area: unit.Spec.Area, Since: milliseconds(unit.Status.LastTransitionTime),
		Command:     offeredCommand(s, unit),
		Recoverable: recoverableOf(s, unit),
		Description: unit.Spec.Description, RunParameters: frontend.DescribeParameters(unit), Unlocked: frontend.UnlockedFor(unit, now),
		Bypassed: unit.BypassedAt(now), OwedStops: frontend.DescribeOwedStops(unit),
	}
	if frontend.RunningSequence(unit) != nil {
		row.Step = currentStep(s.labeled(unit))
	}
	for _, interlock := range frontend.Interlocks(unit, now) {
		if interlock.Tolerated {
			row.Tolerated = append(row.Tolerated, interlock.Name)
		}
	}
	for _, alarm := range a.ofUnit[unit.Name] {
		if alarm.State == physical.AlarmReturned {
			row.Returned++
		}
	}
	row.setStatusLine(s, a, unit, now)
	return row
}

// setStatusLine sets the sentence that explains the state of the Unit. row.Step must be set before.
func (row *UnitRow) setStatusLine(s *snapshot, a *alarms, unit *physical.Unit, now time.Time) {
	// If the Unit has active alarms, the row shows the most urgent one, which is the first.
	if active := a.active(unit.Name); len(active) > 0 {
		row.What = prose.WithFullStop(active[0].Summary)
		row.Todo = active[0].Instruction
		row.OtherAlarms = len(active) - 1
		return
	}
	row.Subject, row.What = textWithoutAlarm(s, unit, now)
	// Users assume that the equipment of a held or stopped Unit is safe. Add a sentence if the equipment has not confirmed that.
	safe := frontend.SafeState(unit)
	unconfirmed := safe != nil && safe.Reason != physical.ReasonConfirmed
	if unconfirmed && row.Step == "" {
		row.What = strings.TrimSpace(row.What + " " + describeSafeState(unit))
	}
}

// addValues adds the key values of a Unit, and the value that its step waits for. stream is nil if the Unit is not on the screen.
func (row *UnitRow) addValues(s *snapshot, a *alarms, stream *stream, now time.Time) {
	if stream == nil {
		return
	}
	tags, live, _ := stream.tags()
	unit := s.units[row.Name]
	declared := s.declarations(unit.Name)
	row.Values = s.annotate(a, unit, tags, keyValuesOf(unit, tags, declared), now)
	awaited := tagReference(awaitedTag(unit))
	isKeyValue := slices.ContainsFunc(row.Values, func(value TagValue) bool { return value.Name == awaited.Tag })
	if tag, known := tags[awaited]; known && !isKeyValue {
		annotated := s.annotate(a, unit, tags, []TagValue{valueOf(&tag, declared[awaited])}, now)
		row.Awaited = &annotated[0]
	}
	row.Old = !live
}
