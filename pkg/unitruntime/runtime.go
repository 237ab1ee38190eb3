// Package unitruntime is the runtime of one Unit (requirements P-14, P-15, P-16b). It wires these packages together:
//
//	config ─▶ values ─▶ conditions ─▶ outputs, alarms, trends ─▶ events, server
//	             └────▶ publish ◀───────────────────┘
//
// It does not use the API server: its config file names the tags, and the desired state from the controllers allows writes.
//
// Only a Unit's active runtime controls the equipment. To move the Unit, the server starts a standby runtime. The active one then steps
// down: it stops writing and closes its devices.
package unitruntime

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/pod"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/alarms"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/conditions"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/events"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/internal/notify"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/statefile"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/server"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/trends"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const (
	// WatchPeriod is how often the runtime updates its alarms, and the quality of old values.
	WatchPeriod = 250 * time.Millisecond
	// ReportDelay is how long a changed report may take to reach the server.
	ReportDelay = WatchPeriod
)

// Options are the dependencies of a Runtime.
type Options struct {
	// Open opens the device of an IOModule without connecting. Its errors are *driver.Error.
	Open  func(config.Module) (driver.Device, error)
	Clock clock.WithTicker
	// Seed is the seed of the jitter.
	Seed uint64
	// BootID is different after each start. NewID returns a unique ID.
	BootID string
	// PodUID is the UID of the runtime's own pod.
	PodUID string
	NewID  func() string
	// Stalls detects pauses of this process. If it is nil, the process is assumed never to pause.
	Stalls device.Stalls
	// StateFile is the path of the file with the last desired state. Other files are stored beside it. The directory must exist.
	StateFile string
	// Namespace is that of the Unit. It and Brokers are only for spec.publish.
	Namespace string
	Brokers   publish.Network
	Log       logr.Logger
	Registry  *prometheus.Registry
}

// Runtime reads, writes and holds the Unit of the current config.
type Runtime struct {
	options Options
	metrics *metrics
	// changes notifies of changes of the reported state.
	changes notify.Broadcaster

	store     *values.Store
	devices   *values.Devices
	events    *events.Log
	outputs   *outputs.Outputs
	alarms    *alarms.List
	trends    *trends.Recorder
	publisher *publish.Publisher

	// applyMu serializes changes of the config and of the devices.
	applyMu slowMutex
	configs atomic.Pointer[configs]
}

// slowMutex is a mutex that may be held for long, such as while devices close. It is a channel, because the virtual time of tests does not
// advance while a goroutine waits for a sync.Mutex.
type slowMutex chan struct{}

func (m slowMutex) Lock()   { m <- struct{}{} }
func (m slowMutex) Unlock() { <-m }

func (m slowMutex) TryLock() bool {
	select {
	case m <- struct{}{}:
		return true
	default:
		return false
	}
}

// New returns a runtime without a config. It loads the desired state and the local decision from the state file.
func New(o Options) *Runtime {
	r := &Runtime{options: o, store: values.NewStore(o.Clock), applyMu: make(slowMutex, 1)}
	r.configs.Store(&configs{current: &config.Config{}})
	r.metrics = newMetrics(o.Registry, r)
	r.devices = values.NewDevices(values.Options{
		Open: o.Open, Store: r.store, Clock: o.Clock, Seed: o.Seed, Stalls: o.Stalls,
		Changed: r.changes.Notify, Measured: r.metrics.recordRead, Log: o.Log,
	})
	r.events = events.New(o.Clock, o.BootID, o.StateFile+".events")
	r.publisher = r.newPublisher()
	// The alarms and the outputs need each other. r.outputs is still nil here, so its methods are wrapped in closures.
	r.alarms = alarms.New(alarms.Options{
		Store: r.store, Clock: o.Clock, BootID: o.BootID, Connections: r.devices.Connections, Failed: r.devices.Failed,
		Restored:     r.events.RestoredAlarms(),
		UnitStatus:   func() outputs.UnitStatus { return r.outputs.UnitStatus() },
		Holding:      func() []string { return r.outputs.HoldingDevices() },
		Moved:        func() bool { return r.outputs.RecentlyMoved() },
		SinceContact: func() time.Duration { return r.outputs.SinceDesiredState() },
		IsActive:     func() bool { return r.outputs.IsActiveRuntime() && !r.outputs.SteppedDown() },
		LostValues:   func() []runtimeapi.Alarm { return r.outputs.LostValues() },
		StopSensors:  func() []runtimeapi.TagKey { return r.outputs.StopSensors() },
		Record:       r.events.Add, Publish: r.publisher.RecordAlarms, Log: o.Log,
	})
	r.trends = trends.New(r.store, o.Clock)
	r.outputs = outputs.New(outputs.Options{
		Store: r.store, State: statefile.New(o.StateFile, o.Clock), Clock: o.Clock, PodUID: o.PodUID, NewID: o.NewID,
		Changes: &r.changes, SetRunning: r.alarms.SetRunning, Log: o.Log,
		Conditions: conditions.New(r.store, o.Clock, r.events), Failed: r.devices.FailedRequired, Events: r.events,
		Metrics: outputs.Metrics{Writes: r.metrics.writes, LocalDecisions: r.metrics.localDecisions, StateErrors: r.metrics.stateErrors},
	})
	return r
}

// Outputs returns the part of the runtime that writes. It is for the tests of other packages.
func (r *Runtime) Outputs() *outputs.Outputs { return r.outputs }

// Store returns the values of the tags. It is for the tests of other packages.
func (r *Runtime) Store() *values.Store { return r.store }

// Run does the work that depends on time, until ctx ends.
func (r *Runtime) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { r.outputs.Run(ctx) })
	running.Go(func() { r.events.Run(ctx, r.alarms.ToSave) })
	var failed []string
	for notify.Tick(ctx, r.options.Clock, WatchPeriod, nil) {
		mustClose := r.outputs.SteppedDown() && !r.devices.Closed()
		// Update the alarms before Stop, so that the last report of a runtime that steps down has them. The next runtime continues them.
		if !r.devices.Closed() && r.alarms.Update() {
			r.changes.Notify()
		}
		if mustClose {
			r.Stop()
		}
		r.applyWaiting()
		r.store.Sweep()
		failed = r.recordDevices(failed)
	}
}

// Stop stops all reading and writing and closes the connections. The values stay as they are.
func (r *Runtime) Stop() {
	// The publisher stops last, because it may wait for the broker, and the next runtime may need the connections to the devices.
	defer r.publisher.Stop()
	r.applyMu.Lock()
	defer r.applyMu.Unlock()
	r.outputs.Stop()
	r.devices.Close()
	r.changes.Notify()
}

// AwaitEnd is called when the pod is asked to terminate, and returns when the process may exit. See outputs.Outputs.AwaitEnd. An active
// runtime also steps down. Otherwise the next runtime would have to wait until this one's lease expires.
func (r *Runtime) AwaitEnd(ctx context.Context) {
	r.outputs.AwaitEnd(ctx)
	if r.outputs.IsActiveRuntime() && ctx.Err() == nil {
		r.outputs.StepDown()
	}
	if r.outputs.SteppedDown() {
		r.outputs.AwaitPulses()
		r.awaitLastReport(ctx)
	}
	r.awaitHandover(ctx)
}

// awaitLastReport waits until the runtime has closed its devices, and the server has had time to learn that. This report lets the next
// runtime take over at once. The wait is limited to one lease, because the next runtime may then take over without the report.
func (r *Runtime) awaitLastReport(ctx context.Context) {
	deadline := r.options.Clock.Now().Add(runtimeapi.Lease)
	for !r.ReportedState().SteppedDown && r.options.Clock.Now().Before(deadline) {
		if !wakeup.Wait(ctx, r.options.Clock, WatchPeriod/5, nil) {
			return
		}
	}
	wakeup.Wait(ctx, r.options.Clock, ReportDelay, nil)
}

// PutDesiredState applies a desired state from the controllers, and returns the reported state after it.
func (r *Runtime) PutDesiredState(ctx context.Context, desired runtimeapi.DesiredState) (runtimeapi.ReportedState, *wire.Error) {
	refusal := r.checkConfigured()
	if refusal == nil {
		refusal = r.outputs.PutDesiredState(ctx, desired)
	}
	if refusal != nil {
		r.metrics.desiredStates.WithLabelValues("Refused").Inc()
		return runtimeapi.ReportedState{}, refusal
	}
	r.metrics.desiredStates.WithLabelValues("Accepted").Inc()
	r.devices.SetProbes(desired.Probes)
	r.publisher.Observe()
	return r.ReportedState(), nil
}

// Alarms returns all alarms of tags.
func (r *Runtime) Alarms() runtimeapi.AlarmList { return r.alarms.All() }

// PutAlarms applies what the server knows about the alarms. A standby runtime refuses that, because the alarms can still change before
// it takes over.
func (r *Runtime) PutAlarms(stored runtimeapi.StoredAlarms) *wire.Error {
	if !r.outputs.ReportedState().IsActiveRuntime {
		return &wire.Error{Code: http.StatusConflict, Message: "this is not the active runtime of the Unit"}
	}
	r.alarms.Receive(stored)
	r.changes.Notify()
	return nil
}

// Write writes users' values. See outputs.Outputs.Write.
func (r *Runtime) Write(ctx context.Context, request runtimeapi.WriteRequest) (runtimeapi.WriteResponse, *wire.Error) {
	if refusal := r.checkConfigured(); refusal != nil {
		return runtimeapi.WriteResponse{}, refusal
	}
	return r.outputs.Write(ctx, request)
}

func (r *Runtime) checkConfigured() *wire.Error {
	if r.Config().Hash == "" {
		return &wire.Error{Code: http.StatusServiceUnavailable, Message: "no valid config file yet"}
	}
	return nil
}

// Info returns the runtime's description of itself.
func (r *Runtime) Info() runtimeapi.RuntimeInfo {
	c := r.configs.Load()
	info := runtimeapi.RuntimeInfo{
		BootID: r.options.BootID, Unit: c.current.Unit.Name, UID: c.current.Unit.UID, ConfigHash: c.current.Hash,
		Time: r.options.Clock.Now(), Uptime: r.outputs.Uptime(),
	}
	if c.err != nil {
		info.ConfigError = c.err.Error()
	}
	return info
}

// ReportedState returns the state of the runtime and its Unit.
func (r *Runtime) ReportedState() runtimeapi.ReportedState {
	// Read the info first, so that the rest of the report is not older than the config that the info names.
	info := r.Info()
	reported := r.outputs.ReportedState()
	reported.Format = runtimeapi.Format
	reported.Runtime = info
	reported.Modules = r.devices.Connections()
	// Report the step down only after the devices are closed, because the alarms can change until then.
	reported.SteppedDown = reported.SteppedDown && r.devices.Closed()
	r.alarms.AddTo(&reported)
	reported.Events = r.events.State()
	reported.Publishing = r.publisher.Status()
	return reported
}

// Handler returns the handler of the API. See server.New.
func (r *Runtime) Handler() http.Handler {
	return server.New(server.Options{
		Unit:    r,
		Changes: &r.changes,
		Store:   r.store,
		Trends:  r.trends,
		Watches: r.metrics.watches,
		Clock:   r.options.Clock,
		Log:     r.options.Log,
	})
}

// HealthHandler returns pod.HealthHandler for this runtime. A standby runtime becomes ready only after it has taken over. Before that, the
// PodDisruptionBudget of the Unit protects the previous runtime.
func (r *Runtime) HealthHandler(registry *prometheus.Registry, ready func() error) http.Handler {
	return pod.HealthHandler(registry, func() bool { return r.Info().ConfigHash != "" }, func() error {
		if !r.outputs.IsActiveRuntime() {
			return errors.New("the server has not made this pod the active runtime of the Unit")
		}
		return ready()
	})
}
