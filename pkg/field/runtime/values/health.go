package values

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/field/device"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

const (
	// unreadableAfter is added to the fault time of an IOModule. If all reads fail for that long, its device is unreadable.
	unreadableAfter = 5 * time.Second
	// unreadableWithoutProbe is added instead while the probe is away, because the runtime needs some seconds to notice that.
	unreadableWithoutProbe = time.Second
	// briefFailures is the number of refused reads in a row that do not count as an interruption.
	briefFailures = 2

	// statusNoCommunicationLastUsableValue is what an OPC UA gateway reports with the last value of a device that it has lost.
	statusNoCommunicationLastUsableValue driver.StatusCode = 0x408F0000
	// statusCodeMask removes the flags from a status code (OPC 10000-4, 7.39).
	statusCodeMask driver.StatusCode = 0xFFFF0000
)

// succeeded reports whether a sample has a current raw value of the device. A noValue counts.
func succeeded(s driver.Sample) bool {
	code := s.Status & statusCodeMask
	outdated := code == driver.StatusUncertainLastUsableValue || code == statusNoCommunicationLastUsableValue
	return s.Value != nil && s.Err == nil && !code.Bad() && !outdated
}

// readError returns nil if a read has at least one value. err is the error of the whole read.
func readError(samples []driver.Sample, err error) error {
	switch {
	case err != nil || slices.ContainsFunc(samples, succeeded):
		return err
	case samples[0].Err != nil:
		return samples[0].Err
	default:
		return &driver.Error{Reason: driver.ReasonDeviceFailure, Err: fmt.Errorf("no current value: the status is %s", samples[0].Status)}
	}
}

// pendingError returns driver.ErrPending if the subscription of a sample is beginning, or nil.
func pendingError(samples []driver.Sample) error {
	for i := range samples {
		if samples[i].Pending() {
			return driver.ErrPending
		}
	}
	return nil
}

// health follows whether a device delivers values. For a device without readable tags, checks count as reads.
type health struct {
	// failingSince is the start of the first failed read after the last successful one, or zero. failures counts these reads.
	failingSince time.Time
	failures     int
	// failure is the error with which the last of the tags stopped delivering values, or nil.
	failure error
	// interruptedAt is the last time at which the whole device failed. recoveredFrom is its value at the last successful read.
	interruptedAt, recoveredFrom time.Time
}

func (h *health) recordSuccess() {
	*h = health{interruptedAt: h.interruptedAt, recoveredFrom: h.interruptedAt}
}

// recordFailure records a failed read. whole is true if no other tag of the device delivers values.
func (h *health) recordFailure(started, ended time.Time, err error, whole bool) {
	if h.failingSince.IsZero() {
		h.failingSince = started
	}
	h.failures++
	if whole {
		h.failure = cmp.Or(h.failure, err)
	}
	// A device that is busy for a moment, for example after a write, has not restarted.
	if whole && (!Answered(err) || h.failures > briefFailures) {
		h.interruptedAt = ended
	}
}

// problem returns why a Unit must not rely on the device although it may answer, or "".
func (d *Device) problem() (runtimeapi.DeviceProblem, string) {
	if err := d.Exchanged(); err != nil {
		return runtimeapi.DeviceExchanged, driver.CauseOf(err)
	}
	if h := d.currentHalt(); h.halted || d.options.Clock.Since(h.resumedAt) < haltedAfterResume {
		return runtimeapi.DeviceHalted, h.cause
	}
	h := d.currentHealth()
	if h.failure == nil && d.Program().Unproven {
		return runtimeapi.DeviceUnproven, device.AwaitedHeartbeat
	}
	if h.failure == nil {
		return "", ""
	}
	grace := unreadableAfter
	if d.ProbeAway() {
		grace = unreadableWithoutProbe
	}
	// One failure is not enough: the line may have had no time for another read since.
	if h.failures < 2 || d.options.Clock.Since(h.failingSince) < effective.FaultTime(&d.Module().Spec, d.Pace())+grace {
		return runtimeapi.DeviceWithoutValues, driver.CauseOf(h.failure)
	}
	return runtimeapi.DeviceUnreadable, driver.CauseOf(h.failure)
}

func (d *Device) currentHealth() health {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.health
}

// RecoveredFrom returns the end of the last failure after which the device delivered values again, or zero. It may have restarted then.
func (d *Device) RecoveredFrom() time.Time { return d.currentHealth().recoveredFrom }
