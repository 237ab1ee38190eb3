// Package isa88 has the states and commands of an ISA-88 unit, and one table of the state that each command leads to. It knows nothing
// of devices, time, permissions or Kubernetes.
//
// PackML calls the state Restarting Unholding, and the state Starting is from PackML. These rules are not in the public standard: HOLD,
// STOP and ABORT work in Completing and Resetting, STOP and ABORT work in Idle and Complete, users can repeat HOLD, STOP and ABORT,
// and there is no pause. CLEAR and manual runs are not in it either.
package isa88

import "slices"

// State is a state of a unit, with the same name as in physical.fieldplane.dev.
type State string

// The states. Those that end in -ing, except Running, are transient: they end when their work is done.
const (
	Idle       State = "Idle"
	Starting   State = "Starting"
	Running    State = "Running"
	Holding    State = "Holding"
	Held       State = "Held"
	Restarting State = "Restarting"
	Completing State = "Completing"
	Complete   State = "Complete"
	Stopping   State = "Stopping"
	Stopped    State = "Stopped"
	Aborting   State = "Aborting"
	Aborted    State = "Aborted"
	Resetting  State = "Resetting"
)

// Command is a command that an operator or the system sends.
type Command string

// The commands.
const (
	Start   Command = "START"
	Hold    Command = "HOLD"
	Restart Command = "RESTART"
	Stop    Command = "STOP"
	Abort   Command = "ABORT"
	Reset   Command = "RESET"
	// Clear acknowledges a failed stop, which stays latched until then. It is allowed in each state for which Holds is true, and does not
	// change the state.
	Clear Command = "CLEAR"
)

// row has the next state for each allowed command. A command that leads to the same state is a repetition.
type row struct {
	state    State
	commands map[Command]State
	// complete is the next state when the work of this one is done; empty if it does not end without a command.
	complete State
}

// table has the rules for all commands except Clear. It is constant.
var table = []row{
	{Idle, map[Command]State{Start: Starting, Stop: Stopping, Abort: Aborting}, ""},
	{Starting, map[Command]State{Hold: Holding, Stop: Stopping, Abort: Aborting}, Running},
	{Running, map[Command]State{Hold: Holding, Stop: Stopping, Abort: Aborting}, Completing},
	{Holding, map[Command]State{Hold: Holding, Stop: Stopping, Abort: Aborting}, Held},
	{Held, map[Command]State{Hold: Held, Restart: Restarting, Stop: Stopping, Abort: Aborting}, ""},
	{Restarting, map[Command]State{Hold: Holding, Stop: Stopping, Abort: Aborting}, Running},
	{Completing, map[Command]State{Hold: Holding, Stop: Stopping, Abort: Aborting}, Complete},
	{Complete, map[Command]State{Stop: Stopping, Abort: Aborting, Reset: Resetting}, ""},
	{Stopping, map[Command]State{Stop: Stopping, Abort: Aborting}, Stopped},
	{Stopped, map[Command]State{Stop: Stopped, Abort: Aborting, Reset: Resetting}, ""},
	{Aborting, map[Command]State{Abort: Aborting}, Aborted},
	{Aborted, map[Command]State{Abort: Aborted, Reset: Resetting}, ""},
	{Resetting, map[Command]State{Hold: Holding, Stop: Stopping, Abort: Aborting}, Idle},
}

// States returns all states, in the order of the table.
func States() []State {
	var states []State
	for _, r := range table {
		states = append(states, r.state)
	}
	return states
}

// Commands returns all commands.
func Commands() []Command {
	return []Command{Start, Hold, Restart, Stop, Abort, Reset, Clear}
}

func find(s State) row {
	for _, r := range table {
		if r.state == s {
			return r
		}
	}
	return row{state: s}
}

// Next returns the state that a command leads to, and false if the state does not allow the command. If it returns s itself, the command
// is allowed and the state stays.
func Next(s State, c Command) (State, bool) {
	if c == Clear && Holds(s) {
		return s, true
	}
	next, ok := find(s).commands[c]
	return next, ok
}

// AllowsManual reports whether a command can begin a manual run. Such a command does not follow the table: it leads directly to Running.
func AllowsManual(s State, c Command) bool {
	startsAtRest := c == Start && !Active(s)
	restarts := c == Restart && s == Held
	return startsAtRest || restarts
}

// Completed returns the next state when the work of a state is done, and false if the state does not end without a command.
func Completed(s State) (State, bool) {
	next := find(s).complete
	return next, next != ""
}

// Allowed returns the commands that a state allows, in the order of Commands.
func Allowed(s State) []Command {
	return slices.DeleteFunc(Commands(), func(c Command) bool { _, ok := Next(s, c); return !ok })
}

// Transient reports whether a state should end soon, without a command.
func Transient(s State) bool {
	_, ends := Completed(s)
	return ends && s != Running
}

// Active reports whether a unit is not at rest. While it is active, edits must not weaken its protection. Unknown states are active.
func Active(s State) bool {
	switch s {
	case Idle, Complete, Stopped, Aborted:
		return false
	default:
		return true
	}
}

// Holdable reports whether a device fault always leads to Holding in this state: the unit runs, or is about to. Completing and Resetting
// accept the command HOLD too, but are left out here, because a unit with a failed device must be able to come to rest.
func Holdable(s State) bool { return slices.Contains([]State{Starting, Restarting, Running}, s) }

// AcceptsSetpoints reports whether users may write setpoints, such as a target temperature, although the unit does not run.
func AcceptsSetpoints(s State) bool { return s == Idle || s == Held }

// Holds reports whether the equipment must be in its safe state, or on the way there. That applies not only after HOLD, but also after
// STOP, ABORT and the end of a run. In all these cases the outputs get their safe values.
func Holds(s State) bool { return HoldOf(s) != "" }

// HoldOf returns the state with safe outputs that the unit is in or is heading for. For example, it returns Stopped for both Stopping and
// Stopped. It returns "" if there is no such state.
func HoldOf(s State) State {
	switch s {
	case Holding, Stopping, Aborting, Completing:
		return find(s).complete
	case Held, Stopped, Aborted, Complete:
		return s
	default:
		return ""
	}
}
