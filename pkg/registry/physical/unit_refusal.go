package physical

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// This file builds the errors for commands and tag writes that a Unit refuses. Their messages explain what the user can do instead.

func refuseCommand(unit *physical.Unit, format string, args ...any) *apierrors.StatusError {
	return apierrors.NewConflict(physical.Resource("units"), unit.Name, fmt.Errorf(format, args...))
}

// advice returns what a user can do instead of a refused command.
func advice(unit *physical.Unit, refused physical.UnitCommandName) string {
	allowsStopInstead := allows(unit.Status.State, physical.CommandStop) && !allows(unit.Status.State, refused)
	if refused == physical.CommandHold && allowsStopInstead {
		return "send STOP to stop the equipment; " + allowedCommands(unit)
	}
	// The controller recommends a next step in status.advice. Do not pass it on if it is the command that was just refused, which can
	// happen because the status is older than the refusal. The manual form of that command counts as another step.
	next := unit.Status.Advice.Next()
	outdated := next.Command == refused && !next.Manual
	if next.Action != "" && !outdated {
		return plantconfig.AdvicePrefix + unit.Status.Advice.Describe()
	}
	return allowedCommands(unit, refused)
}

// allows reports whether a state allows a command.
func allows(state physical.UnitState, command physical.UnitCommandName) bool {
	_, ok := isa88.Next(isa88.State(state), isa88.Command(command))
	return ok
}

// allowedCommands lists the commands that the Unit's state allows, except the refused ones, and explains the state.
func allowedCommands(unit *physical.Unit, refused ...physical.UnitCommandName) string {
	state := unit.Status.State
	var commands []string
	for _, command := range plantconfig.AllowedCommands(state, unit) {
		if !slices.Contains(refused, physical.UnitCommandName(command)) {
			commands = append(commands, string(command))
		}
	}
	text := fmt.Sprintf("allowed in state %s: %s", state, strings.Join(commands, ", "))
	if next, ok := isa88.Completed(isa88.State(state)); ok && isa88.Transient(isa88.State(state)) {
		text += fmt.Sprintf("; %s automatically changes to %s", state, next)
		if step := currentStep(unit); step != "" {
			text += " after its sequence (" + step + ")"
		}
	}
	isHeld := state == physical.UnitHolding || state == physical.UnitHeld
	if hold := unit.Status.Hold; hold != nil && isHeld {
		text += "; " + describeHold(hold)
	}
	return text
}

// describeHold names the cause that began a hold, and the devices that were added as causes later.
func describeHold(hold *physical.UnitHold) string {
	text := "held by " + firstCause(hold)
	// Also name the other devices among the causes of the hold, but do not repeat the one that the text already has.
	isFirst := func(module string) bool {
		return hold.Cause() == physical.HoldCauseDevice && module == hold.Causes[0].Object
	}
	if later := slices.DeleteFunc(hold.Modules(), isFirst); len(later) > 0 {
		text += ", then by " + shortList(later)
	}
	return text
}

// shortList formats names for a sentence. It shows at most five.
func shortList(names []string) string {
	return shortlist.Join(names, 5)
}

func userName(actor string) string {
	return cmp.Or(actor, "an unknown user")
}
