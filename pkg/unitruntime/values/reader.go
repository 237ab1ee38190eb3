package values

import (
	"context"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// ignoredCheckFactor slows down the checks of a device that never reports whether its program runs. The next check is due after this
// multiple of the last check's duration, so these checks take at most a tenth of the connection's time.
const ignoredCheckFactor = 10

// readGrid is the distance between the times at which reads begin. Devices that are read at the same time share the cost of waking up.
const readGrid = 50 * time.Millisecond

// pendingRetry is the time until a read is repeated if the driver's new subscription had no values yet.
const pendingRetry = 100 * time.Millisecond

// reader polls the tags of one device, and notices when the device fails. It uses these terms:
//   - A group is a set of tags with the same period, which are read together (schedule.go).
//   - Urgent groups have the tags that must not wait, such as those of interlocks.
//   - A check is a short request that shows whether the device responds. With some protocols it also shows whether the device's program
//     runs (reportsState). State(), in contrast, is the state of the connection.
//   - A device is failing if its last read or check has failed, and lost if that has lasted for its fault time.
//
// The goroutine of run owns the fields, and makes the checks and the urgent reads. These must not wait for a long read. So if a device has
// urgent groups or reports whether its program runs, a second goroutine, readConcurrently, reads the other groups.
type reader struct {
	*Device
	schedule schedule
	// scheduled identifies the list of tags from which the groups were built. The pointer changes only when an edit changes a tag.
	scheduled *tagList
	// followed are the settings that followSettings has last applied. The pointer changes with every new config.
	followed *settings
	// programCheckDue is when the device is next asked whether its program runs. A successful read postpones the ordinary check
	// (Device.Due), but not this check, because a PLC with a stopped program still responds to reads.
	programCheckDue time.Time
	// wasSuspended is the result of readsSuspended at the last handleTagProblems.
	wasSuspended bool
	concurrent   concurrentReads
}

func newReader(d *Device) *reader {
	return &reader{Device: d, concurrent: concurrentReads{todo: make(chan *groupRead, 1), done: make(chan *groupRead, 1)}}
}

// run reads tags until the context polling ends. The requests use ctx, so that a request in progress can still finish then.
func (r *reader) run(ctx, polling context.Context) {
	woken, cancel := r.wake.Subscribe()
	defer cancel()
	r.schedule.phase = r.firstReadDelay()
	r.schedule.subscribes = r.Subscribes()
	r.programCheckDue = r.Due()
	reported := r.moduleConnection()
	for polling.Err() == nil {
		r.followSettings()
		r.wait(polling, woken)
		if polling.Err() == nil && !r.nextRound().After(r.now()) {
			// The config may have changed during the wait.
			r.followSettings()
			r.round(ctx)
		}
		if polling.Err() == nil {
			r.startConcurrent()
		}
		r.handleTagProblems()
		if current := r.moduleConnection(); current != reported {
			reported = current
			r.options.Changed()
		}
	}
}

// firstReadDelay returns the time until the device's first check is due, but at most a second. The time of the read is rounded down to
// readGrid, so devices that are due at 310 ms and 340 ms are both read at 300 ms.
func (r *reader) firstReadDelay() time.Duration {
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
		// A failing device gets only checks, until it responds again.
		return next
	}
	if r.concurrent.failed {
		// A read of the second goroutine has failed. Check at once whether the whole device has failed.
		return r.now()
	}
	if r.reportsState() {
		next = times.Earlier(next, r.programCheckDue)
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
	}
}

// readsSuspended reports whether ordinary reads wait, because the device must pass a check first, or was replaced.
func (r *reader) readsSuspended() bool {
	needsCheck := r.State().Failing || r.concurrent.failed
	return needsCheck || r.Replaced() != nil
}

// followSettings updates the schedule after a new config.
func (r *reader) followSettings() {
	next := r.settings.Load()
	if next.tagList != r.scheduled {
		r.scheduled = next.tagList
		r.schedule.set(next.latest, next.batches, r.now())
	} else if next != r.followed {
		// The new config has the same tags for this device, so the groups stay.
		r.schedule.renew(next.latest)
	}
	r.followed = next
}

func (r *reader) now() time.Time { return r.options.Clock.Now() }

// round makes the requests that are due, in this order:
//   - A check, if the last request has failed or programCheckDue has come.
//   - The reads of the due groups. After a failure of the device, all groups are due.
//   - A check, if no recent read has shown that the device responds.
//   - A request for the identity, every few seconds.
func (r *reader) round(ctx context.Context) {
	wasFailing := r.State().Failing
	if wasFailing || r.checkGoesFirst() {
		passed := r.check(ctx)
		// Skip the reads if the check has shown the device to be failing. If the check could only not be sent, try the reads anyway.
		cannotRead := r.State().Failing || ctx.Err() != nil
		if !passed && cannotRead {
			return
		}
	}
	// The device has recovered. It may have been replaced meanwhile, and all its values are old.
	if wasFailing {
		r.identify(ctx, r.Driver)
		r.schedule.retry(r.schedule.groups, r.now())
	}
	r.readDueGroups(ctx)
	if !r.State().Failing && !r.now().Before(r.Due()) {
		r.check(ctx)
	}
	if !r.State().Failing && r.now().Sub(r.currentIdentity().requestedAt) >= max(identityPeriod, r.Pace().Period) {
		r.identify(ctx, r.Driver)
	}
}

// checkGoesFirst reports whether a read of the second goroutine has failed, or programCheckDue has come.
func (r *reader) checkGoesFirst() bool {
	programCheckDue := r.reportsState() && !r.now().Before(r.programCheckDue)
	return r.concurrent.failed || programCheckDue
}

// readDueGroups reads the due groups of this goroutine, until a read fails as a whole.
func (r *reader) readDueGroups(ctx context.Context) {
	own, _ := r.splitByGoroutine()
	due := takeDue(own, r.now())
	for i, g := range due {
		// Do not read a replaced device, because its addresses may mean something else.
		if r.Replaced() != nil || !r.readGroup(ctx, g) {
			// Read the remaining groups at the next attempt, even if their period is long.
			r.schedule.retry(due[i:], r.now().Add(r.Interval()))
			break
		}
	}
}

// check checks the device, records the result, and schedules the next check. It reports whether the check has succeeded.
func (r *reader) check(ctx context.Context) bool {
	started := r.now()
	err := r.Call(r.forSupervision(ctx), noChannels, func(ctx context.Context) error { return r.checkState(ctx, r.Driver) })
	took := r.now().Sub(started)
	r.options.Measured(err, took)
	if ctx.Err() != nil {
		return false
	}
	// A successful check does not prove that tags can be read, so it counts only for a device without readable tags.
	if err != nil || len(r.schedule.groups) == 0 {
		r.recordHealth(started, err, allTags)
	}
	r.recordExchange(started, err)
	r.CheckAfter(started)
	r.concurrent.failed = false
	r.programCheckDue = r.Due()
	if err == nil && r.currentHalt().last == (driver.CheckResult{}) {
		// The device has never reported whether its program runs. Ask less often, because each ignored request blocks the line until its
		// timeout.
		r.programCheckDue = started.Add(max(r.Interval(), ignoredCheckFactor*took))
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
	// A read that the driver has served from its subscription's memory shows nothing about the connection.
	if read.err != nil || deviceResponded(read.samples) {
		r.recordExchange(read.started, read.err)
	}
	return read.err == nil
}
