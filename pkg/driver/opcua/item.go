package opcua

import (
	"bytes"
	"fmt"
	"math"
	"reflect"
	"slices"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// A monitored item is a value that the server samples for a subscription, and whose changes it sends as notifications. This file has the
// state of one item, and of each channel that uses it (entry).
//
// Real servers cause two problems. Some refresh a value only while it is monitored, so a read counts only after the item has had time to
// settle. Others stop notifying, so notified values are compared with reads from time to time.
//
// An item is live once it has notified a value and has had its time to settle. It is readable if readers may get the result of a plain
// read. A live item is always readable. Another item becomes readable when the driver stops waiting for it. With sampling every 0.1 s:
//
//	0 s    the server has created the item; reads are pending
//	1.1 s  liveAt: from now on, the item is live if a notification has arrived
//	4 s    readableAt: the item is readable even without a notification

const (
	// settleTime is how long a server gets to refresh a value after an item was created, besides one sampling interval. Its first
	// notification may still have an old value.
	settleTime = time.Second
	// notifyTime is how long a new item may have no notification. After that its value is read.
	notifyTime = 4 * time.Second
	// lateTime is how long a server may keep a sampled change to itself, although it sends messages. Delays of the link do not count.
	lateTime = 2 * time.Second
	// maxNotified is the size of the largest encoded value that is kept. Larger values are read.
	maxNotified = 2 << 10
	// maxChanges is the number of changes that are kept for a channel between two reads.
	maxChanges = 32
)

// itemState is the state of a monitored item.
type itemState int

const (
	itemAbsent    itemState = iota // the server has no item
	itemRequested                  // the server is creating it
	itemCreated                    // its first notification is awaited
	itemNotified                   // it has notified a value
	itemDoubted                    // a read has contradicted the last notification: the value is read until a new one comes
)

// item is an attribute that is read, and its monitored item in the server. The monitor's lock guards it.
type item struct {
	attribute
	entries []*entry
	state   itemState
	// deadline is when an absent item is requested, or when the notification of a doubted one is overdue. Zero means no wait.
	deadline time.Time
	// doubt is the read that has made the item doubted.
	doubt *sample
	// handle identifies the notifications.
	handle, serverID uint32
	// wanted is the sampling interval that the readers need. asked is the one in the request, and sampling the one in the response.
	wanted, asked, sampling time.Duration
	// liveAt is when the server has had the time to refresh the value. readableAt is when reads count even before that, or zero.
	liveAt, readableAt time.Time

	// latest is the encoded value of the last notification, or nil if there is none or it is too large. It has arrived at changedAt.
	latest    []byte
	changedAt time.Time
	// unmonitored is the value that was last read without a monitored item.
	unmonitored observation
}

// live reports whether the server refreshes and notifies the value at a time.
func (it *item) live(at time.Time) bool { return it.state >= itemNotified && !at.Before(it.liveAt) }

// readable reports whether the result of a read at a time can be used. Earlier results may be old, and become pending samples.
func (it *item) readable(at time.Time) bool {
	waitedEnough := !it.readableAt.IsZero() && !at.Before(it.readableAt)
	return it.live(at) || waitedEnough
}

// due reports whether the item should be created.
func (it *item) due(now time.Time) bool { return it.state == itemAbsent && !now.Before(it.deadline) }

// begin records that the server has created the item.
func (it *item) begin(result itemResult, now time.Time) {
	it.state = itemCreated
	if !it.changedAt.IsZero() {
		// The first notification has overtaken the response.
		it.state = itemNotified
	}
	it.serverID = result.id
	it.sampling = result.sampling
	it.liveAt = now.Add(settleTime + min(it.sampling, settleTime))
	if it.readableAt.IsZero() {
		it.readableAt = now.Add(notifyTime)
	}
}

// fallBack stops waiting for the monitored item: at the latest from the given time, results of plain reads are returned to readers.
func (it *item) fallBack(from time.Time) {
	if !it.readable(from) {
		it.readableAt = from
	}
}

// compare compares a read with the last notification, and reports whether the server has failed to notify a change.
//
// One difference is no proof, because the notification may be on its way. So it only makes the item doubted, and sets a deadline. The
// change counts as missed if a later read still differs, although all messages up to that deadline have arrived. completeAt is the time up
// to which they have.
func (it *item) compare(read sample, requestedAt, completeAt time.Time) (missed bool) {
	notifiedBefore := it.latest != nil && it.changedAt.Before(requestedAt)
	if !it.live(requestedAt) || !notifiedBefore {
		return false
	}
	notified := notifiedValue(it.latest)
	same := sameValue(read, notified) || sameText(read, notified)
	if same || !usable(driver.StatusCode(notified.status)) {
		// Cancel the deadline, but leave a doubted item doubted. A value that alternates equals a frozen notification at times.
		it.deadline = time.Time{}
		return false
	}
	awaitsNotification := it.state == itemDoubted && !it.deadline.IsZero()
	// A Bad read starts the time again, because a gateway may take any time to notify that it has lost a device.
	if !awaitsNotification || read.bad() {
		it.deadline = time.Now().Add(it.sampling + lateTime)
		it.doubt = new(read)
	}
	it.state = itemDoubted
	return completeAt.After(it.deadline)
}

// usable reports whether a notification can replace a read. An overloaded server samples less often than it has promised.
func usable(status driver.StatusCode) bool {
	return !status.Bad() && ua.StatusCode(status)&statusCodeMask != ua.StatusGoodOverload
}

// sameValue reports whether two samples have the same value and severity.
func sameValue(a, b sample) bool {
	return a.severity() == b.severity() && reflect.DeepEqual(a.variant, b.variant)
}

// sameText reports whether two samples have the same status, and values that print the same. Unlike in sameValue, NaN equals itself.
func sameText(a, b sample) bool {
	return a.status == b.status && fmt.Sprint(a.value) == fmt.Sprint(b.value)
}

// lagsBehindRead reports whether a notification is older than the read that has made the item doubted, and has another value.
func (it *item) lagsBehindRead(notified sample) bool {
	if it.state != itemDoubted || notified.source.IsZero() {
		return false
	}
	return notified.source.Before(it.doubt.source) && !sameValue(notified, *it.doubt)
}

// store keeps the value of a notification. A doubted item stays doubted if the notification repeats its value, or lags behind a read.
func (it *item) store(encoded []byte, value sample, now time.Time) {
	if it.latest == nil || !sameValue(value, notifiedValue(it.latest)) {
		it.changedAt = now
		if it.state >= itemCreated && !it.lagsBehindRead(value) {
			it.state = itemNotified
		}
	}
	it.latest = nil
	if len(encoded) <= maxNotified {
		it.latest = bytes.Clone(encoded)
	}
}

// entry is a channel of one reader.
type entry struct {
	reader    *caller
	channel   driver.Channel
	location  *location
	item      *item
	usedUntil time.Time
	// reads counts all reads, and unchanged those since the last notified change.
	reads, unchanged uint32
	// latest is the channel's part of item.latest. Only readers with a schedule have it.
	latest  driver.Sample
	changes []change
	// before is the value before the changes, or nil without any.
	before *driver.Sample
}

// needsComparison reports whether a read must check the notified value. Each value has its turn once in a number of rounds.
func (e *entry) needsComparison(rounds uint32) bool {
	if e.item.state == itemDoubted {
		return true
	}
	// The handle spreads the items over the rounds.
	hasTurn := (e.reads+e.item.handle)%rounds == 0
	// Also compare once soon after the last notified change, because the notifications may have stopped rather than the value.
	stoppedChanging := e.unchanged == minRounds
	return hasTurn || stoppedChanging
}

// changesAt returns the changes for a read at a time, and marks them as served.
func (e *entry) changesAt(now time.Time) *driver.Changes {
	changes := &driver.Changes{Before: *e.before}
	for i, c := range e.changes {
		e.changes[i].served = true
		// The age is at least 1 ns, because 0 would mean that the value was read during this call.
		c.sample.Age = max(now.Sub(c.after), time.Nanosecond)
		changes.Samples = append(changes.Samples, c.sample)
	}
	return changes
}

// change is a value that the server has sampled after a time.
type change struct {
	sample driver.Sample
	after  time.Time
	served bool
}

// size returns the approximate memory of a change in bytes.
func (c change) size() int {
	const fixed = 256
	text, _ := c.sample.Value.(string)
	return fixed + len(text)
}

// update sets the latest value, and reports whether it has changed.
func (e *entry) update(value sample) bool {
	previous := e.latest
	e.latest = value.driver(e.channel, e.location)
	return e.latest.Value != previous.Value || e.latest.Status != previous.Status
}

// dropOneChange removes the oldest change that has neither the lowest nor the highest value. So a reader still sees a short peak.
func (e *entry) dropOneChange() (removed change) {
	// numbers has the value of each change. It is NaN for a change that is not a Good number, so that it never equals an extreme.
	numbers := make([]float64, len(e.changes))
	var good []float64
	for i, c := range e.changes {
		numbers[i] = math.NaN()
		if n, ok := numberOf(c.sample.Value); ok && c.sample.Status.Good() {
			numbers[i] = n
			good = append(good, n)
		}
	}
	var extremes []int
	if len(good) > 0 {
		extremes = []int{slices.Index(numbers, slices.Min(good)), slices.Index(numbers, slices.Max(good))}
	}
	i := 0
	for slices.Contains(extremes, i) {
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
	case value == false:
		return 0, true
	default:
		return 0, false
	}
}
