// Package debt decides what a device owes, when it is released to the people who work there, and what a new runtime inherits.
//
// A device owes a stop from the beginning of a stop until it has taken it: its stop commands and safe values have arrived, and have had
// their effect. In service, the Unit's own stop collects that Debt. If the device leaves that stop too early, a PendingStop takes over.
// Only a pending stop is stored, and is delivered in each state of the Unit.
package debt

import (
	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
)

// Debt is what a device in service owes to the Unit's stop.
type Debt uint8

// The debts, in ascending order.
const (
	// None: the device has taken its stop, or no stop has begun.
	None Debt = iota
	// Stop: the equipment may still run.
	Stop
	// Command: the device has refused both its stop command and its watchdog. The expired watchdog may be all that keeps the equipment
	// stopped. So the device must accept the command before it gets another watchdog value, whatever the sensors show.
	Command
)

// Inherit returns the state and the debt of a device for a runtime that takes over. override is true if a user has taken the device out of
// service.
func Inherit(desired *runtimeapi.DesiredState, module string, override bool) (schedule.ServiceState, Debt) {
	switch entry, listed := v1alpha1.FindDevice(desired.OutOfService, module); {
	case entry.PendingStop != "":
		return schedule.AwaitingStop, None
	case listed, override && desired.Stop == v1alpha1.StopConfirmed:
		return schedule.Released, None
	case isa88.Holds(desired.State) && desired.Stop != v1alpha1.StopConfirmed:
		// The status does not show which devices have taken an unconfirmed stop, so each of them owes it.
		return schedule.InService, Stop
	case override && isa88.Transient(desired.State):
		// The previous runtime may have begun a sequence that starts equipment.
		return schedule.InService, Stop
	default:
		return schedule.InService, None
	}
}

// Progress is how far the Unit's stop has come at one device.
type Progress struct {
	// Stopping is true while the Unit must be safe. SequenceEnded is true once its stop sequence has ended.
	Stopping, SequenceEnded bool
	// Confirmed is true if all supervised equipment has shown its safe state. Stopped is true if this device has.
	Confirmed, Stopped bool
	// SharesOutput is as in Device.
	SharesOutput bool
	// Accepted is true if the device needs no further stop command. Refused is true if it has only refused them, and has a watchdog.
	Accepted, Refused bool
	// Starved is true if the device refuses its watchdog, or another write for which the watchdog waits.
	// Fed is true if it has accepted a watchdog value since its last stop command.
	Starved, Fed bool
	// Cleared is true if the equipment has stayed at standstill while CLEAR has let its watchdog run.
	Cleared bool
}

// Settle returns what is left of a debt. The first case that applies decides.
func (d Debt) Settle(p Progress) Debt {
	switch {
	case !p.Stopping, p.SharesOutput:
		// Next has had its chance to make the debt a pending stop, or must never do so.
		return None
	case d == None, !p.SequenceEnded:
		return d
	case d == Command && (p.Accepted || p.Cleared):
		return Stop
	case d == Command, p.Refused && p.Starved:
		return Command
	case p.Refused && !p.Fed:
		// Only the next watchdog value shows whether the refusal is harmless.
		return Stop
	case p.Confirmed, p.Stopped:
		return None
	default:
		return d
	}
}

// Device has the facts that decide the state of a device that waits for no pending stop.
type Device struct {
	State schedule.ServiceState
	Debt  Debt
	// Override is true if a user has taken the device out of service. InCharge is true for the active runtime with a config.
	Override, InCharge bool
	// Stopping is true while the Unit must be safe.
	Stopping bool
	// Unreachable is true if the device is lost, or if the server lists a pending stop because it did not respond at an override.
	Unreachable bool
	// AwaitsSequence is true if a sequence of the Unit has yet to stop equipment at the device.
	AwaitsSequence bool
	// SharesOutput is true if an output of the device belongs to another Unit, and must not be written.
	SharesOutput bool
	// OpenPulse is true if a Command is still set, like a pressed button.
	OpenPulse bool
	// MayRestOnWatchdog is true if the equipment may stand still only because its watchdog has paused.
	MayRestOnWatchdog bool
}

// Next returns the state that the device must have now. The first case that applies decides.
func (d Device) Next() schedule.ServiceState {
	undelivered := d.Debt == Command || (d.Debt == Stop && d.Unreachable)
	switch {
	case !d.Override && d.InCharge && !d.Stopping && undelivered:
		// An override excuses the confirmation of a stop, and not its delivery.
		return schedule.AwaitingStop
	case !d.Override:
		return schedule.InService
	case d.State != schedule.InService, !d.InCharge:
		// The device is already released, or has just taken its pending stop. Or this runtime is not the one that must stop it.
		return schedule.Released
	case d.AwaitsSequence:
		// Delay the user's request, so that the sequence stops all equipment in the declared order.
		return schedule.InService
	case d.SharesOutput:
		// The server's list of shared outputs is valid only in the Unit's current state. A pending stop would outlast it.
		return schedule.Released
	case d.Debt != None, d.OpenPulse:
		return schedule.AwaitingStop
	case d.MayRestOnWatchdog:
		// A released device gets watchdog values, which could start the equipment. The probation of a pending stop tests that first.
		return schedule.AwaitingStop
	default:
		return schedule.Released
	}
}
