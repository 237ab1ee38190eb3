package values

import (
	"context"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/internal/notify"
)

// reader reads the tags of one device by their schedule, in one goroutine.
type reader struct {
	*Device
	schedule schedule
	// scheduled are the tags in the schedule.
	scheduled *tagList
	// followed are the settings that the schedule is for.
	followed *settings
}

// run reads tags until polling ends; ctx is the context of the exchanges.
func (r *reader) run(ctx, polling context.Context) {
	woken, cancel := r.wake.Subscribe()
	defer cancel()
	r.schedule.phase = min(max(0, r.Due().Sub(r.now())), time.Second)
	for polling.Err() == nil {
		r.followSettings()
		next := r.Due()
		if due, ok := r.schedule.next(); ok && due.Before(next) && !r.State().Failing {
			next = due
		}
		if wait := next.Sub(r.now()); wait > 0 {
			notify.Wait(polling, r.options.Clock, wait, woken)
			continue
		}
		before := r.report()
		r.round(ctx)
		r.unreadableTags.Store(new(unreadableTags(r.schedule.groups)))
		if r.State().Failing && r.ProbeAway() && ctx.Err() == nil {
			r.readWithoutProbe(ctx)
		}
		if r.report() != before {
			r.options.Changed()
		}
	}
}

// followSettings updates the schedule after a new config.
func (r *reader) followSettings() {
	next := r.settings.Load()
	if next.tagList != r.scheduled {
		r.scheduled = next.tagList
		r.schedule.set(next.latest, next.batches, r.now())
	} else if next != r.followed {
		r.schedule.renew(next.latest)
	}
	r.followed = next
}

func (r *reader) now() time.Time { return r.options.Clock.Now() }

// round reads the tags that are due. It first checks a device that failed, and then reads all its tags. It also checks a device if no tag
// was due for a probe period.
func (r *reader) round(ctx context.Context) {
	if r.State().Failing {
		if !r.check(ctx) {
			return
		}
		r.identify(ctx, r.Driver)
		r.schedule.retry(r.schedule.groups, r.now())
	}
	due := r.schedule.takeDue(r.now())
	for i, g := range due {
		// The values of an exchanged device mean something else.
		if r.Exchanged() != nil || !r.readGroup(ctx, g) {
			// Read the remaining groups at the next attempt, even if their period is long.
			r.schedule.retry(due[i:], r.now().Add(r.Interval()))
			break
		}
	}
	if !r.State().Failing && !r.now().Before(r.Due()) {
		r.check(ctx)
	}
	if !r.State().Failing && r.now().Sub(r.currentIdentity().askedAt) >= max(identityPeriod, r.Pace().Period) {
		r.identify(ctx, r.Driver)
	}
}

// check reports whether the device answers.
func (r *reader) check(ctx context.Context) bool {
	started := r.now()
	err := r.call(ctx, 0, func(ctx context.Context) error { return r.checkState(ctx, r.Driver) })
	if ctx.Err() != nil {
		return false
	}
	if err != nil || len(r.schedule.groups) == 0 {
		r.recordHealth(started, err, true)
	}
	r.recordExchange(started, err)
	r.CheckAfter(started)
	return err == nil
}

// readGroup reads a group of tags. It returns whether to continue.
func (r *reader) readGroup(ctx context.Context, g *group) bool {
	started := r.now()
	var samples []driver.Sample
	err := r.call(ctx, len(g.batch.Channels), func(ctx context.Context) (err error) {
		samples, err = readAll(ctx, r.Driver, g.batch.Channels)
		return err
	})
	if ctx.Err() != nil {
		return false
	}
	failure := readError(samples, err)
	g.failedAt = time.Time{}
	if failure != nil {
		g.failedAt = started
		r.repeatFailed(g, started)
	}
	disconnected := err != nil && !slices.Contains([]driver.Reason{driver.ReasonTimeout, driver.ReasonProtocolError}, driver.ReasonOf(err))
	r.recordHealth(started, failure, disconnected || r.schedule.allFailed())
	if err == nil {
		ofTags := g.batch.SamplesOf(samples)
		r.options.Store.record(r.source, g.tags, ofTags, started)
		g.failedTags.record(g.tags, ofTags, started)
	}
	if err != nil || deviceAnswered(samples) {
		r.recordExchange(started, err)
	}
	return err == nil
}

// repeatFailed repeats a failed read at the probe's pace. If no read has succeeded since an earlier failure, it also reads the other
// groups, which show whether the whole device has failed.
func (r *reader) repeatFailed(g *group, started time.Time) {
	groups := []*group{g}
	if r.currentHealth().failures > 0 {
		groups = r.schedule.groups
	}
	r.schedule.retry(groups, started.Add(r.Interval()))
}

// readWithoutProbe finds out on the runtime's own connection whether a shared device still delivers values. It disconnects at once, because
// the next probe needs the connection.
func (r *reader) readWithoutProbe(ctx context.Context) {
	started := r.now()
	err := r.OnOtherPath(func(path driver.Device) (err error) {
		if len(r.schedule.groups) == 0 {
			err = r.CheckNow(ctx, path)
		}
		for _, g := range r.schedule.groups {
			if err = readError(r.tryRead(ctx, path, g.batch.Channels)); err == nil || !Answered(err) {
				break
			}
		}
		if err == nil {
			r.identify(ctx, path)
			r.readConditions(ctx, path)
		}
		return err
	})
	if ctx.Err() == nil {
		r.recordHealth(started, err, true)
	}
}

// readConditions reads the tags that conditions compare, so that a lost probe neither blinds an interlock nor trips it.
func (r *reader) readConditions(ctx context.Context, path driver.Device) {
	tags := slices.DeleteFunc(slices.Clone(r.scheduled.tags), func(t *config.Tag) bool { return !t.InCondition || !t.Readable() })
	if len(tags) > 0 && r.Exchanged() == nil {
		// Without readings, the interlocks trip after the fault time.
		_ = r.ReadNow(ctx, path, tags)
	}
}

// deviceAnswered reports whether samples prove that the device itself answered.
func deviceAnswered(samples []driver.Sample) bool {
	for _, s := range samples {
		if !s.Status.Bad() || s.Err != nil && s.Err.Answered {
			return true
		}
	}
	return false
}

// call makes one call of the driver and counts it.
func (r *reader) call(ctx context.Context, channels int, f func(context.Context) error) error {
	started := r.now()
	err := r.Call(ctx, channels, f)
	r.options.Measured(err, r.now().Sub(started))
	return err
}

// recordHealth records the result of a read, unless the device was not asked. whole is true if a failure concerns all tags.
func (r *reader) recordHealth(started time.Time, err error, whole bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch reason := driver.ReasonOf(err); {
	case err == nil:
		r.health.recordSuccess()
	case reason != driver.ReasonNotMeasured && reason != driver.ReasonProbeUnavailable:
		r.health.recordFailure(started, r.now(), err, whole)
	}
}

// recordExchange updates whether the device answers.
func (r *reader) recordExchange(started time.Time, err error) {
	change := r.Record(started, err)
	if !change.Measured {
		return
	}
	r.CheckAfter(started)
	down := ""
	if state := r.State(); state.Failing {
		down = state.Reason + ": " + state.Message
	} else if err := r.Exchanged(); err != nil {
		down = err.Error()
	}
	r.options.Store.setDown(r.source, down)
	if change.Returned {
		r.wake.Notify()
	}
}
