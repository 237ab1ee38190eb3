package physical

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// TagListOptions are the query parameters of GET units/tags. The watch path also accepts the parameter tags.
type TagListOptions struct {
	metav1.TypeMeta

	// Add the trend of this time to each tag, up to now: "10m", at most "1h". The runtime begins to
	// record a tag at the first such request, and records tags with an alarm or a key value always.
	Since string
	// Return only these tags, as CONTROLMODULE/TAG, where * matches any text. At most 64.
	Tags []string
	// Not supported: use the watch path of the resource.
	Watch bool
	// Maximum number of tags in the response, at most 30000. Without it, the response has all tags, or the request fails.
	Limit int64
	// The field continue of the previous response.
	Continue string
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// UnitTags are the values of a Unit's tags. GET units/tags reads them from the
// Unit's runtime. They are not stored. Each event of a watch contains the tags that
// changed. PUT writes the values in writes.
type UnitTags struct {
	metav1.TypeMeta
	// Object metadata; the name is that of the Unit.
	metav1.ObjectMeta

	// The values, sorted by ControlModule and name. On a watch, only those that changed.
	Items []TagValue
	// Values to write, at most 32. Only in requests.
	Writes []TagWrite
	// Tags that no longer exist. Only on a watch.
	Removed []TagReference
	// Why you write the values, at most 1024 characters. It is recorded with each write.
	Reason string
	// Set if the parameter limit has left out tags. Pass it as the parameter continue to get the next ones.
	Continue string
	// Number of tags that the watch has not sent yet. An event has at most 1000 tags; the others follow at once.
	RemainingItemCount int64
	// Time, by the runtime's clock, at which all values that the watch has sent were current. A steady value is not sent again,
	// so this is its time while its quality is Good. Only on a watch, and absent while more changes wait for the client.
	ObservedAt *metav1.MicroTime
	// Write also commands and switches that belong to the Unit's sequences. Only in requests.
	// Requires a reason and the verb override on units/command.
	Override bool
}

// TagQuality shows whether a value can be trusted. It is the severity of the OPC UA status.
type TagQuality string

const (
	// QualityGood: the device reports the value as good, and it is recent.
	QualityGood TagQuality = "Good"
	// QualityUncertain: the value is older than three periods, or the device reports it as uncertain.
	QualityUncertain TagQuality = "Uncertain"
	// QualityBad: the value is not usable.
	QualityBad TagQuality = "Bad"
)

// TagReference names a tag of a Unit.
type TagReference struct {
	// ControlModule that has the tag.
	ControlModule string
	// Name of the tag.
	Name string
}

// TagValue is the value of a tag.
type TagValue struct {
	// ControlModule that has the tag.
	ControlModule string
	// Name of the tag.
	Name string
	// Last value in engineering units, as text ("25.5", "true"). Absent before the first value.
	Value *string
	// Good, Uncertain or Bad.
	Quality TagQuality
	// OPC UA name of the status, for example Bad_NoCommunication. If it has no name, the number in hexadecimal.
	Status string
	// OPC UA number of the status.
	StatusCode int64
	// Engineering unit.
	Unit string
	// Time of the value: the device's own timestamp if it has one, else the time of the read.
	// A watch does not report later reads with the same result.
	SourceTime *metav1.MicroTime
	// IOModule that has the tag's channel.
	IOModule string
	// Address in the module's protocol.
	Address string
	// Read, Write or ReadWrite.
	Access Access
	// Why the quality is not Good, in a sentence.
	Message string
	// Value before the last hold, as text. Present while the tag has its hold value.
	BeforeHold *string
	// Text for the value, if the tag or its channel has texts.
	Text string
	// Past values, oldest first. Only if the request has the parameter since. Times without a usable value are missing.
	Trend []TagInterval
}

// TagInterval summarizes the values of a tag in 10 seconds.
type TagInterval struct {
	// When the interval began.
	Time metav1.Time
	// Lowest value, in engineering units.
	Min float64
	// Highest value, in engineering units.
	Max float64
	// Last value, in engineering units.
	Last float64
}

// TagWrite is a value to write.
type TagWrite struct {
	// ControlModule that has the tag.
	ControlModule string
	// Name of the tag.
	Name string
	// Value in engineering units, as text ("25.5", "true").
	Value string
}
