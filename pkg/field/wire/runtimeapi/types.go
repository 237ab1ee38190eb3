// Package runtimeapi has the types of the API of a Unit's runtime: JSON over HTTP/1.1 with mutual TLS 1.3, like the API of a probe (package
// pkg/field/wire/probeapi).
package runtimeapi

import (
	"cmp"
	"encoding/json"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Port is the port of the API in a runtime's pod.
const Port = 9443

const (
	// UnitPath returns a ReportedState. With ?watch=true it returns a stream of them, one JSON document per line: the first at once, then
	// one after every change and every wire.Heartbeat. The controllers PUT a DesiredState and get a ReportedState.
	UnitPath = "/v1/unit"
	// AlarmsPath returns an AlarmList. The controllers PUT the AlarmList that they have stored, so that a new active runtime continues it.
	// Alarms have their own requests, so that a flood delays no hold.
	AlarmsPath = "/v1/alarms"
	// TagsPath returns a TagList; a TagQuery selects tags and adds trends.
	// The controllers PUT a WriteRequest and get a WriteResponse.
	TagsPath = "/v1/tags"
	// TagWatchPath accepts a POST of a TagSelection, and returns a stream of TagEvents.
	TagWatchPath = "/v1/tags/watch"
)

const (
	// KeepAlive is how often the controllers repeat an unchanged DesiredState.
	KeepAlive = 3 * time.Second
	// Lease is how long a DesiredState is valid. For that long, the runtime assumes that it can reach the server. After it, the runtime
	// fences itself: it writes no values of users.
	Lease = 10 * time.Second
	// EndLimit is how long a runtime may continue after its pod was asked to end. It is also how long the server waits for hold values
	// before it removes the runtime of a deleted Unit.
	EndLimit = 30 * time.Second
	// SwitchoverLimit is how long a runtime that was asked to end waits for a standby runtime. After that it holds the Unit while it still
	// can.
	SwitchoverLimit = 15 * time.Second
)

// DesiredState is the state of a Unit that the server has stored, and what the runtime needs to pursue it. The controllers repeat it every
// KeepAlive.
type DesiredState struct {
	// UID of the Unit. The runtime refuses a desired state for another Unit with 409.
	UID string `json:"uid"`
	// Revision increases with every change of the Unit. The runtime refuses a lower revision than the current one with 409,
	// because it comes from a previous leader.
	Revision int64 `json:"revision"`
	// State of the Unit. The runtime accepts users' values only in Running, and parameters also in Idle and Held. A state that ends in -ing
	// begins with its sequence. In the states of isa88.Holds, the runtime then writes every hold value.
	State isa88.State `json:"state"`
	// Episode identifies the hold. Each episode begins with a write of all hold values.
	Episode string `json:"episode,omitempty"`
	// Cause is the first cause of that hold, and RunID the id of the Unit's run. The runtime only publishes them.
	Cause HoldCause `json:"cause,omitzero"`
	RunID string    `json:"runID,omitempty"`
	// Command is the ID of the last command if it is HOLD, STOP or ABORT. A new one repeats all hold values and stop commands.
	Command string `json:"command,omitempty"`
	// Check is the ID of a START or RESTART that waits for ReportedState.Permissive, or empty.
	Check string `json:"check,omitempty"`
	// Steps limits the sequence of State.
	Steps StepPolicy `json:"steps,omitempty"`
	// Started is the sequence with which the Unit became Running, or empty. A new runtime compares the outputs with its steps.
	Started v1alpha1.SequenceName `json:"started,omitempty"`
	// Bypasses has the end of the bypass of each bypassed interlock, as JSON of a map[string]time.Time.
	Bypasses string `json:"bypasses,omitempty"`
	// Delays has the last ReportedState.Delays of the previous runtime, as JSON of a PreviousDelays. A new runtime continues them.
	Delays string `json:"delays,omitempty"`
	// Skipped has the tags that get no hold value and no command, because their output belongs to another tag, as JSON of a []TagKey.
	Skipped string `json:"skipped,omitempty"`
	// LatchAcknowledged is the ID of the runtime's Latch that the server has stored as a hold. The runtime then releases the latch when the
	// state allows it to.
	LatchAcknowledged string `json:"latchAcknowledged,omitempty"`
	// ActiveRuntime is the UID of the pod whose runtime may write users' values. It also executes steps and repeats stop commands.
	// Other runtimes that get this desired state write only hold values, and a previous active runtime steps down.
	ActiveRuntime string `json:"activeRuntime,omitempty"`
	// Switchover is true in the first desired state that reaches the active runtime after a planned move. The previous one had no sequence
	// to execute, and has not operated the Unit in a later state. So the new one may execute the sequence of this desired state.
	Switchover bool `json:"handover,omitempty"`
	// Contested is true while another runtime may still write users' values. The active runtime must wait.
	Contested bool `json:"contested,omitempty"`
	// Doubled is true while a previous active runtime may still run. The new one then reports outputs that change to their hold value
	// without its own write.
	Doubled bool `json:"doubled,omitempty"`
	// Commanded has the last values that users have written since the Unit runs, as JSON of a []TagWrite. A new runtime compares the
	// outputs with them.
	Commanded string `json:"commanded,omitempty"`
	// Doubtful is true if a previous active runtime may have written hold values. The new one then reports the tags of Commanded that have
	// theirs.
	Doubtful bool `json:"doubtful,omitempty"`
	// Unwatched is true while the server knows no runtime that has watched the running Unit since before the server's start. A runtime that
	// has had a desired state without it knows better, and drops it. Any other holds the Unit when it becomes the active runtime.
	Unwatched bool `json:"unwatched,omitempty"`
	// Heard is the RuntimeInfo.Uptime in the last reported state that the server received. The age of the desired state counts from then,
	// by the runtime's own clock. So a delayed one is old when it arrives.
	Heard time.Duration `json:"heard,omitempty"`
	// Partial is set by the runtime if the desired state has fields that it does not know. It then allows no users' values.
	Partial bool `json:"partial,omitempty"`
}

// StepPolicy limits the sequence of a desired state. The zero value does not.
type StepPolicy string

const (
	// StepsNone means that the state has no sequence this time, for example after STOP in Idle.
	StepsNone StepPolicy = "None"
	// StepsExpired means that it is too late to begin a start, restart or reset sequence.
	StepsExpired StepPolicy = "Expired"
)

// Bypassed reports whether an interlock is bypassed at a time.
func (d *DesiredState) Bypassed(interlock string, now time.Time) bool {
	var ends map[string]time.Time
	// Ignore invalid JSON: it has no bypasses.
	_ = json.Unmarshal([]byte(d.Bypasses), &ends)
	return now.Before(ends[interlock])
}

// SkippedTags returns the tags in Skipped.
func (d *DesiredState) SkippedTags() map[TagKey]bool {
	var keys []TagKey
	// Ignore invalid JSON: it has no tags.
	_ = json.Unmarshal([]byte(d.Skipped), &keys)
	skipped := make(map[TagKey]bool, len(keys))
	for _, key := range keys {
		skipped[key] = true
	}
	return skipped
}

// LetsUsersWrite reports whether the desired state allows the runtime of a pod to write users' values.
func (d *DesiredState) LetsUsersWrite(pod string, age time.Duration) bool {
	return d.State == isa88.Running && d.IsOnlyActiveRuntime(pod, age)
}

// IsOnlyActiveRuntime reports whether the runtime of a pod is certainly the only active runtime. All writes need it, except those that
// stop.
func (d *DesiredState) IsOnlyActiveRuntime(pod string, age time.Duration) bool {
	return d.IsActiveRuntime(pod, age) && !d.Contested && !d.Partial
}

// IsActiveRuntime reports whether the desired state names the runtime of a pod, and its lease has not expired.
func (d *DesiredState) IsActiveRuntime(pod string, age time.Duration) bool {
	return d.ActiveRuntime == pod && age <= Lease
}

// SameTask reports whether the runtime does the same for both desired states.
func (d *DesiredState) SameTask(other *DesiredState) bool {
	desired := *d
	desired.Revision = other.Revision
	desired.Commanded = other.Commanded
	desired.Check = other.Check
	return desired == *other
}

// StepsDown reports whether the pod was the active runtime in the previous desired state and no longer is.
func (d *DesiredState) StepsDown(pod string, previous *DesiredState) bool {
	return previous != nil && previous.ActiveRuntime == pod && d.ActiveRuntime != pod && d.ActiveRuntime != ""
}

// ReportedState is what the runtime observes of itself and its Unit.
type ReportedState struct {
	Runtime RuntimeInfo `json:"runtime"`
	// Desired is the current desired state, or nil.
	Desired *DesiredState `json:"desired,omitempty"`
	// Applied is true while the desired state is reached. If it is a hold, Outstanding then has only Unreachable outputs, and
	// Equipment is not pending.
	Applied bool `json:"applied"`
	// IsActiveRuntime is true if a desired state since the start of the program names this pod as the active runtime. Only then can a later
	// one begin steps.
	IsActiveRuntime bool `json:"isActiveRuntime,omitempty"`
	// Sequence is the progress or the result of the steps for the desired state or the latch, or nil.
	Sequence *v1alpha1.SequenceStatus `json:"sequence,omitempty"`
	// Interlocks are the tripped interlocks, including bypassed ones, the first to trip first. UndecidedInterlocks are those that a new
	// runtime has not observed for long enough.
	Interlocks          []v1alpha1.TrippedInterlock `json:"interlocks,omitempty"`
	UndecidedInterlocks []string                    `json:"undecidedInterlocks,omitempty"`
	// Permissive is the result for DesiredState.Check, or nil.
	Permissive *Permissive `json:"permissive,omitempty"`
	// Delays has the progress of the interlocks and completeWhen with for or unchangedFor. A change of it is no change of the reported
	// state.
	Delays []Delay `json:"delays,omitempty"`
	// Equipment is the state of safeWhen and the stop commands while the Unit holds. It is nil if the Unit has neither.
	Equipment *Equipment `json:"equipment,omitempty"`
	// HoldPlan is the digest of the hold plan in force. It is empty if the Unit has no hold values and no logic.
	HoldPlan string `json:"holdPlan,omitempty"`
	// BeforeHoldValues is true while a Unit that holds still executes its sequence, or waits for earlier writes to end.
	BeforeHoldValues bool `json:"beforeHoldValues,omitempty"`
	// Confirmed is the number of outputs that show their hold value now.
	Confirmed int `json:"confirmed,omitempty"`
	// Sent are the outputs that cannot be read, and whose devices have accepted their hold value.
	Sent []TagKey `json:"sent,omitempty"`
	// Outstanding are all other outputs while the Unit holds.
	Outstanding []HoldWrite `json:"outstanding,omitempty"`
	// Watchdogs are the watchdog tags whose device answers but rejects their values.
	Watchdogs []HoldWrite `json:"watchdogs,omitempty"`
	// OutOfRange are the hold values and the values of steps outside the range that their device reports. START is then refused.
	OutOfRange []HoldWrite `json:"outOfRange,omitempty"`
	// Latch is the runtime's own hold, or nil. It survives a restart of the program.
	Latch *Latch `json:"latch,omitempty"`
	// Modules are the devices from the view of the runtime, sorted by name.
	Modules []ModuleConnection `json:"modules,omitempty"`
	// SteppedDown is true if another runtime has taken over. This one has closed its devices and writes nothing until its program ends.
	SteppedDown bool `json:"stoodDown,omitempty"`
	// Overwritten are tags that changed to their hold value since the last hold, although neither a user nor this runtime wrote it,
	// and the tags of a safeWhen that became true. There are at most MaxOverwritten.
	Overwritten []TagKey `json:"overwritten,omitempty"`
	// Alarms are the active alarms of tags, the most urgent first. AlarmCount counts all. The runtime sends at most MaxAlarms here, and
	// all at AlarmsPath. They change at most once a second, and when the Unit leaves Running.
	Alarms     []Alarm `json:"alarms,omitempty"`
	AlarmCount int     `json:"alarmCount,omitempty"`
	// AlarmsRevision is that of the AlarmList.
	AlarmsRevision int64 `json:"alarmsRevision,omitempty"`
	// AlarmsKnown is false until the runtime has got the stored alarms, and after it has stepped down. Until then, a missing alarm has not
	// ended.
	AlarmsKnown bool `json:"alarmsKnown,omitempty"`
	// Publishing is nil if the runtime has no settings for MQTT.
	Publishing *Publishing `json:"publishing,omitempty"`
}

// Permissive is the result of reading the tags of all conditions before a start.
type Permissive struct {
	// Check is the DesiredState.Check that it answers.
	Check string `json:"check"`
	// Blockers are the reasons why the Unit must not start.
	Blockers []PermissiveBlocker `json:"blockers,omitempty"`
}

// PermissiveBlocker is a condition whose reading forbids a start.
type PermissiveBlocker struct {
	// Condition is the name of an interlock, completeWhen or safeWhen.
	Condition string `json:"condition"`
	Message   string `json:"message"`
}

// Delay is how long the comparison of a condition has been true.
type Delay struct {
	// Name is that of the interlock, or v1alpha1.ObjectCompleteWhen.
	Name string `json:"name"`
	// Condition is a digest of the condition. For unchangedFor it includes the value.
	Condition string `json:"condition"`
	// Elapsed is 0 while the comparison is false.
	Elapsed time.Duration `json:"elapsed,omitempty"`
}

// PreviousDelays are the delays of a previous runtime. They need no common clock.
type PreviousDelays struct {
	// Age is the time since that runtime reported them.
	Age    time.Duration `json:"age"`
	Delays []Delay       `json:"delays"`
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
	// EquipmentUnsupervised means that safeWhen is not true, and that a device is out of service or belongs to another Unit.
	EquipmentUnsupervised EquipmentState = "Unsupervised"
)

// Publishing has the reason and the message of the Unit's condition Publishing. It has no counts, because the controllers store it.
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
	return !slices.ContainsFunc(other.Modules, func(m ModuleConnection) bool { return m.Connected && !connected[m.UID] })
}

// MaxListed is the maximum number of tags in a TagList. The server limits the size of a response.
const MaxListed = 30_000

// MaxOverwritten is the maximum number of overwritten tags in a ReportedState.
const MaxOverwritten = 8

// RuntimeInfo describes the runtime in every response.
type RuntimeInfo struct {
	// BootID is different after each start of the program.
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
	// Uptime is the time since the program started. It does not depend on the system time.
	Uptime time.Duration `json:"uptime,omitempty"`
}

// ReasonNotKept means that the device confirmed a hold value but then reports another one.
const ReasonNotKept = "NotKept"

// ReasonStepOutOfRange means that the value of a step is outside the range that its device reports.
const ReasonStepOutOfRange = "StepOutOfRange"

// ReasonSkipped means that the tag is in DesiredState.Skipped.
const ReasonSkipped = "Skipped"

// ReasonOutOfService means that the output does not show its hold value, and that its device is out of service.
const ReasonOutOfService = "OutOfService"

// HoldWrite is a hold value or watchdog that its device has not confirmed, or that is out of range.
type HoldWrite struct {
	ControlModule string `json:"controlModule"`
	Name          string `json:"name"`
	IOModule      string `json:"ioModule"`
	// Unreachable is true if the hold does not wait for the output: it is skipped, or its device is lost, exchanged or out of service.
	Unreachable bool `json:"unreachable,omitempty"`
	// Reason and Message explain why the device did not confirm the value. They are empty during the first attempts.
	Reason  string `json:"reason,omitempty"`
	Message string `json:"message,omitempty"`
}

// Latch is the runtime's own decision to hold or to complete the Unit. If it names no cause, the program had to end before a standby
// runtime took over.
type Latch struct {
	// ID identifies the latch.
	ID string `json:"id"`
	// At is the time of the latch by the runtime's clock.
	At time.Time `json:"at"`
	// Modules are the devices that the runtime lost while it could not reach the server.
	Modules []string `json:"modules"`
	// Interlock is the first interlock that tripped, or nil.
	Interlock *v1alpha1.TrippedInterlock `json:"interlock,omitempty"`
	// Sequence is the start, restart or reset sequence that failed, or nil.
	Sequence *v1alpha1.SequenceStatus `json:"sequence,omitempty"`
	// Unwatched is true if the cause is DesiredState.Unwatched.
	Unwatched bool `json:"unwatched,omitempty"`
	// Completion describes completeWhen and its value if it has ended the run. Such a latch is no hold.
	Completion string `json:"completion,omitempty"`
}

// Holds reports whether the latch is a hold. l may be nil.
func (l *Latch) Holds() bool { return l != nil && l.Completion == "" }

// HoldCause is a v1alpha1.UnitHoldCause without its time.
type HoldCause struct {
	Cause   v1alpha1.HoldCause `json:"cause"`
	Object  string             `json:"object"`
	Message string             `json:"message"`
}

// CauseOfTrip returns the cause of a hold by an interlock, or by a completeWhen that cannot be decided.
func CauseOfTrip(trip v1alpha1.TrippedInterlock) HoldCause {
	message := trip.Name + ": " + trip.Message
	if trip.Name != v1alpha1.ObjectCompleteWhen {
		message = "interlock " + message
	}
	return HoldCause{v1alpha1.HoldCauseInterlock, trip.Name, message}
}

// Causes returns at least one cause if the latch is a hold, and otherwise none. l may be nil.
func (l *Latch) Causes() []HoldCause {
	switch {
	case !l.Holds():
		return nil
	case l.Interlock != nil:
		return []HoldCause{CauseOfTrip(*l.Interlock)}
	case l.Sequence != nil:
		return []HoldCause{{v1alpha1.HoldCauseSequence, string(l.Sequence.Name), l.Sequence.Describe()}}
	case l.Unwatched:
		return []HoldCause{{v1alpha1.HoldCauseSystem, v1alpha1.ObjectSupervision,
			"the server and the runtime were both lost, as in a power cut. Check the equipment before RESTART"}}
	case len(l.Modules) == 0:
		return []HoldCause{{v1alpha1.HoldCauseSystem, v1alpha1.ObjectRuntime,
			"the runtime held the Unit because it had to end before a standby runtime took over"}}
	}
	causes := make([]HoldCause, len(l.Modules))
	for i, name := range l.Modules {
		message := "the runtime held the Unit because " + name + " failed while the server was away"
		causes[i] = HoldCause{v1alpha1.HoldCauseDevice, name, message}
	}
	return causes
}

// ModuleConnection is the connection of the runtime to a device.
type ModuleConnection struct {
	Name string `json:"name"`
	UID  string `json:"uid"`
	// Known is true once enough exchanges have shown whether the device is Connected.
	Known     bool `json:"known"`
	Connected bool `json:"connected"`
	// Answers is true if the last exchange succeeded. A lost device is Connected again after some seconds without a failure.
	Answers bool   `json:"answers,omitempty"`
	Reason  string `json:"reason,omitempty"`
	Message string `json:"message,omitempty"`
	// Via is "probe" if the runtime uses the device through its probe, because the device accepts fewer connections than it has clients.
	// Otherwise it is empty.
	Via string `json:"via,omitempty"`
	// Problem is why the Unit must not rely on the device although it may answer, or empty. ProblemMessage has the details.
	Problem        DeviceProblem `json:"problem,omitempty"`
	ProblemMessage string        `json:"problemMessage,omitempty"`
	// UnreadableTags names the tags whose reads keep failing, such as "tank/level and 2 more".
	UnreadableTags string `json:"unreadableTags,omitempty"`
	// OldTags names the tags whose values are too old to be Good, because the line is too slow for their period.
	OldTags string `json:"oldTags,omitempty"`
	// ReportsMode is true if the runtime would notice a stopped program: the device has shown its mode, or is a simulation.
	ReportsMode bool `json:"reportsMode,omitempty"`
}

// DeviceProblem is why a Unit must not start with a device.
type DeviceProblem string

const (
	// DeviceWithoutValues means that the last read of each tag failed.
	DeviceWithoutValues DeviceProblem = "NoValues"
	// DeviceUnreadable means that this has lasted for the fault time of the IOModule and 5 s more.
	DeviceUnreadable DeviceProblem = "Unreadable"
	// DeviceExchanged means that the device reports an identity that its IOModule does not allow.
	DeviceExchanged DeviceProblem = "Exchanged"
	// DeviceHalted means that the device reports a failure or a stopped program, or has done so in the last 5 s.
	DeviceHalted DeviceProblem = "Halted"
)

// Holds reports whether the problem holds a running Unit. An unknown problem does.
func (p DeviceProblem) Holds() bool { return p != "" && p != DeviceWithoutValues }

// TagList is the response to a GET of TagsPath, sorted by ControlModule and name.
type TagList struct {
	Runtime RuntimeInfo `json:"runtime"`
	Tags    []TagValue  `json:"tags"`
	// Continue is the TagQuery.Continue for the tags that the limit has left out, or empty.
	Continue string `json:"continue,omitempty"`
}

// TagValue is the value of a tag (P-15).
type TagValue struct {
	ControlModule string `json:"controlModule"`
	Name          string `json:"name"`
	IOModule      string `json:"ioModule"`
	Address       string `json:"address"`
	Access        string `json:"access,omitempty"`
	Unit          string `json:"unit,omitempty"`
	// Value is in engineering units, as text. It is nil before the first value. A bool is "true" or "false".
	Value *string `json:"value,omitempty"`
	// Status is an OPC UA status code. Its two highest bits are the quality.
	Status driver.StatusCode `json:"status"`
	// SourceTime is the time of the value, or zero.
	SourceTime time.Time `json:"sourceTime,omitzero"`
	// Reason is why the device delivers no values at all, or empty. Message explains why the quality is not Good.
	Reason  string `json:"reason,omitempty"`
	Message string `json:"message,omitempty"`
	// BeforeHold is the value before the last hold. It is set while the tag has its hold value.
	BeforeHold *string `json:"beforeHold,omitempty"`
	// Written is the value that the device has accepted for a parameter, until a later read has it.
	Written *string `json:"written,omitempty"`
	// Text is the text for the value, if the tag has texts.
	Text string `json:"text,omitempty"`
	// Trend has the past values, oldest first, if the query has Since. Intervals without a usable value are missing.
	Trend []TagInterval `json:"trend,omitempty"`
}

// Key returns the key of the tag.
func (v *TagValue) Key() TagKey { return TagKey{ControlModule: v.ControlModule, Name: v.Name} }

// TagInterval summarizes the values of a tag in a TrendInterval, in engineering units. True is 1.
type TagInterval struct {
	// Time is the begin of the interval by the runtime's clock.
	Time time.Time `json:"time"`
	Min  float64   `json:"min"`
	Max  float64   `json:"max"`
	Last float64   `json:"last"`
}

// TagSelection selects the tags of a watch.
type TagSelection struct {
	// Tags has patterns for CONTROLMODULE/TAG, in which * matches any text. Without patterns, the watch has all tags.
	Tags []string `json:"tags,omitempty"`
}

// TagEventType is the kind of a TagEvent.
type TagEventType string

// Event types of a watch of tags.
const (
	// TagSnapshot begins the list of all selected tags, in the order of their keys. It comes first, and again after each new config.
	TagSnapshot TagEventType = "Snapshot"
	// TagChange continues the list until an event has ObservedAt. After that it has the tags that changed. A read with the same result
	// is no change. Slow clients get only the newest values.
	TagChange TagEventType = "Change"
	// TagHeartbeat has no tags.
	TagHeartbeat TagEventType = "Heartbeat"
)

// TagEvent is one line of a watch of tags.
type TagEvent struct {
	Type    TagEventType `json:"type"`
	Runtime RuntimeInfo  `json:"runtime"`
	Tags    []TagValue   `json:"tags,omitempty"`
	// Numbers has the tags that changed only their value and source time.
	Numbers []TagNumbers `json:"numbers,omitempty"`
	// ObservedAt is a time up to which the stream has now reported all changes. It is zero if more events follow at once.
	ObservedAt time.Time `json:"observedAt,omitzero"`
}

// TagNumbers are new values with the same source time. They take a twentieth of the space of a TagValue.
type TagNumbers struct {
	SourceTime time.Time `json:"sourceTime"`
	// First is the place of the first tag in the last snapshot, from 0.
	First int `json:"first"`
	// Values has the TagValue.Value of that tag and the next ones, separated by commas. An unchanged tag is empty: "1.5,,true".
	// One text takes much less time to decode than a list.
	Values string `json:"values"`
}

// All returns the place and the value of each changed tag.
func (n TagNumbers) All() iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		place := n.First
		for value := range strings.SplitSeq(n.Values, ",") {
			if value != "" && !yield(place, value) {
				return
			}
			place++
		}
	}
}

// TagKey identifies a tag of the Unit.
type TagKey struct {
	ControlModule string `json:"controlModule"`
	Name          string `json:"name"`
}

// ParseTagKey returns the key for CONTROLMODULE/TAG.
func ParseTagKey(path string) TagKey {
	controlModule, name, _ := strings.Cut(path, "/")
	return TagKey{ControlModule: controlModule, Name: name}
}

// Path returns CONTROLMODULE/TAG.
func (k TagKey) Path() string { return k.ControlModule + "/" + k.Name }

// Compare sorts tags by ControlModule and name.
func (k TagKey) Compare(other TagKey) int {
	return cmp.Or(strings.Compare(k.ControlModule, other.ControlModule), strings.Compare(k.Name, other.Name))
}

// WriteRequest asks the runtime to write users' values. The runtime refuses it with 409 unless the current desired state is for the same
// UID, its state allows the writes, and there is no latch.
type WriteRequest struct {
	UID string `json:"uid"`
	// Revision of the Unit when the server accepted the writes. If the Unit was held or stopped since and then started again, the request
	// is too old and refused. 0 disables this check.
	Revision int64 `json:"revision,omitempty"`
	// Override allows writes to the commands and bools that belong to the Unit's sequences.
	Override bool `json:"override,omitempty"`

	Writes []TagWrite `json:"writes"`
}

// NeedsOverride returns the message for a write without Override to a tag that belongs to the Unit's sequences.
func NeedsOverride(tag TagKey) string {
	return tag.Path() + " belongs to the Unit's sequences: send a command such as HOLD or RESTART, or write with override and a reason"
}

// TagWrite is a value to write, in engineering units as text.
type TagWrite struct {
	TagKey
	Value string `json:"value"`
}

// WriteResult is the result of a TagWrite. The results are in the order of the request.
type WriteResult struct {
	TagKey
	// Done: the device confirmed the value. Uncertain: the device may or may not have it. Neither: the value was not sent, or the device
	// refused it.
	Done      bool   `json:"done,omitempty"`
	Uncertain bool   `json:"uncertain,omitempty"`
	Reason    string `json:"reason,omitempty"`
	Message   string `json:"message,omitempty"`
	// Previous is the value that the runtime last read or wrote before, in engineering units. It is empty if there is none.
	Previous string `json:"former,omitempty"`
}

// WriteResponse is the response to a WriteRequest.
type WriteResponse struct {
	Results []WriteResult `json:"results"`
}
