package outputs

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
)

// This file has the writes that a device's writer makes by itself when they are due: watchdog values, the ends of pulses, and refreshes.

// do executes a task in the writer's goroutine. ctx ends with the current epoch. A queued request does not use ctx, because it may belong
// to another epoch: a Setpoint that was requested in Idle must survive START.
func (w *writer) do(ctx context.Context, m *mode, next task) {
	switch next.action {
	case serveRequest:
		w.serve(w.lifetime, next.request)
	case feedWatchdog:
		w.feed(ctx, m, next.point)
	case endPulse:
		w.endPulse(ctx, m, next.point)
	default:
		w.refresh(ctx, m, next.point)
	}
}

// feed writes the next value of a watchdog.
func (w *writer) feed(ctx context.Context, m *mode, p *point) {
	r := &request{kind: kindWatchdog, epoch: m.epoch}
	w.locked(func() {
		r.tag = p.tag
		r.value = nextValue(p.tag.Channel.DataType, p.watchdog.count)
		// A watchdog normally has the second highest priority on the line (Condition). Give it the highest (Hold) while stop steps run,
		// because their reads have that priority and would crowd it out. They run before the stop attempt begins, and in its repetitions.
		stepsRun := w.stop.attempt == nil || w.stop.attempt.repeating
		if m.goal.EndsWithSafeValues() && stepsRun {
			ctx = driver.With(ctx, driver.Options{Hold: true})
		}
	})
	started := w.now()
	result := w.write(driver.With(ctx, driver.Options{Condition: true}), r)
	w.locked(func() { p.watchdog.record(started, r.tag.Period, w.device.Tolerance().FaultTime, result) })
}

// endPulse ends a pulse: it writes 0 to the Command, or false if the declared or last read type is bool.
func (w *writer) endPulse(ctx context.Context, m *mode, p *point) {
	r := &request{kind: kindPulse, value: "0", epoch: m.epoch, forHold: true}
	w.locked(func() { r.tag = p.tag })
	if cmp.Or(r.tag.Channel.DataType, driver.TypeOf(w.options.Store.Current(r.tag.TagKey).Raw)) == driver.Bool {
		r.value = "false"
	}
	result := w.write(driver.With(ctx, driver.Options{Hold: true}), r)
	interrupted := ctx.Err() != nil || result.Superseded()
	if interrupted && result.Response != delivery.Accepted {
		// The device is not at fault, so count no failed attempt. The end of the pulse stays due.
		return
	}
	defer w.options.Changes.Notify()
	w.mu.Lock()
	defer w.mu.Unlock()
	if result.Response != delivery.Accepted {
		p.pulse.Record(w.now(), result)
		return
	}
	// Make the stop commands due again if the pulse could start equipment: a start button that was still pressed may have undone them.
	switch {
	case p.pulse.startedIn == nil:
		// The pulse could not start equipment.
	case w.service.state == awaitingStop:
		// The device is out of service, and has a stop that is separate from the Unit's.
		w.service.stop.commands.Pending = true
	case w.stop.attempt != nil:
		w.stop.attempt.markPending(w.module)
	}
	p.pulse = nil
}

// refresh writes a commanded value again, for a device that falls back to its own value without periodic writes. A refresh must only
// preserve a value that the device still has. Otherwise it could start equipment that someone has switched off.
func (w *writer) refresh(ctx context.Context, m *mode, p *point) {
	r := &request{kind: kindRefresh, epoch: m.epoch}
	var expected *commandedValue
	var compared bool
	w.locked(func() {
		if expected = p.commanded; expected != nil {
			r.tag = p.tag
			r.value = expected.value
			// Any value but the safe value can start equipment, and so needs the lease.
			r.needsLease = !p.atSafeValue()
			compared = p.compared()
		}
	})
	if expected == nil {
		return
	}
	allowed := w.checkRefresh(ctx, r, p, expected, compared)
	sentAt := w.now()
	renewed := false
	if allowed {
		renewed = w.write(ctx, r).Response == delivery.Accepted
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if renewed {
		expected.renewedAt = sentAt
	} else if ctx.Err() == nil {
		// Retry within half a period, so that there is another attempt before the device falls back.
		expected.retryAt = w.now().Add(min(delivery.RetryDelay, r.tag.RefreshPeriod/2))
	}
}

// checkRefresh reports whether the request r may refresh the commanded value. The value must be within its range. If the tag can be
// compared with readings, a new reading from the right device must also show the commanded value.
func (w *writer) checkRefresh(ctx context.Context, r *request, p *point, expected *commandedValue, compared bool) bool {
	began := w.now()
	limits, _ := w.device.KnownRange(r.tag)
	if err := r.tag.CheckRange(r.value, slices.Concat(r.tag.Limits, limits)); err != nil {
		return false
	}
	if !compared {
		return true
	}
	if err := w.device.VerifyRecent(ctx); err != nil {
		return false
	}
	// ReadNow returns no value. It delivers the reading to point.observe, whose result hasShown checks below.
	if err := w.device.ReadNow(ctx, w.device.Driver, []*config.Tag{r.tag}); err != nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return p.hasShown(expected, began)
}

// hasShown reports whether v is still the point's commanded value, a reading at or after since has shown it, and no later reading has
// differed.
func (p *point) hasShown(v *commandedValue, since time.Time) bool {
	shown := v.differences == 0 && !v.shownAt.Before(since)
	return shown && p.commanded == v
}
