package view

import (
	"slices"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// statesOf returns the periods that a Unit has spent in each state since start, oldest first. Times are Unix milliseconds.
//
// states has the changes of state from the journal, newest first. In each record, Action is the new state, and Changes[0].From is the
// previous one. With a start at 8:00 and one change from Idle to Starting at 9:00, the Unit was Idle from 8:00 to 9:00. A time with an
// unknown state has no span.
func statesOf(unit *physical.Unit, states Records, start int64) []Span {
	line := timeline{start: start}
	for _, record := range slices.Backward(states.Items) {
		if record.Type != physical.RecordState {
			continue
		}
		// The state before the oldest change has lasted since the start of the timeline. That is not certain if the journal has more
		// changes than were loaded (states.Older).
		firstChange := len(line.spans) == 0 && !states.Older
		namesPreviousState := len(record.Changes) > 0 && record.Changes[0].From != ""
		if firstChange && namesPreviousState {
			line.enter(record.Changes[0].From, start)
		}
		line.enter(record.Action, record.OccurredAt.UnixMilli())
	}
	// Take the current state from the status, because the journal may lag behind or be unavailable.
	if unit.Status.State != "" {
		line.enter(string(unit.Status.State), milliseconds(unit.Status.LastTransitionTime))
	}
	// Drop the spans that ended before the timeline starts. enter has moved their end to start.
	return slices.DeleteFunc(line.spans, func(span Span) bool { return span.To == start })
}

// timeline turns changes of state into consecutive spans.
type timeline struct {
	start int64
	spans []Span
}

// enter ends the previous span, and opens one for the new state. A time before the timeline counts as its start.
func (t *timeline) enter(state string, at int64) {
	at = max(at, t.start)
	if len(t.spans) > 0 {
		last := &t.spans[len(t.spans)-1]
		if last.State == state {
			return
		}
		// Never end a span before its beginning. That could happen because clocks step back, and the status has only whole seconds.
		at = max(at, last.From)
		last.To = at
	}
	t.spans = append(t.spans, Span{State: state, From: at})
}
