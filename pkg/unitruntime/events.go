package unitruntime

import (
	"context"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// handoverTime is how long a terminating process waits until the journal has its events.
const handoverTime = 3 * time.Second

// Events forgets the events that a cursor confirms, and returns the next ones.
func (r *Runtime) Events(cursor runtimeapi.EventCursor) runtimeapi.EventList {
	return r.events.After(cursor)
}

// awaitHandover waits until the journal has all events, unless the server is unavailable.
func (r *Runtime) awaitHandover(ctx context.Context) {
	deadline := r.options.Clock.Now().Add(handoverTime)
	for r.events.State() == runtimeapi.EventsWaiting && r.options.Clock.Now().Before(deadline) {
		if r.outputs.SinceDesiredState() > runtimeapi.ContactTimeout || !wakeup.Wait(ctx, r.options.Clock, WatchPeriod, nil) {
			return
		}
	}
}

// recordDevices adds an event for each device that fails or returns while the server is unreachable. recorded are the devices that the
// journal knows as failed. The result is that list for the next call.
func (r *Runtime) recordDevices(recorded []string) []string {
	failed := r.devices.Failed()
	switch silence := r.outputs.SinceDesiredState(); {
	case silence <= runtimeapi.KeepAlive:
		// The server is in contact and records the states of IOModules itself, so add no events.
		return failed
	case silence <= runtimeapi.Lease:
		// The server may only be late. Wait until that is clear.
		return recorded
	}
	record := func(names, except []string, state v1alpha1.ModuleState) {
		for _, name := range names {
			if !slices.Contains(except, name) {
				r.events.Add(runtimeapi.Event{Type: v1alpha1.RecordDevice, Action: string(state), Subject: name})
			}
		}
	}
	record(failed, recorded, v1alpha1.ModuleFault)
	record(recorded, failed, v1alpha1.ModuleOnline)
	return failed
}
