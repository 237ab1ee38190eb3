package units

import (
	"cmp"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// tagBoard has the last known tags of a Unit.
type tagBoard struct {
	tags map[v1alpha1.TagReference]v1alpha1.TagValue
	// order has the sorted keys of tags; nil after a tag was added or removed.
	order []v1alpha1.TagReference
	// live is true while the stream is connected.
	live bool
	// known is true after the first values.
	known bool
	// confirmedAt is when all values were last up to date. lostAt is the time when the stream was lost or first requested.
	confirmedAt, lostAt time.Time
	// observedAt is the last time at which the runtime confirmed all values, or nil.
	observedAt *metav1.MicroTime
	// streamErr is the error that ended the stream.
	streamErr error
	// changes counts events and lost connections.
	changes int
	// previousValues has the old values of the tags in the last event.
	previousValues map[v1alpha1.TagReference]v1alpha1.TagValue
	// removedTags has the tags that the last event removed, sorted.
	removedTags []v1alpha1.TagReference
}

func newTagBoard(now time.Time) *tagBoard {
	return &tagBoard{tags: map[v1alpha1.TagReference]v1alpha1.TagValue{}, lostAt: now}
}

// put applies an event. Added has all tags, Modified the changed ones. If the stream was lost, put returns for how long.
func (b *tagBoard) put(
	now time.Time, event watch.EventType, tags *v1alpha1.UnitTags, shows func(tag string) bool,
) (time.Duration, bool) {
	reconnected := !b.live && b.streamErr != nil
	after := now.Sub(b.lostAt)
	b.live = true
	// An overloaded server can take long to go through all tags. Events without ObservedAt do not confirm the other tags.
	if tags.ObservedAt != nil || b.observedAt == nil || event == watch.Added {
		b.confirmedAt = now
	}
	b.observedAt = cmp.Or(tags.ObservedAt, b.observedAt)
	b.streamErr = nil
	b.changes++
	b.previousValues = map[v1alpha1.TagReference]v1alpha1.TagValue{}
	b.removedTags = nil
	if event == watch.Bookmark {
		return after, reconnected
	}
	b.known = true
	for _, key := range b.removed(event, tags) {
		if _, exists := b.tags[key]; exists {
			delete(b.tags, key)
			b.order = nil
			b.removedTags = append(b.removedTags, key)
		}
	}
	slices.SortFunc(b.removedTags, compareTags)
	for _, tag := range tags.Items {
		key := v1alpha1.TagReference{Tag: tag.Tag}
		if !shows(key.Tag) {
			continue
		}
		old, exists := b.tags[key]
		if exists {
			b.previousValues[key] = old
		} else {
			b.order = nil
		}
		b.tags[key] = tag
	}
	return after, reconnected
}

// current reports whether the values are up to date.
func (b *tagBoard) current(now time.Time) bool {
	return b.live && now.Sub(b.confirmedAt) <= streamQuiet
}

// removed returns the tags that an event removes.
func (b *tagBoard) removed(event watch.EventType, tags *v1alpha1.UnitTags) []v1alpha1.TagReference {
	if event != watch.Added {
		return tags.Removed
	}
	kept := make(map[v1alpha1.TagReference]bool, len(tags.Items))
	for _, tag := range tags.Items {
		kept[v1alpha1.TagReference{Tag: tag.Tag}] = true
	}
	var removed []v1alpha1.TagReference
	for key := range b.tags {
		if !kept[key] {
			removed = append(removed, key)
		}
	}
	return removed
}

// lose records a lost stream. It returns false if the stream was lost before.
func (b *tagBoard) lose(now time.Time, cause error) bool {
	first := b.live || b.streamErr == nil
	if first {
		b.lostAt = now
	}
	// A later error explains more than the end of the stream.
	b.live = false
	b.streamErr = cause
	b.changes++
	return first
}

// sorted returns the keys by name, so that rows keep their place.
func (b *tagBoard) sorted() []v1alpha1.TagReference {
	if b.order == nil {
		b.order = make([]v1alpha1.TagReference, 0, len(b.tags))
		for key := range b.tags {
			b.order = append(b.order, key)
		}
		slices.SortFunc(b.order, compareTags)
	}
	return b.order
}

func compareTags(x, y v1alpha1.TagReference) int {
	return runtimeapi.ParseTagKey(x.Tag).Compare(runtimeapi.ParseTagKey(y.Tag))
}

// values returns the values of tags. A steady Good value gets the time at which the runtime last confirmed it.
func (b *tagBoard) values(keys []v1alpha1.TagReference) []v1alpha1.TagValue {
	values := make([]v1alpha1.TagValue, len(keys))
	for i, key := range keys {
		values[i] = b.tags[key]
		if tag := &values[i]; tag.Quality == v1alpha1.QualityGood && tag.SourceTimestamp.Before(b.observedAt) {
			tag.SourceTimestamp = b.observedAt
		}
	}
	return values
}

// count counts tags by quality.
func (b *tagBoard) count(keys []v1alpha1.TagReference) (good, uncertain, bad int) {
	for _, key := range keys {
		switch b.tags[key].Quality {
		case v1alpha1.QualityGood:
			good++
		case v1alpha1.QualityUncertain:
			uncertain++
		default:
			bad++
		}
	}
	return good, uncertain, bad
}
