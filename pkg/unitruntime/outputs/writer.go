package outputs

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stop"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// A write of a run, such as "pump on", must never arrive after the "pump off" that ends the run. And an unresponsive device must not delay
// the others. So each device has one writer, which sends one write at a time. This file has its state.

// Kinds of writes. The kind decides which rules apply to a write, and is a label of the metrics.
const (
	kindUser     = "user"
	kindStep     = "step"
	kindHold     = "hold"
	kindRefresh  = "refresh"
	kindWatchdog = "watchdog"
	kindPulse    = "pulse"
)

// request is one write.
type request struct {
	kind string
	tag  *config.Tag
	// value is in engineering units.
	value string
	// epoch is the period in which the write is allowed.
	epoch *epoch
	// needsLease is true if the write can start equipment.
	needsLease bool
	// forHold is true if the write helps to stop equipment. It has priority on a shared line, and may use either path.
	forHold bool

	// enqueue sets these fields: ctx is the requester's context, at is when the request was queued, and done receives the result.
	ctx  context.Context
	at   time.Time
	done chan delivery.Result
	// sentAt is when the write was given to a driver, or zero.
	sentAt time.Time
}

// writer does all writes to one device, in its own goroutine. apply gives it a config, and start starts the goroutine. If an edit replaces
// the connection, the sequence is finish, apply and start, so the writer keeps its history. At shutdown, it is finish and close.
type writer struct {
	*environment
	// current is the mode in effect. The writer only reads it, with the lock held.
	current *mode
	unit    supervisor
	// module is the name of the IOModule.
	module string
	// woken notifies the goroutine of a request.
	woken chan struct{}
	// lifetime is the context of the goroutine.
	lifetime context.Context
	// end cancels the goroutine and waits for it. end is nil while no goroutine runs.
	end func()
	// device is nil if the IOModule cannot be used, and unusable is the cause. They change only while the goroutine does not run.
	device   *values.Device
	unusable error

	// points has all written tags of the device. The Outputs come first, in the declared order.
	points []*schedule.Point
	// outputs is the number of Outputs, so points[:outputs] are the tags with a safe value.
	outputs int
	byKey   map[runtimeapi.TagKey]*schedule.Point
	// requests are the steps and users' values that wait for the goroutine, the oldest first.
	requests []*request
	// sending is the write that the driver has, or nil. It stays while a driver hangs, so that no later write overtakes it.
	sending *request
	// commandedAt is the end of the last write of a Command tag. The device needs a moment to show its effect.
	commandedAt time.Time
	hold        deviceHold
	// stop is whether the device is in service, and whether it must still be stopped.
	stop *stop.Device
	// pendingEpoch is the lifetime of the writes of a pending stop, or nil. A change of the Unit's state does not cancel them.
	pendingEpoch *epoch
	// pausedSince is since when the device's watchdogs have got no values during a stop. It is zero if there is no such pause.
	pausedSince time.Time
}

// supervisor is what a writer needs from the stop of its Unit. The caller holds the lock.
type supervisor interface {
	stopStatus() stopStatus
	// recordReadback records until when the Unit waits for an Output to show its safe value.
	recordReadback(output runtimeapi.TagKey, end time.Time)
	assessStop(now time.Time)
}

// stopStatus is how far the stop of the Unit has come.
type stopStatus struct {
	phase stopstate.Phase
	// deadline is the end of the time to stop, or zero. trialEnd is the end of the time for which CLEAR resumes the watchdogs.
	deadline, trialEnd time.Time
	// stepsEnded is true if the stop sequence has ended, and is not being repeated.
	stepsEnded bool
}

// deviceHold is the state of one device during one stop attempt.
type deviceHold struct {
	// reconnected is the time of the last reconnect that catchUp has handled. resumed is the same for a halted program that runs again.
	// They make catchUp react to each event only once.
	reconnected, resumed time.Time
	// paths has the results of the attempts to reach the device, directly or through its probe.
	paths paths
	// generation counts the calls of beginHold, so that the late result of an earlier write can be ignored.
	generation int
}

// close records that the device is closed. The caller holds the lock.
func (w *writer) close() {
	w.device = nil
	w.unusable = driver.ConfigurationError("the runtime has closed the device")
}

// pointOf returns the point of a tag, or nil if an edit has removed the tag or changed what it writes. The caller holds the lock.
func (w *writer) pointOf(t *config.Tag) *schedule.Point {
	if p := w.byKey[t.TagKey]; p != nil && p.Tag.SameHold(t) {
		return p
	}
	return nil
}

// beginHold begins a generation: the device owes its stop, and all safe values and the ends of all open pulses are due again. The caller
// holds the lock.
func (w *writer) beginHold() {
	w.hold = deviceHold{resumed: w.hold.resumed, generation: w.hold.generation + 1}
	w.forgetHold()
	w.stop.Begin()
	if w.stop.State() == schedule.Released {
		// The device is out of service, and people may be working on it.
		return
	}
	for _, p := range w.points {
		if p.IsOutput() {
			// Drop the value of the run. Mark the Output as written, because inheritWrites would otherwise restore that value from the
			// server's list of the last written values.
			p.Commanded = nil
			p.Written = true
		}
		// If attempts to end a pulse have failed, try again at once and allow all retries.
		if p.Pulse != nil && !p.Pulse.Pending {
			p.Pulse.Tracker = delivery.Tracker{Pending: true, Needed: true}
		}
	}
}

// forgetHold erases the writes and readings of all safe values, which makes their first write due again.
func (w *writer) forgetHold() {
	for _, p := range w.points[:w.outputs] {
		p.Hold = schedule.HeldOutput{}
	}
}

// recordReconnect records at each Output that the device responds again, and may have restarted. failedAt is the end of the failure. The
// caller holds the lock.
func (w *writer) recordReconnect(failedAt time.Time) {
	if failedAt.After(w.hold.reconnected) {
		w.hold.reconnected = failedAt
		for _, p := range w.points[:w.outputs] {
			p.Hold.RecordReconnect(failedAt, p.WriteOnce())
		}
	}
}

// outOfService reports whether a user has taken the device out of service. It may still take part in a stop.
func (w *writer) outOfService() bool { return w.device != nil && w.device.OutOfService() }

func (w *writer) sharesOutput() bool {
	skipped := w.current.skipped
	return len(skipped) > 0 && slices.ContainsFunc(w.points, func(p *schedule.Point) bool { return skipped[p.Tag.TagKey] })
}

func (w *writer) hasOpenPulse() bool {
	return slices.ContainsFunc(w.points, (*schedule.Point).HasOpenPulse)
}

func (w *writer) hasWatchdog() bool {
	return slices.ContainsFunc(w.points, func(p *schedule.Point) bool { return p.Tag.Role == v1alpha1.TagRoleWatchdog })
}

// points yields each written tag with its writer.
func (p *plan) points() iter.Seq2[*writer, *schedule.Point] {
	return func(yield func(*writer, *schedule.Point) bool) {
		for _, w := range p.sortedWriters {
			for _, point := range w.points {
				if !yield(w, point) {
					return
				}
			}
		}
	}
}

// drained reports whether drivers have no writes of an epoch that has ended. The caller holds the lock.
func (m *mode) drained() bool {
	for _, w := range m.writers {
		if w.sending != nil && w.sending.epoch.ended() {
			return false
		}
	}
	return true
}

// takesPart reports whether a device takes part in runs and stops. A device that is only read has no writer and nothing to stop, so it
// leaves service at once.
func (p *plan) takesPart(module string) bool {
	if w := p.writers[module]; w != nil {
		return w.stop.TakesPart()
	}
	return p.devices[module] == nil || !p.devices[module].OutOfService()
}

// commandedDevices returns the devices in service that get the stop commands of a goal, except those that another Unit commands.
func (m *mode) commandedDevices(goal v1alpha1.SequenceName) (devices []*stop.Device) {
	steps := m.stopSteps(goal)
	for i, step := range steps {
		switch module := step.Module; {
		case steps.FirstCommand(module) != i:
			// The step writes no Command, or its device is already listed.
		case m.skipsCommands(module), !m.takesPart(module):
		case m.writers[module] != nil:
			devices = append(devices, m.writers[module].stop)
		default:
			// The entry of the Command is invalid, so the device has no writer. The stop must still report the failure.
			devices = append(devices, &stop.Device{Name: module})
		}
	}
	return devices
}
