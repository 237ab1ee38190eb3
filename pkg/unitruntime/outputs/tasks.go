package outputs

import (
	"cmp"
	"context"
	"slices"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
)

// This file has the writes that a device's writer makes by itself when they are due: watchdog values, the ends of pulses, and refreshes.

// task is a write that is due. request is set for the action ServeRequest.
type task struct {
	schedule.Task
	request *request
}

// nextTask returns the write that is due first, which may be in the future. The caller holds the lock.
func (w *writer) nextTask(c schedule.Inputs) task {
	var oldest schedule.Task
	if len(w.requests) > 0 {
		oldest = schedule.Task{Action: schedule.ServeRequest, At: w.requests[0].at}
	}
	next := task{Task: schedule.Due(w.points, oldest, c)}
	if next.Action == schedule.ServeRequest {
		next.request = w.requests[0]
	}
	return next
}

// do executes a task in the writer's goroutine. ctx ends with the current epoch. A queued request does not use ctx, because it may belong
// to another epoch: a Setpoint that was requested in Idle must survive START.
func (w *writer) do(ctx context.Context, m *mode, next task) {
	switch next.Action {
	case schedule.ServeRequest:
		w.serve(w.lifetime, next.request)
	case schedule.FeedWatchdog:
		w.feed(ctx, m, next.Point)
	case schedule.EndPulse:
		w.endPulse(ctx, m, next.Point)
	default:
		w.refresh(ctx, m, next.Point)
	}
}

// feed writes the next value of a watchdog.
func (w *writer) feed(ctx context.Context, m *mode, p *schedule.Point) {
	r := &request{kind: kindWatchdog, epoch: m.epoch}
	w.locked(func() {
		r.tag = p.Tag
		r.value = schedule.NextValue(p.Tag.Channel.DataType, p.Watchdog.Count)
		// A watchdog normally has the second highest priority on the line (Condition). Give it the highest (Hold) while stop steps run,
		// because their reads have that priority and would crowd it out. They run before the stop attempt begins, and in its repetitions.
		if m.goal.EndsWithSafeValues() && !w.unit.stopStatus().stepsEnded {
			ctx = driver.With(ctx, driver.Options{Hold: true})
		}
	})
	started := w.now()
	result := w.write(driver.With(ctx, driver.Options{Condition: true}), r)
	w.locked(func() { p.Watchdog.Record(started, r.tag.Period, w.device.Tolerance().FaultTime, result) })
}

// endPulse ends a pulse: it writes 0 to the Command, or false if the declared or last read type is bool.
func (w *writer) endPulse(ctx context.Context, m *mode, p *schedule.Point) {
	r := &request{kind: kindPulse, value: "0", epoch: m.epoch, forHold: true}
	w.locked(func() { r.tag = p.Tag })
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
		p.Pulse.Record(w.now(), result)
		return
	}
	// Make the stop commands due again if the pulse could start equipment: a start button that was still pressed may have undone them.
	if p.Pulse.StartedIn != nil {
		w.stop.RecordUndone()
	}
	p.Pulse = nil
}

// refresh writes a commanded value again, for a device that falls back to its own value without periodic writes. A refresh must only
// preserve a value that the device still has. Otherwise it could start equipment that someone has switched off.
func (w *writer) refresh(ctx context.Context, m *mode, p *schedule.Point) {
	r := &request{kind: kindRefresh, epoch: m.epoch}
	var expected *schedule.CommandedValue
	var compared bool
	w.locked(func() {
		if expected = p.Commanded; expected != nil {
			r.tag = p.Tag
			r.value = expected.Value
			// Any value but the safe value can start equipment, and so needs the lease.
			r.needsLease = !p.AtSafeValue()
			compared = p.Compared()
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
		expected.RenewedAt = sentAt
	} else if ctx.Err() == nil {
		// Retry within half a period, so that there is another attempt before the device falls back.
		expected.RetryAt = w.now().Add(min(delivery.RetryDelay, r.tag.RefreshPeriod/2))
	}
}

// checkRefresh reports whether the request r may refresh the commanded value. The value must be within its range. If the tag can be
// compared with readings, a new reading from the right device must also show the commanded value.
func (w *writer) checkRefresh(ctx context.Context, r *request, p *schedule.Point, expected *schedule.CommandedValue, compared bool) bool {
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
	// ReadNow returns no value. It delivers the reading to Point.Observe, whose result HasShown checks below.
	if err := w.device.ReadNow(ctx, w.device.Driver, []*config.Tag{r.tag}); err != nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return p.HasShown(expected, began)
}
