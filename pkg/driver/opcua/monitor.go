package opcua

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

const (
	// The server samples ten times in a period, and publishes five times, within these limits.
	minSampling   = 50 * time.Millisecond
	maxSampling   = time.Second
	minPublishing = 50 * time.Millisecond
	maxPublishing = 200 * time.Millisecond
	// unscheduledSampling is the sampling interval for a single read.
	unscheduledSampling = 100 * time.Millisecond
	// keptFor is how long after its next read was due a channel stays monitored. It exceeds the longest read.
	keptFor = time.Minute
	// writtenFor is how long after a write a hold reads the value back without waiting for its item.
	writtenFor = 5 * time.Second
	// minTimeout is the shortest timeout of the worker's requests.
	minTimeout = time.Second
	// maxEntries limits the channels of all readers of a connection, and maxQueued the bytes of their changes.
	maxEntries = 200_000
	maxQueued  = 16 << 20
)

// monitor keeps a monitored item for each value that the devices of a connection read (F-13). Some servers refresh only such values.
// It answers scheduled reads from notifications, and decides whether the result of any other read counts.
type monitor struct {
	timeout time.Duration
	// wake notifies the worker of new items.
	wake chan struct{}

	mu sync.Mutex
	// session is nil while none is attached. previous is the last one.
	session, previous *session
	// stop ends the worker and waits for it. It is nil without a worker.
	stop func()

	items       []*item
	byAttribute map[attribute]*item
	byHandle    map[uint32]*item
	lastHandle  uint32
	readers     map[readerKey]*caller
	entries     int
	queued      int
	// obsolete are the server's IDs of items that must be deleted.
	obsolete []uint32

	// subscription is the server's ID, if subscribed is true.
	subscription uint32
	subscribed   bool
	timing       timing
	// completeAt is a time before which all notifications have arrived.
	completeAt time.Time

	// written has the time of each write that the server has recently acknowledged.
	written map[attribute]time.Time

	failures failures
	evidence evidence
}

// readerKey identifies a reader. Reads without a schedule share the one without a name.
type readerKey struct {
	device *device
	name   string
}

// caller has the channels of one reader.
type caller struct {
	driver.Schedule
	entries map[driver.Channel]*entry
	// bound and uris are the namespaces with which the addresses were resolved.
	bound, uris []string
	// listed has the entries of lastList. It is nil after a change of entries.
	lastList []driver.Channel
	listed   []*entry
}

// entriesOf returns the entry of each channel, or nil. The result is kept, because a reader repeats its list.
func (r *caller) entriesOf(channels []driver.Channel) []*entry {
	if len(r.listed) > 0 && len(channels) == len(r.listed) && &channels[0] == &r.lastList[0] {
		return r.listed
	}
	r.lastList = channels
	r.listed = make([]*entry, len(channels))
	for i := range channels {
		r.listed[i] = r.entries[channels[i]]
	}
	return r.listed
}

func (r *caller) scheduled() bool { return r.Period > 0 }

// sampling returns the interval at which the server should sample the reader's values.
func (r *caller) sampling(forCondition bool) time.Duration {
	switch {
	case forCondition:
		return minSampling
	case r.scheduled():
		return min(max(r.Period/10, minSampling), maxSampling)
	default:
		return unscheduledSampling
	}
}

// maxAge returns the age up to which notified values are used. The value must still be Good when the next read ends.
func (r *caller) maxAge() time.Duration { return r.Period * 3 / 2 }

func newMonitor(timeout time.Duration) *monitor {
	// An IOModule's timeout that is too short must not keep the reads of a hold pending.
	return &monitor{timeout: max(timeout, minTimeout), wake: make(chan struct{}, 1), written: map[attribute]time.Time{}}
}

// attach begins to use a new session. Items and their changes stay if the server has kept the subscription, and so has refreshed them.
func (m *monitor) attach(s *session) {
	m.detach()
	m.mu.Lock()
	defer m.mu.Unlock()
	resumed := m.previous != nil && m.previous.authentication == s.authentication
	continues := resumed && m.subscribed && slices.Equal(m.previous.namespaces(), s.namespaces())
	m.subscribed = m.subscribed && resumed
	m.session = s
	m.previous = s
	if continues && time.Since(m.completeAt) < m.timing.lifetime {
		m.startWorker()
		return
	}
	m.items = nil
	m.byAttribute = map[attribute]*item{}
	m.byHandle = map[uint32]*item{}
	m.readers = map[readerKey]*caller{}
	m.entries = 0
	m.queued = 0
	m.evidence.restart()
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
	running.Go(func() { w.run(ctx) })
	m.stop = func() {
		cancel()
		running.Wait()
	}
}

// readerOf returns the reader of a call. It begins again if a namespace has changed. The caller holds mu.
func (m *monitor) readerOf(ctx context.Context, d *device) *caller {
	schedule := driver.ScheduleOf(ctx)
	key := readerKey{d, schedule.Reader}
	bound, table := d.observe(m.session)
	r := m.readers[key]
	if r == nil || r.Schedule != schedule || !slices.Equal(r.bound, bound) || !slices.Equal(r.uris, table.uris) {
		r = &caller{Schedule: schedule, entries: map[driver.Channel]*entry{}, bound: bound, uris: table.uris}
		m.readers[key] = r
	}
	return r
}

// serve returns the samples that need no request, and the indexes of the other channels. Those have only their Changes.
// s is the current session, or nil. If the samples do not reach the reader, the caller must pass taken to restore.
func (m *monitor) serve(
	ctx context.Context, d *device, s *session, channels []driver.Channel,
) (samples []driver.Sample, unread []int, taken []takenChanges) {
	samples = d.samples.New(len(channels))
	m.mu.Lock()
	defer m.mu.Unlock()
	r := &caller{}
	if s != nil && s == m.session && len(m.items) > 0 {
		r = m.readerOf(ctx, d)
	}
	now := time.Now()
	usedUntil := now.Add(r.Period + keptFor)
	for i, e := range r.entriesOf(channels) {
		if e == nil {
			unread = append(unread, i)
			continue
		}
		e.usedUntil = usedUntil
		switch age, usable := m.ageOf(e, now); {
		case usable:
			samples[i] = e.latest
			samples[i].Age = age
		case !e.readable(now) && !m.readsBack(ctx, e.item):
			samples[i] = e.waiting()
		default:
			unread = append(unread, i)
		}
		if len(e.changes) > 0 {
			samples[i].Changes = e.changesAt(now)
			taken = append(taken, takenChanges{e, e.before, e.changes})
		}
	}
	// A list may have a channel twice.
	for _, t := range taken {
		m.dropChanges(t.entry)
	}
	return samples, unread, taken
}

// takenChanges are the changes that a read has taken from an entry.
type takenChanges struct {
	entry   *entry
	before  *driver.Sample
	changes []change
}

// restore keeps the changes of a failed read for the next one.
func (m *monitor) restore(taken []takenChanges) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, t := range taken {
		e := t.entry
		discarded := m.byAttribute[e.item.attribute] != e.item
		restored := e.before == t.before
		if discarded || restored {
			continue
		}
		all := slices.Concat(t.changes, e.changes)
		m.dropChanges(e)
		e.before = t.before
		for _, c := range all {
			m.queue(e, c)
		}
	}
}

// ageOf returns how old the notified value of an entry is at most, and whether its reader may get it.
func (m *monitor) ageOf(e *entry, now time.Time) (age time.Duration, usable bool) {
	it := e.item
	// The refreshed value of a new item may still be on its way.
	settled := it.live(m.completeAt)
	if !e.reader.scheduled() || e.reader.Polled || !settled || it.latest == nil || it.distrusted || e.latest.Status.Bad() {
		return 0, false
	}
	if ua.StatusCode(e.latest.Status)&statusCodeMask == ua.StatusGoodOverload {
		// The server samples less often than it has promised.
		return 0, false
	}
	age = max(now.Sub(m.completeAt)+it.sampling, 1)
	// The usual age counts too, so that a reader does not change between notifications and reads all the time.
	usualAge := 2*m.timing.keepAlive + it.sampling
	return age, max(age, usualAge) <= e.reader.maxAge()
}

// readable reports whether a read counts. Conditions and outputs do not need the subscription, unless the server does.
func (e *entry) readable(at time.Time) bool {
	polled := e.reader.Polled || !e.reader.scheduled()
	beingReplaced := e.item.lost && e.item.refreshed
	return e.item.readable(at) || (polled && beingReplaced)
}

// recordWritten records that the server has acknowledged a write.
func (m *monitor) recordWritten(written attribute) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.written, func(_ attribute, at time.Time) bool { return time.Since(at) > writtenFor })
	m.written[written] = time.Now()
}

// readsBack reports whether a hold reads a value that has just been written, and so is not old. The caller holds mu.
func (m *monitor) readsBack(ctx context.Context, it *item) bool {
	at, written := m.written[it.attribute]
	return written && time.Since(at) <= writtenFor && driver.IsForHold(ctx) && !m.evidence.needsSubscription()
}

// waiting returns the sample of an entry that is not readable.
func (e *entry) waiting() driver.Sample {
	if e.item.lost && e.reader.scheduled() {
		return driver.Refused(&driver.Error{Reason: driver.ReasonNotMeasured, Err: errSubscriptionLost})
	}
	return driver.PendingSample()
}

var errSubscriptionLost = errors.New("the server has stopped sending the messages of its subscription")

func (m *monitor) dropChanges(e *entry) {
	for _, c := range e.changes {
		m.queued -= c.size()
	}
	e.changes = nil
	e.before = nil
}

// readResult is the reply for one channel of a Read request.
type readResult struct {
	channel driver.Channel
	// index is the place of the channel's sample.
	index     int
	attribute attribute
	location  *location
	reply     sample
}

// admit monitors the values of a Read request, and replaces the samples that may be old.
func (m *monitor) admit(ctx context.Context, d *device, s *session, requestedAt time.Time, results []readResult, samples []driver.Sample) {
	if len(results) == 0 || driver.IsWithoutSubscription(ctx) {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if s != m.session {
		for _, result := range results {
			samples[result.index] = driver.PendingSample()
		}
		return
	}
	r := m.readerOf(ctx, d)
	now := time.Now()
	sampling := r.sampling(driver.IsForCondition(ctx))
	for _, result := range results {
		sample := &samples[result.index]
		e := m.entryOf(r, result, sampling, requestedAt)
		if e == nil {
			m.evidence.qualify(sample)
			continue
		}
		e.usedUntil = now.Add(r.Period + keptFor)
		it := e.item
		it.compare(result.reply, requestedAt, now)
		if it.handle == 0 {
			m.evidence.recordUnmonitored(it, result.reply)
		}
		switch {
		case sample.Status.Bad():
		case !e.readable(requestedAt) && !m.readsBack(ctx, it):
			*sample = e.waiting()
		case !it.live(requestedAt) || it.sampling > max(2*r.Period, maxSampling):
			m.evidence.qualify(sample)
		}
	}
}

// entryOf returns the entry of a channel, and adds it and its item if necessary. It returns nil if there are too many.
func (m *monitor) entryOf(r *caller, result readResult, sampling time.Duration, requestedAt time.Time) *entry {
	if e := r.entries[result.channel]; e != nil && e.item.attribute == result.attribute {
		if e.location != result.location {
			// The definition of a structure may have changed.
			e.setLocation(result.location)
		}
		return e
	}
	if m.entries >= maxEntries {
		return nil
	}
	it := m.byAttribute[result.attribute]
	if it == nil {
		it = &item{attribute: result.attribute, wanted: sampling}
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
	e := &entry{reader: r, channel: result.channel, wholeArrays: m.session.locations.ignoresRanges(), item: it}
	e.setLocation(result.location)
	it.entries = append(it.entries, e)
	r.entries[e.channel] = e
	r.listed = nil
	m.entries++
	m.startWorker()
	return e
}

// notify records a notification. The caller holds mu.
func (m *monitor) notify(handle uint32, encoded []byte, now time.Time) {
	it := m.byHandle[handle]
	if it == nil {
		return
	}
	settling := !it.live(now)
	// The first notification may have an old value, however late it arrives.
	mayBeOld := it.notifiedAt.IsZero() && !it.refreshed
	it.store(encoded, now)
	if it.latest == nil {
		return
	}
	value := notifiedValue(it.latest)
	if settling {
		m.evidence.recordFirst(it, value)
	}
	for _, e := range it.entries {
		before := e.latest
		if !e.reader.scheduled() || !e.update(value) || !it.live(now) || mayBeOld {
			continue
		}
		if len(e.changes) == 0 {
			e.before = new(before)
		}
		m.queue(e, change{e.latest, m.completeAt.Add(-it.sampling)})
	}
}

// queue keeps a change for the next read. The caller holds mu.
func (m *monitor) queue(e *entry, c change) {
	e.changes = append(e.changes, c)
	m.queued += c.size()
	// The lowest, the highest and the last value always stay.
	if len(e.changes) > maxChanges || (m.queued > maxQueued && len(e.changes) > 3) {
		m.queued -= e.thin().size()
	}
}

// forget records that the server no longer monitors an item. The caller holds mu.
func (m *monitor) forget(it *item, now time.Time) {
	if it.live(now) {
		it.lost = false
		it.refreshed = !m.evidence.needsSubscription() && now.Sub(m.completeAt) < m.timing.lifetime
		it.readableAt = time.Time{}
		if it.refreshed {
			it.readableAt = now
		}
	} else if !it.readable(now) {
		it.readableAt = time.Time{}
	}
	delete(m.byHandle, it.handle)
	it.handle = 0
	it.monitored = false
	it.latest = nil
	it.notifiedAt = time.Time{}
	it.doubtedAt = time.Time{}
	it.unmonitored = observation{}
}

// sweep removes the channels that are no longer read, and the items that must be created again. The caller holds mu.
func (m *monitor) sweep(now time.Time) {
	expired := func(e *entry) bool {
		if now.Before(e.usedUntil) {
			return false
		}
		m.dropChanges(e)
		m.entries--
		if e.reader.entries[e.channel] == e {
			delete(e.reader.entries, e.channel)
			e.reader.listed = nil
		}
		return true
	}
	m.items = slices.DeleteFunc(m.items, func(it *item) bool {
		it.entries = slices.DeleteFunc(it.entries, expired)
		unused := len(it.entries) == 0
		silent := !it.distrusted && it.missedChange(m.completeAt)
		if it.monitored && (unused || silent || it.wanted < it.asked) {
			it.distrusted = it.distrusted || silent
			m.obsolete = append(m.obsolete, it.serverID)
			m.forget(it, now)
		}
		if unused {
			delete(m.byAttribute, it.attribute)
		}
		return unused
	})
	maps.DeleteFunc(m.readers, func(_ readerKey, r *caller) bool { return len(r.entries) == 0 })
}

// publishing returns the publishing interval that the readers need. The caller holds mu.
func (m *monitor) publishing() time.Duration {
	interval := maxPublishing
	for _, r := range m.readers {
		// No interval is short enough for the fastest readers. They read.
		if r.Period/5 >= minPublishing {
			interval = min(interval, r.Period/5)
		}
	}
	return interval
}
