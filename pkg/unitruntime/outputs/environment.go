package outputs

import (
	"context"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/conditions"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/events"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/statefile"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const (
	// tick is how often the work that depends on time is checked.
	tick = safevalue.Tick
	// idleWait is how long a loop sleeps when nothing is due. Changes wake it.
	idleWait = time.Hour
	// setpointWait is how long a start waits for Setpoints that users are still writing. Equipment must not start long after its command.
	setpointWait = 3 * time.Second
	// pulseLimit is the time for the longest pulse and its end.
	pulseLimit = 7 * time.Second
)

// Options are the dependencies of Outputs.
type Options struct {
	Store *values.Store
	State *statefile.File
	Clock clock.Clock
	// Events records what happens at the equipment.
	Events *events.Log
	// Conditions evaluates the interlocks, and the condition that completes a run. Failed returns the required devices that have failed.
	Conditions *conditions.Monitor
	Failed     func() []string
	// PodUID is the UID of the runtime's own pod. NewID returns a unique ID.
	PodUID string
	NewID  func() string
	// Changes is notified when the reported state changes. SetRunning is called with whether the Unit is Running.
	Changes    *notify.Broadcaster
	SetRunning func(bool)
	Metrics    Metrics
	Log        logr.Logger
}

// Metrics are the counters of Outputs. Writes has the labels kind and outcome.
type Metrics struct {
	Writes                      *prometheus.CounterVec
	LocalDecisions, StateErrors prometheus.Counter
}

// environment is what Outputs shares with its writers.
type environment struct {
	options Options
	// modes notifies of each new mode.
	modes notify.Broadcaster
	// mu guards the fields of Outputs and of the writers. It is never held while a device or the disk works.
	mu sync.Mutex
}

// await waits until done returns true, but not longer than limit. It calls done with the lock held, and returns its last result.
func (e *environment) await(ctx context.Context, limit time.Duration, done func() bool) (isDone bool) {
	changed, cancel := e.options.Changes.Subscribe()
	defer cancel()
	deadline := e.now().Add(limit)
	for {
		e.locked(func() { isDone = done() })
		remaining := deadline.Sub(e.now())
		if isDone || remaining <= 0 {
			return isDone
		}
		if !wakeup.Wait(ctx, e.options.Clock, remaining, changed) {
			return false
		}
	}
}

func (e *environment) locked(do func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	do()
}

func (e *environment) now() time.Time { return e.options.Clock.Now() }

func (e *environment) recordEvent(event runtimeapi.Event) { e.options.Events.Add(event) }
