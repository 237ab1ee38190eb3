package view

import (
	"slices"
	"strings"
	"time"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// PlantHead is what the plant shows besides its Units: the alarms that affect none of them, and notices.
type PlantHead struct {
	SomeAlarms `tstype:",extends"`
	// Notices has what machines wait for.
	Notices []Notice `json:"notices,omitempty"`
	// FailedDevices counts the devices with the mark F.
	FailedDevices int `json:"failedDevices,omitempty"`
	// ValuesProblem is the reason if some tiles get no values.
	ValuesProblem string `json:"valuesProblem,omitempty"`
	// Empty is the sentence for a page without Units.
	Empty string `json:"empty"`
}

func plantHeadOf(s *snapshot.Site, a *alarms, now time.Time) PlantHead {
	head := PlantHead{SomeAlarms: firstOf(a.ofNoUnit), Notices: waitingMachines(s)}
	head.Empty = absence(s, snapshot.ResourceUnits, "Units", "The site "+s.Namespace+" has no Unit.")
	for _, module := range s.Modules {
		if markOf(module, module.OutOfServiceAt(now) != nil) == MarkFailure {
			head.FailedDevices++
		}
	}
	return head
}

// UnitRow is a Unit in the plant.
type UnitRow struct {
	UnitSummary `tstype:",extends"`
	Description string `json:"description,omitempty"`
	Area        string `json:"area,omitempty"`
	Since       int64  `json:"since,omitempty"`
	// Returned counts the alarms that have returned to normal, and wait for an operator.
	Returned int `json:"returned,omitempty"`
	// Subject and What are a sentence: why the Unit needs action, or what it waits for.
	Subject string `json:"subject,omitempty"`
	What    string `json:"what,omitempty"`
	Todo    string `json:"todo,omitempty"`
	// FromAlarm is true if that sentence is the summary of an alarm. OtherAlarms counts the other active alarms.
	FromAlarm   bool `json:"fromAlarm,omitempty"`
	OtherAlarms int  `json:"otherAlarms,omitempty"`
	// HeldBy is the first cause of a hold in a few words, for small tiles.
	HeldBy string `json:"heldBy,omitempty"`
	// MarkText explains the Mark in a few words.
	MarkText string `json:"markText,omitempty"`
	// OnInIdle names the values that differ from the safe state while the Unit is Idle.
	OnInIdle string `json:"onInIdle,omitempty"`
	// Step is a sentence about the step that runs. Bypassed has the bypassed interlocks and tags, and Unlocked the users who may edit.
	Step     string   `json:"step,omitempty"`
	Bypassed []string `json:"bypassed,omitempty"`
	Unlocked []string `json:"unlocked,omitempty"`
	// BypassWarnings has a sentence for each bypassed interlock whose condition is still true.
	BypassWarnings []string `json:"bypassWarnings,omitempty"`
	// PendingStops has a sentence for each device that has not taken its stop.
	PendingStops []string `json:"pendingStops,omitempty"`
	// Tolerated has the names of the tripped interlocks that do not hold a manual run.
	Tolerated []string `json:"tolerated,omitempty"`
	// RunParameters is a sentence such as "Run with size 40 l."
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

func rowOf(s *snapshot.Site, a *alarms, unit *physical.Unit, now time.Time) UnitRow {
	row := UnitRow{
		UnitSummary: unitSummaryOf(s, a, unit, now), Area: unit.Spec.Area, Since: milliseconds(unit.Status.LastTransitionTime),
		Command:     offeredCommand(s, unit),
		Recoverable: recoverableOf(s, unit),
		Description: unit.Spec.Description, RunParameters: describeRun(unit), Unlocked: frontend.UnlockedFor(unit, now),
		Bypassed: unit.BypassedAt(now), BypassWarnings: frontend.BypassWarnings(unit, now),
		PendingStops: frontend.DescribePendingStops(unit),
	}
	row.MarkText = markTextOf(s, unit, row.Mark, now)
	if cause := firstHoldCause(unit); cause != nil {
		shown := *cause
		shown.Object = userLabel(cause.Object) // The user name of a station is too long for a tile.
		row.HeldBy = frontend.DescribeCause(shown)
	}
	if frontend.RunningSequence(unit) != nil {
		row.Step = currentStep(labeledUnit(s, unit))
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

// describeRun returns a sentence about the parameters of a Unit's run, or "".
func describeRun(unit *physical.Unit) string {
	if parameters := frontend.DescribeParameters(unit, " "); parameters != "" {
		return "Run with " + parameters + "."
	}
	return ""
}

// setStatusLine sets the sentence that explains the state of the Unit.
func (row *UnitRow) setStatusLine(s *snapshot.Site, a *alarms, unit *physical.Unit, now time.Time) {
	active := a.active(unit.Name)
	row.OtherAlarms = len(active)
	lead := leadingAlarm(active, unit, row.NotSafe)
	if lead < 0 {
		row.Subject, row.What = textWithoutAlarm(s, unit, now)
		return
	}
	row.What = prose.WithFullStop(active[lead].Summary)
	if cause := causeOfUnsafe(unit); cause != "" {
		row.What += " See " + cause + "."
	}
	row.Todo = active[lead].Instruction
	row.FromAlarm = true
	row.OtherAlarms--
}

// addSafeState extends the sentence of a tile if the equipment has not confirmed its safe state, which users would otherwise assume.
func (row *UnitRow) addSafeState(unit *physical.Unit) {
	safe := frontend.SafeState(unit)
	unconfirmed := safe != nil && safe.Reason != physical.ReasonConfirmed
	if unconfirmed && !row.FromAlarm && row.Step == "" {
		row.What = strings.TrimSpace(row.What + " " + describeSafeState(unit))
	}
}

// addValues adds the key values of a Unit, and the value that its step waits for. readTags is nil if the Unit is not on the screen.
func (row *UnitRow) addValues(s *snapshot.Site, a *alarms, readTags Tags, now time.Time) {
	if readTags == nil {
		return
	}
	tags, live, _ := readTags()
	unit := s.Units[row.Name]
	declared := s.Declarations(unit.Name)
	row.Values = annotate(s, a, unit, tags, keyValuesOf(unit, tags, declared), now)
	awaited := tagReference(awaitedTag(unit))
	isKeyValue := slices.ContainsFunc(row.Values, func(value TagValue) bool { return value.Name == awaited.Tag })
	if tag, known := tags[awaited]; known && !isKeyValue {
		annotated := annotate(s, a, unit, tags, []TagValue{valueOf(&tag, declared[awaited])}, now)
		row.Awaited = &annotated[0]
	}
	if live {
		row.OnInIdle = describeOnInIdle(s, unit, tags, now)
	}
	row.Old = !live
}

// Recoverable describes a Unit that only devices have held, and that the user may restart. The page restarts such Units together.
type Recoverable struct {
	// Hold is the frontend.HoldVersion of the Unit.
	Hold   string `json:"hold"`
	Causes string `json:"causes"`
	// Blocker is why the server would refuse RESTART now. It is empty if the Unit is ready.
	Blocker string `json:"blocker,omitempty"`
}

// recoverableOf returns nil if the Unit has another hold or none, or if the user may not restart it.
func recoverableOf(s *snapshot.Site, unit *physical.Unit) *Recoverable {
	if frontend.ExcludedFromRecovery(unit) != "" || !s.Permissions.AllowCommand(string(physical.CommandRestart), unit.Name) {
		return nil
	}
	found := &Recoverable{Hold: frontend.HoldVersion(unit), Causes: frontend.DescribeCauses(unit.Status.Hold.Causes)}
	if len(unit.Status.Blockers) > 0 {
		found.Blocker = firstBlocker(unit)
	}
	return found
}
