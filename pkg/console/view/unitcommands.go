package view

import (
	"cmp"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// commandsOf returns the commands that a Unit allows, the safest first. A command that keeps the state, such as HOLD in Held, is offered
// only if the equipment has failed to confirm its safe state.
func commandsOf(unit *physical.Unit) []AllowedCommand {
	// A Unit that only monitors its equipment has no buttons for commands.
	if plantconfig.Monitoring(unit) {
		return nil
	}
	state := unit.Status.State
	safe := frontend.SafeState(unit)
	notSafeYet := safe != nil && safe.Status != metav1.ConditionTrue
	// Pending means that the stop is still in progress, so it is too early to repeat the command.
	repeatCanHelp := notSafeYet && safe.Reason != physical.ReasonPending
	out := clearCommandOf(unit)
	for _, name := range plantconfig.AllowedCommands(state, nil) {
		next, _ := isa88.Next(isa88.State(state), name)
		if string(next) == string(state) && !repeatCanHelp {
			continue
		}
		out = append(out, automaticCommand(unit, name, next))
	}
	out = append(out, manualCommandsOf(unit)...)
	order := []isa88.Command{isa88.Hold, isa88.Clear, isa88.Restart, isa88.Start, isa88.Reset, isa88.Stop, isa88.Abort}
	slices.SortStableFunc(out, func(x, y AllowedCommand) int {
		return cmp.Compare(slices.Index(order, isa88.Command(x.Name)), slices.Index(order, isa88.Command(y.Name)))
	})
	return out
}

// clearCommandOf returns CLEAR, which ends a failed stop without a change of the state, or nil. While the equipment may still move, CLEAR
// needs an override, and is offered only if the server advises that.
func clearCommandOf(unit *physical.Unit) []AllowedCommand {
	name := string(isa88.Clear)
	command := AllowedCommand{Name: name, Label: name, To: string(unit.Status.State), Warning: frontend.ClearWarning}
	fallback := ptr.Deref(unit.Status.Advice, physical.UnitAdvice{}).Fallback
	switch stop := plantconfig.StopOf(unit); {
	case stop.Clear == physical.ClearAllowed:
	case stop.Clear == physical.ClearNeedsOverride && fallback != nil && fallback.Command == physical.CommandClear:
		command.Blocked = true
		command.Overridable = true
		command.Warning = "CLEAR needs an override: " + prose.WithFullStop(stop.Message) + " " + frontend.ClearWarning
	default:
		return nil
	}
	return []AllowedCommand{command}
}

// automaticCommand describes the normal (not manual) form of a command that takes the Unit to the state next.
func automaticCommand(unit *physical.Unit, name isa88.Command, next isa88.State) AllowedCommand {
	var steps []Step
	// List the steps only if the state changes. A repeated command does not run the whole sequence, but only its stop commands.
	if string(next) != string(unit.Status.State) {
		steps = stepsOf(plantconfig.StepsIn(unit, next))
	}
	// Show the final state, such as Held, instead of the transient one, such as Holding.
	if done, ends := isa88.Completed(next); ends && isa88.Transient(next) {
		next = done
	}
	starts := !physical.UnitCommandName(name).Stops()
	command := AllowedCommand{Name: string(name), Label: string(name), To: string(next), Starts: starts, Steps: steps}
	if starts && len(unit.Status.Blockers) > 0 {
		command.Blocked = true
		// It is enough to check the first blocker, because those that cannot be overridden are sorted first.
		command.Overridable = unit.Status.Blockers[0].Overridable
	}
	// A command without blockers can still fail, for example a RESTART of a drive that needs its reset sequence.
	advised := unit.Status.Advice.Next()
	isAdvised := advised.Command == physical.UnitCommandName(name) && !advised.Manual
	if starts && !command.Blocked && !isAdvised && advised.Action != "" {
		command.Warning = string(name) + " is not the advised next step. " + plantconfig.AdvisedSteps(unit)
	}
	return command
}

// overrideWarning returns the warning for an override of a failed device that the sequence of the command needs, or "".
func overrideWarning(s *snapshot.Site, unit *physical.Unit, command AllowedCommand) string {
	if !command.Overridable || command.Manual {
		return ""
	}
	next, _ := isa88.Next(isa88.State(unit.Status.State), isa88.Command(command.Name))
	for _, step := range plantconfig.StepsIn(unit, next) {
		for _, tag := range plantconfig.TagsOfStep(step) {
			device := s.Declarations(unit.Name)[tagReference(tag)].IOModule
			hasFailed := func(b physical.UnitBlocker) bool { return frontend.IsDeviceFailure(b) && b.Object == device }
			if slices.ContainsFunc(unit.Status.Blockers, hasFailed) {
				return fmt.Sprintf("The sequence needs %s. If %s does not work by that step, %s fails, and the Unit is held.",
					tag, device, command.Name)
			}
		}
	}
	return ""
}

// manualCommandsOf returns the manual forms of commands, which the server lists in status.advice. A manual START or RESTART begins a run
// in which the operator writes the outputs. A command that the server accepts only with override is shown as blocked, but overridable.
func manualCommandsOf(unit *physical.Unit) []AllowedCommand {
	var all []AllowedCommand
	for _, available := range ptr.Deref(unit.Status.Advice, physical.UnitAdvice{}).Commands {
		resets := available.Command == physical.CommandReset
		// A manual RESET only skips the reset sequence. Without such a sequence, it needs no button of its own.
		sameAsAutomatic := resets && !plantconfig.HasSteps(unit, isa88.Resetting)
		if !available.Manual || sameAsAutomatic {
			continue
		}
		command := AllowedCommand{
			Name: string(available.Command), Label: commandLabel(available.Command, true), To: string(isa88.Running),
			Starts: true, Manual: true, Blocked: available.Override, Overridable: available.Override,
		}
		if resets {
			command.To = string(isa88.Idle)
		}
		all = append(all, command)
	}
	return all
}

// offeredCommand returns the label of the one button that a Unit has in the overview of the plant. It returns "" if the Unit has no next
// command, or if the user may not send that command.
func offeredCommand(s *snapshot.Site, unit *physical.Unit) string {
	if command, manual := nextCommand(unit); maySend(s, unit, command, manual) {
		return commandLabel(command, manual)
	}
	return ""
}

// nextCommand returns the command that an operator most likely needs next, or "". That is normally the command that the server advises in
// status.advice. But while equipment may move, or has failed to reach its safe state, stopping it comes first. manual selects the manual
// form of the command.
func nextCommand(unit *physical.Unit) (command physical.UnitCommandName, manual bool) {
	state := unit.Status.State
	advised := unit.Status.Advice.Next()
	endsRun := state == physical.UnitCompleting || state == physical.UnitResetting
	runsFinalSteps := endsRun && plantconfig.HasSteps(unit, state)
	mayMove := isa88.Holdable(isa88.State(state)) || runsFinalSteps
	switch unsafe := frontend.Unsafe(unit); {
	case mayMove:
		return physical.CommandHold, false
	case unsafe == nil:
		return advised.Command, advised.Manual
	case advised.Command == physical.CommandClear:
		// CLEAR ends a failed stop. It is the only advice that is followed while the equipment is not safe.
		return advised.Command, advised.Manual
	case unsafe.Reason == physical.ReasonHoldPlanOutdated, unsafe.Reason == physical.ReasonSafeValuesSkipped:
		// Offer no command, because only an edit of the configuration solves these problems.
		return "", false
	default:
		// The equipment is not safe, so offer to repeat the command that should have stopped it.
		return plantconfig.RepeatedStop(state), false
	}
}
