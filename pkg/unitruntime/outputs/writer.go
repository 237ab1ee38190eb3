package outputs

import (
	"context"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/debt"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// A write of a run, such as "pump on", must never arrive after the "pump off" that ends the run. And an unresponsive device must not delay
// the others. So each device has one writer, which sends one write at a time. This file has the writer's loop, and keeps the writer's
// knowledge up to date after reconnects.

// writer does all writes to one device, in its own goroutine. apply gives it a config, and start starts the goroutine. If an edit replaces
// the connection, the sequence is finish, apply and start, so the writer keeps its history. At shutdown, it is finish and close.
type writer struct {
	*Outputs
	// module is the name of the IOModule.
	module string
	// woken notifies the goroutine of a request.
	woken chan struct{}
	// lifetime is the context of the goroutine.
	lifetime context.Context
	// end cancels the goroutine and waits for it. end is nil while no goroutine runs.
	end func()
	// device is nil if the IOModule cannot be used, and unusable is the cause. They change only while the goroutine does not run.
	device   *values.Device
	unusable error

	// points has all written tags of the device. The Outputs come first, in the declared order.
	points []*schedule.Point
	// outputs is the number of Outputs, so points[:outputs] are the tags with a safe value.
	outputs int
	byKey   map[runtimeapi.TagKey]*schedule.Point
	// requests are the steps and users' values that wait for the goroutine, the oldest first.
	requests []*request
	// sending is the write that the driver has, or nil. It stays while a driver hangs, so that no later write overtakes it.
	sending *request
	// commandedAt is the end of the last write of a Command tag. The device needs a moment to show its effect.
	commandedAt time.Time
	hold        deviceHold
	// service is whether a user has taken the device out of service, and whether the device must still be stopped.
	service service
	// pausedSince is since when the device's watchdogs have got no values during a stop. It is zero if there is no such pause.
	pausedSince time.Time
}

// deviceHold is the state of one device during one stop attempt.
type deviceHold struct {
	// reconnected is the time of the last reconnect that catchUp has handled. resumed is the same for a halted program that runs again.
	// They make catchUp react to each event only once.
	reconnected, resumed time.Time
	// paths has the results of the attempts to reach the device, directly or through its probe.
	paths paths
	// generation counts the calls of beginHold, so that the late result of an earlier write can be ignored.
	generation int
}

// start starts the goroutine, unless it runs or has no device.
func (w *writer) start() {
	if w.end != nil || w.device == nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	w.lifetime = ctx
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

// run does the tasks and the work for safe values as they become due, until ctx ends.
func (w *writer) run(ctx context.Context) {
	changed, unsubscribe := w.modes.Subscribe()
	defer unsubscribe()
	didTask := false
	for ctx.Err() == nil {
		didTask = w.takeTurn(ctx, didTask)
		if didTask {
			continue
		}
		// Sleep, so that the device has time to show the values, and other devices can use the line.
		timer := w.options.Clock.NewTimer(w.sleepDuration())
		select {
		case <-ctx.Done():
		case <-changed:
		case <-w.woken:
		case <-timer.C():
		}
		timer.Stop()
	}
}

// takeTurn does one task, or the work for safe values, or nothing if neither is due. afterTask is true if the previous turn was a task.
func (w *writer) takeTurn(ctx context.Context, afterTask bool) (didTask bool) {
	m, next, work := w.dueNow()
	// Cancel the write if the Unit's activity changes meanwhile, for example from running to holding.
	ctx, cancel := m.bind(ctx)
	defer cancel()
	if next.GoesBefore(work, afterTask) {
		w.do(ctx, m, next)
		return true
	}
	if work != nil {
		w.enforce(ctx, m)
	}
	return false
}

// dueNow returns a copy of the mode and what is due now. The task has schedule.NoAction if no task is due. work is nil if no work for safe
// values is due, or while the mode is still being saved to the state file.
func (w *writer) dueNow() (m *mode, next task, work *schedule.HoldWork) {
	w.mu.Lock()
	defer w.mu.Unlock()
	m = new(w.current)
	c := w.catchUp()
	if m.stored {
		work = w.nextHoldWork(c)
	}
	if earliest := w.nextTask(c); !earliest.At.After(c.Now) {
		next = earliest
	}
	if next.Action == schedule.FeedWatchdog && !w.pausedSince.IsZero() {
		// The watchdog is about to resume after a pause, which may restart the equipment. assessStop notices the end of the pause, and from
		// then on treats a restart as a failed stop. So it must run before the write.
		w.assessStop(c.Now)
	}
	return m, next, work
}

// nextHoldWork returns the work for safe values that is due now, or nil. The caller holds the lock.
func (w *writer) nextHoldWork(c schedule.Inputs) *schedule.HoldWork {
	if !c.EnforcesAny() || w.outputs == 0 {
		return nil
	}
	work := schedule.DueHoldWork(w.points, c)
	if !w.hold.paths.due(w.device, c.Now, work) {
		return nil
	}
	if w.hold.paths.failures != 0 {
		// The first safe values lose their priority after a failed attempt, so that their retries do not block all tasks.
		work.First = false
	}
	return &work
}

// sleepDuration returns how long the goroutine may sleep: until the next task, but at most one tick if it has safe values, refreshes,
// watchdogs or an open pulse. These writes can become due through a reading or a reconnect, which do not wake the goroutine.
func (w *writer) sleepDuration() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := w.catchUp()
	next := w.nextTask(c)
	timed := func(p *schedule.Point) bool {
		periodic := p.Tag.RefreshPeriod > 0 || p.Tag.Role == v1alpha1.TagRoleWatchdog
		return periodic || p.Pulse != nil
	}
	limit := idleWait
	if c.EnforcesAny() && c.Link != schedule.LinkDown && !w.onlyPolls(c) {
		// Retries, refreshes and extra reads count whole ticks from their last attempt.
		limit = tick
	} else if c.EnforcesAny() || slices.ContainsFunc(w.points, timed) {
		// Wake at the same moment as the other loops, which saves CPU.
		limit = wakeup.UntilTick(w.now(), tick)
	}
	if next.Action == schedule.NoAction {
		return limit
	}
	return min(limit, max(next.At.Sub(w.now()), 0))
}

// onlyPolls reports whether the device needs only its regular polls, because they show all safe values. The caller holds the lock.
func (w *writer) onlyPolls(c schedule.Inputs) bool {
	needsMore := func(p *schedule.Point) bool {
		confirmedByPolls := p.Tag.Period <= safevalue.ReadPeriod && p.Hold.IsSteady(c.Now)
		return p.Pulse != nil || p.Tag.RefreshPeriod > 0 || (c.Enforces(p) && !confirmedByPolls)
	}
	pollsWork := w.hold.paths.failures == 0 && !w.device.State().Failing && !w.device.ProbeAway()
	return pollsWork && !slices.ContainsFunc(w.points, needsMore)
}

// catchUp updates the points with what has happened to the device since the last call: a reconnect, a restart of its program, a hardware
// replacement, or a gap in the refreshes. It returns the snapshot from which the next write is decided. The caller holds the lock.
func (w *writer) catchUp() schedule.Inputs {
	if d := w.device; d != nil {
		// Write all safe values again, because a restarted program or replaced hardware may not have them.
		if resumed := d.ResumedAt(); resumed.After(w.hold.resumed) || d.Replaced() != nil {
			w.hold.resumed = resumed
			w.forgetHold()
		}
		w.recordReconnect(d.RecoveredFrom())
	}
	c := w.writeInputs()
	for _, p := range w.points {
		if p.Pulse != nil {
			recordRecovery(&p.Pulse.Tracker, w.device)
		}
		if c.Service == schedule.Released && p.Hold.Response == delivery.NotSent {
			// The device is out of service, and gets no safe values, but the readings of its Outputs must still be recorded. p.Hold ignores
			// all readings before the first write, so record the safe value as written.
			p.Hold.RecordWrite(c.Now, delivery.Accepted, delivery.Problem{})
		}
		p.LoseIfInterrupted(&c)
	}
	return c
}

// pointOf returns the point of a tag, or nil if an edit has removed the tag or changed what it writes. The caller holds the lock.
func (w *writer) pointOf(t *config.Tag) *schedule.Point {
	if p := w.byKey[t.TagKey]; p != nil && p.Tag.SameHold(t) {
		return p
	}
	return nil
}

// beginHold begins a generation: all safe values and the ends of all open pulses are due again. The caller holds the lock.
func (w *writer) beginHold() {
	w.hold = deviceHold{resumed: w.hold.resumed, generation: w.hold.generation + 1}
	w.forgetHold()
	switch w.service.state {
	case schedule.Released:
		// The device is out of service, and people may be working on it.
		return
	case schedule.AwaitingStop:
		// The device has missed a stop. Its separate stop begins again too.
		w.service.stop.Commands = delivery.Tracker{Pending: true, Needed: true}
		w.service.stop.Probation = debt.Probation{}
	case schedule.InService:
		// If the device leaves service from now on, it must first be stopped.
		w.service = service{debt: max(w.service.debt, debt.Stop)}
	}
	for _, p := range w.points {
		if p.IsOutput() {
			// Drop the value of the run. Mark the Output as written, because inheritWrites would otherwise restore that value from the
			// server's list of the last written values.
			p.Commanded = nil
			p.Written = true
		}
		// If attempts to end a pulse have failed, try again at once and allow all retries.
		if p.Pulse != nil && !p.Pulse.Pending {
			p.Pulse.Tracker = delivery.Tracker{Pending: true, Needed: true}
		}
	}
}

// forgetHold erases the writes and readings of all safe values, which makes their first write due again.
func (w *writer) forgetHold() {
	for _, p := range w.points[:w.outputs] {
		p.Hold = schedule.HeldOutput{}
	}
}

// recordReconnect records at each Output that the device responds again, and may have restarted. failedAt is the end of the failure. The
// caller holds the lock.
func (w *writer) recordReconnect(failedAt time.Time) {
	if failedAt.After(w.hold.reconnected) {
		w.hold.reconnected = failedAt
		for _, p := range w.points[:w.outputs] {
			p.Hold.RecordReconnect(failedAt, p.WriteOnce())
		}
	}
}
