package values

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/field/protocol"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// haltedAfterResume is how long a device that runs again is still reported as halted. Otherwise a short stop might hold no Unit.
const haltedAfterResume = 5 * time.Second

// halt follows whether a device reports a failure or a stopped program. Only the device itself ends a halt.
type halt struct {
	// last has the last Readiness and the last Mode that the device has reported.
	last driver.Answer
	// askedAt is the start of the newest check that was recorded.
	askedAt time.Time
	// cause describes the halt. It stays for haltedAfterResume.
	cause       string
	resumedAt   time.Time
	reportsMode bool
}

// record records the answer to a check.
func (h *halt) record(answer driver.Answer, started, ended time.Time) {
	if started.Before(h.askedAt) && !answer.Halted() {
		return
	}
	h.askedAt = started
	before := h.last
	h.last = driver.Answer{Readiness: cmp.Or(answer.Readiness, before.Readiness), Mode: cmp.Or(answer.Mode, before.Mode)}
	h.reportsMode = h.reportsMode || answer.Mode == driver.ModeRun || answer.Mode == driver.ModeStop
	switch {
	case answer.Halted():
		h.cause = cmp.Or(answer.Message, "the device reports that it does not work")
	case h.last.Halted():
	case before.Halted():
		h.resumedAt = ended
	case ended.Sub(h.resumedAt) >= haltedAfterResume:
		h.cause = ""
	}
}

// checkState checks the device on a path, and records what it reports about itself.
func (d *Device) checkState(ctx context.Context, path driver.Device) error {
	started := d.options.Clock.Now()
	answer, err := path.Check(ctx)
	if driver.ReasonOf(err) == driver.ReasonServerNotRunning {
		answer = driver.Answer{Readiness: driver.NotReady, Message: driver.CauseOf(err)}
	} else if err != nil {
		return err
	}
	if answer.NeedsSubscription {
		d.needsSubscription.Store(true)
	}
	d.mu.Lock()
	before := d.halt
	d.halt.record(answer, started, d.options.Clock.Now())
	changed := d.halt.last.Halted() != before.last.Halted() || d.halt.cause != before.cause || d.halt.reportsMode != before.reportsMode
	d.mu.Unlock()
	if changed {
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

// Halted returns an error while the device reports a failure or a stopped program. Its values then prove nothing about the equipment.
func (d *Device) Halted() error {
	h := d.currentHalt()
	if !h.last.Halted() {
		return nil
	}
	return &driver.Error{Reason: driver.Reason(runtimeapi.DeviceHalted), Err: errors.New(h.cause)}
}

// ResumedAt returns when the runtime last saw that a halted device runs again, or zero. Its program may have loaded initial values then.
func (d *Device) ResumedAt() time.Time { return d.currentHalt().resumedAt }

// AliveAt returns the latest time at which the program of the device is known to have run. Without a heartbeat, that is now.
func (d *Device) AliveAt() time.Time { return d.options.Clock.Now() }
