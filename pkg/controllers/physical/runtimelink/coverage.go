package runtimelink

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// The journal must show each time in which no runtime observed a Unit, or in which events were lost. This file tracks up to which time the
// journal is complete, and creates the records of these gaps.

const (
	// maxSwitchover is the pause between two runtimes from which a planned switchover counts as a gap.
	maxSwitchover = 2 * time.Second
	// handoverTime is how long the server waits for the last events of a runtime that ends.
	handoverTime = 10 * time.Second
	// Each new Unit is unobserved until its first runtime starts. That is not recorded as a gap if, counted from the creation of the Unit,
	// the pod is created within firstPodTime and the runtime observes within firstStartTime.
	firstPodTime   = 10 * time.Second
	firstStartTime = 2 * time.Minute
)

// coverage is how far the journal has the events of a Unit. All its sessions share it, and it outlives their pods.
type coverage struct {
	unit types.NamespacedName

	mu sync.Mutex
	// until is the time before which each event is stored or in a stored gap. It is zero until a runtime has shown that to this leader.
	until time.Time
	// ended is true if the last runtime has reported its last event.
	ended bool
}

// closeCoverages forgets the deleted Units whose runtimes are gone or silent. It records their last gap itself, because no next runtime
// will report it.
func (c *Controller) closeCoverages() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for uid, covered := range c.coverages {
		reports := func(s *session) bool { return s.coverage == covered && s.state().Silent <= silence }
		if c.unitOf(covered.unit, uid) != nil {
			continue // the Unit still exists
		}
		if slices.ContainsFunc(slices.Collect(maps.Values(c.sessions[covered.unit])), reports) {
			continue
		}
		delete(c.coverages, uid)
		until, ended := covered.state()
		if until.IsZero() {
			continue
		}
		// There is no gap only if the runtime has reported its last event, and that was just now.
		if now := c.Clock.Now(); !ended || now.Sub(until) > handoverTime {
			c.Journal.Record(recordOf(covered.unit, uid, unobserved("deleted", until, now)))
		}
	}
}

func (c *coverage) state() (until time.Time, ended bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.until, c.ended
}

// cover records that the journal has the events of this runtime before a time, and whether these were its last.
func (s *session) cover(until time.Time, ended bool) {
	s.mu.Lock()
	// After a runtime was replaced, only its successor can show that the journal is complete.
	if !s.replacedAt.IsZero() {
		until = times.Earlier(until, s.replacedAt)
	}
	s.mu.Unlock()
	c := s.coverage
	c.mu.Lock()
	defer c.mu.Unlock()
	endsAtSameTime := ended && until.Equal(c.until)
	if until.After(c.until) || endsAtSameTime {
		c.until = until
		c.ended = ended
	}
}

// gapBefore returns the gap before a runtime began to observe its Unit, or an empty event if there is none. began is the event with which
// the runtime reports that beginning.
//
// The gap ends at began.Until. It starts at the first of these times that is known:
//   - the end of the coverage, or began.At if that is later
//   - the Unit's last event in the journal, because a new leader has no coverage yet
//   - the creation of the Unit
func (s *session) gapBefore(ctx context.Context, began runtimeapi.Event, unitCreated time.Time) (gap runtimeapi.Event, err error) {
	observedSince := began.Until
	from, ended := s.coverage.state()
	from = times.Later(from, began.At)
	// A quick switchover is no gap. While that is not known yet, return an error, so that the caller tries again.
	if began.Outcome == runtimeapi.OutcomeSwitchover {
		if ended && observedSince.Sub(from) < maxSwitchover {
			return gap, nil
		}
		if !ended && s.clock.Since(observedSince) < handoverTime {
			return gap, errors.New("the previous runtime has not reported its last events yet")
		}
	}
	if from.IsZero() {
		if from, err = s.lastEvent(ctx, observedSince); err != nil {
			return gap, err
		}
	}
	startedWithUnit := s.pod.created.Sub(unitCreated) < firstPodTime && observedSince.Sub(unitCreated) < firstStartTime
	isFirst := from.IsZero() && startedWithUnit
	if isFirst || !from.Before(observedSince) {
		return gap, nil
	}
	return unobserved(began.ID, cmp.Or(from, unitCreated), observedSince), nil
}

func unobserved(id string, from, until time.Time) runtimeapi.Event {
	return runtimeapi.Event{
		ID: id, Type: v1alpha1.RecordGap, Action: v1alpha1.ActionUnobserved, At: from, Until: until,
		Message: "No runtime observed the Unit, or its events were lost.",
	}
}

// lastEvent returns the time of the last stored event of the Unit before a time, or zero if it is not among the newest records.
// It asks the database only once, because a compromised runtime could report its beginning any number of times.
func (s *session) lastEvent(ctx context.Context, before time.Time) (time.Time, error) {
	if s.lastEventAt != nil {
		return *s.lastEventAt, nil
	}
	page, err := s.journal.List(ctx, journal.Query{
		Namespace: s.unit.Namespace, Before: before, NewestFirst: true,
		Conditions: []journal.Condition{{Field: v1alpha1.RecordUnitField, Value: s.unit.Name}},
	})
	if err != nil {
		return time.Time{}, err
	}
	s.lastEventAt = &time.Time{}
	for _, entry := range page.Entries {
		ofUnit := entry.Object != nil && entry.Object.UID == s.pod.unitUID
		if ofUnit && strings.HasPrefix(string(entry.UID), eventPrefix) {
			*s.lastEventAt = entry.OccurredAt.Time
			break
		}
	}
	return *s.lastEventAt, nil
}
