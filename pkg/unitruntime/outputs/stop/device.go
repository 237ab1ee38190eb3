// Package stop has the record of each device's stop, and of the Unit's attempt to stop. It knows no lock, clock, device or file.
//
// A Device owes a stop until its stop commands and safe values have arrived, and have had their effect. In service, the Unit's Attempt
// sends the commands. If the device leaves that stop too early, it gets a pending stop, which is stored and delivered in each state of the
// Unit. Read the files in this order:
//   - device.go, debt.go, refusal.go: what a device owes, and what ends that.
//   - service.go, pending.go: when it is released to the people who work there, and which state a new runtime inherits.
//   - attempt.go, deadline.go, standstill.go: the time that the Unit has to stop, and whether it has.
//   - commands.go, repetition.go: which stop commands are sent again.
package stop

import (
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
)

// Device is the record of one device's stop. With only a Name, it is in service and owes nothing.
type Device struct {
	// Name is the name of the IOModule.
	Name  string
	state schedule.ServiceState
	debt  debt
	// commands has the attempts to send the stop commands. It is in use while the device is in an Attempt, or has a pending stop.
	commands  delivery.Tracker
	inAttempt bool
	// generation counts the states that the device has entered, so that a pending stop ignores the late results of an earlier one.
	generation int
	// started has the Outputs that the current run may have switched on, and the Commands that it may have sent.
	started map[runtimeapi.TagKey]bool
	// onTrial is true if CLEAR was letting the watchdog run at the last call of Settle.
	onTrial bool
	pending pendingStop
}

// debt is what a device in service owes to the Unit's stop.
type debt uint8

// The debts, in ascending order.
const (
	// owesNothing: the device has taken its stop, or no stop has begun.
	owesNothing debt = iota
	// owesStop: the equipment may still run.
	owesStop
	// owesCommand: the device has refused both its stop command and its watchdog. The expired watchdog may be all that keeps the equipment
	// stopped. So the device must accept the command before it gets another watchdog value, whatever the sensors show.
	owesCommand
)

// pendingStop is the progress of a stop that one device has missed, such as a drive that lost its connection while it ran.
type pendingStop struct {
	// due requests an attempt to send the commands. sending is true until that attempt has ended.
	due, sending bool
	// failingSince is since when the device has responded but has not obeyed the stop, or zero.
	failingSince time.Time
	// overdue is true once failingSince is safeWithin ago.
	overdue   bool
	probation probation
}

// probation tests whether equipment stays stopped while its watchdog is fed. If only the expired watchdog has stopped the equipment, new
// watchdog values start it again.
type probation struct {
	// mayFeed is true while the device shows the effect of its stop. Only then may its watchdog get values.
	mayFeed bool
	// fedSince is since when the watchdog has been fed without a break, or zero. fedAt is the last time at which it was being fed.
	fedSince, fedAt time.Time
}

// State returns whether the device is in service, has a pending stop, or is released.
func (d *Device) State() schedule.ServiceState { return d.state }

// TakesPart reports whether the device takes part in the Unit's runs and stops.
func (d *Device) TakesPart() bool { return d.state == schedule.InService }

// Owes reports whether the device has a debt to the Unit's stop. A pending stop replaces that debt.
func (d *Device) Owes() bool { return d.debt != owesNothing }

// RecordValue records that a run has written a tag. switchesOff is true for a safe value that has certainly arrived.
func (d *Device) RecordValue(t *config.Tag, switchesOff bool) {
	switch {
	case t.Role == v1alpha1.TagRoleSetpoint:
		// A Setpoint starts no equipment.
	case switchesOff:
		delete(d.started, t.TagKey)
	case d.started == nil:
		d.started = map[runtimeapi.TagKey]bool{t.TagKey: true}
	default:
		d.started[t.TagKey] = true
	}
}

// Started reports whether the current run may have started equipment at the device.
func (d *Device) Started() bool { return len(d.started) > 0 }

// EndRun forgets what the run has started.
func (d *Device) EndRun() { d.started = nil }

// RecordUndone makes the stop commands due again, because a start button may have undone them. It has no effect outside a stop.
func (d *Device) RecordUndone() { d.commands.RecordUndone() }

// IgnoresStop reports whether the device does not respond to the Unit's stop commands, or must accept them before its watchdog is fed.
func (d *Device) IgnoresStop() bool { return d.unanswered() || d.debt == owesCommand }

// unanswered reports whether the device has not yet responded to the stop commands that it needs in an Attempt.
func (d *Device) unanswered() bool {
	return d.inAttempt && d.commands.Needed && d.commands.MissedResponses > 0
}

// Link is the state of the connection to a device.
type Link struct {
	// Lost is true if the device is disconnected.
	Lost bool
	// ResumedAt is when its program last ran again after a halt. RecoveredFrom is the end of its last failure.
	ResumedAt, RecoveredFrom time.Time
}

// RecordIn passes a recovery of the device to a tracker, which then allows further repetitions.
func (l Link) RecordIn(tracker *delivery.Tracker) {
	tracker.RecordResume(l.ResumedAt)
	tracker.RecordRecovery(l.RecoveredFrom)
}
