// Package outputs writes to the devices of a Unit: users' values, steps, pulses, refreshes, watchdogs, safe values and stop commands
// (requirements P-16b, S-11, S-13, S-14, S-21, E-02, E-05, E-08, E-09, E-11, E-12, F-13).
//
//	desired state ────────▶ mode ─┬─▶ steps, stop commands, users' values ─▶ requests ─┐
//	local decision ────────────┘  └─▶ the goal of each tag ────────────────────────────┼─▶ due ─▶ one writer for each device
//	readings, results of writes ───────────────────────────────────────────────────────┘
//
// The mode says what may be written. One goroutine for each device does all its writes, so that no device delays another, and no write
// overtakes another. The pure function schedule.Due returns its next write.
//
// docs/glossary.md defines the terms that users see. This package and its subpackages also use these:
//   - The goal is the sequence that the state of the Unit asks for, such as start or hold.
//   - The mode holds after the sequence of a hold, stop, abort or completion has ended. The runtime then enforces the safe values: it
//     writes them, reads them back, and corrects them.
//   - An epoch is a period with one activity, such as a run or a sequence. Its end cancels its writes.
//   - A pulse is a Command that is set back after a time, like a push button. It is open until then.
//   - A refresh repeats a value for a device that would otherwise fall back to its own.
//   - safeWhen is the Unit's list of conditions for a standstill, such as "speed below 1". The time to stop is its safeWithin.
//   - A released device is out of service and gets no stop, because people may be working on it.
//
// Most decisions are in subpackages that know no lock, clock, device or file:
//   - permit: what may be written, and when the runtime must end a run.
//   - schedule: which write is due at a device. It uses safevalue for each Output, and delivery for retries.
//   - stopstate: whether the equipment has stopped.
//   - debt: which device owes a stop, and when it is released.
//
// This package collects their inputs under its lock, executes their results, and saves its state with statefile. Read it in this order:
//   - The mode: desired.go, localdecision.go, mode.go, transition.go, sequence.go.
//   - What each tag must have: commanded.go, runon.go, writeinputs.go.
//   - How it is written: writer.go, tasks.go, write.go, enforce.go, steps.go, repeatstop.go.
//   - The stop: stopattempt.go, stop.go, failedstop.go, service.go, pendingstop.go, shutdown.go.
package outputs

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/plantconfig/configfile"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/conditions"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/events"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/statefile"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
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

// Outputs writes to the devices of a Unit. Apply and Stop must not run at the same time.
type Outputs struct {
	options Options
	started time.Time
	// modes notifies of each new mode.
	modes notify.Broadcaster
	// commandsDue wakes the goroutine that repeats stop commands.
	commandsDue chan struct{}
	// pendingStops wakes the goroutine that sends stop commands to devices that were taken out of service before they had stopped.
	pendingStops notify.Broadcaster
	// waits is cancelled at shutdown, when no time is left for the waits between stop commands.
	waits    context.Context
	endWaits context.CancelFunc

	// commitMu is held while a new desired state or local decision is saved and put in effect. Take it before mu.
	commitMu sync.Mutex
	// saved is what this process has last saved to the state file. commitMu guards it.
	saved statefile.State

	// mu guards the other fields, and those of the writers. It is never held while a device or the disk works.
	mu      sync.Mutex
	current mode
	unit    configfile.Unit
	stop    stop
	result  runResult
	// permissive is the result of the last check for a command, or nil.
	permissive *permissive
	// suspects has the tags that have not shown a standstill since a restore, with their last activity. It is nil without that check.
	// sawActivity is true if one of them has had an activity.
	suspects    map[runtimeapi.TagKey]string
	sawActivity bool
}

// plan is a config, its devices, and a writer for each IOModule with a tag that is written. It does not change.
type plan struct {
	config        *config.Config
	devices       map[string]*values.Device
	writers       map[string]*writer
	sortedWriters []*writer
	// keyTags are the tags in the result of a run.
	keyTags []*config.Tag
}

// New returns Outputs without a config. It loads the desired state, the local decision and the failed stop from the state file.
func New(options Options) *Outputs {
	o := &Outputs{options: options, started: options.Clock.Now(), commandsDue: make(chan struct{}, 1)}
	o.waits, o.endWaits = context.WithCancel(context.Background())
	// Count the start as a contact, so that a new runtime does not hold the Unit before its first desired state.
	o.current = mode{plan: &plan{config: &config.Config{}}, Role: permit.Role{Pod: options.PodUID, LastContact: o.started}, stored: true}
	state, err := options.State.Load()
	if err != nil {
		options.Metrics.StateErrors.Inc()
		options.Log.Error(err, "The state file is unusable; the previous desired state is unknown")
	}
	if state.Desired != nil {
		options.Log.Info("Loaded the previous desired state",
			"state", state.Desired.State, "revision", state.Desired.Revision, "localDecision", state.LocalDecision != nil)
	}
	o.stop.adopt(state.FailedStop)
	o.update(func(m *mode) {
		m.Desired = state.Desired
		m.Decision = state.LocalDecision
	})
	o.loadProgress()
	options.Store.AddObserver(o.observe)
	return o
}

// Apply puts a new config and its devices in effect. When it returns, nothing more is sent to the devices that it has replaced.
func (o *Outputs) Apply(set *values.Set) {
	previous := o.mode().writers
	next := &plan{config: set.Config, devices: set.Devices, writers: map[string]*writer{}, keyTags: keyTagsOf(set.Config)}
	// Each device with a written tag needs a writer. Reuse the existing writer, because it knows what was written to the device.
	written := config.ByModule(config.Filter(set.Config.Tags, func(t *config.Tag) bool { return t.Writable() || t.SafeValue != nil }))
	for _, name := range slices.Sorted(maps.Keys(written)) {
		next.writers[name] = previous[name]
		if previous[name] == nil {
			next.writers[name] = &writer{Outputs: o, module: name, woken: make(chan struct{}, 1)}
		}
		next.sortedWriters = append(next.sortedWriters, next.writers[name])
	}
	// End the goroutines of removed and replaced devices first, because a writer's device may change only while its goroutine does not run.
	for name, w := range previous {
		if next.writers[name] == nil || w.device != set.Devices[name] {
			w.finish()
		}
	}
	o.options.Conditions.Apply(set)
	held := config.ByModule(set.Config.Outputs)
	o.update(func(m *mode) {
		m.plan = next
		for name, w := range next.writers {
			w.apply(set, name, held[name], written[name])
		}
	})
	o.options.Conditions.Changes.Notify()
	for _, w := range next.writers {
		w.start()
	}
}

// Run checks the conditions, and executes sequences and stop commands, until ctx ends.
func (o *Outputs) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { o.runSequences(ctx) })
	running.Go(func() { o.sendPendingStops(ctx) })
	running.Go(func() { o.followFeedback(ctx) })
	running.Go(func() { o.serveChecks(ctx) })
	running.Go(func() { o.recordResults(ctx) })
	running.Go(func() { o.saveProgress(ctx) })
	o.supervise(ctx)
}

// Stop ends all writing, and the extra readings for conditions.
func (o *Outputs) Stop() {
	// A runtime that has given way to another still ends its own pulses, so that no push button stays pressed.
	if o.SteppedDown() {
		o.AwaitPulses()
	}
	o.options.Conditions.Apply(&values.Set{Config: &config.Config{}})
	for _, w := range o.mode().writers {
		w.finish()
		o.locked(w.close)
	}
}

// AwaitPulses waits until the runtime has tried to end each open pulse. Call it before a new config, which may remove the pulse's tag.
func (o *Outputs) AwaitPulses() {
	noneLeft := func() bool { return !slices.ContainsFunc(o.current.sortedWriters, (*writer).hasPendingPulseEnd) }
	o.await(context.Background(), pulseLimit, noneLeft)
}

// hasPendingPulseEnd reports whether the writer is beginning a pulse, or has not yet tried to end one.
func (w *writer) hasPendingPulseEnd() bool {
	if w.device == nil {
		return false
	}
	if w.sending != nil && w.sending.tag.Pulse > 0 {
		return true
	}
	return slices.ContainsFunc(w.points, func(p *schedule.Point) bool { return p.HasOpenPulse() && p.Pulse.Pending })
}

// observe passes new readings to the writer of their device. The store calls it with the readings of one device at a time.
func (o *Outputs) observe(readings []values.Reading) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if w := o.current.writers[readings[0].Tag.IOModule]; w != nil {
		w.observe(readings)
	}
}

// await waits until done returns true, but not longer than limit. It calls done with the lock held, and returns its last result.
func (o *Outputs) await(ctx context.Context, limit time.Duration, done func() bool) (isDone bool) {
	changed, cancel := o.options.Changes.Subscribe()
	defer cancel()
	deadline := o.now().Add(limit)
	for {
		o.locked(func() { isDone = done() })
		remaining := deadline.Sub(o.now())
		if isDone || remaining <= 0 {
			return isDone
		}
		if !notify.Wait(ctx, o.options.Clock, remaining, changed) {
			return false
		}
	}
}

func (o *Outputs) locked(do func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	do()
}

func (o *Outputs) now() time.Time { return o.options.Clock.Now() }
