package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// TagListOptions are the query parameters of GET units/tags. The watch path also accepts the tags parameter.
type TagListOptions struct {
	metav1.TypeMeta `json:",inline"`

	// Also return the history of each tag for this period, such as "10m", at most "1h". The runtime always records the Unit's
	// spec.keyValues, the tags of its conditions, and tags with an alarm. It begins to record any other tag at the first such request.
	// +optional
	// +k8s:optional
	Since string `json:"since,omitempty" protobuf:"bytes,1,opt,name=since"`
	// Return only these tags, as CONTROLMODULE/TAG, where * matches any string. At most 64.
	// +optional
	// +listType=atomic
	// +k8s:optional
	Tags []string `json:"tags,omitempty" protobuf:"bytes,2,rep,name=tags"`
	// Not supported: use the watch path of the resource.
	// +optional
	// +k8s:optional
	Watch bool `json:"watch,omitempty" protobuf:"varint,3,opt,name=watch"`
	// Maximum number of tags in the response, at most 30000. Without it, the response has all tags, or the request fails.
	// +optional
	// +k8s:optional
	Limit int64 `json:"limit,omitempty" protobuf:"varint,4,opt,name=limit"`
	// Continue token from the previous response.
	// +optional
	// +k8s:optional
	Continue string `json:"continue,omitempty" protobuf:"bytes,5,opt,name=continue"`
}

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// UnitTags are the values of a Unit's tags. GET units/tags reads them from the
// Unit's runtime. They are not stored. Each event of a watch contains the tags that
// changed. PUT writes the values in writes.
type UnitTags struct {
	metav1.TypeMeta `json:",inline"`
	// Object metadata; the name is that of the Unit.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty" protobuf:"bytes,1,opt,name=metadata"`

	// The values, sorted by ControlModule and name. On a watch, only those that changed.
	// +optional
	// +listType=atomic
	// +k8s:optional
	Items []TagValue `json:"items,omitempty" protobuf:"bytes,2,rep,name=items"`
	// Values to write, at most 32. Only in requests.
	// +optional
	// +listType=atomic
	// +k8s:optional
	// +k8s:maxItems=32
	Writes []TagWrite `json:"writes,omitempty" protobuf:"bytes,3,rep,name=writes"`
	// Tags that no longer exist. Only on a watch.
	// +optional
	// +listType=atomic
	// +k8s:optional
	Removed []TagReference `json:"removed,omitempty" protobuf:"bytes,4,rep,name=removed"`
	// Why you write the values, at most 1024 characters. It is recorded with each write.
	// +optional
	// +k8s:optional
	// +k8s:maxLength=1024
	Reason string `json:"reason,omitempty" protobuf:"bytes,5,opt,name=reason"`
	// Continue token, set if the limit parameter truncated the list. Pass it as the continue parameter to get the next page.
	// +optional
	// +k8s:optional
	Continue string `json:"continue,omitempty" protobuf:"bytes,6,opt,name=continue"`
	// Number of tags that the watch has not sent yet. An event has at most 1000 tags; the others follow immediately.
	// +optional
	// +k8s:optional
	RemainingItemCount int64 `json:"remainingItemCount,omitempty" protobuf:"varint,7,opt,name=remainingItemCount"`
	// Time at which all values that the watch has sent were still current, by the runtime's clock. A watch does not repeat an unchanged
	// value, so use this time to judge the age of a Good value. Only on a watch, and absent while more changes are queued for the client.
	// +optional
	// +k8s:optional
	ObservedAt *metav1.MicroTime `json:"observedAt,omitempty" protobuf:"bytes,8,opt,name=observedAt"`
}

// TagQuality shows whether a value can be trusted. It is the severity of the OPC UA status.
// +enum
// +k8s:enum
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
	// The tag, as CONTROLMODULE/TAG.
	// +required
	Tag string `json:"tag" protobuf:"bytes,1,opt,name=tag"`
}

// TagValue is the value of a tag.
type TagValue struct {
	// The tag, as CONTROLMODULE/TAG.
	// +required
	Tag string `json:"tag" protobuf:"bytes,1,opt,name=tag"`
	// Last value in engineering units, as a string ("25.5", "true"). Absent before the first value.
	// +optional
	// +k8s:optional
	Value *string `json:"value,omitempty" protobuf:"bytes,3,opt,name=value"`
	// Good, Uncertain or Bad.
	// +required
	// +k8s:required
	Quality TagQuality `json:"quality" protobuf:"bytes,4,opt,name=quality,casttype=TagQuality"`
	// OPC UA status code name, for example Bad_NoCommunication. If it has no name, the number in hexadecimal.
	// +optional
	// +k8s:optional
	Status string `json:"status,omitempty" protobuf:"bytes,5,opt,name=status"`
	// Numeric OPC UA status code.
	// +required
	StatusCode int64 `json:"statusCode" protobuf:"varint,6,opt,name=statusCode"`
	// Engineering unit.
	// +optional
	// +k8s:optional
	EngineeringUnit string `json:"engineeringUnit,omitempty" protobuf:"bytes,7,opt,name=engineeringUnit"`
	// Time of the value: the device's own timestamp if it has one, else the time of the read.
	// A watch does not report later reads with the same result. While the device is halted, an unchanged value keeps its time.
	// +optional
	// +k8s:optional
	SourceTimestamp *metav1.MicroTime `json:"sourceTimestamp,omitempty" protobuf:"bytes,8,opt,name=sourceTimestamp"`
	// IOModule that provides the tag's channel.
	// +optional
	// +k8s:optional
	IOModule string `json:"ioModule,omitempty" protobuf:"bytes,9,opt,name=ioModule"`
	// Address in the IOModule's protocol.
	// +optional
	// +k8s:optional
	Address string `json:"address,omitempty" protobuf:"bytes,10,opt,name=address"`
	// Read, Write or ReadWrite.
	// +optional
	// +k8s:optional
	Access Access `json:"access,omitempty" protobuf:"bytes,11,opt,name=access,casttype=Access"`
	// Human-readable explanation of why the quality is not Good, or why the value is implausible.
	// +optional
	// +k8s:optional
	Message string `json:"message,omitempty" protobuf:"bytes,12,opt,name=message"`
	// Display text for the value, if the tag or its channel sets texts.
	// +optional
	// +k8s:optional
	Text string `json:"text,omitempty" protobuf:"bytes,14,opt,name=text"`
	// Value history, oldest first. Only if the request sets the since parameter. Intervals without a usable value are omitted.
	// +optional
	// +listType=atomic
	// +k8s:optional
	Trend []TagInterval `json:"trend,omitempty" protobuf:"bytes,15,rep,name=trend"`
	// Machine-readable reason why the device delivers no values, for example Timeout or Refused. Absent while it responds.
	// +optional
	// +k8s:optional
	Reason string `json:"reason,omitempty" protobuf:"bytes,16,opt,name=reason"`
	// Whether the value is far outside the range of the tag, as after a wire break. Its quality is unchanged, but conditions and alarms
	// do not trust it. The message has the details.
	// +optional
	// +k8s:optional
	Implausible bool `json:"implausible,omitempty" protobuf:"varint,17,opt,name=implausible"`
}

// TagInterval summarizes the values of a tag over 10 seconds.
type TagInterval struct {
	// When the interval began.
	// +required
	StartedAt metav1.Time `json:"startedAt" protobuf:"bytes,1,opt,name=startedAt"`
	// Lowest value, in engineering units.
	// +required
	Min float64 `json:"min" protobuf:"fixed64,2,opt,name=min"`
	// Highest value, in engineering units.
	// +required
	Max float64 `json:"max" protobuf:"fixed64,3,opt,name=max"`
	// Last value, in engineering units.
	// +required
	Last float64 `json:"last" protobuf:"fixed64,4,opt,name=last"`
}

// TagWrite is a value to write.
type TagWrite struct {
	// The tag, as CONTROLMODULE/TAG.
	// +required
	Tag string `json:"tag" protobuf:"bytes,1,opt,name=tag"`
	// Value in engineering units, as a string ("25.5", "true").
	// +optional
	// +k8s:optional
	// +k8s:maxLength=1024
	Value string `json:"value" protobuf:"bytes,3,opt,name=value"`
}
