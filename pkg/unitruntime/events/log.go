// Package events keeps what happens at the equipment until the journal has stored it (requirement R-07).
// docs/reference/journal.md lists the events.
package events

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

const (
	// maxBytes limits the memory of the unconfirmed events. Alarms are dropped earlier, at maxAlarmBytes, so that a flood of alarms leaves
	// capacity for the events of interlocks and sequences.
	maxBytes      = 2 << 20
	maxAlarmBytes = maxBytes / 4 * 3
	// listBytes limits the events in one response. Escaped as JSON, they can need six times as much.
	listBytes = runtimeapi.MaxEventListBytes / 8
	// After maxRepeats equal events in repeatWindow, further ones are only counted.
	maxRepeats   = 10
	repeatWindow = time.Minute
	// A hold writes a safe value to each output. The writes within gatherWindow become one event with up to maxChanges
	// values.
	gatherWindow = time.Second
	maxChanges   = 100
	// maxPause is how long this process may be frozen, for example on an overloaded node, before the log records a gap.
	maxPause = time.Second
)

// Log buffers events, such as alarms and trips, on their way to the journal in the server. No method waits for the disk or the network. An
// event goes through these stages:
//   - Add accepts the event. If it belongs to a burst of similar events, it is held back and merged with them (see series).
//   - append gives the event the next number, and puts it into waiting.
//   - The server's controllers fetch the event with After. A later call confirms that it is stored, and the Log forgets it.
//
// The journal must also show when events may be missing: no runtime observed the Unit, the process was frozen, or the buffer was full. Such
// a period is itself an event, called a gap.
type Log struct {
	clock clock.Clock
	// bootID identifies this start of the process. The numbers of events begin at 1 with each start.
	bootID string
	// path is the file in which the unconfirmed events survive a restart.
	path           string
	restoredAlarms []runtimeapi.Alarm

	mu sync.Mutex
	// observing is true while this is the Unit's active runtime, and false in a standby that waits to take over.
	observing bool
	runID     string
	// observedAt is the last time at which this pod is known to have observed the Unit, or zero. After a restart, it comes from the file.
	observedAt time.Time
	// waiting are the unconfirmed events, the oldest first.
	waiting []runtimeapi.Event
	// bytes is the total size of waiting.
	bytes int
	// confirmed counts the events that the journal has stored. So waiting[0] has the number confirmed+1.
	confirmed int64
	series    map[seriesKey]*series
	// overflow is the gap that covers the events which were dropped because the buffer was full, or nil. It is appended when the buffer has
	// capacity.
	overflow *runtimeapi.Event
}

type seriesKey struct{ kind, runID, subject, outcome, value string }

// series are recent events of the same kind and subject. They are merged, so that a signal that chatters cannot flood the journal.
// For example, of 50 trips of one interlock in a minute, the first 10 are appended singly. The other 40 become one event with a Count of 40
// at the end of that minute.
type series struct {
	endsAt time.Time
	count  int
	// merged is one event for all events of the series that are not in the log yet. It may be nil.
	merged *runtimeapi.Event
}

// New returns a Log with the events that the previous process has left in a file.
func New(c clock.Clock, bootID, path string) *Log {
	l := &Log{clock: c, bootID: bootID, path: path, series: map[seriesKey]*series{}}
	l.load()
	return l
}

// Observe sets whether this is the active runtime, and the ID of the current run. It records when the observation begins and ends, so that
// the journal can find the gap between two runtimes. switchover is true if the previous runtime has handed over in a planned move.
func (l *Log) Observe(active, switchover bool, runID string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.noteAlive()
	l.runID = runID
	switch {
	case active && !l.observing:
		// In a record of the type Gap, Began and Ended refer to the observation, and not to the gap. This event covers the time since the
		// last observation in this pod, if there was one.
		began := runtimeapi.Event{Type: v1alpha1.RecordGap, Action: v1alpha1.ActionBegan, At: l.observedAt, Until: now}
		if switchover {
			began.Outcome = runtimeapi.OutcomeSwitchover
		}
		l.append(began)
		l.observedAt = now
	case !active && l.observing:
		// The observation ends. Flush all merged events, by passing a time at which every series has ended.
		l.flush(now.Add(repeatWindow))
		l.append(runtimeapi.Event{Type: v1alpha1.RecordGap, Action: v1alpha1.ActionEnded, At: now})
	}
	l.observing = active
}

// Add adds an event. It ignores the event and returns false unless this is the active runtime, or the event is a late write.
func (l *Log) Add(e runtimeapi.Event) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.observing {
		return l.addLateWrite(e)
	}
	now := l.noteAlive()
	e.At = cmp.Or(e.At, now)
	e.RunID = cmp.Or(e.RunID, l.runID)
	switch {
	case e.Action == v1alpha1.ActionSafeValues:
		l.gather(e, l.seriesOf(e, now.Add(gatherWindow)))
	case e.Type == v1alpha1.RecordStep, e.Type == v1alpha1.RecordRun:
		// Only commands cause these events, so they cannot flood the journal.
		l.append(e)
	default:
		l.limitRepeats(e, l.seriesOf(e, now.Add(repeatWindow)))
	}
	return true
}

// addLateWrite adds the write of a step or stop command that was on its way when this runtime stepped down. The next runtime cannot know of
// that write. It returns false for all other events.
func (l *Log) addLateWrite(e runtimeapi.Event) bool {
	ofSequence := e.Type == v1alpha1.RecordStep || e.Action == v1alpha1.ActionCommand
	isWrite := ofSequence && len(e.Changes) > 0
	wasActive := !l.observedAt.IsZero()
	if !isWrite || !wasActive {
		return false
	}
	e.At = cmp.Or(e.At, l.clock.Now())
	e.RunID = cmp.Or(e.RunID, l.runID)
	l.append(e)
	// Repeat the end of the observation, because the server expects it as the last event.
	l.append(runtimeapi.Event{Type: v1alpha1.RecordGap, Action: v1alpha1.ActionEnded, At: l.observedAt})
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

// gather adds a written safe value to the merged event of its series. If that event is full, gather appends it and begins another.
func (l *Log) gather(e runtimeapi.Event, s *series) {
	switch {
	case s.merged == nil:
		s.merged = &e
	case len(s.merged.Changes) < maxChanges:
		s.merged.Changes = append(s.merged.Changes, e.Changes...)
	default:
		l.append(*s.merged)
		s.merged = &e
	}
}

// limitRepeats appends the first maxRepeats events of a series. It only counts the further events, in the merged event.
func (l *Log) limitRepeats(e runtimeapi.Event, s *series) {
	s.count++
	if s.count <= maxRepeats {
		l.append(e)
		return
	}
	s.merged = cmp.Or(s.merged, &e)
	if e.Type == v1alpha1.RecordAlarm && !slices.Equal(s.merged.Changes, e.Changes) {
		s.merged.Changes = nil // One value must not stand for the others.
	}
	s.merged.Count++
	s.merged.Until = e.At
}

// flush appends what was held back: the merged events of the series that have ended by now, and the gap of an overflow once the buffer is
// half empty.
func (l *Log) flush(now time.Time) {
	var merged []runtimeapi.Event
	for key, s := range l.series {
		if now.Before(s.endsAt) {
			continue
		}
		if s.merged != nil {
			merged = append(merged, *s.merged)
		}
		if s.merged != nil && s.merged.Count > 0 {
			// The series has exceeded maxRepeats. Keep it for another period, in which all its events are only counted.
			*s = series{endsAt: now.Add(repeatWindow), count: maxRepeats}
		} else {
			delete(l.series, key)
		}
	}
	slices.SortFunc(merged, func(a, b runtimeapi.Event) int { return a.At.Compare(b.At) })
	for _, e := range merged {
		l.append(e)
	}
	if gap := l.overflow; gap != nil && l.bytes < maxBytes/2 {
		l.overflow = nil
		l.append(*gap)
	}
}

// append puts an event into waiting. If the buffer is full, it drops the event, and extends the gap in overflow to cover its time.
func (l *Log) append(e runtimeapi.Event) {
	limit := maxBytes
	if e.Type == v1alpha1.RecordAlarm {
		limit = maxAlarmBytes
	}
	e.ID = cmp.Or(e.ID, fmt.Sprintf("%s/%d", l.bootID, l.last()+1))
	// The events for the begin and the end of this runtime's observation are kept even if the buffer is full.
	beginsOrEnds := e.Type == v1alpha1.RecordGap && e.Action != v1alpha1.ActionUnobserved
	if l.bytes+e.Size() <= limit || beginsOrEnds {
		l.waiting = append(l.waiting, e)
		l.bytes += e.Size()
		return
	}
	l.overflow = cmp.Or(l.overflow, new(gap(e.At, e.At, "The runtime's event buffer was full.")))
	l.overflow.At = times.Earlier(l.overflow.At, e.At)
	l.overflow.Until = l.clock.Now()
}

// last returns the number of the last event.
func (l *Log) last() int64 { return l.confirmed + int64(len(l.waiting)) }

func gap(from, until time.Time, message string) runtimeapi.Event {
	return runtimeapi.Event{Type: v1alpha1.RecordGap, Action: v1alpha1.ActionUnobserved, At: from, Until: until, Message: message}
}

// noteAlive notes that the process runs, and returns the current time. Run calls it several times a second, so a pause of more than
// maxPause means that the process was frozen, and is recorded as a gap. The other methods call it too, because any of them may be the first
// to run after the freeze.
func (l *Log) noteAlive() time.Time {
	now := l.clock.Now()
	if l.observing {
		if now.Sub(l.observedAt) > maxPause {
			l.append(gap(l.observedAt, now, "The runtime was frozen."))
		}
		l.observedAt = now
	}
	return now
}

// completeUntil returns the time before which all events are appended. That is the last observation, or else the beginning of the oldest
// merged event or gap that is still held back.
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
	switch now := l.noteAlive(); {
	case len(l.waiting) > 0:
		return runtimeapi.EventsWaiting
	case l.observing && l.completeUntil().Equal(now):
		return runtimeapi.EventsStored
	default:
		return ""
	}
}

// After returns the events that follow a cursor, as many as fit into one response. The cursor names the last event that the journal has
// stored, so After forgets the events up to it. A cursor from before a restart has another BootID, and confirms nothing.
func (l *Log) After(cursor runtimeapi.EventCursor) runtimeapi.EventList {
	l.mu.Lock()
	defer l.mu.Unlock()
	if cursor.BootID == l.bootID {
		l.confirmUpTo(min(cursor.Number, l.last()))
	}
	l.flush(l.clock.Now())
	return l.list(l.pageLength())
}

// confirmUpTo forgets the events up to a number.
func (l *Log) confirmUpTo(number int64) {
	for l.confirmed < number {
		l.bytes -= l.waiting[0].Size()
		l.waiting[0] = runtimeapi.Event{}
		l.waiting = l.waiting[1:]
		l.confirmed++
	}
}

// pageLength returns how many of the waiting events go into one response.
func (l *Log) pageLength() int {
	size := 0
	for n := range l.waiting {
		if n >= runtimeapi.MaxEvents || size >= listBytes {
			return n
		}
		size += l.waiting[n].Size()
	}
	return len(l.waiting)
}

// list returns the oldest count events of waiting. It sets CompleteUntil only if no further event waits.
func (l *Log) list(count int) runtimeapi.EventList {
	now := l.noteAlive()
	// Correct each time in case the system time was set since the event. Sub uses Go's monotonic clock and so gives the true age, and Add
	// applies that age to the present wall clock.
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
