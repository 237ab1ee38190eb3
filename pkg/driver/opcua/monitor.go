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

const (
	// The server samples ten times in a period, and publishes five times, within these limits.
	minSampling   = 50 * time.Millisecond
	maxSampling   = time.Second
	minPublishing = 50 * time.Millisecond
	maxPublishing = 200 * time.Millisecond
	// unscheduledSampling is the sampling interval for a single read.
	unscheduledSampling = 100 * time.Millisecond
	// Some servers stop notifying. To detect that, a reader compares about comparedPerSecond notified values per second with a read. The
	// time between two comparisons of the same value is kept between minRounds and maxRounds periods.
	comparedPerSecond = 300
	minRounds         = 3
	maxRounds         = 30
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

// monitor keeps a monitored item for each value that the devices of a connection read. Some servers refresh only such values.
//
// A read passes the monitor twice. First, serve answers as many channels as possible from notifications. The device reads the others, and
// admit then adds items for them, and withholds the results that may be old. Meanwhile a worker (subscription.go) creates the items in the
// server, and passes their notifications to notify.
//
// A reader is a caller of Read, usually one that repeats its read in each period. An entry is one channel of one reader. All entries for
// the same value share one item. item.go explains when an item is live, and when it is readable.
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
	// entries counts the channels of all readers, and queued the bytes of their changes.
	entries int
	queued  int
	// obsolete are the server's IDs of items that must be deleted.
	obsolete []uint32

	// subscription is the server's ID, or nil.
	subscription atomic.Pointer[uint32]
	timing       timing
	// completeAt is a time before which all notifications have arrived.
	completeAt time.Time

	// written has the time of each write that the server has recently acknowledged.
	written map[attribute]time.Time

	failures failures
	// evidence has what was observed about the server, such as a missed change, or a value that is frozen unless it is monitored.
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
	// bound has the namespaces with which the addresses were resolved.
	bound []string
	// listed has the entries of lastList. It is nil after a change of entries.
	lastList []driver.Channel
	listed   []*entry
}

// entriesOf returns the entry of each channel, or nil. The result is kept, because a reader repeats its list.
func (r *caller) entriesOf(channels []driver.Channel) []*entry {
	// A repeated list is recognized by its length and its address in memory, so that its channels need not be compared.
	sameLength := len(r.listed) > 0 && len(channels) == len(r.listed)
	if sameLength && &channels[0] == &r.lastList[0] {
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
	}
	return unscheduledSampling
}

func newMonitor(timeout time.Duration) *monitor {
	// Enforce minTimeout. With a shorter one, creating items could keep failing, and the reads that wait for them would stay pending.
	return &monitor{timeout: max(timeout, minTimeout), wake: make(chan struct{}, 1), written: map[attribute]time.Time{}}
}

// attach begins to use a new session. Items and their changes stay if the server has kept the subscription, and so has refreshed them.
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
	m.readers = map[readerKey]*caller{}
	m.entries = 0
	m.queued = 0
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

// readerOf returns the reader of a call. It begins again if a namespace has changed. The caller holds mu.
func (m *monitor) readerOf(ctx context.Context, d *device) *caller {
	schedule := driver.ReadOptionsOf(ctx).Schedule
	key := readerKey{d, schedule.Reader}
	bound, _ := d.observe(m.session)
	r := m.readers[key]
	sameSchedule := r != nil && r.Schedule == schedule
	if !sameSchedule || !slices.Equal(r.bound, bound) {
		r = &caller{Schedule: schedule, entries: map[driver.Channel]*entry{}, bound: bound}
		m.readers[key] = r
	}
	return r
}

// serve returns the samples that need no request, and the indexes of the other channels. Those have only their Changes.
// When the samples have reached the reader, the caller must pass changed to acknowledge.
func (m *monitor) serve(
	ctx context.Context, d *device, s *session, channels []driver.Channel,
) (samples []driver.Sample, unread []int, changed []*entry) {
	samples = d.SamplePool.New(len(channels))
	m.mu.Lock()
	defer m.mu.Unlock()
	// An empty reader has no entries, so all its channels are read.
	r := &caller{}
	hasItems := s == m.session && len(m.items) > 0
	if hasItems && !driver.ReadOptionsOf(ctx).WithoutSubscription {
		r = m.readerOf(ctx, d)
	}
	now := time.Now()
	usedUntil := now.Add(r.Period + keptFor)
	// Each value is compared with a read once in this many periods. For 3000 values with a period of 1 s, that is every ninth period.
	comparedPerPeriod := 1 + comparedPerSecond*r.Period.Seconds()
	rounds := uint32(min(max(float64(len(r.entries))/comparedPerPeriod, minRounds), maxRounds))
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
		case !e.item.readable(now) && !m.readsBack(ctx, e.item):
			samples[i] = driver.PendingSample()
		default:
			unread = append(unread, i)
		}
		if len(e.changes) > 0 {
			samples[i].Changes = e.changesAt(now)
			changed = append(changed, e)
		}
	}
	return samples, unread, changed
}

// acknowledge removes the changes that a reader has received. Those of a failed read stay for the next one.
func (m *monitor) acknowledge(changed []*entry) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, e := range changed {
		// A new session may have discarded the item.
		if m.byAttribute[e.item.attribute] == e.item {
			m.dropChanges(e, func(c change) bool { return c.served })
		}
	}
}

// ageOf returns how old the notified value of an entry is at most, and whether its reader may get it.
func (m *monitor) ageOf(e *entry, now time.Time) (age time.Duration, current bool) {
	it := e.item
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
	// The usual age counts too, so that a reader does not change between notifications and reads all the time.
	usualAge := 2*m.timing.keepAlive + it.sampling
	// Accept an age of at most one and a half periods, so that the value is still Good when the next read ends.
	return age, max(age, usualAge) <= e.reader.Period*3/2
}

// notifies reports whether an entry gets notifications. After a missed change, the items only make the server refresh its values.
func (m *monitor) notifies(e *entry) bool { return e.reader.scheduled() && m.evidence.missed == "" }

// recordWritten records that the server has acknowledged a write.
func (m *monitor) recordWritten(written attribute) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.written, func(_ attribute, at time.Time) bool { return time.Since(at) > writtenFor })
	m.written[written] = time.Now()
}

// readsBack reports whether a hold, which writes safe values, reads a value that has just been written. Such a read need not wait for the
// item, because the write has refreshed the value. The exception is a server that is known to need a subscription. The caller holds mu.
func (m *monitor) readsBack(ctx context.Context, it *item) bool {
	if !driver.OptionsOf(ctx).Hold || m.evidence.needsSubscription() {
		return false
	}
	at, written := m.written[it.attribute]
	return written && time.Since(at) <= writtenFor
}

// dropChanges removes the oldest changes as long as they match. The caller holds mu.
func (m *monitor) dropChanges(e *entry, matches func(change) bool) {
	for ; len(e.changes) > 0 && matches(e.changes[0]); e.changes = e.changes[1:] {
		m.queued -= e.changes[0].size()
		*e.before = e.changes[0].sample
	}
	if len(e.changes) == 0 {
		e.changes = nil
		e.before = nil
	}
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

// admit monitors the values of a Read request, and replaces the samples that may be old.
func (m *monitor) admit(ctx context.Context, d *device, s *session, requestedAt time.Time, results []readResult, samples []driver.Sample) {
	if len(results) == 0 || driver.ReadOptionsOf(ctx).WithoutSubscription {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	// A device that only polls gets no items.
	if d.polls {
		for _, result := range results {
			// If the value that seemed frozen changes without an item, the server does not need a subscription after all.
			if result.attribute == m.evidence.suspect.attribute && m.byAttribute[result.attribute] == nil {
				m.evidence.recordUnmonitored(&m.evidence.suspect, result.reply)
			}
			m.evidence.markIfMayBeFrozen(&samples[result.index])
		}
		return
	}
	// The session has been detached during the read. Its items no longer show whether the results are fresh, so withhold all results.
	if s != m.session {
		for _, result := range results {
			samples[result.index] = driver.PendingSample()
		}
		return
	}
	r := m.readerOf(ctx, d)
	now := time.Now()
	sampling := r.sampling(driver.OptionsOf(ctx).Condition)
	for _, result := range results {
		if result.reply.unanswered != nil && r.entries[result.channel] == nil {
			// Do not monitor a node without a response, because it could also hold up the request that creates its item.
			continue
		}
		sample := &samples[result.index]
		e := m.entryOf(r, result, sampling, requestedAt)
		if e == nil {
			m.evidence.markIfMayBeFrozen(sample)
			continue
		}
		e.usedUntil = now.Add(r.Period + keptFor)
		it := e.item
		missedChange := it.compare(result.reply, requestedAt, m.completeAt)
		if missedChange && m.evidence.missed == "" {
			m.evidence.missed = printable(result.channel.Address)
		}
		if it.state == itemAbsent {
			m.evidence.recordUnmonitored(it, result.reply)
		}
		switch {
		case sample.Status.Bad():
			// Report an error at once, because it cannot be mistaken for a fresh value.
		case !it.readable(requestedAt) && !m.readsBack(ctx, it):
			*sample = driver.PendingSample()
		case !it.live(requestedAt) || it.sampling > max(2*r.Period, maxSampling):
			// No item keeps the value fresh, or the server samples it too rarely.
			m.evidence.markIfMayBeFrozen(sample)
		}
	}
}

// entryOf returns the entry of a channel, and adds it and its item if necessary. It returns nil if there are too many.
func (m *monitor) entryOf(r *caller, result readResult, sampling time.Duration, requestedAt time.Time) *entry {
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
	mayBeOld := it.changedAt.IsZero()
	value := notifiedValue(encoded)
	it.store(encoded, value, now)
	if it.latest == nil {
		return
	}
	if settling {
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
		m.queue(e, change{sample: e.latest, after: m.completeAt.Add(-it.sampling)})
	}
}

// queue keeps a change for the next read. The caller holds mu.
func (m *monitor) queue(e *entry, c change) {
	e.changes = append(e.changes, c)
	m.queued += c.size()
	// The lowest, the highest and the last value always stay.
	const alwaysKept = 3
	mustSaveMemory := m.queued > maxQueued && len(e.changes) > alwaysKept
	if len(e.changes) > maxChanges || mustSaveMemory {
		m.queued -= e.dropOneChange().size()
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
	mayFreeze := m.evidence.needsSubscription() || now.Sub(m.completeAt) >= m.timing.lifetime
	if it.live(now) && !mayFreeze {
		it.readableAt = it.liveAt
	} else if it.live(now) || !it.readable(now) {
		it.readableAt = time.Time{}
	}
	it.state = itemAbsent
	delete(m.byHandle, it.handle)
	it.latest = nil
	it.changedAt = time.Time{}
	it.deadline = time.Time{}
	it.unmonitored = observation{}
}

// sweep removes the channels that are no longer read, and the items that must be created again. The caller holds mu.
func (m *monitor) sweep(now time.Time) {
	releaseIfExpired := func(e *entry) bool {
		if now.Before(e.usedUntil) {
			return false
		}
		m.dropChanges(e, func(change) bool { return true })
		m.entries--
		if e.reader.entries[e.channel] == e {
			delete(e.reader.entries, e.channel)
			e.reader.listed = nil
		}
		return true
	}
	m.items = slices.DeleteFunc(m.items, func(it *item) bool {
		it.entries = slices.DeleteFunc(it.entries, releaseIfExpired)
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
		return unused
	})
	maps.DeleteFunc(m.readers, func(_ readerKey, r *caller) bool { return len(r.entries) == 0 })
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
