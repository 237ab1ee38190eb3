package values

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// haltedAfterResume is how long a device that runs again is still reported as halted. Otherwise a short stop might hold no Unit.
const haltedAfterResume = 5 * time.Second

// halt follows whether a device is halted: it responds, but its program does not run, like a PLC in STOP. The device reports that itself,
// or its heartbeat channel is frozen. A halt ends only when the device shows that it runs again, and not when it stops responding.
type halt struct {
	// last is what the device has reported about itself. A field that a check result leaves empty keeps its previous value.
	last driver.CheckResult
	// requestedAt is the start of the newest check that was recorded.
	requestedAt time.Time
	// cause describes the last halt, also after its end.
	cause string
	// halted is the result: the device's own report, combined with its heartbeat.
	halted bool
	// resumedAt is when the last halt ended, or zero.
	resumedAt time.Time
}

// record records the result of a check. Checks can overlap, so an older result can arrive after a newer result. To be safe, such a late
// response counts only if it reports a halt.
func (h *halt) record(result driver.CheckResult, started time.Time) {
	if started.Before(h.requestedAt) && !result.Halted() {
		return
	}
	h.requestedAt = started
	h.last.Readiness = cmp.Or(result.Readiness, h.last.Readiness)
	h.last.Mode = cmp.Or(result.Mode, h.last.Mode)
	if result.Halted() {
		h.last.Message = cmp.Or(result.Message, "the device reports that it does not work")
	}
}

// updateHalt combines what the device has reported with what its heartbeat shows.
func (d *Device) updateHalt() (changed bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	h := &d.halt
	before := *h
	result := d.Program().Apply(h.last)
	h.halted = result.Halted()
	if h.halted {
		h.cause = result.Message
		d.options.Store.setHalt(d.source, cmp.Or(h.cause, "the device is halted"))
		return *h != before
	}
	if before.halted {
		h.resumedAt = d.options.Clock.Now()
	}
	d.options.Store.setHalt(d.source, "")
	return *h != before
}

// followHeartbeat reads the heartbeat until ctx ends. The reads have the priority of an interlock's reads.
func (d *Device) followHeartbeat(ctx context.Context) {
	ctx = driver.With(ctx, driver.Options{Condition: true})
	d.FollowHeartbeat(ctx, func(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
		samples, err := d.Driver.Read(ctx, channels)
		d.RecordConcurrent(err)
		return samples, err
	})
}

// readOn returns the function that reads the heartbeat through another connection than the usual one.
func (d *Device) readOn(path driver.Device) device.Read {
	return func(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
		return d.tryRead(ctx, path, channels)
	}
}

// checkState checks the device, and records what it reports about itself. path is the connection: direct, or through the probe pod.
func (d *Device) checkState(ctx context.Context, path driver.Device) error {
	started := d.options.Clock.Now()
	result, err := path.Check(ctx)
	if driver.ReasonOf(err) == driver.ReasonServerNotRunning {
		// This error is the device's own report that it does not run, so record it as a halt.
		result = driver.CheckResult{Readiness: driver.NotReady, Message: driver.CauseOf(err)}
	} else if err != nil {
		return err
	}
	if result.NeedsSubscription {
		d.needsSubscription.Store(true)
	}
	d.subscriptionProblem.Store(new(result.SubscriptionProblem))
	d.mu.Lock()
	d.halt.record(result, started)
	d.mu.Unlock()
	if d.updateHalt() {
		d.options.Changed()
	}
	return err
}

// reportsState reports whether devices with this protocol can report a halt.
func (d *Device) reportsState() bool { return protocol.Named(d.Module().Spec.Protocol).ReportsState }

func (d *Device) currentHalt() halt {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.halt
}

// Halted returns an error while the device reports a failure or a stopped program, or its heartbeat is frozen.
// Its values then prove nothing about the equipment.
func (d *Device) Halted() error {
	h := d.currentHalt()
	if !h.halted {
		return nil
	}
	return &driver.Error{Reason: driver.Reason(runtimeapi.DeviceHalted), Err: errors.New(h.cause)}
}

// ShowsHalt reports whether there is evidence of a halt: the device's report, or a frozen heartbeat. Unlike Halted, it ignores a
// heartbeat that only cannot be read.
func (d *Device) ShowsHalt() bool { return d.currentHalt().last.Halted() || d.Program().StoodStill }

// ResumedAt returns when the runtime last saw that a halted device runs again, or zero. Its program may have loaded initial values then.
func (d *Device) ResumedAt() time.Time { return d.currentHalt().resumedAt }
