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

// A check that does not show the state of the device is repeated only after ignoredStateRest times its duration.
const ignoredStateRest = 10

// readGrid is the distance between the times at which reads begin. Devices that are read at the same time share the cost of waking up.
const readGrid = 50 * time.Millisecond

// pendingRetry is the time until a group is read again whose subscription is beginning.
const pendingRetry = 100 * time.Millisecond

// reader reads the tags of one device by their schedule. The goroutine of run owns its fields, and decides whether the device answers.
//
// A check is a short request that shows whether the device answers and its program runs. Urgent tags are those that can hold the Unit.
// Neither may wait for a long read. So if a device has urgent tags or reports its state, readConcurrently reads its other tags.
type reader struct {
	*Device
	schedule schedule
	// scheduled describes the tags in the schedule.
	scheduled *tagList
	// followed are the settings that the schedule is for.
	followed *settings
	// stateDue is the time of the next check of a device that can report a halt.
	stateDue time.Time
	// wasSuspended is the result of readsSuspended at the last judgeGroups.
	wasSuspended bool
	concurrent   concurrentReads
}

// groupRead is one read of a group. It has the group's tags, because an edit may replace them meanwhile.
type groupRead struct {
	group *group
	tags  []*config.Tag
	batch reading.Batch
	list  *tagList
	// long is true if the read gets the longest time of a call. Each of its requests still has its own timeout.
	long bool

	started, ended time.Time
	// samples has one sample for each channel and ofTags one for each tag, unless err is set.
	samples, ofTags []driver.Sample
	err             error
}

func (r *reader) newGroupRead(g *group) *groupRead {
	return &groupRead{group: g, tags: g.tags, batch: g.batch, list: r.scheduled, long: g.slow}
}

// from reads the channels. It gives up after an edit: otherwise the new tags would wait for a long read of removed ones.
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

// run reads tags until polling ends; ctx is the context of the exchanges.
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
		r.judgeGroups()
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

// lanes returns the groups that run reads itself, and those that it leaves to readConcurrently.
func (r *reader) lanes() (own, others []*group) {
	urgent, others := r.schedule.split()
	if len(urgent) == 0 && !r.reportsState() {
		return others, nil
	}
	return urgent, others
}

// nextRound returns when the next read or check is due.
func (r *reader) nextRound() time.Time {
	next := r.Due()
	if r.State().Failing {
		return next
	}
	if r.concurrent.failed {
		return r.now()
	}
	if r.reportsState() {
		next = times.Earlier(next, r.stateDue)
	}
	own, _ := r.lanes()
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

// judgeGroups updates the tags that the reported state names as unreadable or too old.
func (r *reader) judgeGroups() {
	now := r.now()
	suspended := r.readsSuspended()
	for _, g := range r.schedule.groups {
		if suspended || r.wasSuspended {
			// Restart the age: the values are old because they were not requested, and not because the line is slow.
			g.ageing.readAt = now
		}
		g.ageing.observe(g.period, now)
		g.unfinished = g.unfinished && !r.State().Lost()
	}
	r.wasSuspended = suspended
	r.unreadableTags.Store(new(unreadableTags(r.schedule.groups)))
	old := oldTags(r.schedule.groups)
	r.oldTags.Store(&old)
	// The line has turned out to be too slow. Group the tags again, so that tags with alarms can be read first.
	if old != "" && !r.schedule.crowded {
		r.schedule.crowded = true
		r.schedule.set(r.followed.latest, r.scheduled.batches, now)
	}
	if old == "" {
		r.gapAdvice.Store(nil)
	} else if r.gapAdvice.Load() == nil {
		// The advice stays while its cause does, so that the Unit's status does not follow each measurement.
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

// round reads the tags that are due. It first checks a device that failed, and then reads all its tags. It also checks a device if its
// state is due, if a concurrent read has failed, or if no tag was due for a probe period.
func (r *reader) round(ctx context.Context) {
	failing := r.State().Failing
	inDoubt := failing || r.concurrent.failed
	stateDue := r.reportsState() && !r.now().Before(r.stateDue)
	needsCheck := inDoubt || stateDue
	if needsCheck && !r.check(ctx) {
		// Go on if the check has failed without counting against the device, for example because it could not be sent.
		if r.State().Failing || ctx.Err() != nil {
			return
		}
	}
	// The device is back. It may have been exchanged meanwhile, and all its values are old.
	if failing {
		r.identify(ctx, r.Driver)
		r.schedule.retry(r.schedule.groups, r.now())
	}
	own, _ := r.lanes()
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

// check reports whether the device answers.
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

// readGroup reads a group of tags. It returns whether to continue.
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

// repeatFailed repeats a failed read at the probe's pace. If no read has succeeded since an earlier failure, it also reads the other
// groups, which show whether the whole device has failed.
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

// recordHealth records the result of a read, unless the device was not asked. whole is true if a failure concerns all tags.
func (r *reader) recordHealth(started time.Time, err error, whole bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err == nil:
		r.health.recordSuccess()
	case driver.ReasonOf(err) != driver.ReasonNotMeasured:
		h := &r.health
		h.recordFailure(device.Failure{Started: started, Ended: r.now(), Err: err}, r.Tolerance(), whole)
		// Call the device unreadable only after all groups have failed, because a single group may have only tags that are always Bad.
		allTried := r.State().Failing || r.schedule.allFailedSince(h.gap.Since.Add(r.Tolerance().FaultTime))
		if h.gap.Exceeded && allTried {
			h.unreadable = true
		}
	}
}

// recordExchange updates whether the device answers.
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
