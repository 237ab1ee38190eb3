package outputs

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/field/device"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/values"
)

// work has the writes and reads that are due for one device. Writes and reads are in the declared order.
type work struct {
	writes, refreshes, reads []*config.Tag
	// lastWrites and lastRefreshes are those of outputs that have repeatedly disconnected the device. They end an attempt.
	lastWrites, lastRefreshes []*config.Tag
	// observed are the outputs that were read after their last write.
	observed []*config.Tag
	// urgent is true if the reads go first on the line.
	urgent bool
	// none is true if the device has no outputs.
	none  bool
	paths paths
}

func (w work) hasWrites() bool { return len(w.writes)+len(w.lastWrites) > 0 }

func (w work) hasRefreshes() bool { return len(w.refreshes)+len(w.lastRefreshes) > 0 }

func (w *writer) dueWork(m controlMode) work {
	w.mu.Lock()
	defer w.mu.Unlock()
	var due work
	var refreshes []*output
	for o, c := range w.compareAll(m) {
		if c.write && o.goesLast() {
			due.lastWrites = append(due.lastWrites, o.tag)
		} else if c.write {
			due.writes = append(due.writes, o.tag)
		}
		if c.refresh {
			refreshes = append(refreshes, o)
		}
		if o.readback != nothing && o.readFailures == 0 {
			due.observed = append(due.observed, o.tag)
		}
		if c.read {
			due.reads = append(due.reads, o.tag)
			due.urgent = due.urgent || c.urgent
		}
	}
	// An attempt may end after any refresh, so the one that has waited longest goes first.
	slices.SortStableFunc(refreshes, func(a, b *output) int {
		return cmp.Or(cmp.Compare(a.disconnects, b.disconnects), a.refreshedAt.Compare(b.refreshedAt))
	})
	for _, o := range refreshes {
		if o.goesLast() {
			due.lastRefreshes = append(due.lastRefreshes, o.tag)
		} else {
			due.refreshes = append(due.refreshes, o.tag)
		}
	}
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
	if due.hasWrites() || due.urgent {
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
	if due.hasWrites() || d.State().Failing {
		if err := d.Verify(first, a.target.path); err != nil {
			return err
		}
	}
	if !due.hasWrites() && !due.hasRefreshes() && len(due.reads) == 0 {
		return d.CheckNow(first, a.target.path)
	}
	if due.hasWrites() {
		// Find all differences first, so that they are corrected in the declared order.
		if err := a.read(driver.WithoutWaiting(first), due.observed); err != nil {
			return err
		}
		due = a.writer.dueWork(a.controlMode)
	}
	if err := a.writeAll(first, due.writes); err != nil {
		return err
	}
	if err := a.refresh(first, a.writer.dueWork(a.controlMode).refreshes); err != nil {
		return err
	}
	if err := a.writeAll(first, due.lastWrites); err != nil {
		return err
	}
	if err := a.refresh(first, a.writer.dueWork(a.controlMode).lastRefreshes); err != nil {
		return err
	}
	due = a.writer.dueWork(a.controlMode)
	if due.urgent || d.State().Failing {
		ctx = first
	}
	if a.route == usualRoute {
		// The path stays open, so a later attempt gets the values of a new subscription. Writes may become due meanwhile.
		ctx = driver.WithoutWaiting(ctx)
	}
	return a.read(ctx, due.reads)
}

// writeAll writes the hold values of tags.
func (a attempt) writeAll(ctx context.Context, tags []*config.Tag) error {
	for _, t := range tags {
		if err := a.write(ctx, kindHold, t); err != nil {
			return err
		}
	}
	return nil
}

// refresh refreshes the hold values of tags. It leaves the rest to the next attempt when a write or an urgent read becomes due.
func (a attempt) refresh(ctx context.Context, tags []*config.Tag) error {
	for _, t := range tags {
		if err := verify(ctx, a.target.device, a.route, a.target.path); err != nil {
			return err
		}
		if err := a.write(ctx, kindRefresh, t); err != nil {
			return err
		}
		next := a.writer.dueWork(a.controlMode)
		// An attempt with an output that disconnects the device may never get to its reads.
		readsNext := next.urgent && len(next.lastWrites)+len(next.lastRefreshes) == 0
		if len(next.writes) > 0 || readsNext {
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
	postponed := errors.Is(err, driver.ErrPending) && driver.IsWithoutWaiting(ctx)
	if err != nil && !postponed && a.target.device.CheckNow(driver.ForHold(ctx), a.target.path) != nil {
		return err
	}
	a.record(tags, func(o *output) {
		switch {
		case !o.askedAt.Before(started):
		case driver.IsForHold(ctx) && !postponed:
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
