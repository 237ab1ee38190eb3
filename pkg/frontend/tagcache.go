package frontend

import (
	"maps"
	"slices"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// TagCache caches the last known tag values of a Unit. FollowTags fills it from a watch, the stream. The values stay when the stream is
// lost, so that users can still see them, marked as old. The cache is in one of three states:
//
//	connecting  Live is false, and StreamErr is nil
//	connected   Live is true
//	lost        Live is false, and StreamErr is set
//
// Only the goroutine of FollowTags changes the cache, so its callbacks can use all fields and methods without the lock. Other goroutines
// may only call Tags.
type TagCache struct {
	mu   sync.Mutex
	tags map[physical.TagReference]physical.TagValue
	// order has the sorted keys of tags; nil after a tag was added or removed.
	order []physical.TagReference
	// Live is true while the stream is connected.
	Live bool
	// Known is true after the first values.
	Known bool
	// ConfirmedAt is the time, on this computer's clock, at which an event last showed that all values are up to date. LostAt is when
	// the stream was lost. Before the first connection, it is when the cache was created.
	ConfirmedAt, LostAt time.Time
	// observedAt is the timestamp that the last such confirmation has carried, or nil. Values uses it as the time of unchanged values.
	observedAt *metav1.MicroTime
	// StreamErr is the error that ended the stream.
	StreamErr error
	// Changes counts events and lost connections.
	Changes int
	// PreviousValues has the old values of the tags in the last event.
	PreviousValues map[physical.TagReference]physical.TagValue
	// RemovedTags has the tags that the last event removed, sorted.
	RemovedTags []physical.TagReference
}

// NewTagCache returns an empty cache.
func NewTagCache(now time.Time) *TagCache {
	return &TagCache{tags: map[physical.TagReference]physical.TagValue{}, LostAt: now}
}

// put applies an event of the stream. An Added event has all tags, a Modified event has only the changed ones, and a Bookmark has
// none. reconnected is true for the first event after a lost stream. Only then is lostFor meaningful.
func (c *TagCache) put(
	now time.Time, event watch.EventType, tags *physical.UnitTags, only TagSelection,
) (lostFor time.Duration, reconnected bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	reconnected = !c.Live && c.StreamErr != nil
	lostFor = now.Sub(c.LostAt)
	c.Live = true
	c.recordConfirmation(now, event, tags.ObservedAt)
	c.StreamErr = nil
	c.Changes++
	c.PreviousValues = map[physical.TagReference]physical.TagValue{}
	c.RemovedTags = nil
	if event != watch.Bookmark {
		c.storeValues(event, tags, only)
	}
	return lostFor, reconnected
}

// recordConfirmation advances ConfirmedAt if an event shows that all values are up to date, including those that it leaves out.
//
// The server sets observedAt on an event only if no further changes wait for this client. So an event without it proves nothing about
// the other tags. There are two exceptions: an Added event has all tags, and until the first observedAt arrives, every event counts.
func (c *TagCache) recordConfirmation(now time.Time, event watch.EventType, observedAt *metav1.MicroTime) {
	switch {
	case observedAt != nil:
		c.ConfirmedAt = now
		c.observedAt = observedAt
	case event == watch.Added, c.observedAt == nil:
		c.ConfirmedAt = now
	}
}

// storeValues removes, adds and replaces the tags of an event, and records the differences in RemovedTags and PreviousValues.
func (c *TagCache) storeValues(event watch.EventType, tags *physical.UnitTags, only TagSelection) {
	c.Known = true
	for _, key := range c.removed(event, tags) {
		if _, exists := c.tags[key]; exists {
			delete(c.tags, key)
			c.order = nil
			c.RemovedTags = append(c.RemovedTags, key)
		}
	}
	slices.SortFunc(c.RemovedTags, CompareTags)
	for _, tag := range tags.Items {
		key := physical.TagReference{Tag: tag.Tag}
		if !only.Selects(key.Tag) {
			continue
		}
		old, exists := c.tags[key]
		if exists {
			c.PreviousValues[key] = old
		} else {
			c.order = nil
		}
		c.tags[key] = tag
	}
}

// Tags returns the last known values, whether they are up to date, and the error that ended the stream. Without only, it returns all tags.
func (c *TagCache) Tags(now time.Time, only ...physical.TagReference) (map[physical.TagReference]physical.TagValue, bool, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	tags := make(map[physical.TagReference]physical.TagValue, len(only))
	if len(only) == 0 {
		maps.Copy(tags, c.tags)
	}
	for _, key := range only {
		if tag, known := c.tags[key]; known {
			tags[key] = tag
		}
	}
	return tags, c.Known && c.Current(now), c.StreamErr
}

// Current reports whether the values are up to date.
func (c *TagCache) Current(now time.Time) bool {
	return c.Live && now.Sub(c.ConfirmedAt) <= StreamQuiet
}

// removed returns the tags that an event removes. An Added event is a complete list, so it removes all tags that it does not have.
func (c *TagCache) removed(event watch.EventType, tags *physical.UnitTags) []physical.TagReference {
	if event != watch.Added {
		return tags.Removed
	}
	kept := make(map[physical.TagReference]bool, len(tags.Items))
	for _, tag := range tags.Items {
		kept[physical.TagReference{Tag: tag.Tag}] = true
	}
	var removed []physical.TagReference
	for key := range c.tags {
		if !kept[key] {
			removed = append(removed, key)
		}
	}
	return removed
}

// Lose records a lost stream. It returns false if the stream was lost before.
func (c *TagCache) Lose(now time.Time, cause error) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	// The loss is new if the stream was connected, or if this is the first failed attempt to connect.
	newlyLost := c.Live || c.StreamErr == nil
	if newlyLost {
		c.LostAt = now
	}
	c.Live = false
	// Keep the newest error, because a failed attempt to reconnect explains more than the end of the stream.
	c.StreamErr = cause
	c.Changes++
	return newlyLost
}

// Sorted returns the keys by name, so that rows keep their position.
func (c *TagCache) Sorted() []physical.TagReference {
	if c.order == nil {
		c.order = slices.SortedFunc(maps.Keys(c.tags), CompareTags)
	}
	return c.order
}

// CompareTags sorts tags by ControlModule and name.
func CompareTags(x, y physical.TagReference) int {
	return runtimeapi.ParseTagKey(x.Tag).Compare(runtimeapi.ParseTagKey(y.Tag))
}

// Values returns the values of tags. The stream sends only changes, so a value that has been constant for an hour would look an hour old.
// A Good value therefore gets the time at which the runtime last confirmed all values, if that is later than its own.
func (c *TagCache) Values(keys []physical.TagReference) []physical.TagValue {
	values := make([]physical.TagValue, len(keys))
	for i, key := range keys {
		values[i] = c.tags[key]
		if tag := &values[i]; tag.Quality == physical.QualityGood && tag.SourceTimestamp.Before(c.observedAt) {
			tag.SourceTimestamp = c.observedAt
		}
	}
	return values
}

// Count counts tags by quality.
func (c *TagCache) Count(keys []physical.TagReference) (good, uncertain, bad int) {
	for _, key := range keys {
		switch c.tags[key].Quality {
		case physical.QualityGood:
			good++
		case physical.QualityUncertain:
			uncertain++
		default:
			bad++
		}
	}
	return good, uncertain, bad
}
