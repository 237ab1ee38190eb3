// Package outputs writes to the devices of a Unit: users' values, steps, refreshes, watchdogs, hold values and stop commands (P-16b, S-11,
// S-13, S-14, E-02, E-05, F-13).
//
// The Gate decides what may be written. While the Unit holds, the runtime pursues the safe state:
//
//	hold values, safeWhen, desired state ──┐
//	                                       ├─▶ compare ─▶ what is due: writes, reads, stop commands, alarms, the end of watchdogs
//	readings, results of writes ───────────┘
//
// Each device has its own goroutine for hold values, so that none delays another. Stop commands share one: their order spans devices.
package outputs

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/field/runtime/conditions"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/values"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Options are the dependencies of Outputs.
type Options struct {
	Store *values.Store
	State *StateFile
	Clock clock.Clock
	// Conditions judges the interlocks and completeWhen. Failed returns the required devices that have failed.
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
	Writes               *prometheus.CounterVec
	Latches, StateErrors prometheus.Counter
}

// Outputs writes to the devices of a Unit. Apply and Stop must not run at the same time.
type Outputs struct {
	*Gate
	plan  atomic.Pointer[plan]
	stops *stops
	// permissive is the result of the last check for a command, or nil.
	permissive atomic.Pointer[permissive]
}

// plan is a config, its devices, and a writer for each IOModule with a tag that is written. It does not change.
type plan struct {
	config  *config.Config
	devices map[string]*values.Device
	writers map[string]*writer
	// held are the devices with hold values.
	held []string
}

// New returns Outputs without a config.
func New(options Options) *Outputs {
	o := &Outputs{Gate: newGate(&options, &setpoints{})}
	o.stops = &stops{options: o.options, pulses: map[string]*pulse{}}
	o.loadDelays()
	o.plan.Store(&plan{config: &config.Config{}})
	options.Store.AddObserver(o.observe)
	return o
}

// Apply replaces the hold plan. When it returns, nothing more is sent to previous devices.
func (o *Outputs) Apply(set *values.Set) {
	previous := o.plan.Load()
	next := &plan{config: set.Config, devices: set.Devices, writers: map[string]*writer{}}
	held := config.ByModule(set.Config.Outputs)
	next.held = slices.Collect(maps.Keys(held))
	written := config.Filter(set.Config.Tags, func(t *config.Tag) bool { return t.Writable() || t.HoldValue != nil })
	o.setpoints.apply(written, set.Devices, o.options.Clock.Now())
	for name, tags := range config.ByModule(written) {
		w := previous.writers[name]
		if w == nil {
			w = newWriter(o.Gate, o.stops)
		}
		w.apply(set, name, tags, held[name])
		next.writers[name] = w
	}
	o.plan.Store(next)
	o.options.Conditions.Apply(set)
	o.setConfig(set.Config)
	for name, w := range previous.writers {
		if next.writers[name] == nil {
			w.stop()
		}
	}
	for _, w := range next.writers {
		w.start()
	}
}

// Run checks the conditions, and executes sequences and stop commands, until ctx ends.
func (o *Outputs) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { o.runSequences(ctx) })
	running.Go(func() { o.followFeedback(ctx) })
	running.Go(func() { o.answerChecks(ctx) })
	running.Go(func() { o.saveDelays(ctx) })
	o.supervise(ctx)
}

// Stop ends all writing, and the extra readings for conditions.
func (o *Outputs) Stop() {
	o.options.Conditions.Apply(&values.Set{Config: &config.Config{}})
	for _, w := range o.plan.Load().writers {
		w.stop()
	}
}

// observe gets readings of one device.
func (o *Outputs) observe(readings []values.Reading) {
	if w := o.plan.Load().writers[readings[0].Tag.IOModule]; w != nil {
		o.setpoints.observe(readings)
		w.observe(readings)
	}
}

// ReportedState returns the current desired state and the state of the outputs.
func (o *Outputs) ReportedState() runtimeapi.ReportedState {
	m := o.controlMode()
	p := o.plan.Load()
	drained := o.drained()
	reported := runtimeapi.ReportedState{
		Desired:         m.desired,
		Latch:           m.latch,
		HoldPlan:        p.config.HoldPlan,
		SteppedDown:     m.steppedDown && drained,
		Overwritten:     o.setpoints.listOverwritten(),
		IsActiveRuntime: m.fresh && m.names(o.options.PodUID),

		Interlocks:          m.verdict.Tripped,
		UndecidedInterlocks: m.verdict.Undecided,
		Permissive:          o.permissive.Load().resultFor(m),
		Delays:              o.options.Conditions.Delays(),
		Equipment:           o.stops.assess(m, p).equipment,
	}
	writesHoldValues := m.holds() && !m.due && drained && p.config.Hash != ""
	reported.BeforeHoldValues = m.goal.EndsWithHoldValues() && !writesHoldValues
	if m.execution != nil {
		reported.Sequence = &m.execution.SequenceStatus
	}
	if m.judged != p.config {
		// The server must not start the Unit on the verdict about another config.
		reported.UndecidedInterlocks = nil
		for _, interlock := range p.config.Logic.Interlocks {
			reported.UndecidedInterlocks = append(reported.UndecidedInterlocks, interlock.Name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.writers)) {
		p.writers[name].addTo(m, &reported)
	}
	if m.fresh && m.stored && drained && !m.steppedDown {
		wantsHold := isa88.Holds(m.desired.State)
		waits := slices.ContainsFunc(reported.Outstanding, func(w runtimeapi.HoldWrite) bool { return !w.Unreachable })
		stopping := reported.Equipment != nil && reported.Equipment.State == runtimeapi.EquipmentPending
		reported.Applied = wantsHold == m.holds() && !waits && !stopping && !m.unfinished()
	}
	return reported
}

// Standing returns what the runtime knows about its Unit now.
func (o *Outputs) Standing() Standing {
	s := o.standing()
	if isa88.Holds(s.State) {
		reported := o.ReportedState()
		s.SafeState = string(reported.SafeState())
	}
	return s
}

// Alarms returns an alarm for each output that shows another value or is not refreshed, and one if the equipment does not stop.
func (o *Outputs) Alarms() []runtimeapi.Alarm {
	m := o.controlMode()
	all := o.setpoints.alarms(m.holds())
	if alarm := o.stops.assess(m, o.plan.Load()).alarm; alarm != nil {
		all = append(all, *alarm)
	}
	if m.holds() {
		for _, w := range o.plan.Load().writers {
			all = append(all, w.alarms(m)...)
		}
	}
	return all
}

// AwaitEnd returns when a program that was asked to end may end, at the latest after runtimeapi.EndLimit.
// Outputs must not keep users' values when nothing supervises them any longer.
// If the server is in contact, another runtime takes over, or the server requests a hold.
// If neither happens within runtimeapi.SwitchoverLimit, or there is no contact, the runtime holds the Unit.
func (o *Outputs) AwaitEnd(ctx context.Context) {
	o.requestEnd()
	if !o.await(ctx, runtimeapi.EndLimit, o.mayEnd) && ctx.Err() == nil {
		o.options.Log.Info("Time limit reached: the program ends although devices may not have their hold values")
	}
}

// mayEnd reports whether the Unit is at rest, another runtime has taken over, or the equipment is in its safe state.
func (o *Outputs) mayEnd() bool {
	m := o.controlMode()
	if !m.isActiveRuntime(o.options.PodUID) || !isa88.Active(m.desired.State) {
		return true
	}
	reported := o.ReportedState()
	return m.holds() && m.stored && reported.AtGoal()
}
