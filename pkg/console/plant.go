package console

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/explain"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// PlantHead is what the plant shows besides its Units: the alarms that affect none of them, and notices.
type PlantHead struct {
	SomeAlarms `tstype:",extends"`
	// Machines has the alarms about machines, and Notices what machines wait for.
	Machines SomeAlarms `json:"machines"`
	Notices  []Notice   `json:"notices,omitempty"`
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
		Standing: standingOf(s, a, unit), Area: unit.Spec.Area, Since: milliseconds(unit.Status.LastTransitionTime),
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
	// If the Unit has active alarms, the row shows the most urgent one, which is the first.
	if active := a.active(unit.Name); len(active) > 0 {
		row.What = prose.WithFullStop(active[0].Summary)
		row.Todo = active[0].Instruction
		row.OtherAlarms = len(active) - 1
		return row
	}
	row.Subject, row.What = textWithoutAlarm(s, unit, now)
	// Users assume that the equipment of a held or stopped Unit is safe. Add a sentence if the equipment has not confirmed that.
	safe := frontend.SafeState(unit)
	unconfirmed := safe != nil && safe.Reason != physical.ReasonConfirmed
	if unconfirmed && row.Step == "" {
		row.What = strings.TrimSpace(row.What + " " + describeSafeState(unit))
	}
	return row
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
		row.Awaited = &s.annotate(a, unit, tags, []TagValue{valueOf(&tag, declared[awaited])}, now)[0]
	}
	row.Old = !live
}

// textWithoutAlarm returns what a Unit without an alarm waits for. The two results form a sentence.
func textWithoutAlarm(s *snapshot, unit *physical.Unit, now time.Time) (subject, what string) {
	if operator := holdingOperator(unit.Status.Hold); operator != "" {
		return userLabel(operator), "held it" + reasonOf(unit, physical.CommandHold)
	}
	if module, text := unavailableDevice(s, unit, now); module != "" {
		return module, text
	}
	return describeState(unit)
}

// holdingOperator returns the user who has interrupted a run with HOLD, or "". hold may be nil.
func holdingOperator(hold *physical.UnitHold) string {
	byOperator := hold != nil && hold.Cause() == physical.HoldCauseOperator
	if !byOperator || hold.PreviousState == physical.UnitIdle {
		return ""
	}
	for _, cause := range hold.Causes {
		if cause.Cause == physical.HoldCauseOperator && cause.Object != "" {
			return cause.Object
		}
	}
	return ""
}

// unavailableDevice describes the first IOModule of a Unit that is out of service or not Online. Without one, the results are empty.
func unavailableDevice(s *snapshot, unit *physical.Unit, now time.Time) (subject, what string) {
	for _, name := range s.needs[unit.Name] {
		module := s.modules[name]
		if module == nil {
			continue
		}
		switch out := module.OutOfServiceAt(now); {
		case out != nil:
			return name, "is out of service: " + prose.Sentence(out.Reason)
		case module.Status.State != physical.ModuleOnline:
			text := explain.Module(module).What + "."
			// Announce a coming hold only for a device that the Unit requires. Do not announce it for a Fault, because the delay
			// unknownHoldAfter does not apply to that state.
			required := slices.Contains(plantconfig.RequiredBy(unit, s.parts[unit.Name]), name)
			holdIsDelayed := required && module.Status.State != physical.ModuleFault
			if after := unknownHoldAfter(unit); holdIsDelayed && after > 0 {
				text += fmt.Sprintf(" The Unit is held if this lasts longer than %s.", formatDuration(after))
			}
			return name, text
		}
	}
	return "", ""
}

// describeState returns why a Unit is in its state, or whether it is ready to start.
func describeState(unit *physical.Unit) (subject, what string) {
	status := &unit.Status
	switch status.State {
	case physical.UnitHolding, physical.UnitHeld:
		// An alarm normally explains a hold. Show the cause here for when that alarm is shelved, or the user may not read it.
		hold := status.Hold
		hasCause := hold != nil && len(hold.Causes) > 0
		if hasCause && hold.Causes[0].Message != "" {
			return "", "Cause – " + prose.WithFullStop(hold.Causes[0].Message)
		}
	case physical.UnitIdle:
		if len(status.Blockers) > 0 {
			return "", "Not ready – " + firstBlocker(unit)
		}
		if !meta.IsStatusConditionTrue(status.Conditions, physical.ConditionReady) {
			return "", "Not ready yet."
		}
		if !status.MonitorOnly {
			return "", "Ready to start."
		}
	case physical.UnitComplete:
		return "", "The run has ended."
	case physical.UnitStopped, physical.UnitAborted:
		last := status.LastCommand
		if last == nil || last.Actor == "" {
			return "", ""
		}
		if last.Command == physical.CommandStop || last.Command == physical.CommandAbort {
			return userLabel(last.Actor), strings.ToLower(string(status.State)) + " it" + reasonOf(unit, last.Command)
		}
	}
	return "", ""
}

// firstBlocker returns the end of a sentence about the blockers of a Unit that has some.
func firstBlocker(unit *physical.Unit) string {
	first := strings.TrimSuffix(unit.Status.Blockers[0].Message, ".")
	return shortlist.AndMore(first, int(unit.Status.BlockerCount)-1) + "."
}

// reasonOf returns the end of a sentence: ": REASON." if the Unit's last command is the given one and has a reason, otherwise ".".
func reasonOf(unit *physical.Unit, command physical.UnitCommandName) string {
	last := unit.Status.LastCommand
	hasReason := last != nil && strings.TrimSpace(last.Reason) != ""
	if hasReason && last.Command == command {
		return ": " + prose.WithFullStop(last.Reason)
	}
	return "."
}

// unknownHoldAfter returns how long a device may be Unknown before the Unit is held. It returns 0 if no such hold will occur.
func unknownHoldAfter(unit *physical.Unit) time.Duration {
	// No hold is due while the Unit's own runtime still reads the equipment, or while the Unit is at rest.
	runtimeReads := meta.IsStatusConditionTrue(unit.Status.Conditions, physical.ConditionEquipmentHealthy)
	if runtimeReads || !isa88.Active(isa88.State(unit.Status.State)) {
		return 0
	}
	spec := unit.Spec
	physical.SetDefaults_UnitSpec(&spec)
	return spec.UnknownHoldAfter.Duration
}

// formatDuration returns a duration for the page: 90s is "1 min 30 s".
func formatDuration(d time.Duration) string {
	minutes := int(d.Minutes())
	seconds := int(d.Seconds()) % 60
	switch {
	case minutes == 0:
		return fmt.Sprintf("%d s", seconds)
	case seconds == 0:
		return fmt.Sprintf("%d min", minutes)
	default:
		return fmt.Sprintf("%d min %d s", minutes, seconds)
	}
}

// offeredCommand returns the label of the command on the tile of a Unit if the user may send it, or "".
func offeredCommand(s *snapshot, unit *physical.Unit) string {
	if command, manual := nextCommand(unit); maySend(s, unit, command, manual) {
		return commandLabel(command, manual)
	}
	return ""
}

// nextCommand returns the advised command, or "". But while equipment may move, it returns the command that stops it.
func nextCommand(unit *physical.Unit) (_ physical.UnitCommandName, manual bool) {
	state := unit.Status.State
	advised := unit.Status.Advice.Next()
	endsRun := state == physical.UnitCompleting || state == physical.UnitResetting
	runsFinalSteps := endsRun && plantconfig.HasSteps(unit, state)
	mayMove := isa88.Holdable(isa88.State(state)) || runsFinalSteps
	switch unsafe := frontend.Unsafe(unit); {
	case mayMove:
		return physical.CommandHold, false
	case unsafe == nil, advised.Command == physical.CommandClear:
		// Follow the server's advice. For unsafe equipment, do so only if the advice is to CLEAR a failed stop.
		return advised.Command, advised.Manual
	case unsafe.Reason == physical.ReasonHoldPlanOutdated, unsafe.Reason == physical.ReasonHoldValuesSkipped:
		// Offer no command, because only an edit of the configuration solves these problems.
		return "", false
	default:
		// The equipment is not safe, so offer to repeat the command that should have stopped it.
		return plantconfig.RepeatedStop(state), false
	}
}
