package physical

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// UnitCommand sends a command to a Unit. POST it to units/command. It is not
// stored; the Unit's status.lastCommand records it.
type UnitCommand struct {
	metav1.TypeMeta
	// Object metadata. If you set a name, it must be the name of the Unit.
	metav1.ObjectMeta

	// The command.
	Spec UnitCommandSpec
	// Result of the command.
	Status UnitCommandStatus
}

// UnitCommandSpec is a command.
type UnitCommandSpec struct {
	// Id that the sender chooses, at most 128 characters. The Unit executes a command with a repeated id only once.
	// If absent, the server creates one.
	ID string
	// START, HOLD, RESTART, STOP, ABORT or RESET.
	Command UnitCommandName
	// Why you send the command, at most 1024 characters. Required with override.
	Reason string
	// START or RESTART even if a required module is not Online or not yet measured, or if the runtime does not respond.
	// RESET even if the equipment does not show its safe state.
	// Requires a reason and the verb override on units/command. It never ignores an interlock.
	Override bool
}

// UnitCommandStatus is the result of a command.
type UnitCommandStatus struct {
	// The command as status.lastCommand of the Unit records it.
	Record *UnitCommandRecord
	// State of the Unit after the command.
	State UnitState
	// After a START or RESTART without a sequence: the tags that still have their hold values, with their values before the hold.
	// Never stored.
	AtHoldValues []TagValue
}
