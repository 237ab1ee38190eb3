package conditions

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// recordedTrip is the last event of an interlock in the journal. The journal must show each trip and its end once, even if the interlock is
// edited or the runtime pod is replaced in between.
type recordedTrip struct {
	// tripped is true for the event Tripped, and false for Cleared and Disarmed.
	tripped bool
	// badQuality is true if the trip was for a missing value, and not for a value that met the condition. It matters only if tripped is
	// true.
	badQuality bool
	// by is the version of the interlock that caused the event. An edit creates a new version. by is nil if a previous runtime has recorded
	// the event.
	by *interlock
	// inheritedAt is when this runtime learned of a previous runtime's trip, or zero. Only later readings can show that the trip is over.
	inheritedAt time.Time
}

// markSimultaneous marks the new trips that may have come before the first cause of the hold. Tags are polled, so the order of trips
// between two readings is unknown. ordered is sorted by the time at which the runtime noticed each trip.
//
// For example, A has tripped between its readings at 4 s and 5 s, and holds the Unit. B is read less often, and has tripped between 0 s
// and 10 s. B is marked, because its earliest time (0 s) is before the latest time of A (5 s, kept in firstTripBy).
func (m *Monitor) markSimultaneous(ordered []*interlock, now time.Time) {
	// A Unit that is already Holding or Held has its first cause. Otherwise the first trip that holds the Unit becomes that cause.
	hasFirstCause := isa88.HoldOf(m.run.State) == isa88.Held
	for _, i := range ordered {
		holdsUnit := i.trip != nil && !i.tolerated
		if !holdsUnit || m.bypassed(i, now) {
			continue
		}
		// Evaluate each trip only once, while it is new.
		if !i.reported {
			i.trip.Simultaneous = i.onset.earliest.Before(m.firstTripBy)
			if !hasFirstCause && !i.trip.Simultaneous {
				m.firstTripBy = i.onset.latest
			}
		}
		hasFirstCause = true
	}
}

func (m *Monitor) bypassed(i *interlock, now time.Time) bool {
	return now.Before(m.run.Bypasses[i.name])
}

// recordTrip adds an event if the journal does not show the state of an interlock.
func (m *Monitor) recordTrip(i *interlock, now time.Time) {
	if !m.needsEvent(i) {
		return
	}
	if added := m.events.Add(m.eventOf(i, now)); added {
		m.recorded[i.name] = recordedTrip{tripped: i.trip != nil, badQuality: !i.trippedByValue(), by: i}
	}
}

// needsEvent reports whether an interlock has tripped, or its trip has ended, since its last event.
func (m *Monitor) needsEvent(i *interlock) bool {
	last := m.recorded[i.name]
	if !last.tripped {
		return i.trip != nil
	}
	if i.trip != nil {
		// Record a second trip only if the first was for a missing value, and a real value now meets the condition.
		return last.badQuality && i.trippedByValue()
	}
	if last.by != i && i.armed(m.run) {
		// After an edit or a change of the runtime, the interlock may only be waiting for its delay again. So require a false reading.
		return i.isFalse() && !i.readAt.Before(last.inheritedAt)
	}
	return true
}

// eventOf returns the event for the current state of an interlock.
func (m *Monitor) eventOf(i *interlock, now time.Time) runtimeapi.Event {
	event := runtimeapi.Event{Type: v1alpha1.RecordInterlock, Action: v1alpha1.ActionCleared, Subject: i.name}
	switch {
	case i.trip != nil:
		event.Action = v1alpha1.ActionTripped
		event.At = i.onset.since
		event.Message = i.trip.Message
		event.Outcome = m.outcomeOf(i, now)
	case !i.armed(m.run):
		event.Action = v1alpha1.ActionDisarmed
		event.Message = "it is not checked in this state, so the cause may still be present"
	case !m.recorded[i.name].badQuality && i.mainComparisonIsTrue():
		// A hold ends a comparison such as "and the pump is on" by itself, without any repair.
		event.Action = v1alpha1.ActionDisarmed
		event.Message = `only a comparison in "and" has ended, so the cause may still be present`
	}
	return event
}

func (m *Monitor) outcomeOf(i *interlock, now time.Time) string {
	switch {
	case m.bypassed(i, now):
		return "Bypassed"
	case i.trip.BadQualityTag != "":
		return "BadQuality"
	case i.trip.Simultaneous:
		return "Simultaneous"
	default:
		return ""
	}
}

// recordedAsTripped returns the sorted names of the interlocks whose last event is a trip. The next runtime does not record them again.
func (m *Monitor) recordedAsTripped() []string {
	var names []string
	for name, last := range m.recorded {
		if last.tripped {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
