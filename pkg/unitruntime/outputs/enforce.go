package outputs

import (
	"context"
	"errors"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
)

// While a Unit holds, each Output must get and keep its safe value. Package schedule decides which writes, refreshes and reads that takes.
// This file sends them to one device.
//
// It distinguishes two kinds of failure. If the device refuses or ignores a single Output, that is recorded for the Output, and the work
// goes on. If the device does not respond at all, the methods of pathAttempt return an error, and enforce tries the next path.

// withPriority returns a context whose requests go before the other requests on the same line.
func withPriority(ctx context.Context) context.Context {
	return driver.With(ctx, driver.Options{Hold: true})
}

// maxDelay is how long other writes wait for the safe values of their device.
const maxDelay = 500 * time.Millisecond

// pathAttempt is one try to do the due work on one path.
type pathAttempt struct {
	*writer
	mode *mode
	// generation is deviceHold.generation when the attempt began. Results from an earlier generation are dropped.
	generation int
	// route is whether path is the device's usual connection or the fallback.
	route route
	path  driver.Device
}

// enforce does the work for safe values on the first path that reaches the device.
func (w *writer) enforce(ctx context.Context, m *mode) {
	started := w.now()
	a := pathAttempt{writer: w, mode: m}
	var routes []route
	w.locked(func() {
		a.generation = w.hold.generation
		routes = w.hold.paths.routes(w.device)
	})
	// Writes and urgent reads can change the reported state, so announce their end. Routine reads and refreshes need no announcement.
	if work := a.work(); work.HasWrites() || work.Urgent {
		defer w.options.Changes.Notify()
	}
	errs := map[route]error{}
	for _, r := range routes {
		a.route = r
		errs[a.route] = w.onRoute(a.route, func(path driver.Device) error {
			a.path = path
			return a.run(ctx)
		})
		if errs[a.route] == nil || ctx.Err() != nil {
			break
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if ctx.Err() != nil || w.hold.generation != a.generation {
		return
	}
	// a.route is the last route that was tried. If it has failed, all have.
	if errs[a.route] != nil {
		w.hold.paths.recordFailure(w.device, started, w.now(), errs)
		return
	}
	// The device responds again after failed attempts. It may have restarted meanwhile, and lost its safe values.
	if w.hold.paths.failures > 0 {
		w.recordReconnect(w.hold.paths.triedAt)
	}
	w.hold.paths = paths{triedAt: w.now(), duration: w.now().Sub(started), otherRouteWorked: a.route == otherRoute}
}

// work applies recent events of the device, such as a reconnect, to its points (catchUp), and returns what is due then.
func (a pathAttempt) work() schedule.HoldWork {
	a.mu.Lock()
	defer a.mu.Unlock()
	return schedule.DueHoldWork(a.points, a.catchUp())
}

// run writes, refreshes and then reads. If nothing is due, it only checks that the device responds. It calls work again after each stage,
// because each write or reading changes what is due.
func (a pathAttempt) run(ctx context.Context) error {
	d := a.device
	work := a.work()
	// Check the identity first, because the same addresses may mean something else at a replaced device.
	if work.HasWrites() || d.State().Failing {
		if err := d.Verify(withPriority(ctx), a.path); err != nil {
			return err
		}
	}
	if !work.Sends() && len(work.Reads) == 0 {
		return d.CheckNow(withPriority(ctx), a.path)
	}
	if work.HasWrites() && len(work.Observed) > 0 {
		// Read the other Outputs before a correction. If several have lost their safe values, they are then all corrected in the declared
		// order, and not in the order in which the differences happen to be noticed.
		if err := a.read(driver.WithRead(withPriority(ctx), driver.ReadOptions{WithoutWaiting: true}), work.Observed); err != nil {
			return err
		}
		work = a.work()
	}
	if err := a.writeAll(ctx, work.Writes, work.Refreshes); err != nil {
		return err
	}
	// These Outputs go last, because writing them has repeatedly disconnected the device.
	if err := a.writeAll(ctx, work.LastWrites, work.LastRefreshes); err != nil {
		return err
	}
	return a.readDue(ctx)
}

// readDue makes the reads that are due after the writes.
func (a pathAttempt) readDue(ctx context.Context) error {
	work := a.work()
	if work.Urgent || a.device.State().Failing {
		ctx = withPriority(ctx)
	}
	if a.route == usualRoute {
		// Do not wait for the first values of a new subscription, because writes may become due meanwhile. The usual path stays open, so
		// a later attempt gets these values.
		ctx = driver.WithRead(ctx, driver.ReadOptions{WithoutWaiting: true})
	}
	return a.read(ctx, work.Reads)
}

// writeAll writes safe values, and then refreshes others. It leaves refreshes to the next attempt when a write or an urgent read is due.
func (a pathAttempt) writeAll(ctx context.Context, writes, refreshes []*schedule.Point) error {
	for _, p := range writes {
		if err := a.write(ctx, kindHold, p); err != nil {
			return err
		}
	}
	for _, p := range refreshes {
		// Check the identity before each refresh. Unlike Device.Verify, this accepts a recent check on the usual route, because refreshes
		// are frequent.
		if err := verify(withPriority(ctx), a.device, a.route, a.path); err != nil {
			return err
		}
		if err := a.write(ctx, kindRefresh, p); err != nil {
			return err
		}
		next := a.work()
		// Stop refreshing if an urgent read can follow at once. It cannot while LastWrites or LastRefreshes are due: these come first and
		// tend to disconnect the device, so the refreshes would be given up for a read that never happens.
		readsNext := next.Urgent && !next.Disconnects()
		if len(next.Writes) > 0 || readsNext {
			break
		}
	}
	return nil
}

// write writes or refreshes one safe value.
func (a pathAttempt) write(ctx context.Context, kind string, p *schedule.Point) error {
	a.beforeWrite(ctx, p)
	ctx = withPriority(ctx)
	// Check before each write, because the reader may have found meanwhile that the device was replaced.
	if err := a.device.Replaced(); err != nil {
		return err
	}
	t := a.tagsOf(p)[0]
	// An edit of the config may have removed the safe value since the work was planned.
	if t.SafeValue == nil {
		return nil
	}
	responding := !a.device.State().Failing
	r := &request{kind: kind, tag: t, value: *t.SafeValue, epoch: a.mode.epoch}
	result := a.send(ctx, a.path, r)
	// The state of the Unit or the tag has changed meanwhile. That is no failure of the path, so go on unless ctx has ended.
	if result.Superseded() {
		return ctx.Err()
	}
	ended := a.now()
	if result.Response == delivery.NotSent {
		return result.Err
	}
	if result.Response == delivery.NoResponse {
		if err := a.diagnoseNoResponse(ctx, t, responding, result.Err); err != nil {
			return err
		}
	}
	a.record(t, func(o *schedule.HeldOutput) {
		if result.Response == delivery.Accepted {
			wait := min(a.device.Tolerance().FaultTime, a.current.config.Logic.TimeToStop(), safevalue.MaxWait)
			a.unit.recordReadback(t.TagKey, ended.Add(wait))
		}
		if kind == kindRefresh {
			o.RecordRefresh(ended, result.Response)
			return
		}
		// Log only the first of several unanswered or refused writes in a row.
		if result.Response == delivery.Accepted || result.Response != o.Response {
			a.options.Log.Info("Safe value sent", "tag", t.Path(), "value", *t.SafeValue, "outcome", result.Outcome())
		}
		if result.Problem().Refusal && !o.WasRefused {
			a.recordSafeValue(r, result)
		}
		o.RecordWrite(ended, result.Response, result.Problem())
	})
	return nil
}

// beforeWrite does what cannot wait until a safe value is written. Many safe values can take long on a slow line, so it sends one other
// write, such as a stop command, that has waited for maxDelay.
func (a pathAttempt) beforeWrite(ctx context.Context, p *schedule.Point) {
	var next task
	a.locked(func() {
		if !p.Evidence.LeftAt.IsZero() {
			// The Output had its safe value and has left it, which may mean that the stop has failed. Evaluate that now, because this write
			// is about to correct the Output and so erase the evidence.
			a.unit.assessStop(a.now())
		}
		next = a.nextTask(a.catchUp())
	})
	overdue := next.Action != schedule.NoAction && a.now().Sub(next.At) >= maxDelay
	// Most other writes use only the usual path. They keep waiting while this attempt has to use the fallback.
	if overdue && a.route == usualRoute {
		a.do(ctx, a.mode, next)
	}
}

// diagnoseNoResponse finds out why a write got no response. It returns writeErr if the whole device is unresponsive, and nil if the device
// ignores only this Output and was not replaced.
func (a pathAttempt) diagnoseNoResponse(ctx context.Context, t *config.Tag, respondedBefore bool, writeErr error) error {
	if a.device.CheckNow(ctx, a.path) == nil {
		return a.device.Verify(ctx, a.path)
	}
	if respondedBefore {
		// The write may have disconnected the device. If that repeats, this Output is written after the others.
		a.record(t, func(o *schedule.HeldOutput) { o.Disconnects++ })
	}
	return writeErr
}

// read reads Outputs back. The values do not return here: the store passes them to writer.observe, which records them. So this function
// records only the reads that have brought no value.
func (a pathAttempt) read(ctx context.Context, points []*schedule.Point) error {
	if len(points) == 0 {
		return nil
	}
	tags := a.tagsOf(points...)
	started := a.now()
	err := a.device.ReadNow(ctx, a.path, tags)
	// A new subscription has no values yet. That is no failure if the caller chose not to wait for them.
	postponed := errors.Is(err, driver.ErrPending) && driver.ReadOptionsOf(ctx).WithoutWaiting
	failed := err != nil && !postponed
	// A failed read is a failure of the path only if the device does not respond to a check either.
	if failed && a.device.CheckNow(withPriority(ctx), a.path) != nil {
		return err
	}
	for _, t := range tags {
		a.record(t, func(o *schedule.HeldOutput) {
			switch {
			case !o.AskedAt.Before(started):
				// The store has already delivered the result of this read.
			case driver.OptionsOf(ctx).Hold && !postponed:
				// Even a read with priority has brought no value. Count it as a failed read.
				o.RecordReading(started, safevalue.NoReading, "" /* difference */)
			default:
				// Count no failure, because the line may only be busy. The read is repeated with priority before the last reading
				// expires.
				o.AskedAt = started
			}
		})
	}
	return nil
}

// tagsOf returns the current tags of points. It takes the lock, because an edit of the config replaces them.
func (a pathAttempt) tagsOf(points ...*schedule.Point) []*config.Tag {
	a.mu.Lock()
	defer a.mu.Unlock()
	tags := make([]*config.Tag, len(points))
	for i, p := range points {
		tags[i] = p.Tag
	}
	return tags
}

// record changes the history of an Output, unless the generation or the tag has changed meanwhile.
func (a pathAttempt) record(t *config.Tag, change func(*schedule.HeldOutput)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if p := a.pointOf(t); p != nil && a.hold.generation == a.generation {
		change(&p.Hold)
	}
}
