package unit

import (
	"sync"

	"k8s.io/client-go/tools/record"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/unit/decision"
)

// maxDelayedEvents is the number of Events that wait at most.
const maxDelayedEvents = 4096

// delayedEvents has Events that wait while urgent Units are in the queue.
// Each Event is a write to the host cluster, which often runs on the same machine, and would slow down holds.
type delayedEvents struct {
	recorder record.EventRecorder
	// urgent reports whether an urgent Unit is in the queue.
	urgent func() bool

	mu      sync.Mutex
	waiting []delayedEvent
}

// delayedEvent is an Event on a Unit.
type delayedEvent struct {
	unit *v1alpha1.Unit
	decision.Event
}

// add adds the Events of a Unit.
func (a *delayedEvents) add(unit *v1alpha1.Unit, events []decision.Event) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, e := range events {
		a.waiting = append(a.waiting, delayedEvent{unit, e})
	}
}

// sendUnlessUrgent sends all Events in order, unless a Unit is urgent. Call it after each reconcile.
func (a *delayedEvents) sendUnlessUrgent() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.waiting) == 0 {
		return
	}
	if len(a.waiting) >= maxDelayedEvents || !a.urgent() {
		a.send()
	}
}

// sendAll sends all Events, when the controller stops.
func (a *delayedEvents) sendAll() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.send()
}

func (a *delayedEvents) send() {
	for _, e := range a.waiting {
		a.recorder.Event(e.unit, e.Type, e.Reason, e.Message)
	}
	a.waiting = nil
}
