package conditions

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// disarmedTime is how long after the begin of a hold a reading can show that an interlock was true before.
const disarmedTime = time.Second

// recordedTrip is the last event of an interlock in the journal.
type recordedTrip struct {
	tripped bool
	// blind is true unless a value has tripped it.
	blind bool
	// by is nil if a previous runtime has recorded it. Only readings after inheritedAt can then show that it has cleared.
	by          *interlock
	inheritedAt time.Time
}

// markSimultaneous marks the new trips that may have come before the first one that holds the Unit.
func (m *Monitor) markSimultaneous(ordered []*interlock, now time.Time) {
	hasFirst := isa88.HoldOf(m.run.State) == isa88.Held
	for _, i := range ordered {
		if i.trip == nil || i.tolerated || m.bypassed(i, now) {
			continue
		}
		if !i.reported {
			i.trip.Simultaneous = i.onset.earliest.Before(m.firstTripBy)
			if !hasFirst && !i.trip.Simultaneous {
				m.firstTripBy = i.onset.latest
			}
		}
		hasFirst = true
	}
}

// mayHaveTrippedFirst reports whether the readings leave open that an interlock has tripped before the first cause.
func (m *Monitor) mayHaveTrippedFirst(i *interlock, now time.Time) bool {
	reported := i.trip != nil && i.reported
	return !reported && !m.bypassed(i, now) && i.falseAt.Add(i.condition.Delay()).Before(m.firstTripBy)
}

// judgeDisarmed trips an interlock that may be first, if its next reading is true. The hold requests that reading, and does not wait.
func (m *Monitor) judgeDisarmed(i *interlock) {
	if !i.mayBeFirst || i.readAt.IsZero() {
		return
	}
	i.mayBeFirst = false
	if now := m.clock.Now(); i.isTrue() && i.since.Sub(i.began) < disarmedTime {
		i.setTripped(now, onset{since: i.since.Add(-i.condition.Delay())}, m.describe(&i.watch), "")
		i.trip.Simultaneous = true
		m.recordTrip(i, now)
		m.disarmed = append(m.disarmed, *i.trip)
	}
}

func (m *Monitor) bypassed(i *interlock, now time.Time) bool {
	return now.Before(m.run.Bypasses[i.name])
}

// recordTrip adds an event if the journal does not show the state of an interlock.
func (m *Monitor) recordTrip(i *interlock, now time.Time) {
	last := m.recorded[i.name]
	tripped := i.trip != nil
	event := runtimeapi.Event{Type: v1alpha1.RecordInterlock, Action: v1alpha1.ActionCleared, Subject: i.name}
	switch {
	case tripped == last.tripped && !(last.blind && i.trippedByValue()):
		return
	case tripped:
		event.Action = v1alpha1.ActionTripped
		event.At = i.onset.since
		event.Message = i.trip.Message
		event.Outcome = m.outcomeOf(i, now)
	case !i.armed(m.run):
		event.Message = "it is not armed in this state"
	case last.by != i && (!i.isFalse() || i.readAt.Before(last.inheritedAt)):
		// After an edit or a move, its delay may not have passed yet.
		return
	}
	if m.events.Add(event) {
		m.recorded[i.name] = recordedTrip{tripped: tripped, blind: !i.trippedByValue(), by: i}
	}
}

func (m *Monitor) outcomeOf(i *interlock, now time.Time) string {
	switch {
	case m.bypassed(i, now):
		return "Bypassed"
	case i.trip.BlindTag != "":
		return "Blind"
	case i.trip.Simultaneous:
		return "Simultaneous"
	default:
		return ""
	}
}

// recordedAsTripped returns runtimeapi.Progress.Tripped.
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
