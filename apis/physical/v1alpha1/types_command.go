package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// UnitCommand sends a command to a Unit. POST it to units/command. It is not
// stored; the Unit's status.lastCommand records it.
type UnitCommand struct {
	metav1.TypeMeta `json:",inline"`
	// Object metadata. If you set a name, it must be the name of the Unit. If you set a resourceVersion, the Unit must still have it,
	// except for HOLD, STOP and ABORT.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// The command.
	// +required
	Spec UnitCommandSpec `json:"spec" protobuf:"bytes,2,opt,name=spec"`
	// Result of the command.
	// +optional
	Status UnitCommandStatus `json:"status,omitempty" protobuf:"bytes,3,opt,name=status"`
}

// CauseUnitChanged is the cause of a refusal if the Unit no longer has the resourceVersion of a UnitCommand.
const CauseUnitChanged = "UnitChanged"

// UnitCommandSpec is a command.
type UnitCommandSpec struct {
	// Client-chosen ID, at most 128 characters. The Unit executes a command with a repeated ID only once. If absent, the server generates
	// one.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=128
	ID string `json:"id,omitempty" protobuf:"bytes,1,opt,name=id"`
	// START, HOLD, RESTART, STOP, ABORT, RESET or CLEAR. START, RESTART, RESET and CLEAR also require the start verb on units/command.
	// +required
	// +k8s:required
	Command UnitCommandName `json:"command" protobuf:"bytes,2,opt,name=command,casttype=UnitCommandName"`
	// Why you send the command, at most 1024 characters. Required with override.
	// For HOLD, STOP and ABORT, the server replaces control characters and truncates it, instead of refusing it.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=1024
	Reason string `json:"reason,omitempty" protobuf:"bytes,3,opt,name=reason"`
	// Execute START, RESTART or RESET despite the overridable blockers in the Unit's status, such as an IOModule that is not Online. CLEAR
	// needs it if status.stop.clear is NeedsOverride. Requires a reason and the override verb on units/command. It never ignores an
	// interlock.
	// +optional
	// +k8s:optional
	Override bool `json:"override,omitempty" protobuf:"varint,4,opt,name=override"`
	// ID of the batch that the run of a START belongs to: at most 64 letters, digits, and the characters "-", "_", "." and "/". Several
	// runs may share it. The server generates the run ID.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=64
	BatchID string `json:"batchID,omitempty" protobuf:"bytes,5,opt,name=batchID"`
	// Values for the Unit's parameters, with START or RESTART. Omitted parameters get their defaults at START, and keep their values at
	// RESTART.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=16
	Parameters []ParameterValue `json:"parameters,omitempty" protobuf:"bytes,6,rep,name=parameters"`
	// Begin a manual run with START or RESTART: no sequence runs, and the operator writes Outputs and Commands. With RESET, go to Idle
	// without the reset sequence. Requires the manual verb on units/command.
	// +optional
	// +k8s:optional
	Manual bool `json:"manual,omitempty" protobuf:"varint,7,opt,name=manual"`
	// Time after which the manual run ends and the Unit is held, 1s to 8h. Default 15m.
	// +optional
	// +k8s:optional
	ManualFor *metav1.Duration `json:"manualFor,omitempty" protobuf:"bytes,8,opt,name=manualFor"`
}

// UnitCommandStatus is the result of a command.
type UnitCommandStatus struct {
	// The command as status.lastCommand of the Unit records it.
	// +optional
	// +k8s:optional
	Record *UnitCommandRecord `json:"record,omitempty" protobuf:"bytes,1,opt,name=record"`
	// State of the Unit after the command.
	// +optional
	// +k8s:optional
	State UnitState `json:"state,omitempty" protobuf:"bytes,2,opt,name=state,casttype=UnitState"`
	// ID of the Unit's run after the command.
	// +optional
	// +k8s:optional
	RunID string `json:"runID,omitempty" protobuf:"bytes,4,opt,name=runID"`
}
