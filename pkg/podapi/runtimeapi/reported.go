package runtimeapi

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// ReportedState is what the runtime observes of itself and its Unit. The controllers derive the status of the Unit from it.
//
// While the Unit holds (isa88.Holds), the runtime writes the safe value of each output, sends the stop commands, and checks that
// spec.safeWhen becomes true within spec.safeWithin.
type ReportedState struct {
	// Format is the runtime's value of the constant Format.
	Format  int         `json:"format,omitempty"`
	Runtime RuntimeInfo `json:"runtime"`
	// Desired is the current desired state, or nil.
	Desired *DesiredState `json:"desired,omitempty"`
	// Applied is true while the desired state is reached. If it is a hold, Outstanding then has only Unreachable outputs, and
	// Equipment is not pending.
	Applied bool `json:"applied"`
	// IsActiveRuntime is true if a desired state since the start of the process names this pod as the one that operates the Unit. Only
	// then can a later desired state begin a sequence.
	IsActiveRuntime bool `json:"isActiveRuntime,omitempty"`

	// The run.

	// Sequence is the progress or the result of the steps for the desired state or the local decision, or nil.
	Sequence *v1alpha1.SequenceStatus `json:"sequence,omitempty"`
	// Interlocks are the tripped interlocks, including bypassed ones, the first to trip first. UndecidedInterlocks are those that a new
	// runtime has not observed for long enough.
	Interlocks          []v1alpha1.TrippedInterlock `json:"interlocks,omitempty"`
	UndecidedInterlocks []string                    `json:"undecidedInterlocks,omitempty"`
	// RecentlyTrue are the armed interlocks whose condition has been true within the last 5 s.
	RecentlyTrue []string `json:"recentlyTrue,omitempty"`
	// Count is the amount of the run that the server stores. Unlike Progress.Count, it changes only about ten times in a run.
	Count Count `json:"count,omitzero"`
	// IdleActivity describes equipment that may run although the Unit is Idle: an Output without its safe value, or a false safeWhen.
	// It is set only while an interlock is tripped.
	IdleActivity string `json:"idleActivity,omitempty"`
	// EquipmentCheck is the result for DesiredState.CheckEquipment. It is nil until a reading has decided something.
	EquipmentCheck *EquipmentCheck `json:"equipmentCheck,omitempty"`
	// Permissive is the result for DesiredState.Check, or nil.
	Permissive *Permissive `json:"permissive,omitempty"`
	// Outlook predicts whether the next command can succeed. It is empty during an automatic run.
	Outlook Outlook `json:"outlook,omitzero"`
	// MissingValues keeps the Unit from being Ready.
	MissingValues MissingValues `json:"missingValues,omitzero"`
	// Tolerated are the interlocks that were tripped when the manual run began, and that have not cleared yet.
	Tolerated []string `json:"tolerated,omitempty"`
	// Progress lets the next runtime continue after a failover. A change of only this field causes no message in a watch.
	Progress Progress `json:"progress,omitzero"`
	// Blockers are the measured problems that refuse the next automatic START or RESTART.
	Blockers []v1alpha1.UnitBlocker `json:"blockers,omitempty"`

	// The safe state.

	// Stop is empty unless the Unit holds, or its stop has failed.
	Stop Stop `json:"stop,omitzero"`
	// FailedStop is set from the time when equipment fails to stop until a user sends CLEAR. The server adds its times.
	FailedStop *v1alpha1.FailedStop `json:"failedStop,omitempty"`
	// ProvenStop is the ID of the cleared DesiredState.FailedStop once the equipment has been safe for safeWithin since the CLEAR.
	ProvenStop string `json:"provenStop,omitempty"`
	// Refusals has the devices that currently refuse a write that their equipment needs to stop. That includes pending stops.
	Refusals []Refusal `json:"refusals,omitempty"`
	// OutOfService has the devices with outputs that are out of service, or that have missed a stop meanwhile. It is sorted by name.
	OutOfService []v1alpha1.DeviceOutOfService `json:"outOfService,omitempty"`
	// Equipment is the state of safeWhen and the stop commands while the Unit holds. It is nil if the Unit has neither.
	Equipment *Equipment `json:"equipment,omitempty"`
	// HoldPlan is a digest of the settings that decide what a hold does. It is empty if the Unit has no safe values and no logic.
	HoldPlan string `json:"holdPlan,omitempty"`
	// ChecksPlausibility is true if the runtime distrusts a reading far outside its range. HoldPlan does not show that.
	ChecksPlausibility bool `json:"checksPlausibility,omitempty"`
	// BeforeSafeValues is true while a Unit that holds still executes its sequence, or waits for earlier writes to end.
	BeforeSafeValues bool `json:"beforeSafeValues,omitempty"`
	// Confirmed is the number of outputs that show their safe value now.
	Confirmed int `json:"confirmed,omitempty"`
	// Sent are the outputs that cannot be read, and whose devices have accepted their safe value.
	Sent []TagKey `json:"sent,omitempty"`
	// Outstanding are the outputs that are neither Confirmed nor Sent while the Unit holds.
	Outstanding []HoldWrite `json:"outstanding,omitempty"`
	// UnsafeTags are the supervised tags of safeWhen and Outputs that contradict the stop now. UnknownTags are those that have lost their
	// value. Both are empty unless SafeState is False, and can name a tag twice.
	UnsafeTags  []string `json:"unsafeTags,omitempty"`
	UnknownTags []string `json:"unknownTags,omitempty"`
	// Watchdogs are the watchdog tags whose device responds but rejects their values.
	Watchdogs []HoldWrite `json:"watchdogs,omitempty"`
	// OutOfRange are the safe values and the values of steps outside the range that their device reports. START is then refused.
	OutOfRange []HoldWrite `json:"outOfRange,omitempty"`
	// LocalDecision is a hold or completion that the runtime has begun without the server, or nil. It survives a process restart.
	LocalDecision *LocalDecision `json:"localDecision,omitempty"`

	// Devices, alarms and the runtime itself.

	// Modules are the devices from the view of the runtime, sorted by name.
	Modules []ModuleConnection `json:"modules,omitempty"`
	// SteppedDown is true if another runtime has taken over. This one has closed its devices and writes nothing until its process exits.
	SteppedDown bool `json:"steppedDown,omitempty"`
	// Alarms are the first alarms of the AlarmList. AlarmCount counts all. The runtime sends at most MaxAlarms here, and
	// all at AlarmsPath. They change at most once a second, and when the Unit leaves Running.
	Alarms     []Alarm `json:"alarms,omitempty"`
	AlarmCount int     `json:"alarmCount,omitempty"`
	// AlarmsRevision is that of the AlarmList.
	AlarmsRevision int64 `json:"alarmsRevision,omitempty"`
	// AlarmsKnown is false until the runtime has got the stored alarms, and after it has stepped down. Until then, a missing alarm has not
	// ended.
	AlarmsKnown bool `json:"alarmsKnown,omitempty"`
	// Events shows whether events wait at EventsPath. A change of only this field causes no message in a watch.
	Events EventState `json:"events,omitempty"`
	// Publishing is nil if the runtime has no settings for MQTT.
	Publishing *Publishing `json:"publishing,omitempty"`
}

// MissingValues lists the tags of conditions and steps that have no good value, in any state of the Unit.
type MissingValues struct {
	// Awaited tags wait for their first value, or are in a gap that their IOModule tolerates. After that time, they are Overdue.
	Awaited []string `json:"awaited,omitempty"`
	Overdue []string `json:"overdue,omitempty"`
}

// Outlook is what the last readings show about the next command, without delays and bypasses. The server bases its advice on it.
type Outlook struct {
	// BadQualityTags are the tags of conditions and steps that have no good value.
	BadQualityTags []string `json:"badQualityTags,omitempty"`
	// UnsafeTags are the tags whose good value contradicts safeWhen.
	UnsafeTags []string `json:"unsafeTags,omitempty"`
	// TrueInterlocks are those whose condition is true, armed or not. UnreadInterlocks wait for their first reading in this state.
	TrueInterlocks   []string `json:"trueInterlocks,omitempty"`
	UnreadInterlocks []string `json:"unreadInterlocks,omitempty"`
	// AlreadyComplete is true if completeWhen would refuse an automatic START.
	AlreadyComplete bool `json:"alreadyComplete,omitempty"`
}

// Permissive is the result of reading the tags of all conditions, the Setpoints and the Outputs before a start.
type Permissive struct {
	// Check is the ID of the DesiredState.Check that it belongs to.
	Check string `json:"check"`
	// Blockers are the reasons why the Unit must not start.
	Blockers []v1alpha1.UnitBlocker `json:"blockers,omitempty"`
	// Count is the one that the server stores with the run when it executes the command, or nil.
	Count *v1alpha1.RunCount `json:"count,omitempty"`
	// Tolerated is v1alpha1.ManualRun.Tolerated for a manual command.
	Tolerated []string `json:"tolerated,omitempty"`
	// StillTrue describes the last values of each bypassed interlock whose condition is true, by the interlock's name.
	StillTrue map[string]string `json:"stillTrue,omitempty"`
}

// Progress is what the active runtime has measured of a run. The server keeps it only in memory.
type Progress struct {
	// Delays has an entry for each interlock, and for completeWhen, if its field "for" delays it.
	Delays []Delay `json:"delays,omitempty"`
	// Count is empty unless completeWhen has a counter.
	Count Count `json:"count,omitzero"`
	// Refreshed has a checksum for each tag that the runtime writes periodically without reading it back, unless the tag has lost its
	// value. The checksum covers where the tag writes.
	Refreshed []uint32 `json:"refreshed,omitempty"`
	// Tripped are the interlocks whose last event is their trip.
	Tripped []string `json:"tripped,omitempty"`
	// StopTimeLeft is what remains of safeWithin while the Unit holds.
	StopTimeLeft time.Duration `json:"stopTimeLeft,omitempty"`
	// ReadbackTimeLeft is how long the devices may still take to show the safe values of the current or the next stop.
	ReadbackTimeLeft time.Duration `json:"readbackTimeLeft,omitempty"`
}

// Delay is how long the comparisons of a condition have been true.
type Delay struct {
	// Name is that of the interlock, or v1alpha1.ObjectCompleteWhen.
	Name string `json:"name"`
	// Condition is a digest of the condition.
	Condition string `json:"condition"`
	// Elapsed is 0 while a comparison is false.
	Elapsed time.Duration `json:"elapsed,omitempty"`
}

// PreviousProgress is the progress of a previous runtime. It has an age instead of a time, so the clocks need not agree.
type PreviousProgress struct {
	Progress
	// Age is the time since that runtime reported it.
	Age time.Duration `json:"age"`
}

// Stop has the facts from which the server makes v1alpha1.UnitStop.
type Stop struct {
	State v1alpha1.StopState `json:"state,omitempty"`
	// Safe is true if all supervised equipment shows its safe state now, even if a failed stop is latched. When a paused watchdog runs
	// again, only later readings count.
	Safe bool `json:"safe,omitempty"`
	// Paused is true if the runtime pauses the watchdog of a device that responds.
	Paused bool `json:"paused,omitempty"`
	// Contradiction describes a condition of safeWhen that a Good value shows to be false. It is set only during a pause, or while a failed
	// stop is latched.
	Contradiction string `json:"contradiction,omitempty"`
	// RecentlyMoved is true if equipment has left its safe state again, and a Good value has shown that within the last 5 s.
	// It only keeps the alarm NotSafe active.
	RecentlyMoved bool `json:"recentlyMoved,omitempty"`
}

// Equipment is what the runtime knows about safeWhen and the stop commands.
type Equipment struct {
	State EquipmentState `json:"state"`
	// Message explains each state except EquipmentSafe. It does not contain the value of a tag, because the controllers store it.
	Message string `json:"message,omitempty"`
}

// EquipmentState shows whether the equipment has stopped.
type EquipmentState string

const (
	// EquipmentPending means that commands are on their way, or that the equipment still has time to stop.
	EquipmentPending EquipmentState = "Pending"
	// EquipmentSafe means that recent readings show safeWhen.
	EquipmentSafe EquipmentState = "Safe"
	// EquipmentNotSafe means that safeWhen is not true although it should be, or that a command cannot be delivered.
	EquipmentNotSafe EquipmentState = "NotSafe"
	// EquipmentUnsupervised means that only equipment that is bypassed, out of service or used by another Unit is not known to be safe.
	EquipmentUnsupervised EquipmentState = "Unsupervised"
	// EquipmentUnobserved means that values are missing after a confirmed stop.
	EquipmentUnobserved EquipmentState = "Unobserved"
)

// Publishing has the reason and the message of the Unit's condition Publishing. It changes rarely, because the controllers store it.
type Publishing struct {
	// Broker is the URL in its usual notation. It is empty if the runtime cannot use the settings.
	Broker  string `json:"broker,omitempty"`
	Reason  string `json:"reason"`
	Message string `json:"message"`
}

// CanReplace reports whether the runtime can take over from another one of the Unit without a gap: it reaches every device that the other
// reaches, it has decided all interlocks, and the other does not execute steps.
func (r ReportedState) CanReplace(other ReportedState) bool {
	executes := other.Sequence != nil && other.Sequence.Phase == v1alpha1.SequenceRunning
	if len(r.UndecidedInterlocks) > 0 || executes {
		return false
	}
	connected := map[string]bool{}
	for _, m := range r.Modules {
		connected[m.UID] = m.Connected
	}
	// For an active Unit, ignore the devices that it only monitors. Waiting for one could make the switchover time out, which holds the
	// Unit.
	active := other.Desired != nil && isa88.Active(other.Desired.State)
	return !slices.ContainsFunc(other.Modules, func(m ModuleConnection) bool {
		dispensable := active && m.MonitorOnly
		lacking := m.Connected && !connected[m.UID]
		return lacking && !dispensable
	})
}

// RuntimeInfo describes the runtime in every response.
type RuntimeInfo struct {
	// BootID is different after each process start.
	BootID string `json:"bootID"`
	// Unit and UID are from the current config file.
	Unit string `json:"unit,omitempty"`
	UID  string `json:"uid,omitempty"`
	// ConfigHash is the SHA-256 of the current config file in hexadecimal. It is empty before the first valid one.
	ConfigHash string `json:"configHash,omitempty"`
	// ConfigError is the error of a newer config file that was rejected.
	ConfigError string `json:"configError,omitempty"`
	// Time is the runtime's clock.
	Time time.Time `json:"time"`
	// Uptime is the time since the process started. It does not depend on the system time.
	Uptime time.Duration `json:"uptime,omitempty"`
}

// ReasonNotKept means that the device confirmed a safe value but then reports another one.
const ReasonNotKept = "NotKept"

// ReasonStepOutOfRange means that the value of a step is outside the range that its device reports.
const ReasonStepOutOfRange = "StepOutOfRange"

// ReasonSkipped means that the tag is in DesiredState.Skipped.
const ReasonSkipped = "Skipped"

// ReasonOutOfService means that the output does not show its safe value, and that its device is out of service.
const ReasonOutOfService = "OutOfService"

// ReasonUnobserved means that the output cannot be observed after a confirmed stop.
const ReasonUnobserved = "Unobserved"

// HoldWrite is a safe value or watchdog that its device has not confirmed, or that is out of range.
type HoldWrite struct {
	ControlModule string `json:"controlModule"`
	Name          string `json:"name"`
	IOModule      string `json:"ioModule"`
	// Unreachable is true if the hold does not wait for the output: it is skipped, or its device is lost, replaced or out of service.
	Unreachable bool `json:"unreachable,omitempty"`
	// Reason and Message explain why the device did not confirm the value. They are empty while it still has time for that.
	Reason  string `json:"reason,omitempty"`
	Message string `json:"message,omitempty"`
	// Refused is true if the device has replied to the write with an error, which is in Message.
	Refused bool `json:"refused,omitempty"`
}

// Refusal is a device that replies to its stop with an error.
type Refusal struct {
	IOModule string `json:"ioModule"`
	// Message completes the sentence "The device refuses …" with the write and the device's reason.
	Message string `json:"message"`
}

// LocalDecision is the runtime's own decision to hold or to complete the Unit.
type LocalDecision struct {
	// ID identifies the decision.
	ID string `json:"id"`
	// At is the time of the decision by the runtime's clock.
	At time.Time `json:"at"`
	// Causes has at least one cause, unless the run is complete.
	Causes []HoldCause `json:"causes,omitempty"`
	// Completion describes completeWhen and its value if it has ended the run. Such a decision is not a hold.
	Completion string `json:"completion,omitempty"`
	// InCompleting is true if the hold has interrupted the complete sequence. The server may not know that it had begun.
	InCompleting bool `json:"inCompleting,omitempty"`
}

// Holds reports whether the decision is a hold. l may be nil.
func (l *LocalDecision) Holds() bool { return l != nil && l.Completion == "" }

// HoldCause is a v1alpha1.UnitHoldCause without its time.
type HoldCause struct {
	Cause   v1alpha1.HoldCause `json:"cause"`
	Object  string             `json:"object"`
	Message string             `json:"message"`
	// Simultaneous is true if this cause may have come before the first one.
	Simultaneous bool `json:"simultaneous,omitempty"`
	// BadQualityTag is the tag whose missing value has tripped an interlock.
	BadQualityTag string `json:"badQualityTag,omitempty"`
}

// CauseOfTrip returns the cause of a hold by an interlock, or by a completeWhen that cannot be decided.
func CauseOfTrip(trip v1alpha1.TrippedInterlock) HoldCause {
	condition := trip.Name
	if trip.Name != v1alpha1.ObjectCompleteWhen {
		condition = "interlock " + trip.Name
	}
	message := condition + ": " + trip.Message
	if trip.BadQualityTag != "" {
		// The missing value comes first, because a name such as "overfill" reads like a fact about the plant.
		message = trip.Message + ", and " + condition + " needs it"
	}
	return HoldCause{
		Cause: v1alpha1.HoldCauseInterlock, Object: trip.Name, Message: message, Simultaneous: trip.Simultaneous,
		BadQualityTag: trip.BadQualityTag,
	}
}

// EquipmentCheck describes the equipment of an Idle Unit that has not stood still since the check began.
type EquipmentCheck struct {
	// Activity describes such equipment that was seen running. Done is true if all equipment has stood still.
	Activity string `json:"activity,omitempty"`
	Done     bool   `json:"done,omitempty"`
}
