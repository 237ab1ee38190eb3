package physical

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// ControlModule is an ISA-88 control module: a set of tags that belongs to a Unit.
// Each tag is a channel of an IOModule.
type ControlModule struct {
	metav1.TypeMeta
	// Standard object metadata.
	metav1.ObjectMeta

	// Tags and the Unit they belong to.
	Spec ControlModuleSpec
	// Whether the Unit and the IOModules exist and the tags fit them.
	Status ControlModuleStatus
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// ControlModuleList is a list of ControlModules.
type ControlModuleList struct {
	metav1.TypeMeta
	// Standard list metadata.
	metav1.ListMeta

	// The ControlModules.
	Items []ControlModule
}

// ControlModuleSpec lists the tags and names their Unit.
type ControlModuleSpec struct {
	// Unit in the same namespace that this module belongs to.
	UnitRef UnitReference
	// Tags of the module, at most 1024.
	Tags []Tag
	// Read-only tags for many channels at once, at most 1024 entries. Together with tags,
	// a ControlModule has at most 10000 tags. An entry of tags replaces a tag of tagsFrom
	// with the same name.
	TagsFrom []TagSource
}

// TagSource makes a read-only tag of each channel that an IOModule or its profile declares and that matches a pattern.
type TagSource struct {
	// IOModule that has the channels.
	IOModuleRef IOModuleReference
	// Names of channels, where * matches any text: "power", "phase-*", or "*" for all. At most 16.
	Channels []string
	// Text before the channel's name in the name of the tag, for example "meter-7/".
	Prefix string
	// Time between two reads, 100ms to 1h. Default 1s.
	Period *metav1.Duration
}

// UnitReference names a Unit in the same namespace.
type UnitReference struct {
	// Name of the Unit.
	Name string
}

// IOModuleReference names an IOModule in the same namespace.
type IOModuleReference struct {
	// Name of the IOModule.
	Name string
}

// Tag is one process value, read from or written to a channel of an IOModule.
type Tag struct {
	// Name of the tag, unique in the ControlModule.
	Name string
	// IOModule that has the tag's channel.
	IOModuleRef IOModuleReference
	// Address of the value in the module's protocol, as in the module's channels.
	// Set either address or channel.
	Address string
	// Type of the raw value.
	DataType DataType
	// Read (default), Write or ReadWrite.
	Access Access
	// Time between two reads, 100ms to 1h. Default 1s.
	Period *metav1.Duration
	// Converts the raw value to engineering units.
	Scaling *Scaling
	// Engineering unit, for example "bar".
	Unit string
	// Value that the Unit writes to the device when it holds, stops, aborts or completes,
	// in engineering units and as text ("0", "false"). If absent, only a step can write the tag then.
	HoldValue *string
	// Values that users may write, in engineering units. The range may narrow that of the module's channel, but not widen it.
	// The hold value must be in the range too.
	Range *ValueRange
	// Makes the tag a watchdog: while the runtime supervises the device, it writes a
	// changing value to the tag each period. When the value stops changing, the device
	// can go to its own safe state. Users cannot write the tag. A watchdog needs access
	// Write or ReadWrite, dataType bool or an integer, no scaling and no holdValue.
	Watchdog bool
	// Name of a channel of the module, instead of an address. "temperatures[3]" is the
	// fourth element of an array, "status.5" is bit 5 of an integer.
	Channel string
	// Number of registers of a string over Modbus (1 to 125).
	Count *int32
	// Order of registers and bytes, if it differs from the module's.
	WordOrder WordOrder
	// Raw values that mean "no value", for example because no sensor is connected. The
	// tag then has quality Bad. Write a number ("65535", "NaN") or its bits ("0x8000").
	NoValue []string
	// Channel of the same module that contains a power of ten, as in SunSpec devices.
	// The value is raw × 10^scaleFrom × factor + offset. Such a tag is read-only.
	ScaleFrom string
	// Texts for numbers, for example "0": "Off" and "1": "Running". Clients show the
	// text beside the number.
	Texts map[string]string
	// Raises an alarm while the value is outside limits. The alarm does not hold the Unit.
	Alarm *TagAlarm
	// What the runtime does if the device shows another value than was written: Rewrite (default),
	// Report or Accept. The runtime never writes a user's value again.
	OnDifference DifferencePolicy
	// Users may also write the tag while the Unit is Idle or Held, for example the size of the next batch. A parameter needs access Write
	// or ReadWrite. It cannot have a holdValue or be a watchdog, and no step can write it.
	Parameter bool
}

// DifferencePolicy defines what the runtime does if an output shows another value than was written.
type DifferencePolicy string

const (
	// DifferenceRewrite: raise an alarm, and write a hold value again, at most three times.
	DifferenceRewrite DifferencePolicy = "Rewrite"
	// DifferenceReport: only raise an alarm.
	DifferenceReport DifferencePolicy = "Report"
	// DifferenceAccept: the device may change a user's value. For a hold value, it is the same as Report.
	DifferenceAccept DifferencePolicy = "Accept"
)

// TagAlarm defines when a tag raises an alarm and what the operator does then. Set low, high or both.
type TagAlarm struct {
	// Lowest normal value in engineering units. For a bool, false is 0 and true is 1.
	Low *float64
	// Highest normal value in engineering units. For a bool, false is 0 and true is 1.
	High *float64
	// How long the value must be outside the limits before the alarm begins, and inside before it ends,
	// 0s to 1h. Default 10s.
	Delay *metav1.Duration
	// How soon the operator must act: High, Medium or Low (default).
	Priority AlarmPriority
	// What the operator does. For example: close valve V7, then check the level sensor.
	Response string
	// When the limits apply: Always (default), or only while the Unit is Running, for example for the flow of a pump.
	When AlarmWhen
	// How far a value that has crossed a limit must come back before it is normal again, in
	// engineering units. With high 80 and deadband 2, it must fall to 78. Default 0.
	Deadband *float64
}

// AlarmPriority shows how soon the operator must act.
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
type AlarmWhen string

const (
	// AlarmAlways: in all states of the Unit.
	AlarmAlways AlarmWhen = "Always"
	// AlarmWhileRunning: only while the Unit is Running.
	AlarmWhileRunning AlarmWhen = "Running"
)

// ControlModuleStatus shows whether the Unit and the IOModules exist and the tags fit them.
type ControlModuleStatus struct {
	// Generation of the spec that this status describes.
	ObservedGeneration int64
	// Conditions: Ready, ReferencesResolved, OutputTaken.
	Conditions []metav1.Condition
	// Number of tags, including those of tagsFrom.
	TagCount *int32
}
