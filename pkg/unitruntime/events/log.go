// Package events keeps what happens at the equipment until the journal has stored it (requirement R-07).
// docs/reference/journal.md lists the events.
package events

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

const (
	// maxBytes limits the events that wait. A flood of alarms must leave room for trips and steps.
	maxBytes      = 2 << 20
	maxAlarmBytes = maxBytes / 4 * 3
	// listBytes limits the events in one response. Escaped as JSON, they can need six times as much.
	listBytes = runtimeapi.MaxEventListBytes / 8
	// After maxRepeats equal events in repeatTime, further ones are only counted.
	maxRepeats = 10
	repeatTime = time.Minute
	// The hold values that are written within gatherTime are one event, up to maxChanges.
	gatherTime = time.Second
	maxChanges = 100
	// maxPause is how long the program may stand still without a gap.
	maxPause = time.Second
)

// Log has the events since the start of the program, until the controllers fetch and confirm them. A period in which events may be
// missing is itself an event, called a gap. No method waits for the disk or the network.
type Log struct {
	clock  clock.Clock
	bootID string
	path   string

	mu sync.Mutex
	// observing is true while this is the Unit's active runtime.
	observing bool
	runID     string
	// observedAt is the last time at which the program ran and observed the Unit, or that of the previous program, or zero.
	observedAt time.Time
	// waiting are the events that are not confirmed, and bytes is their size. confirmed is the number of earlier ones.
	waiting   []runtimeapi.Event
	bytes     int
	confirmed int64
	series    map[seriesKey]*series
	// overflow is the gap for the events that had no room, or nil.
	overflow *runtimeapi.Event
}

type seriesKey struct{ kind, runID, subject, outcome, value string }

// series are recent events of the same kind and subject. They are merged, so that a signal that chatters cannot flood the journal.
type series struct {
	endsAt time.Time
	count  int
	// merged is one event for all events of the series that are not in the log yet. It may be nil.
	merged *runtimeapi.Event
}

// New returns a Log with the events that the previous program has left in a file.
func New(c clock.Clock, bootID, path string) *Log {
	l := &Log{clock: c, bootID: bootID, path: path, series: map[seriesKey]*series{}}
	l.load()
	return l
}

// Observe sets whether this is the active runtime, whether it has become that by a switchover, and the current run.
func (l *Log) Observe(active, switchover bool, runID string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.catchUp()
	l.runID = runID
	switch {
	case active && !l.observing:
		// The observation begins. The event covers the time since the last observation in this pod, if there was one.
		began := runtimeapi.Event{Type: v1alpha1.RecordGap, Action: v1alpha1.ActionBegan, At: l.observedAt, Until: now}
		if switchover {
			began.Outcome = runtimeapi.OutcomeSwitchover
		}
		l.append(began)
		l.observedAt = now
	case !active && l.observing:
		// The observation ends. Flush all merged events, by passing a time at which every series has ended.
		l.release(now.Add(repeatTime))
		l.append(runtimeapi.Event{Type: v1alpha1.RecordGap, Action: v1alpha1.ActionEnded, At: now})
	}
	l.observing = active
}

// Add adds an event. It ignores the event and returns false unless this is the active runtime.
func (l *Log) Add(e runtimeapi.Event) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.observing {
		return false
	}
	now := l.catchUp()
	e.At = cmp.Or(e.At, now)
	e.RunID = cmp.Or(e.RunID, l.runID)
	switch {
	case e.Action == v1alpha1.ActionHoldValues:
		l.gather(e, l.seriesOf(e, now.Add(gatherTime)))
	case e.Type == v1alpha1.RecordStep, e.Type == v1alpha1.RecordRun:
		// Only commands cause these events, so they cannot flood the journal.
		l.append(e)
	default:
		l.count(e, l.seriesOf(e, now.Add(repeatTime)))
	}
	return true
}

// seriesOf returns the series of an event. A new one ends at endsAt.
func (l *Log) seriesOf(e runtimeapi.Event, endsAt time.Time) *series {
	key := seriesKey{kind: string(e.Type) + e.Action, runID: e.RunID, subject: e.Subject, outcome: e.Outcome}
	if e.Action == v1alpha1.ActionCommand {
		// Different values of one Command tag are different commands, so they must not be merged.
		key.value = fmt.Sprint(e.Changes)
	}
	if l.series[key] == nil {
		l.series[key] = &series{endsAt: endsAt}
	}
	return l.series[key]
}

// gather adds a written hold value to the merged event of its series. If that event is full, gather appends it and begins another.
func (l *Log) gather(e runtimeapi.Event, s *series) {
	switch {
	case s.merged == nil:
	case len(s.merged.Changes) < maxChanges:
		s.merged.Changes = append(s.merged.Changes, e.Changes...)
		return
	default:
		l.append(*s.merged)
	}
	s.merged = &e
}

// count appends the first events of a series, and counts the others.
func (l *Log) count(e runtimeapi.Event, s *series) {
	s.count++
	if s.count <= maxRepeats {
		l.append(e)
		return
	}
	s.merged = cmp.Or(s.merged, &e)
	s.merged.Count++
	s.merged.Until = e.At
}

// release appends the merged events of the series that have ended at a time, and the gap of an overflow as soon as there is room.
func (l *Log) release(now time.Time) {
	var merged []runtimeapi.Event
	maps.DeleteFunc(l.series, func(_ seriesKey, s *series) bool {
		if now.Before(s.endsAt) {
			return false
		}
		if s.merged != nil {
			merged = append(merged, *s.merged)
		}
		// Keep a series that has exceeded maxRepeats for another period, in which all its events are only counted. Delete the others.
		chatters := s.merged != nil && s.merged.Count > 0
		*s = series{endsAt: now.Add(repeatTime), count: maxRepeats}
		return !chatters
	})
	slices.SortFunc(merged, func(a, b runtimeapi.Event) int { return a.At.Compare(b.At) })
	for _, e := range merged {
		l.append(e)
	}
	if gap := l.overflow; gap != nil && l.bytes < maxBytes/2 {
		l.overflow = nil
		l.append(*gap)
	}
}

// append numbers an event. Without room, it extends the gap of the overflow.
func (l *Log) append(e runtimeapi.Event) {
	limit := maxBytes
	if e.Type == v1alpha1.RecordAlarm {
		limit = maxAlarmBytes
	}
	e.ID = cmp.Or(e.ID, fmt.Sprintf("%s/%d", l.bootID, l.last()+1))
	// The events for the begin and the end of this runtime's observation are kept even without room.
	beginsOrEnds := e.Type == v1alpha1.RecordGap && e.Action != v1alpha1.ActionUnobserved
	if l.bytes+e.Size() <= limit || beginsOrEnds {
		l.waiting = append(l.waiting, e)
		l.bytes += e.Size()
		return
	}
	l.overflow = cmp.Or(l.overflow, new(gap(e.At, e.At, "The runtime had no room for more events.")))
	l.overflow.At = times.Earlier(l.overflow.At, e.At)
	l.overflow.Until = l.clock.Now()
}

// last returns the number of the last event.
func (l *Log) last() int64 { return l.confirmed + int64(len(l.waiting)) }

func gap(from, until time.Time, message string) runtimeapi.Event {
	return runtimeapi.Event{Type: v1alpha1.RecordGap, Action: v1alpha1.ActionUnobserved, At: from, Until: until, Message: message}
}

// catchUp returns the time, and records a gap if the program was frozen. Each method calls it, because any of them may be the first to
// run after the freeze.
func (l *Log) catchUp() time.Time {
	now := l.clock.Now()
	if l.observing {
		if now.Sub(l.observedAt) > maxPause {
			l.append(gap(l.observedAt, now, "The runtime stood still."))
		}
		l.observedAt = now
	}
	return now
}

// completeUntil returns the time before which all events are in the log.
func (l *Log) completeUntil() time.Time {
	until := l.observedAt
	for _, s := range l.series {
		if s.merged != nil {
			until = times.Earlier(until, s.merged.At)
		}
	}
	if l.overflow != nil {
		until = times.Earlier(until, l.overflow.At)
	}
	return until
}

// State returns EventsWaiting if events wait for the controllers, and EventsStored if the journal is complete up to now. It returns "" if
// this runtime does not observe the Unit, or still holds back a merged event or a gap.
func (l *Log) State() runtimeapi.EventState {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch now := l.catchUp(); {
	case len(l.waiting) > 0:
		return runtimeapi.EventsWaiting
	case l.observing && l.completeUntil().Equal(now):
		return runtimeapi.EventsStored
	default:
		return ""
	}
}

// After forgets the events that a cursor confirms, and returns the next ones.
func (l *Log) After(cursor runtimeapi.EventCursor) runtimeapi.EventList {
	l.mu.Lock()
	defer l.mu.Unlock()
	for cursor.BootID == l.bootID && l.confirmed < min(cursor.Number, l.last()) {
		l.bytes -= l.waiting[0].Size()
		l.waiting[0] = runtimeapi.Event{}
		l.waiting = l.waiting[1:]
		l.confirmed++
	}
	l.release(l.clock.Now())
	count := 0
	for size := 0; count < min(len(l.waiting), runtimeapi.MaxEvents) && size < listBytes; count++ {
		size += l.waiting[count].Size()
	}
	return l.list(count)
}

// list returns the first events.
func (l *Log) list(count int) runtimeapi.EventList {
	now := l.catchUp()
	// Compute each time from its age by the monotonic clock, so that it is right even if the system time was set since.
	adjusted := func(t time.Time) time.Time {
		if t.IsZero() {
			return t
		}
		return now.Add(t.Sub(now))
	}
	list := runtimeapi.EventList{Time: now, Next: runtimeapi.EventCursor{BootID: l.bootID, Number: l.confirmed + int64(count)}}
	for _, e := range l.waiting[:count] {
		e.At = adjusted(e.At)
		e.Until = adjusted(e.Until)
		list.Events = append(list.Events, e)
	}
	if count == len(l.waiting) {
		list.CompleteUntil = adjusted(l.completeUntil())
	}
	return list
}
