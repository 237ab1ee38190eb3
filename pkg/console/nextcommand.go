package console

import (
	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// offeredCommand returns the label of the one button that a Unit has in the overview of the plant. It returns "" if the Unit has no next
// command, or if the user may not send that command.
func offeredCommand(s *snapshot, unit *physical.Unit) string {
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
