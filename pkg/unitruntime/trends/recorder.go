// Package trends remembers the values of tags for an hour (requirement P-15).
package trends

import (
	"math"
	"sync"
	"time"

	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

const (
	// MaxTrends limits the memory of all trends to 16 MiB.
	MaxTrends = 1300
	// maxPinned limits the trends that are never evicted. The rest is for tags that clients ask for.
	maxPinned = MaxTrends - 4*runtimeapi.MaxPatterns
)

// Recorder has the trends of a Unit: those of its pinned tags, and of tags for which a client asked.
type Recorder struct {
	clock clock.PassiveClock
	store *values.Store
	// epoch is the zero of all times. Its number of seconds is a multiple of 10, so that intervals begin at full seconds.
	epoch time.Time

	mu    sync.Mutex
	byTag map[runtimeapi.TagKey]*trend
}

// New returns a Recorder that observes a store.
func New(store *values.Store, c clock.PassiveClock) *Recorder {
	now := c.Now()
	// Round down to a whole interval, and go back one more, so that interval numbers begin at 1. Use Add, because Truncate would remove
	// the monotonic time.
	epoch := now.Add(-runtimeapi.TrendInterval - time.Duration(now.UnixNano()%int64(runtimeapi.TrendInterval)))
	r := &Recorder{clock: c, store: store, epoch: epoch, byTag: map[runtimeapi.TagKey]*trend{}}
	store.AddObserver(r.observe)
	return r
}

// pinnedTags returns the tags that are recorded before a client asks, because they explain a hold or an alarm. If there are more than
// maxPinned, spec.keyValues comes first, then interlocks, then other conditions, and then alarms.
func pinnedTags(c *config.Config) map[runtimeapi.TagKey]*config.Tag {
	pinned := map[runtimeapi.TagKey]*config.Tag{}
	pin := func(t *config.Tag) {
		if t != nil && len(pinned) < maxPinned {
			pinned[t.TagKey] = t
		}
	}
	for _, key := range c.KeyValues {
		pin(c.Tag(key))
	}
	for _, reference := range c.References {
		if reference.Condition != nil {
			pin(c.Tag(reference.Tag))
		}
	}
	for _, t := range c.Tags {
		if t.Alarm != nil {
			pin(t)
		}
	}
	return pinned
}

// Apply records the pinned tags of a new config. It forgets tags that were removed or have another meaning.
func (r *Recorder) Apply(c *config.Config) {
	pinned := pinnedTags(c)
	r.mu.Lock()
	defer r.mu.Unlock()
	for key, t := range r.byTag {
		t.pinned = pinned[key] != nil
		if !r.store.Observed(key) {
			delete(r.byTag, key)
		}
	}
	for _, tag := range pinned {
		r.start(tag).pinned = true
	}
}

func (r *Recorder) observe(readings []values.Reading) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, read := range readings {
		t := r.byTag[read.Tag.TagKey]
		if t == nil || !read.Good {
			continue
		}
		if number, ok := read.Value.Number(); ok {
			t.record(number, read.At.Sub(r.epoch), read.Tag.Period)
		}
	}
}

// start returns the trend of a tag. If there is none, it begins one with the current value. The caller holds the lock.
func (r *Recorder) start(tag *config.Tag) *trend {
	if t := r.byTag[tag.TagKey]; t != nil {
		return t
	}
	if len(r.byTag) >= MaxTrends {
		r.evict()
	}
	t := &trend{}
	r.byTag[tag.TagKey] = t
	r.store.Observe(tag.TagKey, true)
	current := r.store.Current(tag.TagKey)
	if number, ok := current.Value.Number(); ok && current.UncertainReason == "" {
		t.record(number, r.clock.Since(r.epoch), tag.Period)
	}
	return t
}

// evict removes the trend for which no client has asked for the longest time. The caller holds the lock.
func (r *Recorder) evict() {
	var oldest runtimeapi.TagKey
	requestedAt := time.Duration(math.MaxInt64)
	for key, t := range r.byTag {
		if !t.pinned && t.requestedAt < requestedAt {
			oldest = key
			requestedAt = t.requestedAt
		}
	}
	delete(r.byTag, oldest)
	r.store.Observe(oldest, false)
}

// Trend returns the recent intervals of a tag, and records the tag from now on.
func (r *Recorder) Trend(tag *config.Tag, since time.Duration) []runtimeapi.TagInterval {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.clock.Now()
	elapsed := now.Sub(r.epoch)
	t := r.start(tag)
	t.requestedAt = elapsed
	intervals := t.recent(since, elapsed, tag.Period)
	trend := make([]runtimeapi.TagInterval, len(intervals))
	for i, interval := range intervals {
		// Count back from now, because the system time may have been corrected since the epoch.
		began := now.Add(time.Duration(interval.number)*runtimeapi.TrendInterval - elapsed).Round(time.Second).UTC()
		trend[i] = runtimeapi.TagInterval{Time: began, Min: interval.min, Max: interval.max, Last: interval.last}
	}
	return trend
}
