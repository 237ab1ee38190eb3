package plantconfig

import (
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// This file decides which commands a Unit accepts, and to which states they lead. The API and the controllers share these rules.

// NextState returns the state that a command leads to, and false if the state does not allow it. A manual command runs no sequence, so it
// skips the transient state and leads directly to Running or Idle.
func NextState(state isa88.State, command *v1alpha1.UnitCommandRecord) (isa88.State, bool) {
	// ManualFor asks for a manual run of that duration.
	if command.ManualFor != nil {
		return isa88.Running, isa88.AllowsManual(state, isa88.Command(command.Command))
	}
	next, allowed := isa88.Next(state, isa88.Command(command.Command))
	if command.Manual && next == isa88.Resetting {
		return isa88.Idle, allowed
	}
	return next, allowed
}

// AllowedCommands returns the commands that a Unit accepts in a state, without manual and override. The Unit may be nil.
func AllowedCommands(state v1alpha1.UnitState, unit *v1alpha1.Unit) []isa88.Command {
	blocked := unit != nil && len(unit.Status.Blockers) > 0
	refused := func(command isa88.Command) bool {
		if command == isa88.Clear {
			return StopOf(unit).Clear != v1alpha1.ClearAllowed
		}
		return blocked && !v1alpha1.UnitCommandName(command).Stops()
	}
	return slices.DeleteFunc(isa88.Allowed(isa88.State(state)), refused)
}

// RepeatedStop returns the command with which a user sends the safe values and stop commands again: the first of HOLD, STOP and ABORT that
// the state allows.
func RepeatedStop(state v1alpha1.UnitState) v1alpha1.UnitCommandName {
	for _, command := range []isa88.Command{isa88.Hold, isa88.Stop} {
		if _, allowed := isa88.Next(isa88.State(state), command); allowed {
			return v1alpha1.UnitCommandName(command)
		}
	}
	return v1alpha1.CommandAbort
}

// ManualRun returns the manual run of a Unit while the Unit is Running, or nil.
func ManualRun(status *v1alpha1.UnitStatus) *v1alpha1.ManualRun {
	if status.Run == nil || status.State != v1alpha1.UnitRunning {
		return nil
	}
	return status.Run.Manual
}
