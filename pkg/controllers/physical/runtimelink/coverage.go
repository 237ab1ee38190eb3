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
//
// For example, the journal is complete until 10:00:00, and then the runtime's node fails. The next runtime begins to observe at 10:00:20.
// The journal gets a gap for these 20 seconds.

const (
	// maxSwitchover is the limit for the pause between two runtimes in a switchover. A shorter pause is not recorded as a gap.
	maxSwitchover = 2 * time.Second
	// lastEventsTimeout is how long the server waits for the last events of a runtime that ends.
	lastEventsTimeout = 10 * time.Second
	// Each new Unit is unobserved until its first runtime starts. That is not recorded as a gap if, counted from the creation of the Unit,
	// the pod is created within maxFirstPodDelay and the runtime observes within maxFirstStartDelay.
	maxFirstPodDelay   = 10 * time.Second
	maxFirstStartDelay = 2 * time.Minute
)

// coverage records up to which time the journal is complete for a Unit. The sessions to all runtimes of the Unit share it, so that a new
// runtime's gap can begin where the previous runtime's events end.
type coverage struct {
	unit types.NamespacedName

	mu sync.Mutex
	// until is the time before which the journal has each event, or a gap in its place. It is kept only in memory, so after a server start
	// it is zero until a runtime reports.
	until time.Time
	// ended is true if the runtime has ceased to observe at until, and has reported that. If it is false, later events may still arrive.
	ended bool
}

// closeCoverages forgets the deleted Units whose runtimes are gone or unresponsive. It records their last gap itself, because no next
// runtime will report it.
func (c *Controller) closeCoverages() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for uid, covered := range c.coverages {
		stillReports := func(s *session) bool { return s.coverage == covered && s.state().UnresponsiveFor <= responseTimeout }
		if c.unitOf(covered.unit, uid) != nil {
			continue // the Unit still exists
		}
		if slices.ContainsFunc(slices.Collect(maps.Values(c.sessions[covered.unit])), stillReports) {
			continue
		}
		delete(c.coverages, uid)
		c.recordLastGap(uid, covered)
	}
}

// recordLastGap records the time from the end of a deleted Unit's coverage until now as a gap.
func (c *Controller) recordLastGap(uid types.UID, covered *coverage) {
	until, ended := covered.state()
	if until.IsZero() {
		return
	}
	// Record a gap if the runtime has not reported its end, so that events may be lost, or if that end is too long ago.
	if now := c.Clock.Now(); !ended || now.Sub(until) > lastEventsTimeout {
		const eventID = "deleted" // unique, because a Unit is deleted only once
		c.Journal.Record(recordOf(covered.unit, uid, unobserved(eventID, until, now)))
	}
}

func (c *coverage) state() (until time.Time, ended bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.until, c.ended
}

// cover advances the coverage, because the journal now has all events of this runtime before until. ended is true if the runtime has ceased
// to observe then. The coverage never moves back.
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

// gapBefore returns the gap before a runtime began to observe its Unit, or an empty event if there is none.
//
// began is the event with which the runtime reports that beginning. It describes the unobserved period as far as the runtime knows it:
// began.Until is when the runtime began to observe. began.At is when an earlier run of the process last observed in the same pod, or zero.
//
// The gap ends at began.Until. It starts at the first of these times that is known:
//   - the end of the coverage, or began.At if that is later
//   - the Unit's last event in the journal, because the coverage is empty after a server start
//   - the creation of the Unit
func (s *session) gapBefore(ctx context.Context, began runtimeapi.Event, unitCreated time.Time) (gap runtimeapi.Event, err error) {
	observedSince := began.Until
	coveredUntil, previousEnded := s.coverage.state()
	from := times.Later(coveredUntil, began.At)
	// A quick switchover is no gap. Its length is known only when the previous runtime has reported its end. Until then, but for at most
	// lastEventsTimeout, return an error, so that the caller tries again.
	if began.Outcome == runtimeapi.OutcomeSwitchover {
		if previousEnded && observedSince.Sub(from) < maxSwitchover {
			return runtimeapi.Event{}, nil
		}
		if !previousEnded && s.clock.Since(observedSince) < lastEventsTimeout {
			return runtimeapi.Event{}, errors.New("the previous runtime has not reported its last events yet")
		}
	}
	if from.IsZero() {
		if from, err = s.timeOfLastEvent(ctx, observedSince); err != nil {
			return runtimeapi.Event{}, err
		}
	}
	// Record no gap before the first runtime of a new Unit, or if the observations of the two runtimes overlap.
	startedWithUnit := s.pod.created.Sub(unitCreated) < maxFirstPodDelay && observedSince.Sub(unitCreated) < maxFirstStartDelay
	isFirst := from.IsZero() && startedWithUnit
	if isFirst || !from.Before(observedSince) {
		return runtimeapi.Event{}, nil
	}
	return unobserved(began.ID, cmp.Or(from, unitCreated), observedSince), nil
}

// unobserved returns the event for a gap.
func unobserved(id string, from, until time.Time) runtimeapi.Event {
	return runtimeapi.Event{
		ID: id, Type: v1alpha1.RecordGap, Action: v1alpha1.ActionUnobserved, At: from, Until: until,
		Message: "No runtime observed the Unit, or its events were lost.",
	}
}

// timeOfLastEvent returns the time of the last stored event of the Unit before a time, or zero if it is not among the newest records.
// It asks the database only once, because a compromised runtime could report its beginning any number of times.
func (s *session) timeOfLastEvent(ctx context.Context, before time.Time) (time.Time, error) {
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
	// Cache the zero time too, in case the loop finds no event.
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
