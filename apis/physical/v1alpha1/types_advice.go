package v1alpha1

// UnitAdvice lists what an operator must do so that the Unit runs automatically, for example: repair a device, then send RESTART. The
// server never executes these steps itself.
type UnitAdvice struct {
	// Steps to take, in order. Perform any leading steps with the action Check, and the one step after them. Then read the advice again,
	// because the server revises the remaining steps.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=8
	Steps []AdviceStep `json:"steps,omitempty" protobuf:"bytes,1,rep,name=steps"`
	// Fallback if the steps are not possible, for example because a sensor stays broken. Only this step can suspend a protection.
	// +optional
	// +k8s:optional
	Fallback *AdviceStep `json:"fallback,omitempty" protobuf:"bytes,2,opt,name=fallback"`
	// Which of START, RESTART and RESET the server would accept now, whether it advises them or not. The manual and the automatic form of a
	// command are separate entries.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=4
	Commands []AvailableCommand `json:"commands,omitempty" protobuf:"bytes,3,rep,name=commands"`
}

// AvailableCommand is a command that is not blocked.
type AvailableCommand struct {
	// START, RESTART or RESET.
	// +required
	// +k8s:required
	Command UnitCommandName `json:"command" protobuf:"bytes,1,opt,name=command,casttype=UnitCommandName"`
	// Whether this is the manual form of the command.
	// +optional
	// +k8s:optional
	Manual bool `json:"manual,omitempty" protobuf:"varint,2,opt,name=manual"`
	// Whether it needs override.
	// +optional
	// +k8s:optional
	Override bool `json:"override,omitempty" protobuf:"varint,3,opt,name=override"`
}

// AdviceStep is one operator action.
type AdviceStep struct {
	// Kind of step.
	// +required
	// +k8s:required
	Action AdviceAction `json:"action" protobuf:"bytes,1,opt,name=action,casttype=AdviceAction"`
	// For Command, the command to send.
	// +optional
	// +k8s:optional
	Command UnitCommandName `json:"command,omitempty" protobuf:"bytes,2,opt,name=command,casttype=UnitCommandName"`
	// Whether to send the command with manual.
	// +optional
	// +k8s:optional
	Manual bool `json:"manual,omitempty" protobuf:"varint,3,opt,name=manual"`
	// Whether to send the command with override.
	// +optional
	// +k8s:optional
	Override bool `json:"override,omitempty" protobuf:"varint,4,opt,name=override"`
	// IOModule, interlock, tag or sequence that the step concerns. Absent for the Unit itself.
	// +optional
	// +k8s:optional
	Object string `json:"object,omitempty" protobuf:"bytes,5,opt,name=object"`
	// For Operate, the tags that can be switched on. For RESET, the tags that its sequence writes. Each is CONTROLMODULE/TAG.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=32
	Tags []string `json:"tags,omitempty" protobuf:"bytes,6,rep,name=tags"`
	// For Write, the value that the Setpoint should have, if the server knows it.
	// +optional
	// +k8s:optional
	Value string `json:"value,omitempty" protobuf:"bytes,7,opt,name=value"`
	// Human-readable description of the step.
	// +optional
	// +k8s:optional
	Message string `json:"message,omitempty" protobuf:"bytes,8,opt,name=message"`
}

// AdviceAction is the kind of an advised step.
// +enum
// +k8s:enum
type AdviceAction string

const (
	// AdviceWait: the problem resolves itself.
	AdviceWait AdviceAction = "Wait"
	// AdviceRepair: repair the object. The server detects the repair, and updates its advice.
	AdviceRepair AdviceAction = "Repair"
	// AdviceCheck: do work that the server cannot observe, then continue with the next step.
	AdviceCheck AdviceAction = "Check"
	// AdviceCommand: send a command to the Unit.
	AdviceCommand AdviceAction = "Command"
	// AdviceOperate: switch on the tags in a manual run, until the interlock in object has cleared.
	AdviceOperate AdviceAction = "Operate"
	// AdviceWrite: write the Setpoint in object.
	AdviceWrite AdviceAction = "Write"
	// AdviceBypass: bypass the interlock, or the tag of safeWhen, in object.
	AdviceBypass AdviceAction = "Bypass"
	// AdviceOutOfService: take the IOModule in object out of service.
	AdviceOutOfService AdviceAction = "OutOfService"
	// AdviceReturnToService: return the IOModule in object to service.
	AdviceReturnToService AdviceAction = "ReturnToService"
)
