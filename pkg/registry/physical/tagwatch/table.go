package tagwatch

import (
	"errors"
	"sort"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

const (
	// maxText is the maximum length of a text of a tag in bytes. A value can be longer, because JSON has replaced its invalid bytes.
	maxText  = 1024
	maxValue = 3 * maxText
	// tagOverhead is the approximate memory of a tag without its texts, in bytes.
	tagOverhead = 330
)

var errUnknownTag = errors.New("it sent a tag that is not in its snapshot")

// table has the latest values of the tags of a stream, sorted by key. Events share the pointers in tags, so their targets never change.
type table struct {
	tags []physical.TagValue
	// versions has a number above 0 for each tag. It increases with each change.
	versions []uint64
	// size is the approximate memory in bytes.
	size int
}

func (t *table) key(place int) runtimeapi.TagKey { return keyOf(&t.tags[place]) }

func (t *table) find(key runtimeapi.TagKey) (place int, exists bool) {
	place = sort.Search(len(t.tags), func(i int) bool { return t.key(i).Compare(key) >= 0 })
	return place, place < len(t.tags) && t.key(place) == key
}

// extend adds a part of a snapshot.
func (t *table) extend(values []runtimeapi.TagValue) error {
	for i := range values {
		values[i].Trend = nil
		tag := TagOf(&values[i])
		if n := len(t.tags); n > 0 && t.key(n-1).Compare(keyOf(&tag)) >= 0 {
			return errors.New("the tags of its snapshot are not sorted")
		}
		t.tags = append(t.tags, tag)
		t.versions = append(t.versions, 1)
		t.size += sizeOf(&tag)
	}
	return nil
}

// continueVersions numbers the tags of a snapshot so that only those that differ from the previous table count as changed.
func (t *table) continueVersions(previous *table) {
	for i := range t.tags {
		if place, exists := previous.find(t.key(i)); exists {
			t.versions[i] = previous.versions[place]
			if !sameResult(previous.tags[place], t.tags[i]) {
				t.versions[i]++
			}
		}
	}
}

// update applies the changes of an event.
func (t *table) update(event *runtimeapi.TagEvent) error {
	for i := range event.Tags {
		event.Tags[i].Trend = nil
		place, exists := t.find(limitedKey(&event.Tags[i]))
		if !exists {
			return errUnknownTag
		}
		// The name from the table saves an allocation for each change.
		tag := namedTag(t.tags[place].Tag, &event.Tags[i])
		if !sameResult(t.tags[place], tag) {
			t.versions[place]++
		}
		t.size += sizeOf(&tag) - sizeOf(&t.tags[place])
		t.tags[place] = tag
	}
	for _, numbers := range event.Numbers {
		sourceTime := &metav1.MicroTime{Time: numbers.SourceTime}
		for place, text := range numbers.All() {
			if place < 0 || place >= len(t.tags) {
				return errUnknownTag
			}
			tag := &t.tags[place]
			// A steady tag must not keep the text of the whole event in memory.
			value := strings.Clone(cut(text, maxText))
			t.size += len(value) - len(ptr.Deref(tag.Value, ""))
			tag.Value = &value
			tag.SourceTimestamp = sourceTime
			t.versions[place]++
		}
	}
	return nil
}

// sameResult reports whether two versions of a tag differ only in their time.
func sameResult(a, b physical.TagValue) bool {
	return ptr.Equal(a.Value, b.Value) && a.StatusCode == b.StatusCode && a.Message == b.Message &&
		a.Reason == b.Reason && a.Text == b.Text && a.EngineeringUnit == b.EngineeringUnit && a.IOModule == b.IOModule &&
		a.Address == b.Address && a.Access == b.Access
}

func sizeOf(tag *physical.TagValue) int {
	return tagOverhead + len(tag.Tag) + len(tag.IOModule) + len(tag.Address) + len(tag.Access) + len(tag.EngineeringUnit) +
		len(tag.Reason) + len(tag.Message) + len(tag.Text) + len(ptr.Deref(tag.Value, ""))
}

func keyOf(tag *physical.TagValue) runtimeapi.TagKey {
	return runtimeapi.ParseTagKey(tag.Tag)
}

func limitedKey(value *runtimeapi.TagValue) runtimeapi.TagKey {
	return runtimeapi.TagKey{ControlModule: cut(value.ControlModule, maxText), Name: cut(value.Name, maxText)}
}

// TagOf converts a tag of a runtime, and limits its texts.
func TagOf(value *runtimeapi.TagValue) physical.TagValue {
	return namedTag(limitedKey(value).Path(), value)
}

func namedTag(name string, value *runtimeapi.TagValue) physical.TagValue {
	tag := physical.TagValue{
		Tag:             name,
		Quality:         qualityOf(value),
		Status:          value.Status.String(),
		StatusCode:      int64(value.Status),
		EngineeringUnit: cut(value.Unit, maxText),
		IOModule:        cut(value.IOModule, maxText),
		Address:         cut(value.Address, maxValue),
		Access:          physical.Access(cut(value.Access, maxText)),
		Reason:          cut(value.Reason, maxText),
		Message:         cut(value.Message, maxText),
		Text:            cut(value.Text, maxText),
	}
	if value.Value != nil {
		tag.Value = new(cut(*value.Value, maxValue))
	}
	if !value.SourceTime.IsZero() {
		tag.SourceTimestamp = &metav1.MicroTime{Time: value.SourceTime}
	}
	for _, interval := range value.Trend {
		tag.Trend = append(tag.Trend, physical.TagInterval{
			StartedAt: metav1.NewTime(interval.Time), Min: interval.Min, Max: interval.Max, Last: interval.Last,
		})
	}
	return tag
}

// cut returns at most limit bytes of a text. The result does not keep the rest in memory.
func cut(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.Clone(strings.ToValidUTF8(text[:limit], ""))
}

func qualityOf(value *runtimeapi.TagValue) physical.TagQuality {
	switch {
	case value.Status.Good():
		return physical.QualityGood
	case value.Status.Uncertain():
		return physical.QualityUncertain
	default:
		return physical.QualityBad
	}
}
