package opcua

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// A client can get an OPC UA value in two ways. It can send a Read request. Or it can add a monitored item to its subscription: the server
// then samples the value, and publishes each change as a notification. Neither way is reliable with real servers. Some servers refresh a
// value from the PLC only while it is monitored, so a Read returns a frozen value. Others silently stop notifying. So the driver monitors
// each value that it reads, and checks the notifications with Read requests. The terms are:
//   - A reader is a caller of Read. A scheduled reader repeats its read in each period, and only such a reader gets notified values.
//   - An entry is one channel of one reader. All entries for the same value share one item.
//   - An item is live once it has notified a value, and the server has had the time to refresh that value.
//   - An item is readable if the result of a Read request may be used: the item is live, or the driver has stopped waiting for that.
//   - A pending sample means "no trustworthy value yet". Readers get it while the item is not readable.

const (
	// We ask the server to sample ten times and to publish five times in each period of a reader, within these limits.
	minSampling   = 50 * time.Millisecond
	maxSampling   = time.Second
	minPublishing = 50 * time.Millisecond
	maxPublishing = 200 * time.Millisecond
	// unscheduledSampling is the sampling interval for a reader without a period.
	unscheduledSampling = 100 * time.Millisecond
	// Some servers stop notifying. To detect that, a reader compares about comparedPerSecond notified values per second with a read. The
	// time between two comparisons of the same value is kept between minRounds and maxRounds periods.
	comparedPerSecond = 300
	minRounds         = 3
	maxRounds         = 30
	// keptFor is how long a channel stays monitored after its next read was due. It is longer than any read, so that a channel does not
	// expire while it is being read.
	keptFor = time.Minute
	// writtenFor is how long a write is remembered for readsBack.
	writtenFor = 5 * time.Second
	// minTimeout is the shortest timeout of the worker's requests.
	minTimeout = time.Second
	// maxEntries limits the channels of all readers of a connection, and maxQueued the bytes of their changes.
	maxEntries = 200_000
	maxQueued  = 16 << 20
)

// monitor keeps a monitored item for each value that the devices of a connection read.
//
// A read passes the monitor twice. First, serve answers as many channels as possible from notifications. The device sends a Read request
// for the other channels. Then admit adds items for these channels, and withholds the results that may be frozen. Meanwhile a worker
// (subscription.go) creates the items in the server, and passes their notifications to notify.
type monitor struct {
	timeout time.Duration
	// wake notifies the worker of new items.
	wake chan struct{}

	mu sync.Mutex
	// session is the session in use, from attach to detach, and otherwise nil. previous is the same, but detach does not clear it, so that
	// the next attach can recognize a resumed session.
	session, previous *session
	// stop ends the worker and waits for it. It is nil without a worker.
	stop func()

	// items has all items, and byAttribute finds them by the value that they monitor.
	items       []*item
	byAttribute map[attribute]*item
	// byHandle has only the items that the server has or is creating. A handle is our number for an item, which notifications repeat.
	byHandle   map[uint32]*item
	lastHandle uint32
	readers    map[readerKey]*readerState
	// entries counts the channels of all readers, and queued the bytes of their changes.
	entries int
	queued  int
	// obsolete are the server's IDs of items that must be deleted.
	obsolete []uint32

	// subscription is the server's ID of our subscription, or nil if there is none.
	subscription atomic.Pointer[uint32]
	// timing has the subscription's keep-alive interval, and the lifetime for which the server keeps it without hearing from us.
	timing timing
	// completeAt is the time up to which all notifications are known to have arrived. The server's messages advance it, also the empty
	// keep-alives. So a value without a new notification was still valid at about this time.
	completeAt time.Time

	// written has the time of each write that the server has recently acknowledged.
	written map[attribute]time.Time

	failures failures
	// evidence has what was observed about the server, such as a missed change, or a value that is frozen unless it is monitored.
	evidence evidence
}

func newMonitor(timeout time.Duration) *monitor {
	// Enforce minTimeout. With a shorter one, creating items could keep failing, and the reads that wait for them would stay pending.
	return &monitor{timeout: max(timeout, minTimeout), wake: make(chan struct{}, 1), written: map[attribute]time.Time{}}
}

// attach begins to use a new session. Usually it discards all items and readers. They stay only if the session was resumed with the same
// namespaces within the lifetime of its subscription. The server has then kept refreshing the values, so readers need not wait again.
func (m *monitor) attach(s *session) {
	m.detach()
	m.mu.Lock()
	defer m.mu.Unlock()
	// A resumed session has the same authentication token as before. Any other session has no subscription yet.
	if m.previous == nil || m.previous.authentication != s.authentication {
		m.subscription.Store(nil)
	}
	continues := m.subscription.Load() != nil && slices.Equal(m.previous.namespaces(), s.namespaces())
	m.session = s
	m.previous = s
	if continues && time.Since(m.completeAt) < m.timing.lifetime {
		m.startWorker()
		return
	}
	m.items = nil
	m.byAttribute = map[attribute]*item{}
	m.byHandle = map[uint32]*item{}
	m.readers = map[readerKey]*readerState{}
	m.entries = 0
	m.queued = 0
	// These two counters refer to the discarded items. The conclusions about the server stay.
	m.evidence.items = 0
	m.evidence.suspects = 0
}

// detach ends the use of the session.
func (m *monitor) detach() {
	m.mu.Lock()
	stop := m.stop
	m.stop = nil
	m.session = nil
	m.mu.Unlock()
	if stop != nil {
		stop()
	}
}

// startWorker starts or wakes the worker. The caller holds mu.
func (m *monitor) startWorker() {
	if m.stop != nil {
		select {
		case m.wake <- struct{}{}:
		default:
		}
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	w := &worker{monitor: m, session: m.session}
	afterFailure := m.failures.count > 0
	running.Go(func() { w.run(ctx, afterFailure) })
	m.stop = func() {
		cancel()
		running.Wait()
	}
}

// serve responds to a read from notifications as far as possible.
//
// samples has one element for each channel. unread has the indexes of the channels that still need a Read request. Their samples have no
// value yet, but may have Changes, which are the values that were notified since the previous read. changed has the entries with Changes.
// The caller passes changed to acknowledge once the whole read has succeeded.
func (m *monitor) serve(
	ctx context.Context, d *device, s *session, channels []driver.Channel,
) (samples []driver.Sample, unread []int, changed []*entry) {
	samples = d.SamplePool.New(len(channels))
	m.mu.Lock()
	defer m.mu.Unlock()
	// An empty reader has no entries, so all its channels are read.
	r := &readerState{}
	hasItems := s == m.session && len(m.items) > 0
	if hasItems && !driver.ReadOptionsOf(ctx).WithoutSubscription {
		r = m.ensureReader(ctx, d)
	}
	now := time.Now()
	usedUntil := now.Add(r.Period + keptFor)
	// Each notified value is compared with the result of a Read request once in this many reads.
	rounds := r.periodsPerComparison()
	for i, e := range r.entriesOf(channels) {
		if e == nil {
			unread = append(unread, i)
			continue
		}
		e.usedUntil = usedUntil
		e.reads++
		e.unchanged++
		switch age, current := m.ageOf(e, now); {
		case e.location.isMember():
			// A member of a structure is always read. Only a read confirms the layout with which its notifications are decoded.
			unread = append(unread, i)
		case current && !e.needsComparison(rounds):
			samples[i] = e.latest
			samples[i].Age = age
		case m.mustWithhold(ctx, e.item, now):
			// A Read request could return a frozen value now, so do not send one.
			samples[i] = driver.PendingSample()
		default:
			unread = append(unread, i)
		}
		if len(e.changes) > 0 {
			samples[i].Changes = e.serveChanges(now)
			changed = append(changed, e)
		}
	}
	return samples, unread, changed
}

// ageOf returns how old the notified value of an entry is at most. current is true if this value may replace a Read request.
func (m *monitor) ageOf(e *entry, now time.Time) (age time.Duration, current bool) {
	it := e.item
	// A Polled reader wants each value from a Read request, and uses notifications only for the changes between its reads.
	if !m.notifies(e) || e.reader.Polled {
		return 0, false
	}
	hasValue := it.latest != nil && usable(e.latest.Status)
	// Do not use a new item until all notifications of its settling time have arrived, because its refreshed value may still be on its way.
	if !hasValue || !it.live(m.completeAt) {
		return 0, false
	}
	// All notifications up to completeAt have arrived, and the server may have sampled the value one interval before that. The age is never
	// 0, because 0 would mean that the value was read during this call.
	age = max(now.Sub(m.completeAt)+it.sampling, time.Nanosecond)
	// The age rises and falls with each message, normally up to usualAge. Test usualAge too, so that a reader with a short period always
	// uses Read requests instead of switching back and forth.
	usualAge := 2*m.timing.keepAlive + it.sampling
	// Accept an age of at most one and a half periods, so that the value is still Good when the next read ends.
	return age, max(age, usualAge) <= e.reader.Period*3/2
}

// notifies reports whether notifications are passed to an entry. Once the server has failed to notify a change, no notification is trusted.
// The items then stay only to make the server refresh its values.
func (m *monitor) notifies(e *entry) bool { return e.reader.scheduled() && m.evidence.missed == "" }

// recordWritten records that the server has acknowledged a write.
func (m *monitor) recordWritten(written attribute) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.written, func(_ attribute, at time.Time) bool { return time.Since(at) > writtenFor })
	m.written[written] = time.Now()
}

// mustWithhold reports whether a reader gets a pending sample instead of the result of a Read request. The caller holds mu.
func (m *monitor) mustWithhold(ctx context.Context, it *item, at time.Time) bool {
	return !it.readable(at) && !m.readsBack(ctx, it)
}

// readsBack reports whether a hold reads a value that has just been written. Such a read need not wait for the item, because the write has
// refreshed the value. The exception is a server that is known to need a subscription. The caller holds mu.
func (m *monitor) readsBack(ctx context.Context, it *item) bool {
	if !driver.OptionsOf(ctx).Hold || m.evidence.needsSubscription() {
		return false
	}
	at, written := m.written[it.attribute]
	return written && time.Since(at) <= writtenFor
}

// readResult is the reply for one channel of a Read request.
type readResult struct {
	channel driver.Channel
	// index is that of the channel's sample, and position that of its attribute in the request.
	index, position int
	attribute       attribute
	location        *location
	reply           sample
}

// admit decides which results of a Read request the reader may get. It adds an item for each value that has none, and compares each result
// with the last notification. If a result may be frozen, admit changes its element of samples: to pending while the item is still awaited,
// or to Uncertain if no item helps and the server is known to freeze values.
func (m *monitor) admit(ctx context.Context, d *device, s *session, requestedAt time.Time, results []readResult, samples []driver.Sample) {
	if len(results) == 0 || driver.ReadOptionsOf(ctx).WithoutSubscription {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	// The IOModule has turned subscriptions off, so its values get no items.
	if d.polls {
		m.admitPolled(results, samples)
		return
	}
	// The session has been detached during the read. Its items no longer show whether the results are fresh, so withhold all results.
	if s != m.session {
		for _, result := range results {
			samples[result.index] = driver.PendingSample()
		}
		return
	}
	r := m.ensureReader(ctx, d)
	now := time.Now()
	sampling := r.sampling(driver.OptionsOf(ctx).Condition)
	for _, result := range results {
		if result.reply.unanswered != nil && r.entries[result.channel] == nil {
			// Do not monitor a node without a response, because it could also hold up the request that creates its item.
			continue
		}
		sample := &samples[result.index]
		e := m.ensureEntry(r, result, sampling, requestedAt)
		if e == nil {
			// maxEntries is reached, so the channel is not monitored.
			m.evidence.markIfMayBeFrozen(sample)
			continue
		}
		e.usedUntil = now.Add(r.Period + keptFor)
		it := e.item
		m.collectEvidence(it, result, requestedAt)
		switch {
		case sample.Status.Bad():
			// Report an error at once, because it cannot be mistaken for a fresh value.
		case m.mustWithhold(ctx, it, requestedAt):
			*sample = driver.PendingSample()
		case !it.live(requestedAt) || it.sampling > max(2*r.Period, maxSampling):
			// No item keeps the value fresh, or the server samples it too rarely.
			m.evidence.markIfMayBeFrozen(sample)
		}
	}
}

// collectEvidence records what the result of a read shows about the server: a missed change, or a value without a monitored item.
// The caller holds mu.
func (m *monitor) collectEvidence(it *item, result readResult, requestedAt time.Time) {
	missedChange := it.checkAgainstRead(result.reply, requestedAt, m.completeAt)
	if missedChange && m.evidence.missed == "" {
		m.evidence.missed = printable(result.channel.Address)
	}
	if it.state == itemAbsent {
		m.evidence.recordUnmonitored(it, result.reply)
	}
}

// admitPolled is admit for a device that uses no subscription. The caller holds mu.
func (m *monitor) admitPolled(results []readResult, samples []driver.Sample) {
	for _, result := range results {
		// evidence.suspect is the value that made us believe that the server freezes values. If this value changes although it is not
		// monitored, that belief was wrong.
		if result.attribute == m.evidence.suspect.attribute && m.byAttribute[result.attribute] == nil {
			m.evidence.recordUnmonitored(&m.evidence.suspect, result.reply)
		}
		m.evidence.markIfMayBeFrozen(&samples[result.index])
	}
}

// ensureEntry returns the entry of a channel. It creates the entry, and its item if necessary, if the channel is new or its address now
// leads to another value. It returns nil if maxEntries is reached. The caller holds mu.
func (m *monitor) ensureEntry(r *readerState, result readResult, sampling time.Duration, requestedAt time.Time) *entry {
	if e := r.entries[result.channel]; e != nil {
		moved := e.item.attribute != result.attribute || e.location != result.location
		if !moved {
			return e
		}
	}
	if m.entries >= maxEntries {
		return nil
	}
	it := m.byAttribute[result.attribute]
	if it == nil {
		it = &item{attribute: result.attribute, wanted: sampling}
		// The worker creates no items during the pause after a failure, so let the reader use Read requests at once.
		if m.failures.paused(requestedAt) {
			it.fallBack(requestedAt)
		}
		m.items = append(m.items, it)
		m.byAttribute[it.attribute] = it
		m.evidence.items++
	}
	if r.scheduled() {
		it.wanted = min(it.wanted, sampling)
	}
	e := &entry{reader: r, channel: result.channel, location: result.location, item: it}
	if r.scheduled() && it.latest != nil {
		e.update(notifiedValue(it.latest))
	}
	it.entries = append(it.entries, e)
	r.entries[e.channel] = e
	r.listed = nil // Clear the cache of entriesOf.
	m.entries++
	m.startWorker()
	return e
}

// notify stores a notification in its item, and queues the change for each scheduled reader of the item. The caller holds mu.
func (m *monitor) notify(handle uint32, encoded []byte, now time.Time) {
	it := m.byHandle[handle]
	if it == nil {
		return
	}
	settling := !it.live(now)
	// changedAt is zero before the first notification. That notification may still have the frozen value, so it is not queued as a change.
	mayBeOld := it.changedAt.IsZero()
	value := notifiedValue(encoded)
	it.store(encoded, value, now)
	// store does not keep a value that is too large. Readers get such a value with Read requests.
	if it.latest == nil {
		return
	}
	if settling {
		// A value that jumps as soon as it is monitored may have been frozen before.
		m.evidence.recordFirst(it, value)
	}
	for _, e := range it.entries {
		if !m.notifies(e) {
			continue
		}
		before := e.latest
		changed := e.update(value)
		trusted := it.readable(now) && !mayBeOld
		if !changed || !trusted {
			continue
		}
		e.unchanged = 0
		if len(e.changes) == 0 {
			e.before = new(before)
		}
		// The exact time of the change is unknown. The earliest possible time is one sampling interval before completeAt.
		m.queue(e, change{sample: e.latest, after: m.completeAt.Add(-it.sampling)})
	}
}

// forget records that the server no longer monitors an item, and decides whether readers get the results of plain reads meanwhile:
//
//	the item was live, and the value stays fresh without it   yes
//	the item was live, but the value may freeze without it    no, reads are pending
//	the item was not live, but reads were already used        yes
//	the item was neither live nor readable                    no, reads are pending
//
// The caller holds mu.
func (m *monitor) forget(it *item, now time.Time) {
	// The value may freeze if the server is known to refresh only monitored values, or if the subscription has sent nothing for so long
	// that the server may have deleted it.
	mayFreeze := m.evidence.needsSubscription() || now.Sub(m.completeAt) >= m.timing.lifetime
	switch {
	case it.live(now) && !mayFreeze:
		// liveAt has passed, so the item stays readable.
		it.readableAt = it.liveAt
	case it.live(now):
		it.readableAt = time.Time{}
	case it.readable(now):
		// Keep readableAt, which has passed.
	default:
		it.readableAt = time.Time{}
	}
	it.state = itemAbsent
	delete(m.byHandle, it.handle)
	it.latest = nil
	it.changedAt = time.Time{}
	it.deadline = time.Time{}
	it.unmonitored = observation{}
}

// sweep removes the entries that are no longer read, and then the items and readers without entries. If a new reader needs faster sampling,
// sweep also lets the worker delete the item in the server and create it again. The caller holds mu.
func (m *monitor) sweep(now time.Time) {
	for _, it := range m.items {
		m.removeExpiredEntries(it, now)
		unused := len(it.entries) == 0
		samplesTooSlowly := it.wanted < it.asked
		obsolete := unused || samplesTooSlowly
		if obsolete && it.state != itemAbsent {
			m.obsolete = append(m.obsolete, it.serverID)
			m.forget(it, now)
		}
		if unused {
			delete(m.byAttribute, it.attribute)
		}
	}
	m.items = slices.DeleteFunc(m.items, func(it *item) bool { return len(it.entries) == 0 })
	maps.DeleteFunc(m.readers, func(_ readerKey, r *readerState) bool { return len(r.entries) == 0 })
}

// removeExpiredEntries removes the entries of an item that are no longer read. The caller holds mu.
func (m *monitor) removeExpiredEntries(it *item, now time.Time) {
	expired := func(e *entry) bool { return !now.Before(e.usedUntil) }
	for _, e := range it.entries {
		if !expired(e) {
			continue
		}
		m.dropChanges(e, func(change) bool { return true })
		m.entries--
		// The reader may already have a newer entry for the channel (see ensureEntry).
		if e.reader.entries[e.channel] == e {
			delete(e.reader.entries, e.channel)
			e.reader.listed = nil // Clear the cache of entriesOf.
		}
	}
	it.entries = slices.DeleteFunc(it.entries, expired)
}

// publishing returns the publishing interval that the readers need. The caller holds mu.
func (m *monitor) publishing() time.Duration {
	interval := maxPublishing
	for _, r := range m.readers {
		// Ignore readers that would need less than minPublishing. They use Read requests instead.
		if r.Period/5 >= minPublishing {
			interval = min(interval, r.Period/5)
		}
	}
	return interval
}
