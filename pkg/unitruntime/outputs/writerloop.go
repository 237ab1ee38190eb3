package outputs

import (
	"context"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// This file has the goroutine of a writer.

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
	m = new(*w.current)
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
		w.unit.assessStop(c.Now)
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
