package runtimeapi

import (
	"cmp"
	"iter"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// MaxListed is the maximum number of tags in a TagList. The server limits the size of a response.
const MaxListed = 30_000

// TagList is the response to a GET of TagsPath, sorted by ControlModule and name.
type TagList struct {
	Runtime RuntimeInfo `json:"runtime"`
	Tags    []TagValue  `json:"tags"`
	// Continue is the TagQuery.Continue for the tags that the limit has left out, or empty.
	Continue string `json:"continue,omitempty"`
}

// TagValue is the value of a tag.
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
	// Implausible is true if the value is far outside the range of the tag. Message then has the range, unless it explains the quality.
	Implausible bool `json:"implausible,omitempty"`
	// Text is the text for the value, if the tag has texts.
	Text string `json:"text,omitempty"`
	// Trend has the past values, oldest first, if the query has Since. Intervals without a usable value are missing.
	Trend []TagInterval `json:"trend,omitempty"`
}

// Key returns the key of the tag.
func (v *TagValue) Key() TagKey { return TagKey{ControlModule: v.ControlModule, Name: v.Name} }

// TagInterval summarizes the values of a tag in a TrendInterval, in engineering units. True is 1.
type TagInterval struct {
	// Time is the beginning of the interval by the runtime's clock.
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
	// First is the index of the first tag in the last snapshot, from 0.
	First int `json:"first"`
	// Values has the TagValue.Value of that tag and the next ones, separated by commas. An unchanged tag is empty: "1.5,,true".
	// One text takes much less time to decode than a list.
	Values string `json:"values"`
}

// All returns the index and the value of each changed tag.
func (n TagNumbers) All() iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		index := n.First
		for value := range strings.SplitSeq(n.Values, ",") {
			if value != "" && !yield(index, value) {
				return
			}
			index++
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
