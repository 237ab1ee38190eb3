package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/scalar"
)

// +genclient
// +genclient:method=Command,verb=create,subresource=command,input=github.com/fieldplane/fieldplane/apis/physical/v1alpha1.UnitCommand,result=github.com/fieldplane/fieldplane/apis/physical/v1alpha1.UnitCommand
// +genclient:method=GetTags,verb=get,subresource=tags,result=github.com/fieldplane/fieldplane/apis/physical/v1alpha1.UnitTags
// +genclient:method=WriteTags,verb=update,subresource=tags,input=github.com/fieldplane/fieldplane/apis/physical/v1alpha1.UnitTags,result=github.com/fieldplane/fieldplane/apis/physical/v1alpha1.UnitTags
// +genclient:method=Override,verb=create,subresource=override,input=github.com/fieldplane/fieldplane/apis/physical/v1alpha1.OverrideRequest,result=github.com/fieldplane/fieldplane/apis/physical/v1alpha1.OverrideRequest
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +k8s:supportsSubresource="/status"

// Unit is an ISA-88 unit: equipment that runs a batch. The server holds it when an
// IOModule that its ControlModules use becomes Fault, or when an interlock trips.
type Unit struct {
	metav1.TypeMeta `json:",inline"`
	// Standard object metadata.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// Where the Unit's runtime runs, when to hold the Unit, and what its commands do.
	// +optional
	Spec UnitSpec `json:"spec,omitempty" protobuf:"bytes,2,opt,name=spec"`
	// ISA-88 state. Only the server's controllers write it.
	// +optional
	Status UnitStatus `json:"status,omitempty" protobuf:"bytes,3,opt,name=status"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// UnitList is a list of Units.
type UnitList struct {
	metav1.TypeMeta `json:",inline"`
	// Standard list metadata.
	metav1.ListMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// The Units.
	Items []Unit `json:"items" protobuf:"bytes,2,rep,name=items"`
}

// UnitSpec defines where the Unit's runtime runs, when to hold the Unit, and what its commands do.
type UnitSpec struct {
	// Labels of the nodes on which the runtime pod may run.
	// +optional
	// +k8s:optional
	NodeSelector map[string]string `json:"nodeSelector,omitempty" protobuf:"bytes,1,rep,name=nodeSelector"`
	// How long a required IOModule may be Unknown while the runtime does not read its device,
	// before the server holds the Unit. Default 60s; 0 means never.
	// +optional
	// +k8s:optional
	UnknownHoldAfter *scalar.Duration `json:"unknownHoldAfter,omitempty" protobuf:"bytes,3,opt,name=unknownHoldAfter"`
	// Exposes tag values as Prometheus metrics. By default, none are exposed.
	// +optional
	// +k8s:optional
	Metrics *UnitMetrics `json:"metrics,omitempty" protobuf:"bytes,6,opt,name=metrics"`
	// The Unit's most important tags, as CONTROLMODULE/TAG, at most 4. The console shows their values for each Unit. By default it shows
	// the first tags that have a range.
	// +optional
	// +listType=set
	// +k8s:optional
	// +k8s:listType=set
	// +k8s:maxItems=4
	KeyValues []string `json:"keyValues,omitempty" protobuf:"bytes,7,rep,name=keyValues"`
	// Tag conditions that hold the Unit, at most 64. The runtime evaluates them even if the server is unavailable.
	// +optional
	// +listType=map
	// +listMapKey=name
	// +patchStrategy=merge
	// +patchMergeKey=name
	// +k8s:optional
	// +k8s:listType=map
	// +k8s:listMapKey=name
	// +k8s:maxItems=64
	Interlocks []Interlock `json:"interlocks,omitempty" patchStrategy:"merge" patchMergeKey:"name" protobuf:"bytes,8,rep,name=interlocks"`
	// Condition that ends a run: the Unit becomes Completing, then Complete. While it is true, START is refused.
	// +optional
	// +k8s:optional
	CompleteWhen *CompleteWhen `json:"completeWhen,omitempty" protobuf:"bytes,9,opt,name=completeWhen"`
	// Steps that the runtime executes when the Unit changes its state.
	// +optional
	// +k8s:optional
	Sequences *Sequences `json:"sequences,omitempty" protobuf:"bytes,10,opt,name=sequences"`
	// Publishes tag values and the Unit state over MQTT. By default nothing is published.
	// +optional
	// +k8s:optional
	Publish *UnitPublish `json:"publish,omitempty" protobuf:"bytes,11,opt,name=publish"`
	// Conditions that are all true when the equipment is safe, at most 16. While the Unit holds and one is false, the runtime repeats
	// the stop commands. Required if a tag has the role Command.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=16
	SafeWhen []TagCondition `json:"safeWhen,omitempty" protobuf:"bytes,12,rep,name=safeWhen"`
	// Time allowed for safeWhen to become true and for the Outputs to read back their safe values, measured from the end of the sequence.
	// If it expires, the stop has failed. 1s to 10m, default 10s.
	// +optional
	// +k8s:optional
	SafeWithin *scalar.Duration `json:"safeWithin,omitempty" protobuf:"bytes,13,opt,name=safeWithin"`
	// Description for operators, at most 256 characters.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=256
	Description string `json:"description,omitempty" protobuf:"bytes,14,opt,name=description"`
	// Numeric parameters that START and RESTART can set for one run, such as the batch size. Conditions and steps use them. At most 16.
	// +optional
	// +listType=map
	// +listMapKey=name
	// +patchStrategy=merge
	// +patchMergeKey=name
	// +k8s:optional
	// +k8s:listType=map
	// +k8s:listMapKey=name
	// +k8s:maxItems=16
	Parameters []UnitParameter `json:"parameters,omitempty" patchStrategy:"merge" patchMergeKey:"name" protobuf:"bytes,15,rep,name=parameters"`
	// Priority of the Held alarm: High, Medium or Low. Default Medium. Set High if a hold spoils the product within minutes.
	// +optional
	// +k8s:optional
	HoldPriority AlarmPriority `json:"holdPriority,omitempty" protobuf:"bytes,16,opt,name=holdPriority,casttype=AlarmPriority"`
	// Plant area of the Unit, such as "Packing hall", at most 63 characters. The console groups Units by it.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=63
	Area string `json:"area,omitempty" protobuf:"bytes,17,opt,name=area"`
}

// UnitParameter declares a numeric run parameter.
type UnitParameter struct {
	// Name of the parameter, such as "size".
	// +required
	// +k8s:required
	// +k8s:format=k8s-short-name
	Name string `json:"name" protobuf:"bytes,1,opt,name=name"`
	// Value used if START does not set the parameter.
	// +required
	Default *float64 `json:"default,omitempty" protobuf:"fixed64,2,opt,name=default"`
	// Values that users may set. Both limits are required.
	// +required
	// +k8s:opaqueType
	Range *ValueRange `json:"range,omitempty" protobuf:"bytes,3,opt,name=range"`
	// Engineering unit, for example "l".
	// +optional
	// +k8s:optional
	// +k8s:maxLength=32
	EngineeringUnit string `json:"engineeringUnit,omitempty" protobuf:"bytes,4,opt,name=engineeringUnit"`
	// Parameter description, at most 256 characters.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=256
	Description string `json:"description,omitempty" protobuf:"bytes,5,opt,name=description"`
}

// ParameterValue is the value of a parameter in a run.
type ParameterValue struct {
	// Name of the parameter.
	// +required
	// +k8s:required
	// +k8s:format=k8s-short-name
	Name string `json:"name" protobuf:"bytes,1,opt,name=name"`
	// Value in engineering units.
	// +required
	Value float64 `json:"value" protobuf:"fixed64,2,opt,name=value"`
}

// UnitMetrics selects the tags whose values the Unit's runtime publishes. It publishes at most 2000.
type UnitMetrics struct {
	// Tags as CONTROLMODULE/TAG, where * matches any string: "pump/speed", "pump/*", or "*" for all. At most 64.
	// +required
	// +listType=set
	// +k8s:required
	// +k8s:listType=set
	// +k8s:maxItems=64
	Tags []string `json:"tags" protobuf:"bytes,1,rep,name=tags"`
}

// UnitState is a state of the ISA-88 procedural state machine.
// +enum
// +k8s:enum
type UnitState string

// The ISA-88 states. Starting is from PackML.
const (
	UnitIdle       UnitState = "Idle"
	UnitStarting   UnitState = "Starting"
	UnitRunning    UnitState = "Running"
	UnitHolding    UnitState = "Holding"
	UnitHeld       UnitState = "Held"
	UnitRestarting UnitState = "Restarting"
	UnitCompleting UnitState = "Completing"
	UnitComplete   UnitState = "Complete"
	UnitStopping   UnitState = "Stopping"
	UnitStopped    UnitState = "Stopped"
	UnitAborting   UnitState = "Aborting"
	UnitAborted    UnitState = "Aborted"
	UnitResetting  UnitState = "Resetting"
)

// UnitStatus is the observed state of the Unit.
type UnitStatus struct {
	// Generation of the spec that this status describes.
	// +optional
	// +k8s:optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty" protobuf:"varint,1,opt,name=observedGeneration"`
	// ISA-88 state.
	// +optional
	// +k8s:optional
	State UnitState `json:"state,omitempty" protobuf:"bytes,2,opt,name=state,casttype=UnitState"`
	// Why the Unit is held.
	// +optional
	// +k8s:optional
	Hold *UnitHold `json:"hold,omitempty" protobuf:"bytes,4,opt,name=hold"`
	// The last command and its outcome.
	// +optional
	// +k8s:optional
	LastCommand *UnitCommandRecord `json:"lastCommand,omitempty" protobuf:"bytes,5,opt,name=lastCommand"`
	// Pod that runs the Unit. Only this runtime may write values for users.
	// +optional
	// +k8s:optional
	RuntimePodName string `json:"runtimePodName,omitempty" protobuf:"bytes,6,opt,name=runtimePodName"`
	// Ready and the other conditions. docs/reference/conditions.md lists their types and reasons.
	// +optional
	// +listType=map
	// +listMapKey=type
	// +patchStrategy=merge
	// +patchMergeKey=type
	// +k8s:optional
	// +k8s:listType=map
	// +k8s:listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty" patchStrategy:"merge" patchMergeKey:"type" protobuf:"bytes,7,rep,name=conditions"`
	// When the state last changed.
	// +optional
	// +k8s:optional
	LastTransitionTime *metav1.Time `json:"lastTransitionTime,omitempty" protobuf:"bytes,8,opt,name=lastTransitionTime"`
	// Earlier commands, newest first, at most 15. The server ignores a new command that has one of their IDs. Their reasons, blockers and
	// warnings are only in the journal.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=15
	RecentCommands []UnitCommandRecord `json:"recentCommands,omitempty" protobuf:"bytes,9,rep,name=recentCommands"`
	// Commanded values, which a new runtime expects to find in the devices. The list has the last value that a user or a step wrote to each
	// Setpoint. For Outputs and Commands, it has the last value since the last hold. It also has user writes that are in progress. Newest
	// first, at most 256. The journal has all user writes.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=256
	Writes []TagWriteRecord `json:"writes,omitempty" protobuf:"bytes,10,rep,name=writes"`
	// IOModules that the last START or RESTART ignored by override. Such an IOModule does not hold the Unit until its state changes.
	// The list is cleared when the Unit is held or Idle.
	// +optional
	// +listType=atomic
	// +k8s:optional
	Overridden []OverriddenObject `json:"overridden,omitempty" protobuf:"bytes,11,rep,name=overridden"`
	// UID of the pod that runtimePodName names.
	// +optional
	// +k8s:optional
	RuntimePodUID types.UID `json:"runtimePodUID,omitempty" protobuf:"bytes,12,opt,name=runtimePodUID,casttype=k8s.io/apimachinery/pkg/types.UID"`
	// Number of active Alarms of the Unit's tags that are not shelved. Suppressed alarms do not count.
	// +optional
	// +k8s:optional
	AlarmCount int32 `json:"alarmCount,omitempty" protobuf:"varint,14,opt,name=alarmCount"`
	// Progress of the current sequence, or the result of the last one. Absent if the last state change had no steps.
	// +optional
	// +k8s:optional
	Sequence *SequenceStatus `json:"sequence,omitempty" protobuf:"bytes,15,opt,name=sequence"`
	// Interlocks that are tripped now, including bypassed ones.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=64
	Interlocks []TrippedInterlock `json:"interlocks,omitempty" protobuf:"bytes,16,rep,name=interlocks"`
	// Why the server would refuse START in Idle, RESTART in Held, or RESET in Complete, Stopped and Aborted. Empty in other states. At most
	// 32. Blockers that cannot be overridden come first. A command can be refused for other reasons, because the interlocks are read again
	// when it arrives.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=32
	Blockers []UnitBlocker `json:"blockers,omitempty" protobuf:"bytes,17,rep,name=blockers"`
	// Total number of blockers, including those omitted from the list.
	// +optional
	// +k8s:optional
	BlockerCount int32 `json:"blockerCount,omitempty" protobuf:"varint,18,opt,name=blockerCount"`
	// Recommended next steps for the operator. Absent in an automatic run, during a normal state change, and while the Unit only monitors.
	// +optional
	// +k8s:optional
	Advice *UnitAdvice `json:"advice,omitempty" protobuf:"bytes,30,opt,name=advice"`
	// ID of the last snapshot restore that the server has applied to this Unit.
	// +optional
	// +k8s:optional
	RestoreID string `json:"restoreID,omitempty" protobuf:"bytes,19,opt,name=restoreID"`
	// The current run. It begins with START, and stays until the Unit is Idle again.
	// +optional
	// +k8s:optional
	Run *UnitRun `json:"run,omitempty" protobuf:"bytes,20,opt,name=run"`
	// Set when the equipment has failed to stop. The server removes it after a user has sent CLEAR and the equipment has then been safe for
	// spec.safeWithin.
	// +optional
	// +k8s:optional
	FailedStop *FailedStop `json:"failedStop,omitempty" protobuf:"bytes,21,opt,name=failedStop"`
	// Protections that are suspended for a limited time: sensor bypasses, and at most 16 unlocks for edits. Users change them through
	// units/override. The server removes those that have ended.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=96
	TimedOverrides []TimedOverride `json:"timedOverrides,omitempty" protobuf:"bytes,22,rep,name=timedOverrides"`
	// Devices that the Unit writes and that are out of service or have a pending stop. A device that has missed a stop stays
	// listed until it gets that stop, even if it is in service.
	// +optional
	// +listType=atomic
	// +k8s:optional
	OutOfService []DeviceOutOfService `json:"outOfService,omitempty" protobuf:"bytes,28,rep,name=outOfService"`
	// Result of the stop while the Unit holds, and whether the server accepts CLEAR.
	// +optional
	// +k8s:optional
	Stop *UnitStop `json:"stop,omitempty" protobuf:"bytes,24,opt,name=stop"`
	// Outputs and tags of spec.safeWhen that contradict the stop now, as CONTROLMODULE/TAG. Absent unless the condition SafeState is False.
	// The list omits tags that are bypassed, out of service or unreachable. At most 64.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=64
	UnsafeTags []string `json:"unsafeTags,omitempty" protobuf:"bytes,31,rep,name=unsafeTags"`
	// Whether all ControlModules of the Unit have monitorOnly. It then needs no START, and clients show Idle as Monitoring.
	// +optional
	// +k8s:optional
	MonitorOnly bool `json:"monitorOnly,omitempty" protobuf:"varint,23,opt,name=monitorOnly"`
}

// UnitRun is one run of a Unit, such as a batch. Its journal records carry its ID.
type UnitRun struct {
	// Unique, server-generated run ID.
	// +required
	// +k8s:required
	ID string `json:"id" protobuf:"bytes,1,opt,name=id"`
	// When the server executed the START.
	// +required
	StartedAt metav1.Time `json:"startedAt" protobuf:"bytes,2,opt,name=startedAt"`
	// Value of each parameter of the Unit. RESTART can change them.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=16
	Parameters []ParameterValue `json:"parameters,omitempty" protobuf:"bytes,3,rep,name=parameters"`
	// Set from a manual START or RESTART until the next automatic RESTART.
	// +optional
	// +k8s:optional
	Manual *ManualRun `json:"manual,omitempty" protobuf:"bytes,4,opt,name=manual"`
	// Whether only a manual RESTART is allowed, because there is no automatic run to continue. This is the case if the run began with a
	// manual START, or if the Unit was held while Completing or Resetting.
	// +optional
	// +k8s:optional
	ManualOnly bool `json:"manualOnly,omitempty" protobuf:"varint,5,opt,name=manualOnly"`
	// The batchID of the START.
	// +optional
	// +k8s:optional
	BatchID string `json:"batchID,omitempty" protobuf:"bytes,6,opt,name=batchID"`
	// Amount counted for completeWhen.
	// +optional
	// +k8s:optional
	Count *RunCount `json:"count,omitempty" protobuf:"bytes,7,opt,name=count"`
}

// ManualRun is a period in which the operator writes Outputs and Commands, instead of sequences.
type ManualRun struct {
	// ID of the command that began the manual run.
	// +required
	// +k8s:required
	CommandID string `json:"commandID" protobuf:"bytes,1,opt,name=commandID"`
	// When the manual run expires and the Unit is held, unless it is held earlier.
	// +required
	Until metav1.Time `json:"until" protobuf:"bytes,2,opt,name=until"`
	// Conditions that do not hold the Unit, because they have been true since the manual run began. For example, the operator can drain a
	// tank while its interlock "overfill" is tripped. Only completeWhen and interlocks with the field "allows" can be listed.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=65
	Tolerated []string `json:"tolerated,omitempty" protobuf:"bytes,3,rep,name=tolerated"`
}

// UnitStop shows whether the equipment has actually stopped after the runtime commanded it to. It survives restarts of the runtime and the
// server.
type UnitStop struct {
	// Last result of the stop. Absent while it has none. Only the condition SafeState shows whether the equipment is safe now.
	// +optional
	// +k8s:optional
	State StopState `json:"state,omitempty" protobuf:"bytes,1,opt,name=state,casttype=StopState"`
	// Whether the server accepts CLEAR now. Absent if there is nothing to clear, or the runtime does not respond.
	// +optional
	// +k8s:optional
	Clear ClearAcceptance `json:"clear,omitempty" protobuf:"bytes,2,opt,name=clear,casttype=ClearAcceptance"`
	// Human-readable explanation of why CLEAR needs override.
	// +optional
	// +k8s:optional
	Message string `json:"message,omitempty" protobuf:"bytes,3,opt,name=message"`
	// True from CLEAR until the equipment reports its safe state.
	// +optional
	// +k8s:optional
	ClearUnconfirmed bool `json:"clearUnconfirmed,omitempty" protobuf:"varint,4,opt,name=clearUnconfirmed"`
}

// DeviceOutOfService shows whether a Unit still has to stop a device that was taken out of service, or has missed a stop.
// It survives restarts of the runtime and the server.
type DeviceOutOfService struct {
	// Name of the IOModule.
	// +required
	// +k8s:required
	Name string `json:"name" protobuf:"bytes,1,opt,name=name"`
	// State of the pending stop that the device missed. Absent if it has missed none. The runtime then writes nothing to it.
	// +optional
	// +k8s:optional
	PendingStop PendingStopState `json:"pendingStop,omitempty" protobuf:"bytes,2,opt,name=pendingStop,casttype=PendingStopState"`
}

// PendingStopState is the state of a pending stop. The Unit must still deliver it, because the device has not accepted it, and was
// taken out of service, was unreachable at an override, or has refused its watchdog too.
// +enum
// +k8s:enum
type PendingStopState string

const (
	// PendingStopPending means that the runtime sends the stop when the device responds, in any state of the Unit.
	PendingStopPending PendingStopState = "Pending"
	// PendingStopOverdue means that the device responds, but has refused or contradicted the stop for safeWithin.
	PendingStopOverdue PendingStopState = "Overdue"
)

// StopState is the result of a stop.
// +enum
// +k8s:enum
type StopState string

const (
	// StopConfirmed means that the equipment has reported its safe state, and that nothing has contradicted it since.
	StopConfirmed StopState = "Confirmed"
	// StopOverdue means that the equipment has not stopped in time. The runtime pauses all watchdogs, so that the devices switch off.
	StopOverdue StopState = "Overdue"
)

// ClearAcceptance shows what CLEAR needs.
// +enum
// +k8s:enum
type ClearAcceptance string

const (
	// ClearAllowed means that the server accepts CLEAR.
	ClearAllowed ClearAcceptance = "Allowed"
	// ClearNeedsOverride means that CLEAR needs override. CLEAR resumes the watchdogs, so it could keep equipment running that a paused
	// watchdog is about to switch off.
	ClearNeedsOverride ClearAcceptance = "NeedsOverride"
)

// FailedStop records that equipment did not stop. The runtime pauses all watchdogs, so that the devices switch off. The failure is latched:
// even if the equipment then stops, it remains until a user acknowledges it with the CLEAR command.
type FailedStop struct {
	// Failure ID, assigned by the runtime.
	// +required
	// +k8s:required
	ID string `json:"id" protobuf:"bytes,1,opt,name=id"`
	// When the server stored the failure.
	// +required
	DetectedAt metav1.Time `json:"detectedAt" protobuf:"bytes,2,opt,name=detectedAt"`
	// Tag that indicated the failure, as CONTROLMODULE/TAG.
	// +optional
	// +k8s:optional
	Tag string `json:"tag,omitempty" protobuf:"bytes,3,opt,name=tag"`
	// Human-readable description of the tag's reading.
	// +optional
	// +k8s:optional
	Message string `json:"message,omitempty" protobuf:"bytes,4,opt,name=message"`
	// When a user sent CLEAR. Absent while it is latched.
	// +optional
	// +k8s:optional
	ClearedAt *metav1.Time `json:"clearedAt,omitempty" protobuf:"bytes,5,opt,name=clearedAt"`
}

// UnitBlocker is a problem for which the server refuses START, RESTART or RESET.
type UnitBlocker struct {
	// Machine-readable reason, for example ModuleFault, DeviceReplaced or InterlockTripped.
	// +required
	// +k8s:required
	Reason string `json:"reason" protobuf:"bytes,1,opt,name=reason"`
	// Name of the affected IOModule, ControlModule, tag, interlock or pod. The reason defines its kind. Absent for the Unit itself.
	// +optional
	// +k8s:optional
	Object string `json:"object,omitempty" protobuf:"bytes,2,opt,name=object"`
	// Whether a command with override ignores the problem.
	// +optional
	// +k8s:optional
	Overridable bool `json:"overridable,omitempty" protobuf:"varint,3,opt,name=overridable"`
	// Human-readable description of the problem.
	// +optional
	// +k8s:optional
	Message string `json:"message,omitempty" protobuf:"bytes,4,opt,name=message"`
}

// OverriddenObject is an IOModule that a command ignored by override.
type OverriddenObject struct {
	// Name of the IOModule.
	// +required
	// +k8s:required
	Name string `json:"name" protobuf:"bytes,1,opt,name=name"`
	// UID of the IOModule. Absent if it did not exist.
	// +optional
	// +k8s:optional
	UID types.UID `json:"uid,omitempty" protobuf:"bytes,2,opt,name=uid,casttype=k8s.io/apimachinery/pkg/types.UID"`
	// State of the IOModule at the override. Absent if it did not exist.
	// +optional
	// +k8s:optional
	State ModuleState `json:"state,omitempty" protobuf:"bytes,3,opt,name=state,casttype=ModuleState"`
	// When the IOModule entered that state.
	// +optional
	// +k8s:optional
	LastTransitionTime *metav1.Time `json:"lastTransitionTime,omitempty" protobuf:"bytes,4,opt,name=lastTransitionTime"`
}

// HoldCause is the cause of a hold.
// +enum
// +k8s:enum
type HoldCause string

const (
	// HoldCauseOperator: a user sent HOLD, or STOP or ABORT in Idle. The object is the user.
	HoldCauseOperator HoldCause = "Operator"
	// HoldCauseInterlock: an interlock tripped, or completeWhen cannot end the run. The object is the interlock, or completeWhen.
	HoldCauseInterlock HoldCause = "Interlock"
	// HoldCauseDevice: a required device has failed, is missing, or is not being probed. The object is its IOModule.
	HoldCauseDevice HoldCause = "Device"
	// HoldCauseSequence: the start, restart or reset sequence failed. The object is the sequence.
	HoldCauseSequence HoldCause = "Sequence"
	// HoldCauseOutput: an Output has lost its commanded value. The object is its tag.
	HoldCauseOutput HoldCause = "Output"
	// HoldCauseManual: a manual run has ended. The object is "until" if it expired, or "completeWhen" if that condition ended it.
	HoldCauseManual HoldCause = "Manual"
	// HoldCauseSystem: fieldplane could not supervise the run. The object is runtime, supervision, outputs, holdPlan or store.
	HoldCauseSystem HoldCause = "System"
)

// UnitHold shows why a Unit is held. It stays until the Unit is Running or Idle again, or a reset sequence begins.
type UnitHold struct {
	// When the hold began.
	// +optional
	// +k8s:optional
	StartedAt *metav1.Time `json:"startedAt,omitempty" protobuf:"bytes,3,opt,name=startedAt"`
	// State of the Unit before the hold.
	// +optional
	// +k8s:optional
	PreviousState UnitState `json:"previousState,omitempty" protobuf:"bytes,4,opt,name=previousState,casttype=UnitState"`
	// Unique name of this hold. Its Events have the same name.
	// +optional
	// +k8s:optional
	Episode string `json:"episode,omitempty" protobuf:"bytes,5,opt,name=episode"`
	// Causes of this hold, oldest first. The first one began the hold. At most 64: later ones are not listed.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=64
	Causes []UnitHoldCause `json:"causes,omitempty" protobuf:"bytes,6,rep,name=causes"`
}

// UnitHoldCause is one cause of a hold.
type UnitHoldCause struct {
	// Kind of cause.
	// +required
	// +k8s:required
	Cause HoldCause `json:"cause" protobuf:"bytes,1,opt,name=cause,casttype=HoldCause"`
	// User, interlock, IOModule, tag, sequence or part of the system that caused the hold.
	// +optional
	// +k8s:optional
	Object string `json:"object,omitempty" protobuf:"bytes,2,opt,name=object"`
	// When the server detected it.
	// +optional
	// +k8s:optional
	DetectedAt *metav1.Time `json:"detectedAt,omitempty" protobuf:"bytes,3,opt,name=detectedAt"`
	// Human-readable description of the cause.
	// +optional
	// +k8s:optional
	Message string `json:"message,omitempty" protobuf:"bytes,5,opt,name=message"`
	// Whether this cause may actually have come before the first cause of the list. Tags are read at intervals, so the order of two events
	// that are close together can be unknown.
	// +optional
	// +k8s:optional
	Simultaneous bool `json:"simultaneous,omitempty" protobuf:"varint,6,opt,name=simultaneous"`
	// Set if an interlock has tripped because a tag has no good-quality value. It names that tag, as CONTROLMODULE/TAG. If the condition of
	// the same interlock becomes true, the hold lists that as a separate cause.
	// +optional
	// +k8s:optional
	BadQualityTag string `json:"badQualityTag,omitempty" protobuf:"bytes,7,opt,name=badQualityTag"`
}

// UnitCommandName is an ISA-88 command.
// +enum
// +k8s:enum
type UnitCommandName string

// The commands. The state table defines the states in which each is allowed.
const (
	CommandStart   UnitCommandName = "START"
	CommandHold    UnitCommandName = "HOLD"
	CommandRestart UnitCommandName = "RESTART"
	CommandStop    UnitCommandName = "STOP"
	CommandAbort   UnitCommandName = "ABORT"
	CommandReset   UnitCommandName = "RESET"
	CommandClear   UnitCommandName = "CLEAR"
)

// CommandOutcome is the outcome of a command.
// +enum
// +k8s:enum
type CommandOutcome string

const (
	// CommandAccepted: the command is stored. The controller has not executed it yet.
	CommandAccepted CommandOutcome = "Accepted"
	// CommandDone: the command changed the Unit's state.
	CommandDone CommandOutcome = "Done"
	// CommandRefused: the controller refused the command. The message shows why.
	CommandRefused CommandOutcome = "Refused"
	// CommandSuperseded: a hold or a higher-priority command came first.
	CommandSuperseded CommandOutcome = "Superseded"
	// CommandExpired: the command was not executed within 10 s and was discarded.
	CommandExpired CommandOutcome = "Expired"
)

// UnitCommandRecord is a command and its outcome.
type UnitCommandRecord struct {
	// Client-chosen ID. Requests with the same ID are the same command.
	// +optional
	// +k8s:optional
	ID string `json:"id,omitempty" protobuf:"bytes,1,opt,name=id"`
	// Command: START, HOLD, RESTART, STOP, ABORT, RESET or CLEAR.
	// +optional
	// +k8s:optional
	Command UnitCommandName `json:"command,omitempty" protobuf:"bytes,2,opt,name=command,casttype=UnitCommandName"`
	// Authenticated user who sent the command.
	// +optional
	// +k8s:optional
	Actor string `json:"actor,omitempty" protobuf:"bytes,3,opt,name=actor"`
	// Reason that the sender gave.
	// +optional
	// +k8s:optional
	Reason string `json:"reason,omitempty" protobuf:"bytes,4,opt,name=reason"`
	// When the server accepted the command.
	// +optional
	// +k8s:optional
	RequestedAt *metav1.Time `json:"requestedAt,omitempty" protobuf:"bytes,5,opt,name=requestedAt"`
	// Accepted, Done, Refused, Superseded or Expired.
	// +optional
	// +k8s:optional
	Outcome CommandOutcome `json:"outcome,omitempty" protobuf:"bytes,6,opt,name=outcome,casttype=CommandOutcome"`
	// What the command changed, or why it was refused.
	// +optional
	// +k8s:optional
	Message string `json:"message,omitempty" protobuf:"bytes,7,opt,name=message"`
	// Whether the sender overrode IOModules that are not Online or not being probed.
	// +optional
	// +k8s:optional
	Override bool `json:"override,omitempty" protobuf:"varint,8,opt,name=override"`
	// If the command is Refused, the blockers that refused it. If it is Done, those that its override ignored. At most 32.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=32
	Blockers []UnitBlocker `json:"blockers,omitempty" protobuf:"bytes,9,rep,name=blockers"`
	// Total number of blockers, including those omitted from the list.
	// +optional
	// +k8s:optional
	BlockerCount int32 `json:"blockerCount,omitempty" protobuf:"varint,10,opt,name=blockerCount"`
	// Warnings for the sender of an executed START, RESTART or CLEAR, at most 16.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=16
	Warnings []CommandWarning `json:"warnings,omitempty" protobuf:"bytes,11,rep,name=warnings"`
	// Batch ID specified with START.
	// +optional
	// +k8s:optional
	BatchID string `json:"batchID,omitempty" protobuf:"bytes,12,opt,name=batchID"`
	// Parameters that the sender of a START or RESTART set.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=16
	Parameters []ParameterValue `json:"parameters,omitempty" protobuf:"bytes,13,rep,name=parameters"`
	// Requested duration of the manual run. Absent for other commands.
	// +optional
	// +k8s:optional
	ManualFor *metav1.Duration `json:"manualFor,omitempty" protobuf:"bytes,14,opt,name=manualFor"`
	// Whether the command is a manual START, RESTART or RESET, which runs no sequence.
	// +optional
	// +k8s:optional
	Manual bool `json:"manual,omitempty" protobuf:"varint,15,opt,name=manual"`
}

// CommandWarning is a risk that does not block a command.
type CommandWarning struct {
	// Machine-readable reason, for example AlarmsActive or Bypassed.
	// +required
	// +k8s:required
	Reason string `json:"reason" protobuf:"bytes,1,opt,name=reason"`
	// Human-readable description of the risk, with the first affected objects.
	// +optional
	// +k8s:optional
	Message string `json:"message,omitempty" protobuf:"bytes,2,opt,name=message"`
}

// WriteOutcome is the outcome of a write.
// +enum
// +k8s:enum
type WriteOutcome string

const (
	// WritePending: the write is recorded but not sent yet.
	WritePending WriteOutcome = "Pending"
	// WriteDone: the device accepted the value.
	WriteDone WriteOutcome = "Done"
	// WriteRefused: the value was not sent, or the device refused it.
	WriteRefused WriteOutcome = "Refused"
	// WriteUncertain: the device did not respond. It may or may not have the value.
	WriteUncertain WriteOutcome = "Uncertain"
)

// TagWriteRecord is a value that a user or a step wrote to a tag. A user's value is recorded before it is sent.
type TagWriteRecord struct {
	// The tag, as CONTROLMODULE/TAG.
	// +required
	Tag string `json:"tag" protobuf:"bytes,1,opt,name=tag"`
	// Value in engineering units, as a string.
	// +required
	Value string `json:"value" protobuf:"bytes,3,opt,name=value"`
	// When the write was recorded.
	// +optional
	// +k8s:optional
	RequestedAt *metav1.MicroTime `json:"requestedAt,omitempty" protobuf:"bytes,5,opt,name=requestedAt"`
	// Pending, Done or Uncertain.
	// +optional
	// +k8s:optional
	Outcome WriteOutcome `json:"outcome,omitempty" protobuf:"bytes,6,opt,name=outcome,casttype=WriteOutcome"`
}
