package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/scalar"
)

// +genclient
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +k8s:supportsSubresource="/status"

// ControlModule is an ISA-88 control module: a set of tags that belongs to a Unit.
// Each tag is a channel of an IOModule.
type ControlModule struct {
	metav1.TypeMeta `json:",inline"`
	// Standard object metadata.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// Tags and the Unit they belong to.
	// +required
	Spec ControlModuleSpec `json:"spec" protobuf:"bytes,2,opt,name=spec"`
	// Whether the Unit and the IOModules exist and the tags are compatible with them.
	// +optional
	Status ControlModuleStatus `json:"status,omitempty" protobuf:"bytes,3,opt,name=status"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// ControlModuleList is a list of ControlModules.
type ControlModuleList struct {
	metav1.TypeMeta `json:",inline"`
	// Standard list metadata.
	metav1.ListMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// The ControlModules.
	Items []ControlModule `json:"items" protobuf:"bytes,2,rep,name=items"`
}

// ControlModuleSpec lists the tags and names their Unit.
type ControlModuleSpec struct {
	// Unit in the same namespace that this ControlModule belongs to.
	// +required
	UnitRef UnitReference `json:"unitRef" protobuf:"bytes,1,opt,name=unitRef"`
	// Tags of the ControlModule, at most 1024.
	// +optional
	// +listType=map
	// +listMapKey=name
	// +patchStrategy=merge
	// +patchMergeKey=name
	// +k8s:optional
	// +k8s:listType=map
	// +k8s:listMapKey=name
	// +k8s:maxItems=1024
	Tags []Tag `json:"tags,omitempty" patchStrategy:"merge" patchMergeKey:"name" protobuf:"bytes,2,rep,name=tags"`
	// Read-only tags for many channels at once, at most 1024 entries. Together with tags,
	// a ControlModule has at most 10000 tags. An entry of tags replaces a tag of tagsFrom
	// with the same name.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=1024
	TagsFrom []TagSource `json:"tagsFrom,omitempty" protobuf:"bytes,3,rep,name=tagsFrom"`
	// Description for operators, at most 256 characters.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=256
	Description string `json:"description,omitempty" protobuf:"bytes,4,opt,name=description"`
	// Whether the values are only shown, published and alarmed. The tags are then read-only, and no condition or step
	// can use them. A device that only such ControlModules use neither holds the Unit nor blocks a start.
	// +optional
	// +k8s:optional
	MonitorOnly bool `json:"monitorOnly" protobuf:"varint,5,opt,name=monitorOnly"`
}

// TagSource generates a read-only tag for each channel that an IOModule or its profile declares and that matches a pattern.
type TagSource struct {
	// IOModule that provides the channels.
	// +required
	IOModuleRef IOModuleReference `json:"ioModuleRef" protobuf:"bytes,1,opt,name=ioModuleRef"`
	// Channel names, where * matches any string: "power", "phase-*", or "*" for all. At most 16.
	// +required
	// +listType=set
	// +k8s:required
	// +k8s:listType=set
	// +k8s:maxItems=16
	Channels []string `json:"channels" protobuf:"bytes,2,rep,name=channels"`
	// Prefix added to the channel name to form the tag name, for example "meter-7/".
	// +optional
	// +k8s:optional
	// +k8s:maxLength=128
	Prefix string `json:"prefix,omitempty" protobuf:"bytes,3,opt,name=prefix"`
	// Poll interval, 100ms to 1h. Default 1s.
	// +optional
	// +k8s:optional
	Period *scalar.Duration `json:"period,omitempty" protobuf:"bytes,4,opt,name=period"`
}

// UnitReference names a Unit in the same namespace.
type UnitReference struct {
	// Name of the Unit.
	// +required
	// +k8s:required
	// +k8s:format=k8s-long-name
	Name string `json:"name" protobuf:"bytes,1,opt,name=name"`
}

// IOModuleReference names an IOModule in the same namespace.
type IOModuleReference struct {
	// Name of the IOModule.
	// +required
	// +k8s:required
	// +k8s:format=k8s-long-name
	Name string `json:"name" protobuf:"bytes,1,opt,name=name"`
}

// Tag is one process value, read from or written to a channel of an IOModule.
type Tag struct {
	// Name of the tag, unique in the ControlModule.
	// +required
	// +k8s:required
	// +k8s:maxLength=253
	Name string `json:"name" protobuf:"bytes,1,opt,name=name"`
	// IOModule that provides the tag's channel.
	// +required
	IOModuleRef IOModuleReference `json:"ioModuleRef" protobuf:"bytes,2,opt,name=ioModuleRef"`
	// Address of the value in the IOModule's protocol, as in the IOModule's channels.
	// Set either address or channel.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=1024
	Address string `json:"address,omitempty" protobuf:"bytes,3,opt,name=address"`
	// Type of the raw value. Required unless the tag's channel, its address or the device determines the type.
	// +optional
	// +k8s:optional
	DataType DataType `json:"dataType,omitempty" protobuf:"bytes,4,opt,name=dataType,casttype=DataType"`
	// Read (default), Write or ReadWrite.
	// +optional
	// +k8s:optional
	Access Access `json:"access,omitempty" protobuf:"bytes,5,opt,name=access,casttype=Access"`
	// Poll interval, 100ms to 1h. Default 1s.
	// +optional
	// +k8s:optional
	Period *scalar.Duration `json:"period,omitempty" protobuf:"bytes,6,opt,name=period"`
	// Converts the raw value to engineering units.
	// +optional
	// +k8s:optional
	Scaling *Scaling `json:"scaling,omitempty" protobuf:"bytes,7,opt,name=scaling"`
	// Engineering unit, for example "bar".
	// +optional
	// +k8s:optional
	// +k8s:maxLength=32
	EngineeringUnit string `json:"engineeringUnit,omitempty" protobuf:"bytes,8,opt,name=engineeringUnit"`
	// Fixed value that the Unit writes to the device when it holds, stops, aborts or completes, in engineering units and as a string ("0",
	// "false"). A tag with a safe value is an Output.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=256
	SafeValue *string `json:"safeValue,omitempty" protobuf:"bytes,9,opt,name=safeValue"`
	// Values that users may write, in engineering units. The range may narrow that of the IOModule's channel, but not widen it. The safe
	// value and condition limits must be in the range too. For a read-only tag, it is the span of the sensor: a reading more than 20 % of
	// the span below it, or 15 % above it, is implausible, and conditions and alarms do not trust it.
	// +optional
	// +k8s:optional
	Range *ValueRange `json:"range,omitempty" protobuf:"bytes,10,opt,name=range"`
	// Role of a writable tag: Output, Setpoint, Command, Trigger or Watchdog. A tag with a safeValue is an Output. Every other writable tag
	// must declare its role.
	// +optional
	// +k8s:optional
	Role TagRole `json:"role,omitempty" protobuf:"bytes,11,opt,name=role,casttype=TagRole"`
	// Name of a channel of the IOModule, instead of an address. "temperatures[3]" is the
	// fourth element of an array, "status.5" is bit 5 of an integer.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=1024
	Channel string `json:"channel,omitempty" protobuf:"bytes,12,opt,name=channel"`
	// String size: the number of registers over Modbus (1 to 125), or the declared length over S7 (1 to 254).
	// +optional
	// +k8s:optional
	// +k8s:minimum=1
	// +k8s:maximum=254
	Count *int32 `json:"count,omitempty" protobuf:"varint,13,opt,name=count"`
	// Word and byte order, if it differs from the IOModule's.
	// +optional
	// +k8s:optional
	WordOrder WordOrder `json:"wordOrder,omitempty" protobuf:"bytes,14,opt,name=wordOrder,casttype=WordOrder"`
	// Raw values that mean "no value", for example because no sensor is connected. The
	// tag then has quality Bad. Write a number ("65535", "NaN") or its bits ("0x8000").
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=8
	NoValue []string `json:"noValue,omitempty" protobuf:"bytes,15,rep,name=noValue"`
	// Valid measuring range of the sensor, in engineering units. Outside it, the tag has quality Bad. Only for read-only numbers, and not
	// for counters. It replaces the validRange of the channel. A Bad value takes effect only after faultTime. On a side without a bound,
	// range decides which readings are implausible. With {}, none is.
	// +optional
	// +k8s:optional
	ValidRange *ValueRange `json:"validRange,omitempty" protobuf:"bytes,23,opt,name=validRange"`
	// Channel of the same IOModule that contains a power of ten, as in SunSpec devices.
	// The value is raw × 10^scaleFrom × factor + offset. Such a tag is read-only.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=253
	ScaleFrom string `json:"scaleFrom,omitempty" protobuf:"bytes,16,opt,name=scaleFrom"`
	// Display texts for numeric values, for example "0": "Off" and "1": "Running". Clients show the text next to the number.
	// +optional
	// +k8s:optional
	Texts map[string]string `json:"texts,omitempty" protobuf:"bytes,17,rep,name=texts"`
	// Raises an alarm while the value is outside limits. The alarm does not hold the Unit.
	// +optional
	// +k8s:optional
	Alarm *TagAlarm `json:"alarm,omitempty" protobuf:"bytes,18,opt,name=alarm"`
	// What the runtime does if the read-back value differs from the commanded value: Rewrite (default), Report or Accept. An Output that a
	// run has not written must read back its safe value. The runtime corrects only safe values.
	// +optional
	// +k8s:optional
	OnDifference DifferencePolicy `json:"onDifference,omitempty" protobuf:"bytes,19,opt,name=onDifference,casttype=DifferencePolicy"`
	// Interval at which the runtime rewrites an Output or a Setpoint, 1s to 1h, for a device that falls back without writes. Choose a
	// quarter of the device's fallback time, or less. Refreshes can pause for longer while a probe moves or the device ignores reads, so
	// set the fallback time as long as the process allows. A value that the device has lost is not rewritten.
	// +optional
	// +k8s:optional
	RefreshPeriod *scalar.Duration `json:"refreshPeriod,omitempty" protobuf:"bytes,20,opt,name=refreshPeriod"`
	// Tag description, at most 256 characters. Default: the channel description.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=256
	Description string `json:"description,omitempty" protobuf:"bytes,21,opt,name=description"`
	// Pulse duration, 10ms to 5s. After each write of a Command or a Trigger, the runtime waits this long and writes 0 or false, like a
	// momentary push button.
	// +optional
	// +k8s:optional
	Pulse *scalar.Duration `json:"pulse,omitempty" protobuf:"bytes,22,opt,name=pulse"`
	// Tags that end what this Command starts, as CONTROLMODULE/TAG, at most 8. Each stop sequence must send one of them, unless one is an
	// Output. Set it if the stop is in another ControlModule or device, or if this ControlModule has several start Commands for the device.
	// A Command that both starts and stops, such as a control word, can name itself.
	// +optional
	// +listType=set
	// +k8s:optional
	// +k8s:listType=set
	// +k8s:maxItems=8
	StoppedBy []string `json:"stoppedBy,omitempty" protobuf:"bytes,24,rep,name=stoppedBy"`
}

// TagRole is the purpose of a writable tag.
// +enum
// +k8s:enum
type TagRole string

const (
	// TagRoleOutput: a maintained value that the Unit controls, such as a valve position. It needs a safeValue. If the device loses the
	// value during a run, the Unit is held.
	TagRoleOutput TagRole = "Output"
	// TagRoleSetpoint: a maintained value that may remain in effect while the Unit holds. Users can also write it in Idle and Held.
	TagRoleSetpoint TagRole = "Setpoint"
	// TagRoleCommand: an event for the device, such as a button or a command word. The runtime does not verify it.
	// The Unit needs safeWhen, and each stop sequence must send the Command's stop.
	TagRoleCommand TagRole = "Command"
	// TagRoleTrigger: an event that starts nothing that a stop must end, such as a fault reset or a sampler. It needs no stop, and any
	// sequence may write it.
	TagRoleTrigger TagRole = "Trigger"
	// TagRoleWatchdog: the runtime writes a changing value in each period while it supervises the device. Nothing else writes it.
	// It needs dataType bool or an integer, and no scaling.
	TagRoleWatchdog TagRole = "Watchdog"
)

// DifferencePolicy defines what the runtime does if the read-back value of an output differs from its commanded value.
// +enum
// +k8s:enum
type DifferencePolicy string

const (
	// DifferenceRewrite: an Output that differs holds a running Unit, and gets its safe value again.
	// A Setpoint that differs raises an alarm. Both block a start.
	DifferenceRewrite DifferencePolicy = "Rewrite"
	// DifferenceReport: only raise an alarm.
	DifferenceReport DifferencePolicy = "Report"
	// DifferenceAccept: the device may change the value. For a safe value, it is the same as Report.
	DifferenceAccept DifferencePolicy = "Accept"
)

// TagAlarm defines when a tag raises an alarm and how the operator responds. Set low, high or both for a number. Set the field "in" for a
// fault bit or a status word.
type TagAlarm struct {
	// Lowest normal value in engineering units.
	// +optional
	// +k8s:optional
	Low *float64 `json:"low,omitempty" protobuf:"fixed64,1,opt,name=low"`
	// Highest normal value in engineering units.
	// +optional
	// +k8s:optional
	High *float64 `json:"high,omitempty" protobuf:"fixed64,2,opt,name=high"`
	// How long the value must be outside the limits before the alarm begins, and inside before it ends,
	// 0s to 1h. Default 10s, and 0s for an alarm with the field "in".
	// +optional
	// +k8s:optional
	Delay *scalar.Duration `json:"delay,omitempty" protobuf:"bytes,3,opt,name=delay"`
	// How soon the operator must act: High, Medium or Low (default).
	// +optional
	// +k8s:optional
	Priority AlarmPriority `json:"priority,omitempty" protobuf:"bytes,4,opt,name=priority,casttype=AlarmPriority"`
	// Operator instruction. For example: close valve V7, then check the level sensor.
	// +required
	// +k8s:required
	// +k8s:maxLength=256
	Instruction string `json:"instruction" protobuf:"bytes,5,opt,name=instruction"`
	// When the limits apply: Always (default), or only while the Unit is Running, for example for the flow of a pump.
	// In a Unit that only monitors, they always apply.
	// +optional
	// +k8s:optional
	When AlarmWhen `json:"when,omitempty" protobuf:"bytes,6,opt,name=when,casttype=AlarmWhen"`
	// Hysteresis: how far a value must return inside a limit before it is normal again, in engineering units. With high 80 and deadband 2,
	// it must fall to 78. Default 0.
	// +optional
	// +k8s:optional
	Deadband *float64 `json:"deadband,omitempty" protobuf:"fixed64,7,opt,name=deadband"`
	// Second limit, below low. It requires low, and raises a separate alarm.
	// +optional
	// +k8s:optional
	LowLow *float64 `json:"lowLow,omitempty" protobuf:"fixed64,8,opt,name=lowLow"`
	// Second limit, above high. It requires high, and raises a separate alarm.
	// +optional
	// +k8s:optional
	HighHigh *float64 `json:"highHigh,omitempty" protobuf:"fixed64,9,opt,name=highHigh"`
	// Limits that have their own priority, summary or instruction.
	// +optional
	// +listType=map
	// +listMapKey=limit
	// +patchStrategy=merge
	// +patchMergeKey=limit
	// +k8s:optional
	// +k8s:listType=map
	// +k8s:listMapKey=limit
	// +k8s:maxItems=4
	PerLimit []AlarmLimitSettings `json:"perLimit,omitempty" patchStrategy:"merge" patchMergeKey:"limit" protobuf:"bytes,10,rep,name=perLimit"`
	// Values that raise the alarm, as a string: "true" for a fault bit, or the codes of a status word. At most 32.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=32
	In []string `json:"in,omitempty" protobuf:"bytes,11,rep,name=in"`
	// Alarm summary, at most 60 characters. For example: The drive has tripped. Default: the tag description, with the limit or the value's
	// display text.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=60
	Summary string `json:"summary,omitempty" protobuf:"bytes,12,opt,name=summary"`
}

// AlarmLimitSettings are the priority, summary and instruction of one limit.
type AlarmLimitSettings struct {
	// LowLow, Low, High or HighHigh. The alarm must set that limit.
	// +required
	// +k8s:required
	Limit AlarmLimit `json:"limit" protobuf:"bytes,1,opt,name=limit,casttype=AlarmLimit"`
	// How soon the operator must act. Default: the alarm's priority.
	// +optional
	// +k8s:optional
	Priority AlarmPriority `json:"priority,omitempty" protobuf:"bytes,2,opt,name=priority,casttype=AlarmPriority"`
	// Operator instruction. Default: the alarm's instruction.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=256
	Instruction string `json:"instruction,omitempty" protobuf:"bytes,3,opt,name=instruction"`
	// Alarm summary, at most 60 characters. Default: the alarm's summary.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=60
	Summary string `json:"summary,omitempty" protobuf:"bytes,4,opt,name=summary"`
}

// AlarmLimit is one of the four limits of a tag.
// +enum
// +k8s:enum
type AlarmLimit string

const (
	// LimitLowLow: the second limit below the normal values.
	LimitLowLow AlarmLimit = "LowLow"
	// LimitLow: the lowest normal value.
	LimitLow AlarmLimit = "Low"
	// LimitHigh: the highest normal value.
	LimitHigh AlarmLimit = "High"
	// LimitHighHigh: the second limit above the normal values.
	LimitHighHigh AlarmLimit = "HighHigh"
)

// AlarmPriority shows how soon the operator must act.
// +enum
// +k8s:enum
type AlarmPriority string

const (
	// AlarmHigh: act now.
	AlarmHigh AlarmPriority = "High"
	// AlarmMedium: act soon.
	AlarmMedium AlarmPriority = "Medium"
	// AlarmLow: act during the shift.
	AlarmLow AlarmPriority = "Low"
)

// AlarmWhen defines when the limits of an alarm apply.
// +enum
// +k8s:enum
type AlarmWhen string

const (
	// AlarmAlways: in all states of the Unit.
	AlarmAlways AlarmWhen = "Always"
	// AlarmWhileRunning: only while the Unit is Running.
	AlarmWhileRunning AlarmWhen = "Running"
)

// ControlModuleStatus shows whether the Unit and the IOModules exist and the tags are compatible with them.
type ControlModuleStatus struct {
	// Generation of the spec that this status describes.
	// +optional
	// +k8s:optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty" protobuf:"varint,1,opt,name=observedGeneration"`
	// Ready and the other conditions. docs/reference/conditions.md lists their types and reasons.
	// +optional
	// +listType=map
	// +listMapKey=type
	// +patchStrategy=merge
	// +patchMergeKey=type
	// +k8s:optional
	// +k8s:listType=map
	// +k8s:listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty" patchStrategy:"merge" patchMergeKey:"type" protobuf:"bytes,2,rep,name=conditions"`
	// Number of tags, including those of tagsFrom.
	// +optional
	// +k8s:optional
	TagCount *int32 `json:"tagCount,omitempty" protobuf:"varint,3,opt,name=tagCount"`
}
