package tagwatch

import (
	"errors"
	"sort"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

const (
	// An event for the client ends after this number of tags, or after tags with this size in memory.
	tagsInEvent  = 1000
	bytesInEvent = 512 << 10
	// tagOverhead is the approximate memory of a tag without its strings, in bytes.
	tagOverhead = 330
)

var errUnknownTag = errors.New("it sent a tag that is not in its snapshot")

// delivery is what the client knows of a tag.
type delivery uint8

const (
	neverSent delivery = iota
	outdated
	upToDate
)

// table has the latest values of the tags of one watch, and remembers which of them the client has. The runtime sends most changes only
// as an index and a number. The table supplies the other fields of those tags.
//
// The runtime first sends a snapshot with all tags (extend), and then changes (update). The client receives them in passes (takeUnsent).
// A pass walks the table once, and sends each tag that is not upToDate. For example, 2,500 changed tags make one pass with events of
// 1,000, 1,000 and 500 tags. If a tag changes twice before a pass reaches it, the client gets only the latest value.
type table struct {
	// tags are sorted by key. Events share the pointers in them, so the targets of the pointers must never change.
	tags []physical.TagValue
	// size is the approximate memory of tags in bytes.
	size int
	// observedAt is the time up to which the runtime has reported all changes.
	observedAt time.Time

	// deliveries has one element for each tag.
	deliveries []delivery
	// neverSentCount is the number of tags that the client does not have at all. Events report it as RemainingItemCount.
	neverSentCount int
	// removed are the tags that the client still has, but that no longer exist.
	removed []physical.TagReference
	// nextIndex is the tag at which the current pass continues. It is 0 between passes.
	nextIndex int
	// passObservedAt is observedAt at the start of the pass. The client gets this older time, because tags that the pass has already
	// visited may have changed since.
	passObservedAt time.Time
}

func (t *table) key(index int) runtimeapi.TagKey { return keyOf(&t.tags[index]) }

func (t *table) find(key runtimeapi.TagKey) (index int, exists bool) {
	index = sort.Search(len(t.tags), func(i int) bool { return t.key(i).Compare(key) >= 0 })
	return index, index < len(t.tags) && t.key(index) == key
}

// extend adds a part of a snapshot.
func (t *table) extend(values []runtimeapi.TagValue) error {
	for i := range values {
		values[i].Trend = nil // A watch carries no history of values.
		tag := TagOf(&values[i])
		if n := len(t.tags); n > 0 && t.key(n-1).Compare(keyOf(&tag)) >= 0 {
			return errors.New("the tags of its snapshot are not sorted")
		}
		t.tags = append(t.tags, tag)
		t.deliveries = append(t.deliveries, neverSent)
		t.neverSentCount++
		t.size += sizeOf(&tag)
	}
	return nil
}

// inherit copies what the client knows from the previous table. So a new snapshot causes events only for the tags that differ.
func (t *table) inherit(previous *table) {
	t.removed = previous.removed
	for i, known := range previous.deliveries {
		if known == neverSent {
			continue
		}
		index, exists := t.find(previous.key(i))
		if !exists {
			t.removed = append(t.removed, physical.TagReference{Tag: previous.tags[i].Tag})
			continue
		}
		t.deliveries[index] = known
		t.neverSentCount--
		if !sameResult(previous.tags[i], t.tags[index]) {
			t.markChanged(index)
		}
	}
}

// markChanged notes that the client needs a tag again. A tag that was never sent keeps that state, so neverSentCount stays correct.
func (t *table) markChanged(index int) {
	if t.deliveries[index] == upToDate {
		t.deliveries[index] = outdated
	}
}

// update applies the changes of an event. event.Tags has complete tags. event.Numbers is the short form: only the index of a tag in the
// snapshot, and its new value.
func (t *table) update(event *runtimeapi.TagEvent) error {
	for i := range event.Tags {
		event.Tags[i].Trend = nil
		index, exists := t.find(limitedKey(&event.Tags[i]))
		if !exists {
			return errUnknownTag
		}
		// Reuse the name from the table, which saves an allocation for each change.
		tag := namedTag(t.tags[index].Tag, &event.Tags[i])
		if !sameResult(t.tags[index], tag) {
			t.markChanged(index)
		}
		t.size += sizeOf(&tag) - sizeOf(&t.tags[index])
		t.tags[index] = tag
	}
	for _, numbers := range event.Numbers {
		sourceTime := &metav1.MicroTime{Time: numbers.SourceTime}
		for index, text := range numbers.All() {
			if index < 0 || index >= len(t.tags) {
				return errUnknownTag
			}
			tag := &t.tags[index]
			// Clone the value, because it is a substring of the event's text and would keep all of that in memory.
			value := strings.Clone(texts.CutBytes(text, maxText))
			t.size += len(value) - len(ptr.Deref(tag.Value, ""))
			tag.Value = &value
			tag.SourceTimestamp = sourceTime
			t.markChanged(index)
		}
	}
	return nil
}

// takeUnsent returns the next event for the client, and marks its tags as sent. Only the last event of a pass has ObservedAt.
func (t *table) takeUnsent() *physical.UnitTags {
	if n := min(len(t.removed), tagsInEvent); n > 0 {
		// Send removals first, in an event of their own, because a tag of the same name may have been added again.
		event := &physical.UnitTags{Removed: t.removed[:n:n], RemainingItemCount: int64(t.neverSentCount)}
		t.removed = t.removed[n:]
		return event
	}
	if t.nextIndex == 0 {
		t.passObservedAt = t.observedAt
	}
	end, count := t.measureNextEvent()
	event := &physical.UnitTags{Items: make([]physical.TagValue, 0, count)}
	for i := t.nextIndex; i < end; i++ {
		if t.deliveries[i] == upToDate {
			continue
		}
		if t.deliveries[i] == neverSent {
			t.neverSentCount--
		}
		t.deliveries[i] = upToDate
		event.Items = append(event.Items, t.tags[i])
	}
	event.RemainingItemCount = int64(t.neverSentCount)
	t.nextIndex = end
	if passComplete := end == len(t.tags); passComplete {
		t.nextIndex = 0
		event.ObservedAt = &metav1.MicroTime{Time: t.passObservedAt}
	}
	return event
}

// measureNextEvent returns the index at which the next event ends, and the number of its tags. So its list needs only one allocation.
func (t *table) measureNextEvent() (end, count int) {
	size := 0
	for end = t.nextIndex; end < len(t.tags); end++ {
		if t.deliveries[end] == upToDate {
			continue
		}
		if count == tagsInEvent || size > bytesInEvent {
			break
		}
		size += sizeOf(&t.tags[end])
		count++
	}
	return end, count
}

// sameResult reports whether two versions of a tag differ only in their time.
func sameResult(a, b physical.TagValue) bool {
	details := func(tag *physical.TagValue) [7]string {
		return [...]string{tag.Message, tag.Reason, tag.Text, tag.EngineeringUnit, tag.IOModule, tag.Address, string(tag.Access)}
	}
	sameReading := ptr.Equal(a.Value, b.Value) && a.StatusCode == b.StatusCode
	return sameReading && details(&a) == details(&b)
}

func sizeOf(tag *physical.TagValue) int {
	return tagOverhead + len(tag.Tag) + len(tag.IOModule) + len(tag.Address) + len(tag.Access) + len(tag.EngineeringUnit) +
		len(tag.Reason) + len(tag.Message) + len(tag.Text) + len(ptr.Deref(tag.Value, ""))
}

func keyOf(tag *physical.TagValue) runtimeapi.TagKey {
	return runtimeapi.ParseTagKey(tag.Tag)
}
