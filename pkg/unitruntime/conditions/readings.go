package conditions

import (
	"context"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// This file makes extra readings, outside the periods of the tags. Only a reading can meet a condition, so a condition needs one at once
// when it begins, when its delay ends, and after a failed reading.

// Wait requests the extra readings that are due. Then it waits until Evaluate may have another result, at most for limit. It returns false
// after ctx has ended and all readings have returned. changed is a subscription of Changes.
func (m *Monitor) Wait(ctx context.Context, limit time.Duration, changed <-chan struct{}) bool {
	if next := m.requestReadings(ctx); !next.IsZero() {
		limit = min(limit, next.Sub(m.clock.Now()))
	}
	if wakeup.Wait(ctx, m.clock, limit, changed) {
		return true
	}
	m.reads.Wait()
	return false
}

// requestReadings starts the extra readings that are due. It returns when the next reading or verdict is due, or zero.
func (m *Monitor) requestReadings(ctx context.Context) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.clock.Now()
	next := m.nextQualityTripAt
	tags := map[*values.Device][]*config.Tag{}
	for _, w := range m.followed() {
		if slices.ContainsFunc(w.keys(), m.isBeingRead) {
			continue
		}
		due := w.due(m.retryPause(w))
		if due.IsZero() || due.After(now) {
			next = earliest(next, due)
			continue
		}
		w.requestedAt = now
		w.readAgain = false
		m.addReadableTags(tags, w)
	}
	for d, list := range tags {
		m.beingRead[d] = true
		m.reads.Go(func() { m.read(ctx, d, list) })
	}
	return next
}

// addReadableTags adds the tags of a watch that can be read now to the lists of their devices.
func (m *Monitor) addReadableTags(tags map[*values.Device][]*config.Tag, w *watch) {
	for _, key := range w.keys() {
		t, d := m.source(key)
		if d == nil || !t.Readable() {
			continue
		}
		// Skip a failing device. Its regular polling notices when it is back.
		responds := !d.State().Failing && d.Replaced() == nil
		if responds && !slices.Contains(tags[d], t) {
			tags[d] = append(tags[d], t)
		}
	}
}

func (m *Monitor) isBeingRead(key runtimeapi.TagKey) bool {
	_, d := m.source(key)
	return m.beingRead[d]
}

// retryPause returns the pause before a failed extra reading of a condition is repeated. It returns 0, for no repetition, if the regular
// readings of all its tags come at least that often.
func (m *Monitor) retryPause(w *watch) time.Duration {
	for _, key := range w.keys() {
		t, d := m.source(key)
		if d == nil {
			continue
		}
		// Retry as often as the device is checked, and at least twice within the time limit of a call. A tag without a value trips its
		// condition one such limit after the device's fault time, and needs another attempt before that.
		if retry := min(d.Interval(), d.CallTime(0)/2); t.Period > retry {
			return retry
		}
	}
	return 0
}

// read makes an extra reading, which reaches the monitor through the store. It ignores errors, because a later reading then decides.
func (m *Monitor) read(ctx context.Context, d *values.Device, tags []*config.Tag) {
	_ = d.ReadNow(ctx, d.Driver, tags)
	defer m.Changes.Notify()
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.beingRead, d)
}

// followed returns the conditions that get extra readings now. These are the interlocks that can trip or have never been read, and
// completeWhen while the Unit starts or runs, or while a meter's value needs confirming. Package outputs reads for safeWhen and for steps.
func (m *Monitor) followed() []*watch {
	var watches []*watch
	for _, i := range m.interlocks {
		if i.armed(m.run) || i.readAt.IsZero() {
			watches = append(watches, &i.watch)
		}
	}
	if m.completion == nil {
		return watches
	}
	if isa88.Holdable(m.run.State) || m.completion.readAgain {
		watches = append(watches, &m.completion.watch)
	}
	return watches
}

// earliest returns the earlier of two times. A zero time means "never", so the other time wins.
func earliest(a, b time.Time) time.Time {
	isEarlier := !b.IsZero() && b.Before(a)
	if a.IsZero() || isEarlier {
		return b
	}
	return a
}
