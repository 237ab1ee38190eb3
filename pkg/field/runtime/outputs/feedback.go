package outputs

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/field/runtime/conditions"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/values"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// feedbackRead is the last attempt to read the tags of safeWhen from a device.
type feedbackRead struct {
	began, ended time.Time
	failed       bool
}

// due reports whether to read again. readAt is the time of the oldest value, and only values since readAfter count.
func (r feedbackRead) due(d *values.Device, readAt, readAfter, now time.Time) bool {
	pause := max(conditions.FeedbackPeriod, d.Pace().Period, r.ended.Sub(r.began))
	switch {
	case r.ended.Before(r.began):
		return false
	case r.failed && isLost(d):
		return now.Sub(r.ended) >= lostRetry
	case readAt.Before(readAfter) && r.began.Before(readAfter):
		return !now.Before(readAfter)
	default:
		// If the tag's own period is short enough, its scheduled read comes first.
		return now.Sub(readAt) > pause+tick && now.Sub(r.ended) >= pause
	}
}

// feedbackReads reads the tags of safeWhen. Each device has its own goroutine, so that a silent one delays no other.
type feedbackReads struct {
	options *Options
	running sync.WaitGroup

	mu sync.Mutex
	// last has an entry without an end while a read is on its way.
	last map[*values.Device]feedbackRead
}

// start starts the reads that are due. They end with the epoch of the control mode.
func (r *feedbackReads) start(ctx context.Context, m controlMode, p *plan, readAfter time.Time) {
	feedback := r.options.Conditions.Feedback()
	now := r.options.Clock.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.last, func(d *values.Device, _ feedbackRead) bool { return p.devices[d.Module().Name] != d })
	var keys []runtimeapi.TagKey
	for _, f := range feedback {
		if f.Device != nil && r.last[f.Device].due(f.Device, f.ReadAt, readAfter, now) {
			keys = append(keys, f.Tag)
		}
	}
	for d, tags := range p.byDevice(keys) {
		r.last[d] = feedbackRead{began: now}
		r.running.Go(func() {
			during, end := m.bind(ctx)
			defer end()
			failed := !readNow(during, d, tags, true) && during.Err() == nil
			r.mu.Lock()
			defer r.mu.Unlock()
			r.last[d] = feedbackRead{began: now, ended: r.options.Clock.Now(), failed: failed}
		})
	}
}

// followFeedback reads the tags of safeWhen on any path while the Unit holds, until ctx ends.
func (o *Outputs) followFeedback(ctx context.Context) {
	reads := &feedbackReads{options: o.options, last: map[*values.Device]feedbackRead{}}
	defer reads.running.Wait()
	changed, cancel := o.controlModes.Subscribe()
	defer cancel()
	var reported runtimeapi.Equipment
	for ctx.Err() == nil {
		m := o.controlMode()
		p := o.plan.Load()
		now := o.stops.assess(m, p)
		if now.round != nil {
			reads.start(ctx, m, p, now.readAfter)
		}
		wait := idleWait
		if now.equipment != nil {
			wait = tick
			if *now.equipment != reported {
				reported = *now.equipment
				o.options.Changes.Notify()
			}
		}
		notify.Wait(ctx, o.options.Clock, wait, changed)
	}
}

// byDevice groups the tags that can be read by their device.
func (p *plan) byDevice(keys []runtimeapi.TagKey) map[*values.Device][]*config.Tag {
	tags := map[*values.Device][]*config.Tag{}
	for _, key := range keys {
		if t, d, err := p.source(key.Path()); err == nil && t.Readable() && !slices.Contains(tags[d], t) {
			tags[d] = append(tags[d], t)
		}
	}
	return tags
}
