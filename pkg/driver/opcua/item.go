package opcua

import (
	"bytes"
	"math"
	"reflect"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

const (
	// settleTime is how long a server gets to refresh a value after an item was created, besides one sampling interval. Its first
	// notification may still have an old value.
	settleTime = time.Second
	// notifyTime is how long a new item may have no notification. After that its value is read.
	notifyTime = 4 * time.Second
	// maxNotified is the size of the largest encoded value that is kept. Larger values are read.
	maxNotified = 2 << 10
	// maxChanges is the number of changes that are kept for a channel between two reads.
	maxChanges = 32
)

// item is an attribute that is read, and its monitored item in the server. The monitor's lock guards it.
//
//	         creating | monitored ...............................
//	                  |-- settleTime --| live: notifications count
//	reads    pending ................. | readable
type item struct {
	attribute
	entries []*entry
	// handle identifies the notifications. It is 0 unless the item is being created or monitored.
	handle    uint32
	monitored bool
	serverID  uint32
	// wanted is the sampling interval that the readers need. asked is the one in the request, and sampling the one in the response.
	wanted, asked, sampling time.Duration
	// retryAt is when an item that the server has refused is requested again.
	retryAt time.Time

	// liveAt is when the server has had the time to refresh the value. It needs none if refreshed is true: a previous item did that.
	liveAt    time.Time
	refreshed bool
	// readableAt is the time from which reads count although the item is not live, or zero.
	readableAt time.Time
	// lost is true from a failure of the subscription until the item is readable again.
	lost bool

	// latest is the encoded value of the last notification, or nil if there is none or it is too large.
	latest     []byte
	notifiedAt time.Time
	// doubtedAt is when a read differed from latest, or zero.
	doubtedAt time.Time
	// distrusted is true from a missed change until the server notifies one.
	distrusted bool
	// unmonitored is the value that was last read without a monitored item.
	unmonitored observation
}

func (it *item) live(at time.Time) bool {
	return it.monitored && !it.notifiedAt.IsZero() && !at.Before(it.liveAt)
}

func (it *item) readable(at time.Time) bool {
	return it.live(at) || (!it.readableAt.IsZero() && !at.Before(it.readableAt))
}

// due reports whether the item should be created.
func (it *item) due(now time.Time) bool { return it.handle == 0 && !now.Before(it.retryAt) }

// begin records that the server has created the item.
func (it *item) begin(result itemResult, now time.Time) {
	it.monitored = true
	it.serverID = result.id
	it.sampling = result.sampling
	it.liveAt = now
	if !it.refreshed {
		it.liveAt = now.Add(settleTime + min(it.sampling, settleTime))
	}
	if it.readableAt.IsZero() {
		it.readableAt = now.Add(notifyTime)
	}
}

// fallBack makes reads count without a monitored item, at the latest from a time.
func (it *item) fallBack(from time.Time) {
	it.refreshed = false
	if !it.readable(from) {
		it.readableAt = from
	}
}

// compare notes whether a value that was requested at a time differs from the last notification.
func (it *item) compare(read sample, requestedAt, now time.Time) {
	if !it.live(requestedAt) || it.latest == nil || !it.notifiedAt.Before(requestedAt) {
		return
	}
	notified := notifiedValue(it.latest)
	bothBad := read.bad() && notified.bad()
	same := read.severity() == notified.severity() && reflect.DeepEqual(read.variant, notified.variant)
	if same || bothBad {
		it.doubtedAt = time.Time{}
	} else if it.doubtedAt.IsZero() {
		it.doubtedAt = now
	}
}

// missedChange reports whether a notification is overdue. All changes before completeAt have arrived.
func (it *item) missedChange(completeAt time.Time) bool {
	return !it.doubtedAt.IsZero() && completeAt.Sub(it.doubtedAt) > it.sampling+settleTime
}

// store keeps the value of a notification.
func (it *item) store(encoded []byte, now time.Time) {
	if !it.notifiedAt.IsZero() {
		it.distrusted = false
	}
	it.notifiedAt = now
	it.doubtedAt = time.Time{}
	it.latest = nil
	if len(encoded) <= maxNotified {
		it.latest = bytes.Clone(encoded)
	}
}

// entry is a channel of one reader.
type entry struct {
	reader      *caller
	channel     driver.Channel
	location    *location
	wholeArrays bool
	item        *item
	usedUntil   time.Time
	// latest is the channel's part of item.latest. Only readers with a schedule have it.
	latest  driver.Sample
	changes []change
	// before is the value before the changes, or nil without any.
	before *driver.Sample
}

// changesAt returns the changes for a read at a time.
func (e *entry) changesAt(now time.Time) *driver.Changes {
	changes := &driver.Changes{Before: *e.before}
	for _, c := range e.changes {
		c.sample.Age = max(now.Sub(c.after), 1)
		changes.Samples = append(changes.Samples, c.sample)
	}
	return changes
}

// change is a value that the server has sampled after a time.
type change struct {
	sample driver.Sample
	after  time.Time
}

// size returns the approximate memory of a change in bytes.
func (c change) size() int {
	const fixed = 256
	text, _ := c.sample.Value.(string)
	return fixed + len(text)
}

// setLocation sets where the channel is in the item's value.
func (e *entry) setLocation(at *location) {
	e.location = at
	if e.reader.scheduled() && e.item.latest != nil {
		e.update(notifiedValue(e.item.latest))
	}
}

// update sets the latest value, and reports whether it has changed.
func (e *entry) update(value sample) bool {
	previous := e.latest
	e.latest = value.driver(e.channel, e.location, e.wholeArrays)
	return e.latest.Value != previous.Value || e.latest.Status != previous.Status
}

// thin removes the oldest change that has neither the lowest nor the highest value. So a pulse beyond a limit is never removed.
func (e *entry) thin() (removed change) {
	lowest := -1
	highest := -1
	var low, high float64
	for i, c := range e.changes {
		n, ok := numberOf(c.sample.Value)
		if !ok || !c.sample.Status.Good() {
			continue
		}
		if lowest < 0 || n < low {
			lowest = i
			low = n
		}
		if highest < 0 || n > high {
			highest = i
			high = n
		}
	}
	i := 0
	for i == lowest || i == highest {
		i++
	}
	removed = e.changes[i]
	e.changes = slices.Delete(e.changes, i, i+1)
	return removed
}

// numberOf converts a number or a bool. It returns false for NaN.
func numberOf(value any) (float64, bool) {
	switch v := reflect.ValueOf(value); {
	case v.CanInt():
		return float64(v.Int()), true
	case v.CanUint():
		return float64(v.Uint()), true
	case v.CanFloat():
		return v.Float(), !math.IsNaN(v.Float())
	case value == true:
		return 1, true
	default:
		return 0, value == false
	}
}
