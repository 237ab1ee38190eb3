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
	"github.com/fieldplane/fieldplane/pkg/unitruntime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// feedbackRead is the last attempt to read the tags of safeWhen from a device.
// safeWhen is the Unit's list of conditions that show that its equipment has stopped, such as "speed below 1".
type feedbackRead struct {
	began, ended time.Time
	failed       bool
}

// due reports whether to read again. readAt is the time of the oldest value, and only values since readAfter count.
func (r feedbackRead) due(d *values.Device, readAt, readAfter, now time.Time) bool {
	pause := max(conditions.FeedbackPeriod, d.Pace().Period, r.ended.Sub(r.began))
	switch {
	case r.ended.Before(r.began):
		// The last read is still running.
		return false
	case r.failed && isLost(d):
		return now.Sub(r.ended) >= lostRetry
	case readAt.Before(readAfter) && r.began.Before(readAfter):
		// The values are too old to show the effect of the stop. Read as soon as a reading counts.
		return !now.Before(readAfter)
	default:
		// Wait one tick longer than the pause, so that the regular poll of the tag can make this extra read unnecessary.
		return now.Sub(readAt) > pause+tick && now.Sub(r.ended) >= pause
	}
}

// followFeedback reads the tags of safeWhen on any path while the Unit holds or sends an owed stop, until ctx ends.
// Each device has its own goroutine, so that a silent one delays no other.
func (o *Outputs) followFeedback(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	// last has an entry without an end while a read is on its way. The lock guards it.
	last := map[*values.Device]feedbackRead{}
	changed, cancel := o.modes.Subscribe()
	defer cancel()
	for ctx.Err() == nil {
		m, tags := o.dueFeedback(last)
		for d, list := range tags {
			running.Go(func() {
				during, end := m.bind(ctx)
				defer end()
				failed := !readNow(during, d, list, true) && during.Err() == nil
				o.locked(func() { last[d] = feedbackRead{began: last[d].began, ended: o.now(), failed: failed} })
			})
		}
		wait := idleWait
		if m.holds() || o.owesStop() {
			wait = tick
		}
		notify.Wait(ctx, o.options.Clock, wait, changed)
	}
}

// dueFeedback returns the mode and the reads that are due, and records in last that they begin.
func (o *Outputs) dueFeedback(last map[*values.Device]feedbackRead) (*mode, map[*values.Device][]*config.Tag) {
	o.mu.Lock()
	defer o.mu.Unlock()
	m := new(o.current)
	var readAfter time.Time
	switch {
	case !m.isActive():
		return m, nil
	case o.stop.round != nil:
		readAfter = o.stop.round.readAfter()
	case !m.owedStopsAnswer():
		return m, nil
	}
	now := o.now()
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

// byDevice groups the tags that can be read by their device.
func (p *plan) byDevice(keys []runtimeapi.TagKey) map[*values.Device][]*config.Tag {
	tags := map[*values.Device][]*config.Tag{}
	for _, key := range keys {
		t, d, err := p.source(key)
		readable := err == nil && t.Readable()
		if readable && !slices.Contains(tags[d], t) {
			tags[d] = append(tags[d], t)
		}
	}
	return tags
}
