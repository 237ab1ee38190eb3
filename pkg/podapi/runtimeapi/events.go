package runtimeapi

import (
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

const (
	// EventsPath accepts a PUT of an EventCursor from the controllers, and returns the EventList after it.
	// Events have their own requests, so that they delay no hold.
	EventsPath = "/v1/events"
	// MaxEvents limits the entries of an EventList.
	MaxEvents = 128
	// MaxEventListBytes limits the size of an encoded EventList.
	MaxEventListBytes = 1 << 20
)

// OutcomeSwitchover is the outcome of the event Gap/Began in a planned move.
const OutcomeSwitchover = "Switchover"

// Event is something that has happened at the equipment. Its fields are those of a v1alpha1.JournalRecord.
//
// Two events of the type Gap only help the server to find times without records:
//   - The action Began means that the runtime observes the Unit from Until on. At is the time up to which the previous process in the pod
//     has recorded, or zero.
//   - The action Ended means that the runtime has recorded its last event.
type Event struct {
	// ID makes the journal store the event once, even if several runtimes report it. The default is unique.
	ID string `json:"id,omitempty"`
	// At is the time at the equipment. The default is now.
	At    time.Time `json:"at,omitzero"`
	Until time.Time `json:"until,omitzero"`
	Count int32     `json:"count,omitempty"`
	// RunID is by default that of the current run.
	RunID         string                  `json:"runID,omitempty"`
	Type          v1alpha1.RecordType     `json:"type"`
	Action        string                  `json:"action"`
	Subject       string                  `json:"subject,omitempty"`
	Outcome       string                  `json:"outcome,omitempty"`
	Message       string                  `json:"message,omitempty"`
	CorrelationID string                  `json:"correlationID,omitempty"`
	Priority      v1alpha1.AlarmPriority  `json:"priority,omitempty"`
	Changes       []v1alpha1.RecordChange `json:"changes,omitempty"`
}

// Size returns about the length of the event in JSON.
func (e *Event) Size() int {
	const eventOverhead, changeOverhead = 250, 20
	size := eventOverhead + len(e.ID+e.RunID+e.Action+e.Subject+e.Outcome+e.Message+e.CorrelationID)
	for i := range e.Changes {
		size += changeOverhead + e.Changes[i].Size()
	}
	return size
}

// EventCursor confirms that the journal has stored the events up to Number, of the runtime with BootID. The runtime then forgets them.
type EventCursor struct {
	BootID string `json:"bootID,omitempty"`
	Number int64  `json:"number,omitempty"`
}

// EventList has the oldest events that are not confirmed.
type EventList struct {
	// Time is the runtime's clock. All other times are adjusted to it, even if it was set in between.
	Time   time.Time `json:"time"`
	Events []Event   `json:"events,omitempty"`
	// Next confirms these events.
	Next EventCursor `json:"next"`
	// CompleteUntil is the time before which the runtime has no further events, or zero.
	CompleteUntil time.Time `json:"completeUntil,omitzero"`
}

// EventState shows whether the controllers must fetch events. It is empty if the runtime does not record, or still counts repeats.
type EventState string

const (
	// EventsWaiting means that the runtime has events that are not confirmed.
	EventsWaiting EventState = "Waiting"
	// EventsStored means that the runtime observes the Unit, and that all its events are confirmed.
	EventsStored EventState = "Stored"
)
