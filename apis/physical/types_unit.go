package physical

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// Unit is an ISA-88 unit: equipment that runs a batch. The server holds it when an
// IOModule that its ControlModules use becomes Fault, or when an interlock trips.
type Unit struct {
	metav1.TypeMeta
	// Standard object metadata.
	metav1.ObjectMeta

	// Where the Unit's runtime runs, when to hold the Unit, and what its commands do.
	Spec UnitSpec
	// ISA-88 state. Only the server's controllers write it.
	Status UnitStatus
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// UnitList is a list of Units.
type UnitList struct {
	metav1.TypeMeta
	// Standard list metadata.
	metav1.ListMeta

	// The Units.
	Items []Unit
}

// UnitSpec defines where the Unit's runtime runs, when to hold the Unit, and what its commands do.
type UnitSpec struct {
	// Labels of the nodes on which the runtime pod may run.
	NodeSelector map[string]string
	// States of a required module that hold the Unit. Default Fault and Offline; Fault always holds it. Unknown is optional.
	HoldOn []ModuleState
	// How long a required module may be Unknown, for example because its probe is lost,
	// before the server holds the Unit. Default 60s; 0 means never.
	UnknownHoldAfter *metav1.Duration
	// How long Holding or another transient state may last before the server raises an alarm, 1s to 1h. Default 30s.
	// The waits of the state's sequence, and safeWithin, are added.
	HoldTimeout *metav1.Duration
	// What to do when the server loses contact with the runtime, which may still run. Replace (default): a new runtime takes over, and
	// the Unit continues. Hold: the server holds the Unit and refuses RESTART until the old runtime has certainly ended.
	OnRuntimeLost RuntimeLostPolicy
	// Publishes the values of tags in the format of Prometheus. By default none.
	Metrics *UnitMetrics
	// Tags that describe the Unit best, as CONTROLMODULE/TAG, at most 4. The console shows their values for
	// each Unit. By default it shows the first tags that have a range.
	KeyValues []string
	// Conditions on tags that hold the Unit, at most 64. The runtime checks them, also without the server.
	Interlocks []Interlock
	// Condition that ends a run: the Unit becomes Completing, then Complete. While it is true, START is refused.
	CompleteWhen *TagCondition
	// Steps that the runtime executes when the Unit changes its state.
	Sequences *Sequences
	// Publishes the values of tags and the state of the Unit by MQTT. By default nothing is published.
	Publish *UnitPublish
	// Conditions that are all true when the equipment is safe, at most 16. While the Unit holds and one is false, the runtime repeats
	// the stop commands. Required if the hold, stop or abort sequence writes a tag that has no hold value.
	SafeWhen []TagCondition
	// Time that the equipment needs until safeWhen is true, from the end of the sequence, 1s to 10m. Default 10s.
	SafeWithin *metav1.Duration
}

// UnitMetrics selects the tags whose values the Unit's runtime publishes. It publishes at most 2000.
type UnitMetrics struct {
	// Tags as CONTROLMODULE/TAG, where * matches any text: "pump/speed", "pump/*", or "*" for all. At most 64.
	Tags []string
}

// RuntimeLostPolicy defines what to do when the server loses contact with a Unit's runtime, which may still run.
type RuntimeLostPolicy string

const (
	// RuntimeLostReplace: a new runtime takes over, and the Unit continues.
	RuntimeLostReplace RuntimeLostPolicy = "Replace"
	// RuntimeLostHold: the server holds the Unit until the old runtime has certainly ended.
	RuntimeLostHold RuntimeLostPolicy = "Hold"
)

// UnitState is a state of the ISA-88 procedural state machine.
type UnitState string

// The states of ISA-88. Starting is from PackML.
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
	ObservedGeneration int64
	// ISA-88 state.
	State UnitState
	// Why the Unit is held.
	Hold *UnitHold
	// The last command and its outcome.
	LastCommand *UnitCommandRecord
	// Pod that runs the Unit. Only this runtime may write values for users.
	RuntimePodName string
	// Conditions: Ready, EquipmentHealthy, SafeState, RuntimeReady, RuntimeDeployed, ReferencesResolved, InterlockBypassed,
	// WatchdogFailed, Publishing, TransientStateTimeout, Restored.
	Conditions []metav1.Condition
	// When the state last changed.
	LastTransitionTime *metav1.Time
	// Commands before the last one, newest first, at most 15. The server ignores a new command that has one of their ids.
	RecentCommands []UnitCommandRecord
	// Values that users wrote to the Unit's tags, newest first, at most 32.
	Writes []TagWriteRecord
	// Modules that the last START or RESTART ignored by override. Such a module does not hold the Unit until
	// its state changes. The list is cleared when the Unit is held or Idle.
	Overridden []OverriddenModule
	// UID of the pod that runtimePodName names.
	RuntimePodUID types.UID
	// Alarms of the Unit's tags that are active now, the most urgent first, at most 32.
	Alarms []UnitAlarm
	// Number of active alarms, including those that alarms does not list.
	AlarmCount int32
	// Progress of the current sequence, or the result of the last one. Absent if the last change of state had no steps.
	Sequence *SequenceStatus
	// Interlocks that are tripped now, including bypassed ones.
	Interlocks []TrippedInterlock
}

// UnitAlarm is an active alarm of a tag.
type UnitAlarm struct {
	// ControlModule that has the tag.
	ControlModule string
	// Name of the tag.
	Name string
	// Which limit the value exceeds, for example "above 80 bar", or "true" for a bool.
	Message string
	// High, Medium or Low.
	Priority AlarmPriority
	// What the operator does.
	Response string
	// Since when the value is outside the limit.
	Since *metav1.Time
}

// OverriddenModule is an IOModule that a command ignored by override.
type OverriddenModule struct {
	// Name of the IOModule.
	Module string
	// UID of the IOModule. Absent if the module did not exist.
	UID types.UID
	// State of the module at the override. Absent if the module did not exist.
	State ModuleState
	// Since when the module was in that state.
	Since *metav1.Time
}

// HoldCause is the cause of a hold.
type HoldCause string

const (
	// HoldCauseOperator: a user sent HOLD, or STOP or ABORT in Idle. The object is the user.
	HoldCauseOperator HoldCause = "Operator"
	// HoldCauseInterlock: an interlock tripped, or the tag of completeWhen has no good value. The object is the interlock, or completeWhen.
	HoldCauseInterlock HoldCause = "Interlock"
	// HoldCauseDevice: a required device has failed, is missing, or is not measured. The object is its IOModule.
	HoldCauseDevice HoldCause = "Device"
	// HoldCauseSequence: the start, restart or reset sequence failed. The object is the sequence.
	HoldCauseSequence HoldCause = "Sequence"
	// HoldCauseSystem: fieldplane cannot vouch for the run. The object is runtime, outputs, holdPlan or store.
	HoldCauseSystem HoldCause = "System"
)

// UnitHold shows why a Unit is held. It stays until the Unit is Running or Idle again, or a reset sequence begins.
type UnitHold struct {
	// First cause of the hold.
	Cause HoldCause
	// IOModules that are causes of the hold.
	Modules []string
	// When the hold began.
	Since *metav1.Time
	// State of the Unit before the hold.
	PreviousState UnitState
	// Unique name of this hold. Its Events have the same name.
	Episode string
	// All causes of this hold, oldest first, at most 64.
	Causes []UnitHoldCause
}

// UnitHoldCause is one cause of a hold.
type UnitHoldCause struct {
	// Kind of cause.
	Cause HoldCause
	// User, interlock, IOModule, sequence or part of the system that caused the hold.
	Object string
	// When the server detected it.
	At *metav1.Time
	// Cause in a sentence.
	Message string
}

// UnitCommandName is an ISA-88 command.
type UnitCommandName string

// The commands. The state table defines the states in which each is allowed.
const (
	CommandStart   UnitCommandName = "START"
	CommandHold    UnitCommandName = "HOLD"
	CommandRestart UnitCommandName = "RESTART"
	CommandStop    UnitCommandName = "STOP"
	CommandAbort   UnitCommandName = "ABORT"
	CommandReset   UnitCommandName = "RESET"
)

// CommandOutcome is the outcome of a command.
type CommandOutcome string

const (
	// CommandAccepted: the command is stored. The controller has not executed it yet.
	CommandAccepted CommandOutcome = "Accepted"
	// CommandDone: the command changed the Unit's state.
	CommandDone CommandOutcome = "Done"
	// CommandRefused: the controller refused the command. The message shows why.
	CommandRefused CommandOutcome = "Refused"
	// CommandSuperseded: a hold or a command with priority came first.
	CommandSuperseded CommandOutcome = "Superseded"
	// CommandExpired: the command was not executed within 10 s and is void.
	CommandExpired CommandOutcome = "Expired"
)

// UnitCommandRecord is a command and its outcome.
type UnitCommandRecord struct {
	// Id that the sender chose. A repeated id is the same command.
	ID string
	// Command: START, HOLD, RESTART, STOP, ABORT or RESET.
	Command UnitCommandName
	// Authenticated user who sent the command.
	Actor string
	// Reason that the sender gave.
	Reason string
	// When the server accepted the command.
	Time *metav1.Time
	// Accepted, Done, Refused, Superseded or Expired.
	Outcome CommandOutcome
	// What the command changed, or why it was refused.
	Message string
	// Whether the sender overrode modules that are not Online or not measured.
	Override bool
}

// WriteOutcome is the outcome of a write.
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

// TagWriteRecord is a value that a user wrote to a tag. It is recorded before it is sent.
type TagWriteRecord struct {
	// ControlModule that has the tag.
	ControlModule string
	// Name of the tag.
	Name string
	// Value in engineering units, as text.
	Value string
	// Authenticated user who wrote the value.
	Actor string
	// When the write was recorded.
	Time *metav1.MicroTime
	// Pending, Done, Refused or Uncertain.
	Outcome WriteOutcome
	// Why the write was refused.
	Message string
	// Reason that the user gave.
	Reason string
}
