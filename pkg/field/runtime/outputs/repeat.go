package outputs

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/field/runtime/conditions"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/values"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// sendDueCommands ends pulses and repeats stop commands if that is due. It returns the time until its next call.
func (o *Outputs) sendDueCommands(ctx context.Context, m mandate) time.Duration {
	if !m.isWriter(o.options.PodUID) || !m.stored {
		return idleWait
	}
	// A new round may find pulses.
	o.stops.assess(m, o.plan.Load())
	open := o.endPulses(ctx, m)
	now := o.stops.assess(m, o.plan.Load())
	if len(now.due) > 0 {
		o.repeat(ctx, m, now.round, now.due)
	}
	if now.equipment == nil && !open {
		return idleWait
	}
	return tick
}

// repeat makes one repetition for the modules in due. A failed command ends it for its device: a later one may depend on it, as a strobe
// depends on its code.
func (o *Outputs) repeat(ctx context.Context, m mandate, r *round, due map[string]int) {
	first := slices.Min(slices.Collect(maps.Values(due)))
	for i := first; i < len(r.steps) && len(due) > 0 && ctx.Err() == nil; i++ {
		if r.steps[i].Write == nil {
			// The commands are due even if the condition does not come.
			_ = o.waitStep(ctx, &r.steps[i], true)
			continue
		}
		module := r.modules[i]
		if from, isDue := due[module]; !isDue || i < from {
			continue
		}
		result := o.writeStep(ctx, m, stopSequence(m.goal), r.steps[i:])
		if ctx.Err() != nil {
			return
		}
		if result.response == accepted {
			o.options.Log.Info("Stop command sent", "tag", r.steps[i].Write.Tag, "value", r.steps[i].Write.Value)
		}
		if result.response != accepted || !slices.Contains(r.modules[i+1:], module) {
			o.stops.record(r, module, i, result)
			delete(due, module)
		}
	}
}

// feedbackRead is the last attempt to read the tags of safeWhen from a device.
type feedbackRead struct {
	began, ended time.Time
	failed       bool
}

// due reports whether to read again. readAt is the time of the oldest value, and only values since readAfter count.
func (r feedbackRead) due(d *values.Device, readAt, readAfter, now time.Time) bool {
	pause := max(conditions.FeedbackPeriod, d.Pace().Period, r.ended.Sub(r.began))
	switch {
	case r.failed && isLost(d):
		return now.Sub(r.ended) >= lostRetry
	case readAt.Before(readAfter) && r.began.Before(readAfter):
		return !now.Before(readAfter)
	default:
		// If the tag's own period is short enough, its scheduled read comes first.
		return now.Sub(readAt) > pause+tick && now.Sub(r.ended) >= pause
	}
}

// followFeedback reads the tags of safeWhen on any path while the Unit holds, until ctx ends.
func (o *Outputs) followFeedback(ctx context.Context) {
	ordered, cancel := o.mandates.Subscribe()
	defer cancel()
	reads := map[*values.Device]feedbackRead{}
	var reported runtimeapi.Equipment
	for ctx.Err() == nil {
		m := o.mandate()
		now := o.stops.assess(m, o.plan.Load())
		wait := idleWait
		if now.equipment == nil {
			clear(reads)
		} else {
			wait = tick
		}
		if now.round != nil {
			during, end := m.bind(ctx)
			o.readFeedback(during, reads, now.readAfter)
			end()
			now = o.stops.assess(m, o.plan.Load())
		}
		if now.equipment != nil && *now.equipment != reported {
			reported = *now.equipment
			o.options.Changes.Notify()
		}
		notify.Wait(ctx, o.options.Clock, wait, ordered)
	}
}

// readFeedback makes the reads that are due, and records them.
func (o *Outputs) readFeedback(ctx context.Context, reads map[*values.Device]feedbackRead, readAfter time.Time) {
	var keys []runtimeapi.TagKey
	for _, f := range o.options.Conditions.Feedback() {
		if f.Device != nil && reads[f.Device].due(f.Device, f.ReadAt, readAfter, o.options.Clock.Now()) {
			keys = append(keys, f.Tag)
		}
	}
	for d, tags := range o.plan.Load().byDevice(keys) {
		read := feedbackRead{began: o.options.Clock.Now()}
		read.failed = !readNow(ctx, d, tags, true)
		read.ended = o.options.Clock.Now()
		if ctx.Err() == nil {
			reads[d] = read
		}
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
