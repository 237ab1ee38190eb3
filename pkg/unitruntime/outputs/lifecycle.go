package outputs

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stop"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// New returns Outputs without a config. It loads the desired state, the local decision and the failed stop from the state file.
func New(options Options) *Outputs {
	o := &Outputs{environment: environment{options: options}, started: options.Clock.Now(), commandsDue: make(chan struct{}, 1)}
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
			next.writers[name] = &writer{
				environment: &o.environment, current: &o.current, unit: o,
				module: name, woken: make(chan struct{}, 1), stop: &stop.Device{Name: name},
			}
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
