package conditions

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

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
