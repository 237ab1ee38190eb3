package outputs

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// readPeriod is the time between two reads of an output while the Unit holds, if its line has time for that.
const readPeriod = time.Second

// writer does all writes to one device, in its own goroutine. It outlives the device's connections.
//
// It has two kinds of work. While the Unit holds, it enforces the hold values, which are the safe values of the Outputs. Every other write
// is a task: a user's value, a step, the end of a pulse, a watchdog value or a refresh.
type writer struct {
	*Outputs
	// module is the name of the IOModule.
	module string
	// woken notifies the goroutine of a request.
	woken chan struct{}
	// running is the context of the goroutine. end cancels it and waits. end is nil while the goroutine does not run.
	running context.Context
	end     func()
	// device is nil if the IOModule cannot be used, and unusable is the cause. They change only while the goroutine does not run.
	device   *values.Device
	unusable error

	// points begins with the Outputs in the declared order. outputs is their number.
	points  []*point
	outputs int
	byKey   map[runtimeapi.TagKey]*point
	// requests wait for the goroutine, the oldest first.
	requests []*request
	// sending is the write that the driver has, or nil. It stays while a driver hangs, so that no later write overtakes it.
	sending     *request
	commandedAt time.Time
	hold        deviceHold
	service     service
	// pausedSince is zero unless the Unit holds, and the watchdogs of the device get no values.
	pausedSince time.Time
}

// deviceHold is the state of one device during one round of a hold.
type deviceHold struct {
	// reconnected is the end of the last failure of the device that the outputs have recorded, and resumed that of its last halt.
	reconnected, resumed time.Time
	paths                paths
	// round increases with each round.
	round int
}

// apply sets the tags of a new config. held are those with a hold value, in the declared order. The caller holds the lock.
func (w *writer) apply(set *values.Set, module string, held, all []*config.Tag) {
	d := set.Devices[module]
	edit := editOf(w.device, d)
	if edit == otherDevice {
		w.hold.paths = paths{}
	}
	// Assign only a changed device. Otherwise the goroutine still runs and reads the field without the lock, which would be a data race.
	if d != w.device {
		w.device = d
	}
	w.unusable = set.Errors[module]
	previous := w.byKey
	w.points = nil
	w.outputs = len(held)
	w.byKey = make(map[runtimeapi.TagKey]*point, len(all))
	for _, t := range slices.Concat(held, config.Filter(all, func(t *config.Tag) bool { return t.HoldValue == nil })) {
		p := previous[t.TagKey]
		if p == nil || p.tag.Role != t.Role {
			p = &point{tag: t}
		}
		p.edit(t, edit, w.now())
		p.watchdog.due = time.Time{}
		w.points = append(w.points, p)
		w.byKey[t.TagKey] = p
	}
}

// deviceEdit is what a new config changes at a device.
type deviceEdit uint8

const (
	sameWrites deviceEdit = iota
	// otherWrites: the same device is written with other settings.
	otherWrites
	otherDevice
)

// editOf compares two versions of a device. Both may be nil.
func editOf(before, after *values.Device) deviceEdit {
	switch {
	case !after.SameSource(before):
		return otherDevice
	case !after.Module().SameWrites(*before.Module()):
		return otherWrites
	default:
		return sameWrites
	}
}

// edit sets a new version of the tag, and forgets what no longer applies.
func (p *point) edit(t *config.Tag, device deviceEdit, now time.Time) {
	sameTag := p.tag.SameHold(t) && p.tag.Access == t.Access
	moved := !sameTag || device == otherDevice
	responseOutdated := device == otherWrites && p.hold.dependsOnRequest()
	if moved || responseOutdated {
		p.hold = heldOutput{}
		p.evidence = evidence{}
	}
	sameRequest := sameTag && device == sameWrites
	refreshGoesOn := sameRequest && p.tag.RefreshPeriod > 0
	p.tag = t
	// The tag is not read back, so it is unknown whether the edited target has the value. A refresh could start equipment.
	if p.blind() && !refreshGoesOn {
		p.lose(causeEdit, now)
	}
}

// start starts the goroutine, unless it runs or has no device.
func (w *writer) start() {
	if w.end != nil || w.device == nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	w.running = ctx
	w.end = func() {
		cancel()
		<-ended
	}
	go func() {
		defer close(ended)
		w.run(ctx)
	}()
}

// finish ends the goroutine.
func (w *writer) finish() {
	if w.end != nil {
		w.end()
		w.end = nil
	}
}

// close records that the device is closed. The caller holds the lock.
func (w *writer) close() {
	w.device = nil
	w.unusable = driver.ConfigurationError("the runtime has closed the device")
}

// run does what is due until ctx ends. The first hold values of a round go before all other writes except the end of a pulse.
// Afterwards they take turns: on a slow line, a watchdog or a refresh is always due.
func (w *writer) run(ctx context.Context) {
	changed, unsubscribe := w.modes.Subscribe()
	defer unsubscribe()
	for didTask := false; ctx.Err() == nil; {
		m, next, work := w.next()
		during, end := m.bind(ctx)
		didTask = next.goesBefore(work, didTask)
		if didTask {
			w.do(during, m, next)
		} else if work != nil {
			w.enforce(during, m)
		}
		end()
		if didTask {
			continue
		}
		// Pause, so that the device has time to show the values, and other devices can use the line.
		timer := w.options.Clock.NewTimer(w.pause())
		select {
		case <-ctx.Done():
		case <-changed:
		case <-w.woken:
		case <-timer.C():
		}
		timer.Stop()
	}
}

// goesBefore reports whether a task goes before the work for hold values, which may be nil. afterTask is true if the last write was a task.
func (t task) goesBefore(work *holdWork, afterTask bool) bool {
	switch {
	case t.action == noAction:
		return false
	case t.action == endPulse || work == nil:
		return true
	default:
		return !work.first && !afterTask
	}
}

// next returns the mode, the write that is due now, and the work for hold values if an attempt is due.
func (w *writer) next() (m *mode, next task, work *holdWork) {
	w.mu.Lock()
	defer w.mu.Unlock()
	m = new(w.current)
	c := w.catchUp()
	hasWork := c.enforcesAny() && w.outputs > 0
	if hasWork && m.stored {
		if all := dueHoldWork(w.points, c); w.hold.paths.due(w.device, c.now, all) {
			// The first hold values lose their priority after a failed attempt, so that their retries do not block all tasks.
			all.first = all.first && w.hold.paths.failures == 0
			work = &all
		}
	}
	if first := due(w.points, w.requests, c); !first.at.After(c.now) {
		next = first
	}
	if next.action == feedWatchdog && !w.pausedSince.IsZero() {
		// The watchdog resumes after a pause, which may restart the equipment. Let assessStop begin to watch for that (the probation)
		// first.
		w.assessStop(c.now)
	}
	return m, next, work
}

// pause returns the time until the next write. It is at most a tick if the state of the device can make one due.
func (w *writer) pause() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := w.catchUp()
	next := due(w.points, w.requests, c)
	timed := func(p *point) bool {
		periodic := p.tag.RefreshPeriod > 0 || p.tag.Role == v1alpha1.TagRoleWatchdog
		return periodic || p.pulse != nil
	}
	limit := idleWait
	if c.enforcesAny() {
		limit = tick
	} else if slices.ContainsFunc(w.points, timed) {
		limit = wakeup.UntilTick(w.now(), tick)
	}
	if next.action == noAction {
		return limit
	}
	return min(limit, max(next.at.Sub(w.now()), 0))
}

// catchUp records that the device has reconnected, runs again, was exchanged, or may have fallen back. It returns the present
// circumstances. The caller holds the lock.
func (w *writer) catchUp() circumstances {
	if d := w.device; d != nil {
		// Write all hold values again, because a restarted program or another device may not have them.
		if resumed := d.ResumedAt(); resumed.After(w.hold.resumed) || d.Exchanged() != nil {
			w.hold.resumed = resumed
			w.forgetHold()
		}
		w.recordReconnect(d.RecoveredFrom())
	}
	c := w.circumstances()
	for _, p := range w.points {
		if p.pulse != nil {
			p.pulse.recordRecovery(w.device)
		}
		if c.service == released && p.hold.response == notSent {
			// A released device gets no hold values. Record one as written, so that no write is due and readings count from now on.
			p.hold.recordWrite(c.now, accepted, outputProblem{})
		}
		if p.blind() && goalOfTag(p, c) == keepLevel {
			p.loseIfInterrupted(&c)
		}
	}
	return c
}

// loseIfInterrupted gives up the value of a tag that is refreshed but not read back, if the device may have fallen back to its own value.
// That ends the refreshes, which could otherwise restart equipment that has stopped unnoticed.
func (p *point) loseIfInterrupted(c *circumstances) {
	if interruption := cmp.Or(c.lost, c.halted); c.link == linkDown || interruption != (outputProblem{}) {
		p.lose(cmp.Or(interruption.message, "the device was lost"), c.now)
	} else if c.now.Sub(p.level.renewedAt) > lapsePeriods*p.tag.RefreshPeriod {
		p.lose(lapseCause(p.tag.RefreshPeriod), c.now)
	}
}

// pointOf returns the point of a tag, or nil if an edit has removed the tag or changed what it writes. The caller holds the lock.
func (w *writer) pointOf(t *config.Tag) *point {
	if p := w.byKey[t.TagKey]; p != nil && p.tag.SameHold(t) {
		return p
	}
	return nil
}

// beginHold makes all hold values and the ends of all pulses due. The caller holds the lock.
func (w *writer) beginHold() {
	w.hold = deviceHold{resumed: w.hold.resumed, round: w.hold.round + 1}
	w.forgetHold()
	switch w.service.state {
	case released:
		return
	case stopOwed:
		w.service.owed.commands = delivery{owed: true, needed: true}
		w.service.owed.probation = probation{}
	case inService:
		w.service = service{unstopped: true}
	}
	for _, p := range w.points {
		if p.isOutput() {
			// Drop the value of the run. Mark the Output as written, so that this value is not taken from the server's list again.
			p.level = nil
			p.written = true
		}
		if p.pulse != nil && !p.pulse.owed {
			p.pulse.delivery = delivery{owed: true, needed: true}
		}
	}
}

func (w *writer) forgetHold() {
	for _, p := range w.points[:w.outputs] {
		p.hold = heldOutput{}
	}
}

// recordReconnect records that the device answers after a failure that ended at a time. The caller holds the lock.
func (w *writer) recordReconnect(failedAt time.Time) {
	if failedAt.After(w.hold.reconnected) {
		w.hold.reconnected = failedAt
		for _, p := range w.points[:w.outputs] {
			p.hold.recordReconnect(failedAt, p.writeOnce())
		}
	}
}

// observe records readings. The caller holds the lock.
func (w *writer) observe(readings []values.Reading) {
	goals := w.goals()
	inRun := w.current.supervisesOutputs()
	for _, r := range readings {
		p := w.byKey[r.Tag.TagKey]
		if p == nil || !p.tag.SameOutput(r.Tag) {
			continue
		}
		if goals.enforces(p) {
			w.observeHoldValue(p, r)
		}
		// Ignore readings during a write, because they may show the old or the new value.
		if r.Good && !w.isWriting(p) {
			p.observe(r, inRun || !p.isOutput())
		}
		// If this very reading has shown the value to be lost, wake the supervision, which may have to hold the Unit.
		if p.level != nil && p.level.lostAt.Equal(r.At) {
			w.options.Conditions.Changes.Notify()
			w.options.Changes.Notify()
		}
	}
}

// isWriting reports whether a new value is on its way to a tag.
func (w *writer) isWriting(p *point) bool {
	if w.sending == nil {
		return false
	}
	return w.sending.tag.TagKey == p.tag.TagKey && w.sending.kind != kindRefresh
}

func (w *writer) observeHoldValue(p *point, r values.Reading) {
	switch {
	case r.Raw == nil:
		p.hold.recordReading(r.At, nothing, "")
	case p.tag.IsHoldValue(r.Raw):
		p.hold.recordReading(r.At, holdValue, "")
		p.evidence = evidence{wasSafe: true}
	default:
		difference := describeDifference(p.tag, *p.tag.HoldValue, r.Raw)
		p.hold.recordReading(r.At, otherValue, difference)
		w.recordContradiction(p, r, difference)
	}
}

// recordContradiction records a reading that differs from the hold value, if it counts against the stop.
func (w *writer) recordContradiction(p *point, r values.Reading, difference string) {
	first := p.evidence.contradiction == nil
	afterWrite := p.hold.answered() && !r.At.Before(p.hold.wroteAt)
	switch {
	case !r.Good || p.writeOnce():
		return
	case w.device == nil:
		return
	case r.At.Before(p.hold.readAt):
		return
	case p.evidence == evidence{} && !afterWrite:
		// Ignore a reading from before the hold value was written, because it may still show the value of the run.
		return
	}
	p.evidence.contradiction = &contradiction{
		tag: p.tag.TagKey, message: p.tag.Path() + " does not keep its hold value: " + difference, readAt: r.At,
		delivered: true, neverSafe: !p.evidence.wasSafe,
	}
	if first && p.evidence.wasSafe {
		p.evidence.leftAt = r.At
		// Wake the supervision now, because a write may correct the Output before the next tick.
		w.options.Conditions.Changes.Notify()
	}
}
