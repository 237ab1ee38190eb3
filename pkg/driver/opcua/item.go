package opcua

import (
	"bytes"
	"fmt"
	"reflect"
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
	// settleWait is how long a server gets to refresh a value after an item was created, besides one sampling interval. Its first
	// notification may still have an old value.
	settleWait = time.Second
	// notifyWait is how long readers wait for the first notification of a new item. After that, they get the results of plain reads.
	notifyWait = 4 * time.Second
	// maxNotifyDelay is how long a server may take from sampling a change to notifying it. After that, the change counts as missed.
	maxNotifyDelay = 2 * time.Second
	// maxNotified is the size in bytes of the largest notified value that is stored. Larger values are fetched with plain reads.
	maxNotified = 2 << 10
	// maxChanges is the number of changes that are kept for a channel between two reads.
	maxChanges = 32
)

// itemState is the state of a monitored item. An item goes through the states in this order, and the code compares them with >=. A
// notification with a new value returns an uncertain item to itemNotified. The end of the subscription returns each item to itemAbsent.
type itemState int

const (
	itemAbsent    itemState = iota // the server has no item
	itemRequested                  // the server is creating it
	itemCreated                    // its first notification is awaited
	itemNotified                   // it has notified a value
	itemUncertain                  // a read has contradicted the last notification: the value is read until a new one comes
)

// item is an attribute that is read, and its monitored item in the server. The monitor's lock guards it.
type item struct {
	attribute
	entries []*entry
	state   itemState
	// deadline depends on the state:
	//   - itemAbsent: the earliest time to ask the server for the item again after a refusal. Zero means at once.
	//   - itemUncertain: the time by which the server must have sent the missing notification. Zero means that the last read agreed again.
	deadline time.Time
	// conflictingRead is the read that has made the item uncertain.
	conflictingRead *sample
	// handle is our number for the item, which the server repeats in notifications. serverID is the server's number, needed to delete it.
	handle, serverID uint32
	// wanted is the sampling interval that the readers need now. asked is the interval that we have requested for the current item, and
	// sampling is the interval that the server has granted.
	wanted, asked, sampling time.Duration
	// liveAt is when the server has had enough time to refresh the value. readableAt is when readers get the results of plain reads even if
	// the item is not live. A zero readableAt means that no such time is set, so readers keep waiting.
	liveAt, readableAt time.Time

	// latest is the encoded value of the last notification, or nil if there is none or it is too large.
	latest []byte
	// changedAt is when a notification has last brought a new value. It is zero before the first notification.
	changedAt time.Time
	// unmonitored is the value that was last read without a monitored item. If the value jumps as soon as it is monitored, the server may
	// have kept it frozen.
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
		// The first notification has arrived before the response to our request for the item.
		it.state = itemNotified
	}
	it.serverID = result.id
	it.sampling = result.sampling
	// Allow one sampling interval on top of settleWait, but at most twice settleWait in all.
	it.liveAt = now.Add(settleWait + min(it.sampling, settleWait))
	if it.readableAt.IsZero() {
		it.readableAt = now.Add(notifyWait)
	}
}

// fallBack stops waiting for the monitored item: at the latest from the given time, results of plain reads are returned to readers.
func (it *item) fallBack(from time.Time) {
	if !it.readable(from) {
		it.readableAt = from
	}
}

// checkAgainstRead compares the result of a read with the last notification, and reports whether the server has failed to notify a change.
//
// One difference is no proof, because the notification may be on its way. So the first difference only makes the item uncertain, and sets a
// deadline. The change counts as missed if a later read still differs, although all messages up to the deadline have arrived. completeAt is
// the time up to which all messages have arrived, and requestedAt is when the read was sent.
func (it *item) checkAgainstRead(read sample, requestedAt, completeAt time.Time) (missed bool) {
	// A notification that has arrived during the read may be newer than the read, so a difference would show nothing.
	notifiedBefore := it.latest != nil && it.changedAt.Before(requestedAt)
	if !it.live(requestedAt) || !notifiedBefore {
		return false
	}
	notified := notifiedValue(it.latest)
	same := sameValue(read, notified) || sameText(read, notified)
	// A notification with an unusable status never replaces a read, so it does no harm if it differs.
	if same || !usable(driver.StatusCode(notified.status)) {
		// Cancel the deadline, but leave an uncertain item uncertain. If a value alternates between 0 and 1 and its notifications have
		// stopped, half of the reads still agree with the last notification.
		it.deadline = time.Time{}
		return false
	}
	awaitsNotification := it.state == itemUncertain && !it.deadline.IsZero()
	// Set the deadline at the first difference. Each Bad read moves the deadline, because a gateway may take any time to notify that it has
	// lost a device.
	if !awaitsNotification || read.bad() {
		it.deadline = time.Now().Add(it.sampling + maxNotifyDelay)
		it.conflictingRead = new(read)
	}
	it.state = itemUncertain
	return completeAt.After(it.deadline)
}

// usable reports whether a notification with this status can replace a read. GoodOverload cannot, because it means that the server samples
// less often than it has promised.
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

// lagsBehindRead reports whether a notification is older than the read that has made the item uncertain, and has another value.
func (it *item) lagsBehindRead(notified sample) bool {
	if it.state != itemUncertain || notified.source.IsZero() {
		return false
	}
	return notified.source.Before(it.conflictingRead.source) && !sameValue(notified, *it.conflictingRead)
}

// store keeps the value of a notification. An uncertain item stays uncertain if the notification repeats its value, or lags behind a read.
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

// entry is one channel of one reader, which is a caller of Read. Several entries can share an item, such as the bits of one word.
type entry struct {
	reader   *readerState
	channel  driver.Channel
	location *location
	item     *item
	// usedUntil is when the entry is removed, unless another read extends the time.
	usedUntil time.Time
	// reads counts all reads, and unchanged those since the last notified change.
	reads, unchanged uint32
	// latest is the last notified value, converted for this channel. It is set only for readers that read periodically.
	latest driver.Sample
	// changes has the notified values that the reader has not received yet, oldest first.
	changes []change
	// before is the value that preceded changes[0]. It is nil while changes is empty.
	before *driver.Sample
}

// needsComparison reports whether this read must ask the server, to check the notified value. Each value has its turn once in rounds reads.
func (e *entry) needsComparison(rounds uint32) bool {
	if e.item.state == itemUncertain {
		return true
	}
	// Adding the handle gives the items different turns, so that they are not all compared in the same read.
	hasTurn := (e.reads+e.item.handle)%rounds == 0
	// Also compare once soon after the last notified change, because the notifications may have stopped rather than the value.
	stoppedChanging := e.unchanged == minRounds
	return hasTurn || stoppedChanging
}

// update sets the latest value, and reports whether it has changed.
func (e *entry) update(value sample) bool {
	previous := e.latest
	e.latest = value.forChannel(e.channel, e.location)
	return e.latest.Value != previous.Value || e.latest.Status != previous.Status
}
