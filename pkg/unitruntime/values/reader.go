package values

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// ignoredStateRest slows down the checks of a device that never reports the state of its program. The next check is due after this multiple
// of the last check's duration, so such checks take at most a tenth of the connection's time.
const ignoredStateRest = 10

// readGrid is the distance between the times at which reads begin. Devices that are read at the same time share the cost of waking up.
const readGrid = 50 * time.Millisecond

// pendingRetry is the time until a read is repeated if the driver's new subscription had no values yet.
const pendingRetry = 100 * time.Millisecond

// reader polls the tags of one device, and notices when the device fails. It uses these terms:
//   - A group is a set of tags with the same period, which are read together (schedule.go).
//   - Urgent groups have the tags that must not wait, such as those of interlocks.
//   - A check is a short request that shows whether the device answers. With some protocols it also shows the device's state, which means
//     whether its program runs.
//   - An exchange is a read or a check. A device is failing if its last exchange has failed, and lost if that has gone on for its fault
//     time.
//   - A device is exchanged if a device with another identity answers at its address.
//   - The line is the connection, which several devices can share.
//
// The goroutine of run owns the fields, and makes the checks and the urgent reads. These must not wait for a long read. So if a device has
// urgent groups or reports its state, a second goroutine, readConcurrently, reads the other groups.
type reader struct {
	*Device
	schedule schedule
	// scheduled identifies the list of tags from which the groups were built. The pointer changes only when an edit changes a tag.
	scheduled *tagList
	// followed are the settings that followSettings has last applied. The pointer changes with every new config.
	followed *settings
	// stateDue is when the device is next asked for its state. A successful read postpones the ordinary check (Device.Due), but not this
	// check, because a PLC with a stopped program still answers reads.
	stateDue time.Time
	// wasSuspended is the result of readsSuspended at the last reportTagProblems.
	wasSuspended bool
	concurrent   concurrentReads
}

// groupRead is the request and the result of one read of a group. It keeps its own reference to the tags, because an edit may replace the
// group's tags during the read.
type groupRead struct {
	group *group
	tags  []*config.Tag
	batch reading.Batch
	list  *tagList
	// long is true if the read as a whole gets the largest time limit. Each of its requests still has its own timeout.
	long bool

	started, ended time.Time
	// samples has one sample for each channel that was read. ofTags is its first part, with one sample for each tag. The rest are related
	// channels, such as scale factors.
	samples, ofTags []driver.Sample
	err             error
}

func (r *reader) newGroupRead(g *group) *groupRead {
	return &groupRead{group: g, tags: g.tags, batch: g.batch, list: r.scheduled, long: g.slow}
}

// from reads the group's channels from a driver. Unless the group is urgent, the read is canceled shortly after an edit of the tags, so
// that the new tags do not wait for a long read of removed tags.
func (read *groupRead) from(ctx context.Context, path driver.Device) ([]driver.Sample, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if !read.group.urgent {
		defer context.AfterFunc(read.list.valid, cancel)()
	}
	samples, err := read.batch.Read(ctx, func(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
		return readAll(ctx, path, channels)
	})
	if errors.Is(ctx.Err(), context.Canceled) {
		return nil, &driver.Error{Reason: driver.ReasonNotMeasured, Err: errors.New("the tags have changed during the read")}
	}
	return samples, err
}

func newReader(d *Device) *reader {
	return &reader{Device: d, concurrent: concurrentReads{todo: make(chan *groupRead, 1), done: make(chan *groupRead, 1)}}
}

// run reads tags until the context polling ends. The requests use ctx, so that a request in progress can still finish then.
func (r *reader) run(ctx, polling context.Context) {
	woken, cancel := r.wake.Subscribe()
	defer cancel()
	r.schedule.phase = r.phase()
	r.schedule.subscribes = r.Subscribes()
	r.stateDue = r.Due()
	reported := r.moduleConnection()
	for polling.Err() == nil {
		r.followSettings()
		r.wait(polling, woken)
		if polling.Err() == nil && !r.nextRound().After(r.now()) {
			r.followSettings()
			r.round(ctx)
		}
		if polling.Err() == nil {
			r.startConcurrent()
		}
		r.reportTagProblems()
		if current := r.moduleConnection(); current != reported {
			reported = current
			r.options.Changed()
		}
	}
}

// phase returns the delay of the first read: until the device's first check is due, but at most a second. The time is rounded down to
// readGrid, so devices that are due at 310 ms and 340 ms are both read at 300 ms.
func (r *reader) phase() time.Duration {
	store := r.options.Store
	now := store.instantOf(r.now()).moment
	first := min(store.instantOf(r.Due()).moment, now+time.Second)
	return max(0, first.Truncate(readGrid)-now)
}

// splitByGoroutine returns the groups that run reads itself, and those that it leaves to readConcurrently.
func (r *reader) splitByGoroutine() (own, others []*group) {
	urgent, others := r.schedule.split()
	if len(urgent) == 0 && !r.reportsState() {
		// A long read can delay nothing important, so run reads all groups.
		return others, nil
	}
	return urgent, others
}

// nextRound returns when the next read or check is due.
func (r *reader) nextRound() time.Time {
	next := r.Due()
	if r.State().Failing {
		// A failing device gets only checks, until it answers again.
		return next
	}
	if r.concurrent.failed {
		// A read of the second goroutine has failed. Check at once whether the whole device has failed.
		return r.now()
	}
	if r.reportsState() {
		next = times.Earlier(next, r.stateDue)
	}
	own, _ := r.splitByGoroutine()
	if g := firstDue(own); g != nil {
		next = times.Earlier(next, g.due)
	}
	return next
}

// wait waits until something is due or has changed. It records a read of readConcurrently that has ended.
func (r *reader) wait(polling context.Context, woken <-chan struct{}) {
	next := r.nextRound()
	if g := r.nextConcurrent(); g != nil {
		next = times.Earlier(next, g.due)
	}
	if wait := next.Sub(r.now()); wait > 0 {
		timer := r.options.Clock.NewTimer(wait)
		defer timer.Stop()
		select {
		case <-polling.Done():
		case <-woken:
		case <-timer.C():
		case read := <-r.concurrent.done:
			r.endConcurrent(read)
		}
	} else if len(r.concurrent.done) > 0 {
		r.endConcurrent(<-r.concurrent.done)
	}
}

// readsSuspended reports whether ordinary reads wait, because the device must pass a check first, or was exchanged for another one.
func (r *reader) readsSuspended() bool {
	needsCheck := r.State().Failing || r.concurrent.failed
	return needsCheck || r.Exchanged() != nil
}

// reportTagProblems updates the tags that the reported state names as unreadable or too old.
func (r *reader) reportTagProblems() {
	now := r.now()
	suspended := r.readsSuspended()
	for _, g := range r.schedule.groups {
		if suspended || r.wasSuspended {
			// Restart the age: the values are old because they were not requested, and not because the line is slow.
			g.ageing.readAt = now
		}
		g.ageing.observe(g.period, now)
		// If the device is lost, a read that ran out of time is no sign of a slow line.
		g.unfinished = g.unfinished && !r.State().Lost()
	}
	r.wasSuspended = suspended
	r.unreadableTags.Store(new(unreadableTags(r.schedule.groups)))
	old := oldTags(r.schedule.groups)
	r.oldTags.Store(&old)
	// The line has turned out to be too slow. Group the tags again, so that tags with alarms can be read first.
	if old != "" && !r.schedule.lineTooSlow {
		r.schedule.lineTooSlow = true
		r.schedule.set(r.followed.latest, r.scheduled.batches, now)
	}
	if old == "" {
		r.gapAdvice.Store(nil)
	} else if r.gapAdvice.Load() == nil {
		// Advise a setting that needs fewer requests. Compute the advice only once, because it depends on the measured durations, and would
		// otherwise change the Unit's status again and again.
		r.gapAdvice.Store(new(gapAdvice(&r.Module().Spec, r.schedule.groups)))
	}
}

// followSettings updates the schedule after a new config.
func (r *reader) followSettings() {
	next := r.settings.Load()
	if next.tagList != r.scheduled {
		r.scheduled = next.tagList
		r.gapAdvice.Store(nil)
		r.schedule.set(next.latest, next.batches, r.now())
	} else if next != r.followed {
		r.schedule.renew(next.latest)
	}
	r.followed = next
}

func (r *reader) now() time.Time { return r.options.Clock.Now() }

// round makes the requests that are due, in this order:
//   - A check, if the last exchange has failed or the device's state is due.
//   - The reads of the due groups. After a failure of the device, all groups are due.
//   - A check, if no recent read has shown that the device answers.
//   - A request for the identity, every few seconds.
func (r *reader) round(ctx context.Context) {
	failing := r.State().Failing
	inDoubt := failing || r.concurrent.failed
	stateDue := r.reportsState() && !r.now().Before(r.stateDue)
	needsCheck := inDoubt || stateDue
	if needsCheck && !r.check(ctx) {
		// Skip the reads only if the failed check counts against the device. A check that could not even be sent does not count.
		if r.State().Failing || ctx.Err() != nil {
			return
		}
	}
	// The device is back. It may have been exchanged meanwhile, and all its values are old.
	if failing {
		r.identify(ctx, r.Driver)
		r.schedule.retry(r.schedule.groups, r.now())
	}
	own, _ := r.splitByGoroutine()
	due := takeDue(own, r.now())
	for i, g := range due {
		// Do not read an exchanged device, because its addresses may mean something else.
		if r.Exchanged() != nil || !r.readGroup(ctx, g) {
			// Read the remaining groups at the next attempt, even if their period is long.
			r.schedule.retry(due[i:], r.now().Add(r.Interval()))
			break
		}
	}
	if !r.State().Failing && !r.now().Before(r.Due()) {
		r.check(ctx)
	}
	if !r.State().Failing && r.now().Sub(r.currentIdentity().askedAt) >= max(identityPeriod, r.Pace().Period) {
		r.identify(ctx, r.Driver)
	}
}

// check checks the device, records the result, and schedules the next check. It reports whether the check has succeeded.
func (r *reader) check(ctx context.Context) bool {
	started := r.now()
	err := r.Call(r.forSupervision(ctx), 0, func(ctx context.Context) error { return r.checkState(ctx, r.Driver) })
	took := r.now().Sub(started)
	r.options.Measured(err, took)
	if ctx.Err() != nil {
		return false
	}
	// A successful check does not prove that tags can be read, so it counts only for a device without readable tags.
	if err != nil || len(r.schedule.groups) == 0 {
		r.recordHealth(started, err, true)
	}
	r.recordExchange(started, err)
	r.CheckAfter(started)
	r.concurrent.failed = false
	r.stateDue = r.Due()
	if err == nil && r.currentHalt().last == (driver.Answer{}) {
		// The device has never reported its state. Ask less often, because each ignored request blocks the line for a timeout.
		r.stateDue = started.Add(max(r.Interval(), ignoredStateRest*took))
	}
	return err == nil
}

// readGroup reads a group and records the result. It returns false if the read has failed as a whole, which ends the round.
func (r *reader) readGroup(ctx context.Context, g *group) bool {
	if g.urgent {
		ctx = driver.With(ctx, driver.Options{Condition: true})
	}
	read := r.newGroupRead(g)
	r.read(ctx, read, r.Call)
	defer driver.Recycle(r.Driver, read.samples)
	if ctx.Err() != nil {
		return false
	}
	r.recordRead(read)
	if read.err != nil || deviceAnswered(read.samples) {
		r.recordExchange(read.started, read.err)
	}
	return read.err == nil
}

// read executes a read with Monitor.Call or Monitor.CallConcurrently, and stores the values.
func (d *Device) read(ctx context.Context, read *groupRead, call func(context.Context, int, func(context.Context) error) error) {
	channels := len(read.batch.Channels)
	// call derives its time limit from the number of channels, so the largest number gives the longest time.
	if read.long {
		channels = max(channels, driver.MaxChannels)
	}
	// Pass the schedule to each driver that can subscribe. It needs the period even if the IOModule has turned subscriptions off.
	if protocol.Named(d.Module().Spec.Protocol).Subscribes {
		ctx = driver.WithRead(ctx, driver.ReadOptions{Schedule: read.group.driverSchedule()})
	}
	read.started = d.options.Clock.Now()
	read.err = call(ctx, channels, func(ctx context.Context) (err error) {
		read.samples, err = read.from(ctx, d.Driver)
		return err
	})
	read.ended = d.options.Clock.Now()
	d.options.Measured(read.err, read.ended.Sub(read.started))
	if read.err == nil && ctx.Err() == nil {
		read.ofTags = read.samples[:len(read.tags)]
		d.options.Store.record(d.source, read.tags, read.ofTags, read.started)
	}
}

// recordRead records the result of a read in its group, and in the health of the device.
func (r *reader) recordRead(read *groupRead) {
	g := read.group
	if pendingError(read.samples) != nil {
		// The subscription has no values yet, which is neither a success nor a failure. Record nothing, and read again soon.
		r.schedule.retry([]*group{g}, read.ended.Add(max(pendingRetry, read.ended.Sub(read.started))))
		return
	}
	err := read.err
	// A slow group gets the largest time limit for its next read. Only a quick successful read ends that, because a quick failure shows
	// nothing about the speed of the line. A group is unfinished if its read has failed after most of the largest limit.
	staysSlow := g.slow && err != nil
	g.took = read.ended.Sub(read.started)
	g.unfinished = err != nil && r.Slow(driver.MaxChannels, g.took)
	g.slow = r.Slow(len(read.batch.Channels), g.took) || staysSlow
	failure := readError(read.samples, err)
	g.failedAt = time.Time{}
	if failure != nil {
		g.failedAt = read.started
		r.repeatFailed(g, read.started)
	}
	// A timeout or a malformed response may concern only the addresses of this group. Any other error concerns all tags.
	disconnected := err != nil && !slices.Contains([]driver.Reason{driver.ReasonTimeout, driver.ReasonProtocolError}, driver.ReasonOf(err))
	r.recordHealth(read.started, failure, disconnected || r.schedule.allFailed())
	if read.ofTags != nil {
		g.failedTags.record(read.tags, read.ofTags, read.started)
	}
	if err == nil {
		g.ageing.observe(g.period, read.ended)
		g.ageing.readAt = read.started
	}
}

// repeatFailed makes a failed group due again after the interval of checks, even if its period is longer. From the second failure in a row,
// it makes all groups due, because only their results show whether the whole device has failed.
func (r *reader) repeatFailed(g *group, started time.Time) {
	groups := []*group{g}
	if r.currentHealth().failures > 0 {
		groups = r.schedule.groups
	}
	r.schedule.retry(groups, started.Add(r.Interval()))
}

// deviceAnswered reports whether samples prove that the device itself answered.
func deviceAnswered(samples []driver.Sample) bool {
	for _, s := range samples {
		refused := s.Err != nil && s.Err.Answered
		// A sample with an age comes from a subscription's memory, and so does not prove that the device answers now.
		requested := !s.Status.Bad() && s.Age == 0
		if requested || refused {
			return true
		}
	}
	return false
}

// recordHealth updates whether the device delivers values. A device can answer, and yet refuse every read. whole is true if a failure
// concerns all tags. An error with ReasonNotMeasured is ignored, because it shows nothing about the device.
func (r *reader) recordHealth(started time.Time, err error, whole bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err == nil:
		r.health.recordSuccess()
	case driver.ReasonOf(err) != driver.ReasonNotMeasured:
		h := &r.health
		h.recordFailure(device.Failure{Started: started, Ended: r.now(), Err: err}, r.Tolerance(), whole)
		// The device is unreadable if it has delivered no value for its fault time (gap.Exceeded). If it still answers, each group must
		// also have failed after that time, because a single group may have only tags that are always Bad.
		allTried := r.State().Failing || r.schedule.allFailedSince(h.gap.Since.Add(r.Tolerance().FaultTime))
		if h.gap.Exceeded && allTried {
			h.unreadable = true
		}
	}
}

// recordExchange updates whether the device answers, and postpones the next check, because this exchange has served as one. It makes all
// tags Bad while the device is failing or has the wrong identity.
func (r *reader) recordExchange(started time.Time, err error) {
	change := r.Record(started, err)
	if !change.Measured {
		return
	}
	r.CheckAfter(started)
	var down outage
	if state := r.State(); state.Failing {
		down = outage{state.Reason, state.Reason + ": " + state.Message}
	} else if err := r.Exchanged(); err != nil {
		down = outage{string(driver.ReasonOf(err)), err.Error()}
	}
	r.options.Store.setDown(r.source, down)
	if change.Returned {
		r.wake.Notify()
	}
}
