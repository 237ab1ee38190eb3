package values

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

const (
	// briefFailures is the number of refused reads in a row that do not count as an interruption.
	briefFailures = 2

	// statusNoCommunicationLastUsableValue is what an OPC UA gateway reports with the last value of a device that it has lost.
	statusNoCommunicationLastUsableValue driver.StatusCode = 0x408F0000
	// statusCodeMask removes the flags from a status code (OPC 10000-4, 7.39).
	statusCodeMask driver.StatusCode = 0xFFFF0000
)

// succeeded reports whether a sample has a current raw value of the device. A marker for "no measurement" (the tag's noValue) counts too.
func succeeded(s driver.Sample) bool {
	code := s.Status & statusCodeMask
	outdated := code == driver.StatusUncertainLastUsableValue || code == statusNoCommunicationLastUsableValue
	hasValue := s.Value != nil && s.Err == nil
	isCurrent := !code.Bad() && !outdated
	return hasValue && isCurrent
}

// readError returns nil if a read has at least one current value. Otherwise it returns err, the error of the whole read, or else the
// problem of the first sample.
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

// pendingError returns driver.ErrPending if a sample still waits for the first value of a new subscription, and otherwise nil.
func pendingError(samples []driver.Sample) error {
	for i := range samples {
		if samples[i].Pending() {
			return driver.ErrPending
		}
	}
	return nil
}

// health follows whether a device delivers values. A device can respond and still deliver none, for example if it refuses every read. For a
// device without readable tags, checks count as reads.
//
// The health gets worse in three stages, and one read with a value ends them all:
//   - Some reads fail. failures grows, and a new timeout begins the gap.
//   - No tag delivers a value. failure is set. The Unit cannot start, but a run continues.
//   - The gap lasts for the IOModule's fault time. unreadable is set, which holds a running Unit.
type health struct {
	// failures counts the failed reads since the last successful read.
	failures int
	// gap measures the time since the first failure that may concern all tags.
	gap device.Gap
	// unreadable is true once the gap has lasted for the fault time, and later reads have confirmed that no tag delivers a value.
	unreadable bool
	// failure is the first error since no tag delivers a value, or nil.
	failure error
	// An interruption is a failure in which the device may have restarted, and forgotten the written values. interruptedAt is the time of
	// the last interruption. It is copied to recoveredFrom when the device delivers values again.
	interruptedAt, recoveredFrom time.Time
}

// recordSuccess clears all failures, and records that the device has recovered from its last interruption.
func (h *health) recordSuccess() {
	*h = health{interruptedAt: h.interruptedAt, recoveredFrom: h.interruptedAt}
}

// scope is what a failed read shows about the other tags of its device.
type scope uint8

const (
	// onlyItsTags means that the failure shows nothing about other tags. The tags of this read may be permanently Bad.
	onlyItsTags scope = iota
	// maybeAllTags is the first timeout of a group. Trying the other groups can take one timeout each, which must not delay a hold.
	maybeAllTags
	// allTags means that no tag of the device delivers a value.
	allTags
)

// recordFailure records a failed read.
func (h *health) recordFailure(f device.Failure, t device.Tolerance, affected scope) {
	h.failures++
	if affected != onlyItsTags {
		h.gap.Record(f, t)
	}
	if affected != allTags {
		return
	}
	h.failure = cmp.Or(h.failure, f.Err)
	// Count an interruption only for missing responses or repeated refusals. A device that is briefly busy, such as after a write, has not
	// restarted.
	if !Responded(f.Err) || h.failures > briefFailures {
		h.interruptedAt = f.Ended
	}
}

// Failed reports whether the device does not respond (lost), delivers no values (unreadable), does not run its program (halted), or has the
// wrong identity (replaced).
func (d *Device) Failed() bool {
	problem, _ := d.problem()
	return d.State().Lost() || problem.Holds()
}

// problem returns why a Unit must not rely on the device although it may respond, or "".
func (d *Device) problem() (runtimeapi.DeviceProblem, string) {
	if err := d.Replaced(); err != nil {
		return runtimeapi.DeviceReplaced, driver.CauseOf(err)
	}
	// Report a halt for some time after its end, so that even a short stop of the program holds the Unit.
	if h := d.currentHalt(); h.halted || d.options.Clock.Since(h.resumedAt) < haltedAfterResume {
		return runtimeapi.DeviceHalted, h.cause
	}
	h := d.currentHealth()
	if h.failure == nil && d.Program().Unproven {
		// The device's heartbeat has not changed yet, so it is unknown whether its program runs.
		return runtimeapi.DeviceUnproven, device.AwaitedHeartbeat
	}
	if h.failure == nil {
		return "", ""
	}
	if !h.unreadable {
		return runtimeapi.DeviceWithoutValues, driver.CauseOf(h.failure)
	}
	return runtimeapi.DeviceUnreadable, driver.CauseOf(h.failure)
}

func (d *Device) currentHealth() health {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.health
}

// RecoveredFrom returns the end of the last interruption from which the device has recovered, or zero. The device may have restarted during
// that interruption.
func (d *Device) RecoveredFrom() time.Time { return d.currentHealth().recoveredFrom }
