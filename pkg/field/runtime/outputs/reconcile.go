package outputs

import (
	"context"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/field/device"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/values"
)

// work has the writes and reads that are due for one device, in the declared order.
type work struct {
	writes, refreshes, reads []*config.Tag
	// observed are the outputs that were read after their last write.
	observed []*config.Tag
	// urgent is true if the reads go first on the line.
	urgent bool
	// none is true if the device has no outputs.
	none  bool
	paths paths
}

func (w *writer) dueWork(m controlMode) work {
	w.mu.Lock()
	defer w.mu.Unlock()
	var due work
	var last []*config.Tag
	for o, c := range w.compareAll(m) {
		if c.write && o.disconnects > failureThreshold {
			last = append(last, o.tag)
		} else if c.write {
			due.writes = append(due.writes, o.tag)
		}
		if c.refresh {
			due.refreshes = append(due.refreshes, o.tag)
		}
		if o.readback != nothing && o.readFailures == 0 {
			due.observed = append(due.observed, o.tag)
		}
		if c.read {
			due.reads = append(due.reads, o.tag)
			due.urgent = due.urgent || c.urgent
		}
	}
	due.writes = append(due.writes, last...)
	due.paths = w.hold.paths
	due.none = len(w.outputs) == 0
	return due
}

// reconcile does the work that is due on the first path that reaches the device. It returns the time until its next call.
func (w *writer) reconcile(ctx context.Context, d *values.Device, m controlMode) time.Duration {
	due := w.dueWork(m)
	if !m.holds() || !m.stored || due.none {
		return idleWait
	}
	if !due.paths.due(d, w.options.Clock.Now(), due) {
		return tick
	}
	started := w.options.Clock.Now()
	if len(due.writes) > 0 || due.urgent {
		defer w.options.Changes.Notify()
	}
	defer w.wake.Notify()
	defer w.recordAttempt(ctx, m)
	errs := map[route]error{}
	for _, r := range due.paths.routes(d) {
		errs[r] = w.onRoute(ctx, d, r, func(path driver.Device) error {
			return attempt{writer: w, target: target{device: d, path: path, epoch: m.epoch}, route: r, controlMode: m}.run(ctx)
		})
		if ctx.Err() != nil {
			return tick
		}
		if errs[r] == nil {
			w.recordReached(r, started)
			return tick
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.hold.epoch == m.number {
		w.hold.paths.recordFailure(d, started, w.options.Clock.Now(), errs)
	}
	return tick
}

// recordAttempt records that the hold values were tried, unless that was interrupted.
func (w *writer) recordAttempt(ctx context.Context, m controlMode) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if ctx.Err() == nil && w.hold.epoch == m.number && (m.desired.Command == "" || m.desired.Command == w.hold.command) {
		w.hold.attempted = true
	}
}

func (w *writer) recordReached(r route, started time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.hold.paths.failures > 0 {
		w.recordReconnect(w.hold.paths.triedAt)
	}
	w.hold.paths = paths{triedAt: w.options.Clock.Now(), duration: w.options.Clock.Since(started), otherWorked: r == otherRoute}
}

// attempt is one try to do the due work on one path. Its errors mean that the path does not reach the device.
type attempt struct {
	writer      *writer
	target      target
	route       route
	controlMode controlMode
}

// onRoute calls use with the path of a route.
func (w *writer) onRoute(ctx context.Context, d *values.Device, r route, use func(path driver.Device) error) error {
	switch {
	case r == usualRoute && d.Stalled():
		// Each call would leave another goroutine in the driver.
		return device.ErrStalled
	case r == usualRoute:
		return use(d.Driver)
	case !w.lock.awaitProbe(ctx, w.options.Clock):
		return ctx.Err()
	default:
		return d.OnOtherPath(use)
	}
}

// run writes, refreshes and then reads. If nothing is due, it checks the device.
func (a attempt) run(ctx context.Context) error {
	d := a.target.device
	first := driver.ForHold(ctx)
	due := a.writer.dueWork(a.controlMode)
	if len(due.writes) > 0 || d.State().Failing {
		if err := d.Verify(first, a.target.path); err != nil {
			return err
		}
	}
	if len(due.writes)+len(due.refreshes)+len(due.reads) == 0 {
		return d.CheckNow(first, a.target.path)
	}
	if len(due.writes) > 0 {
		// Find all differences first, so that they are corrected in the declared order.
		if err := a.read(first, due.observed); err != nil {
			return err
		}
		due = a.writer.dueWork(a.controlMode)
	}
	for _, t := range due.writes {
		if err := a.write(first, kindHold, t); err != nil {
			return err
		}
	}
	if err := a.refresh(first); err != nil {
		return err
	}
	due = a.writer.dueWork(a.controlMode)
	if due.urgent || d.State().Failing {
		ctx = first
	}
	return a.read(ctx, due.reads)
}

// refresh sends the refreshes that are due. It leaves the rest to the next attempt when a write or an urgent read becomes due.
func (a attempt) refresh(ctx context.Context) error {
	due := a.writer.dueWork(a.controlMode)
	for _, t := range due.refreshes {
		if err := verify(ctx, a.target.device, a.route, a.target.path); err != nil {
			return err
		}
		if err := a.write(ctx, kindRefresh, t); err != nil {
			return err
		}
		if next := a.writer.dueWork(a.controlMode); len(next.writes) > 0 || next.urgent {
			break
		}
	}
	return nil
}

// write writes one hold value.
func (a attempt) write(ctx context.Context, kind string, t *config.Tag) error {
	// The reader may have found another device during the previous write.
	if err := a.target.device.Exchanged(); err != nil {
		return err
	}
	answering := !a.target.device.State().Failing
	result := a.writer.write(ctx, a.target, kind, t, *t.HoldValue)
	if result.superseded() {
		return ctx.Err()
	}
	ended := a.writer.options.Clock.Now()
	if result.response == notSent {
		return result.err
	}
	if result.response == unanswered {
		// Go on with the next output if the device ignores only this one.
		if a.target.device.CheckNow(ctx, a.target.path) != nil {
			if answering {
				a.record([]*config.Tag{t}, func(o *output) { o.disconnects++ })
			}
			return result.err
		}
		if err := a.target.device.Verify(ctx, a.target.path); err != nil {
			return err
		}
	}
	a.record([]*config.Tag{t}, func(o *output) {
		if kind == kindRefresh {
			o.recordRefresh(ended, result.response)
			return
		}
		if o.silences == 0 || result.response != unanswered {
			a.writer.options.Log.Info("Hold value written", "tag", t.Path(), "value", *t.HoldValue, "outcome", result.outcome())
		}
		o.recordWrite(ended, result.response, result.problem())
	})
	return nil
}

// read reads outputs. The store passes their readings to the writer.
func (a attempt) read(ctx context.Context, tags []*config.Tag) error {
	if len(tags) == 0 {
		return nil
	}
	started := a.writer.options.Clock.Now()
	err := a.target.device.ReadNow(ctx, a.target.path, tags)
	if err != nil && a.target.device.CheckNow(driver.ForHold(ctx), a.target.path) != nil {
		return err
	}
	a.record(tags, func(o *output) {
		switch {
		case !o.askedAt.Before(started):
		case driver.IsForHold(ctx):
			o.recordReading(started, nothing, "")
		default:
			// The line may only be busy. The read becomes urgent before the last one expires.
			o.askedAt = started
		}
	})
	return nil
}

// record changes the outputs of tags, unless the hold or the tag has changed meanwhile.
func (a attempt) record(tags []*config.Tag, change func(*output)) {
	w := a.writer
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, t := range tags {
		if o := w.byKey[t.TagKey]; o != nil && o.tag.SameHold(t) && w.hold.epoch == a.controlMode.number {
			change(o)
		}
	}
}
