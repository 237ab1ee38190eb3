package outputs

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/conditions"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// After a stop, sensors must confirm that the equipment is at standstill. Their readings are the feedback for safeWhen. The regular polling
// may be too slow for that, or its connection may be broken. So this file makes extra reads during a stop.

// feedbackRead is the last extra read at one device. ended is zero while the read is running.
type feedbackRead struct {
	began, ended time.Time
	failed       bool
}

// due reports whether to read a condition's tag again. readAt is the time of its last reading from any source. readAfter is the time from
// which a reading can show the effect of the last stop command.
func (r feedbackRead) due(d *values.Device, readAt, readAfter, now time.Time) bool {
	// Read no faster than the device's line allows, and pause at least as long as the last read took, so that others can use the line.
	pause := max(conditions.FeedbackPeriod, d.Pace().Period, r.ended.Sub(r.began))
	switch {
	case r.ended.Before(r.began):
		// The last read is still running.
		return false
	case r.failed && isLost(d):
		// The device is disconnected. Retry rarely, because each attempt blocks the line until it times out.
		return now.Sub(r.ended) >= delivery.LostRetry
	case readAt.Before(readAfter) && r.began.Before(readAfter):
		// The values are too old to show the effect of the stop. Read as soon as a reading counts.
		return !now.Before(readAfter)
	default:
		// Wait one tick longer than the pause, so that the regular poll of the tag can make this extra read unnecessary.
		return now.Sub(readAt) > pause+tick && now.Sub(r.ended) >= pause
	}
}

// followFeedback makes the extra reads until ctx ends. They are needed while the Unit is stopped, and while a single device has a pending
// stop. Each device has its own goroutine, so that an unresponsive device delays no other.
func (o *Outputs) followFeedback(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	// last has the last read of each device. o.mu guards it.
	last := map[*values.Device]feedbackRead{}
	changed, cancel := o.modes.Subscribe()
	defer cancel()
	for ctx.Err() == nil {
		m, tags := o.dueFeedback(last)
		for d, list := range tags {
			running.Go(func() {
				during, end := m.bind(ctx)
				defer end()
				// The argument true lets the read fall back to the device's second connection. A canceled read is no failure of the device.
				failed := !readNow(during, d, list, true) && during.Err() == nil
				o.locked(func() { last[d] = feedbackRead{began: last[d].began, ended: o.now(), failed: failed} })
			})
		}
		wait := idleWait
		if len(m.config.Logic.SafeWhen) > 0 && (m.holds() || o.hasPendingStop()) {
			wait = tick
		}
		wakeup.Wait(ctx, o.options.Clock, wait, changed)
	}
}

// dueFeedback returns the mode and the reads that are due, and records in last that they begin.
func (o *Outputs) dueFeedback(last map[*values.Device]feedbackRead) (*mode, map[*values.Device][]*config.Tag) {
	o.mu.Lock()
	defer o.mu.Unlock()
	m := new(o.current)
	var readAfter time.Time
	switch {
	case !m.IsActive():
		return m, nil
	case o.stop.attempt != nil:
		// The Unit has finished its stop sequence, and its standstill is being supervised.
		readAfter = o.stop.attempt.ReadAfter()
	case !m.canDeliverPendingStop():
		// Neither the Unit nor a single reachable device is being stopped.
		return m, nil
	}
	now := o.now()
	// Forget the devices that a new config has removed or replaced.
	maps.DeleteFunc(last, func(d *values.Device, _ feedbackRead) bool { return m.devices[d.Module().Name] != d })
	var keys []runtimeapi.TagKey
	for _, f := range o.options.Conditions.Feedback() {
		if f.Device != nil && last[f.Device].due(f.Device, f.ReadAt, readAfter, now) {
			keys = append(keys, f.Tag)
		}
	}
	tags := m.byDevice(keys)
	for d := range tags {
		last[d] = feedbackRead{began: now}
	}
	return m, tags
}

// hasPendingStop reports whether any device has a pending stop.
func (o *Outputs) hasPendingStop() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.ContainsFunc(o.current.sortedWriters, func(w *writer) bool { return w.stop.State() == schedule.AwaitingStop })
}

// canDeliverPendingStop reports whether a device that has a pending stop can be reached. The caller holds the lock.
func (m *mode) canDeliverPendingStop() bool {
	deliverable := func(w *writer) bool { return w.stop.State() == schedule.AwaitingStop && !isLost(w.device) }
	return slices.ContainsFunc(m.sortedWriters, deliverable)
}
