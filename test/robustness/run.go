// Package robustness runs generated scenarios against a form of the product and records their history. See README.md.
package robustness

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

// Form is a running installation of the product.
type Form interface {
	// Namespace creates an empty namespace and returns its name, which may differ from the proposed one.
	Namespace(ctx context.Context, name string) (string, error)
	// Client returns the client of a user. Run calls it after it has created all namespaces.
	Client(history.User) versioned.Interface
	// Network returns the network of the devices, or nil for loopback sockets.
	Network() *testnet.Network
	// Disturb begins a disturbance. Its end returns when a killed server responds again. If the pod does not exist, nothing happens.
	Disturb(context.Context, history.Disturbance) (end func(), err error)
}

// socketViewer is a Form that sees the sockets of its programs.
type socketViewer interface {
	// Connected reports whether the program of a disturbance has an open connection to an endpoint.
	Connected(d history.Disturbance, endpoint string) bool
}

// run is one execution of a scenario.
type run struct {
	form    Form
	plant   scenario.Plant
	devices []*devices.Device
	// equipment is nil for a plant without a process.
	equipment *equipment.Equipment
	clients   map[history.User]versioned.Interface
	// namespaces has the namespace of each Unit.
	namespaces map[string]string
	// manifests are the objects of the plant, with their defaults.
	manifests []history.Object
	// fail ends the run with an error.
	fail func(error)

	mu      sync.Mutex
	history history.History
	// objects has the latest version of each object, by history.NameOf.
	objects map[string]history.Object
}

// Run builds the plant of a scenario and executes its steps. An error means that the test itself has failed. The objects stay.
func Run(ctx context.Context, form Form, s scenario.Scenario) (*history.History, error) {
	r := &run{form: form, plant: s.Plant, namespaces: map[string]string{}, objects: map[string]history.Object{}}
	defer r.closeDevices()
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	r.fail = stop
	if err := r.build(ctx, &running); err != nil {
		return nil, err
	}

	began := time.Now()
	running.Go(func() { r.play(ctx, s.Steps) })
	r.playScript(ctx, s.Script)
	sleep(ctx, s.Duration-time.Since(began))
	r.history.Span = history.Span{From: began, To: time.Now()}
	for i, device := range r.devices {
		r.history.Devices[i].Record = device.Record()
	}
	if r.equipment != nil {
		r.history.Process = &history.Process{Design: *r.plant.Equipment, Trace: r.equipment.Trace()}
	}
	err := r.readJournal(ctx)
	return &r.history, cmp.Or(context.Cause(ctx), err)
}

// build returns when the plant is ready for a start.
func (r *run) build(ctx context.Context, running *sync.WaitGroup) error {
	if err := r.startDevices(); err != nil {
		return err
	}
	if r.plant.Equipment != nil {
		r.startProcess(ctx, running)
	}
	created := map[string]string{}
	r.plant.Units = slices.Clone(r.plant.Units)
	for i, unit := range r.plant.Units {
		if created[unit.Namespace] == "" {
			name, err := r.form.Namespace(ctx, unit.Namespace)
			if err != nil {
				return err
			}
			created[unit.Namespace] = name
		}
		r.plant.Units[i].Namespace = created[unit.Namespace]
		r.namespaces[unit.Name] = created[unit.Namespace]
	}
	r.clients = map[history.User]versioned.Interface{
		history.Editor:        r.form.Client(history.Editor),
		history.Tool:          r.form.Client(history.Tool),
		history.Administrator: r.form.Client(history.Administrator),
	}
	for _, namespace := range created {
		for _, resource := range []string{"units", "controlmodules", "iomodules", "deviceprofiles", "alarms"} {
			running.Go(func() { r.watch(ctx, namespace, resource) })
		}
	}
	if err := r.createObjects(ctx); err != nil {
		return err
	}
	r.bypassInterlocks(ctx)
	return r.awaitReady(ctx)
}

// play executes steps, whose times count from now. It returns when all have ended.
func (r *run) play(ctx context.Context, steps []scenario.Step) {
	var running sync.WaitGroup
	defer running.Wait()
	began := time.Now()
	for _, step := range steps {
		if !sleep(ctx, step.At-time.Since(began)) {
			return
		}
		running.Go(func() {
			if err := r.execute(ctx, step); err != nil {
				r.fail(fmt.Errorf("%v: %w", step.Event, err))
			}
		})
	}
}

func (r *run) execute(ctx context.Context, step scenario.Step) error {
	switch event := step.Event.(type) {
	case scenario.Start:
		r.start(ctx, event)
	case history.Command:
		r.command(ctx, event)
	case history.Write:
		_ = r.write(ctx, event)
	case history.Override:
		_ = r.override(ctx, event)
		if step.For > 0 && sleep(ctx, step.For) {
			_ = r.override(ctx, event.Lasting(0))
		}
	case scenario.Edit:
		r.edit(ctx, event.User, step.For, func(send scenario.Send) { event.Try(r.currentObjects(), send) })
	case scenario.Change:
		r.edit(ctx, event.By(), step.For, func(send scenario.Send) { send(event.Edits(r.currentObjects(), r.history.Devices)...) })
	case scenario.Deletion:
		r.delete(ctx, event)
	case scenario.Reapply:
		return r.reapply(ctx)
	case equipment.Incident:
		r.incident(ctx, event, step.For)
	case scenario.LocalChange:
		r.devices[event.Device].Set(event.Point, event.Value)
	case scenario.Spike:
		r.devices[event.Device].Spike(event.Point, event.Value)
	case scenario.Signal:
		r.devices[event.Device].Set(event.Point, event.Value)
		sleep(ctx, step.For)
		r.devices[event.Device].Set(event.Point, 0)
	case scenario.AfterWrite:
		r.awaitWrite(ctx, event)
		r.play(ctx, event.Steps)
	case history.Fault:
		return r.fault(ctx, event, step.For)
	case history.Disturbance:
		return r.disturb(ctx, event, step.For)
	default:
		return fmt.Errorf("unknown event %T", event)
	}
	return nil
}

func (r *run) disturb(ctx context.Context, d history.Disturbance, duration time.Duration) error {
	d.Namespace = r.namespaces[d.Unit]
	began := time.Now()
	end, err := r.form.Disturb(ctx, d)
	if err != nil {
		return err
	}
	kept := r.keptConnections(d)
	sleep(ctx, duration)
	end()
	span := since(began)
	record(r, &r.history.Disturbances, history.During[history.Disturbance]{Span: span, Event: d})
	for _, device := range kept {
		record(r, &r.history.KeptConnections, history.During[int]{Span: span, Event: device})
	}
	return nil
}

// keptConnections returns the devices to which a runtime that has just begun to hang is connected.
func (r *run) keptConnections(d history.Disturbance) (kept []int) {
	form, ok := r.form.(socketViewer)
	if !ok || d.Kind != history.Hangs || d.Program != history.Runtime {
		return nil
	}
	for i, device := range r.devices {
		if form.Connected(d, device.Endpoint()) {
			kept = append(kept, i)
		}
	}
	return kept
}

func record[T any](r *run, list *[]T, item T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	*list = append(*list, item)
}

func since(began time.Time) history.Span { return history.Span{From: began, To: time.Now()} }

// sleep reports whether the time has passed before ctx ended.
func sleep(ctx context.Context, duration time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(duration):
	}
	return ctx.Err() == nil
}
