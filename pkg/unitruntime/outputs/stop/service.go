package stop

import (
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
)

// A user can take a device out of service, for example to repair a drive. The runtime must then leave the device alone, because people
// work there. But it must not leave equipment running that the Unit has started. So the effect depends on when the request comes:
//   - During a run that has started equipment at the device, it holds the Unit.
//   - During a stop that the device has not taken yet, it leads to a pending stop.
//   - Otherwise it normally releases the device at once.

// Situation has the facts that decide the state of a device.
type Situation struct {
	// OutOfService is true if a user has taken the device out of service. InCharge is true for the active runtime with a config.
	OutOfService, InCharge bool
	// Stopping is true while the Unit must be safe. SequenceEnded is true once its stop sequence has ended.
	Stopping, SequenceEnded bool
	// Unreachable is true if the device is lost, or if the server lists a pending stop because it did not respond at an override.
	Unreachable bool
	// Starting is true while the driver has a write that can start equipment.
	Starting bool
	// SharesOutput is true if an output of the device belongs to another Unit, and must not be written.
	SharesOutput bool
	// OpenPulse is true if a Command is still set, like a pressed button.
	OpenPulse bool
	// HasCommands and HasWatchdog are true if the device has stop commands, and a watchdog. SharesCommand is true if one of its Commands
	// belongs to another Unit.
	HasCommands, HasWatchdog, SharesCommand bool
	// MayRestOnWatchdog is true if the equipment may stand still only because its watchdog has paused.
	MayRestOnWatchdog bool
}

// Inherit sets the state and the debt in a runtime that takes over, from what the previous one has reported to the server. a may be nil.
func (d *Device) Inherit(a *Attempt, desired *runtimeapi.DesiredState, outOfService bool, now time.Time) {
	state, owed := schedule.InService, owesNothing
	switch entry, listed := v1alpha1.FindDevice(desired.OutOfService, d.Name); {
	case entry.PendingStop != "":
		state = schedule.AwaitingStop
	case listed, outOfService && desired.Stop == v1alpha1.StopConfirmed:
		state = schedule.Released
	case isa88.Holds(desired.State) && desired.Stop != v1alpha1.StopConfirmed:
		// The status does not show which devices have taken an unconfirmed stop, so each of them owes it.
		owed = owesStop
	case outOfService && isa88.Transient(desired.State):
		// The previous runtime may have begun a sequence that starts equipment.
		owed = owesStop
	}
	d.enter(state)
	d.debt = owed
	if d.inAttempt && !d.TakesPart() {
		a.remove(d, now)
	}
}

// Report returns the entry that the server stores for the next runtime, if the device needs one.
func (d *Device) Report() (entry v1alpha1.DeviceOutOfService, listed bool) {
	entry.Name = d.Name
	switch {
	case d.pending.overdue:
		entry.PendingStop = v1alpha1.PendingStopOverdue
	case d.state == schedule.AwaitingStop, d.debt == owesCommand:
		// The Unit's own stop collects an owed command, but that debt must survive a takeover, and refuse RESTART.
		entry.PendingStop = v1alpha1.PendingStopPending
	}
	return entry, entry.PendingStop != "" || !d.TakesPart()
}

// Delivers reports whether the device's pending stop goes on. If a user puts the device back in service during a hold, the Unit's own stop
// covers it instead.
func (d *Device) Delivers(s Situation) bool {
	return d.state == schedule.AwaitingStop && s.InCharge && (s.OutOfService || !s.SequenceEnded)
}

// AwaitsCommand reports whether a pending stop withholds the watchdog until the device accepts its stop command.
func (d *Device) AwaitsCommand(s Situation) bool {
	return d.state == schedule.AwaitingStop && d.commands.Needed && s.HasWatchdog && s.HasCommands
}

// Follow moves the device to the state that it must have now. Do not call it while a pending stop goes on. a may be nil.
func (d *Device) Follow(a *Attempt, s Situation, now time.Time) (changed bool) {
	next := d.next(s)
	switch next {
	case d.state:
		return false
	case schedule.InService:
		d.returnToService(a, s, now)
	default:
		// A pending stop continues with the results that the device's commands have had in the Attempt.
		if !d.inAttempt {
			d.commands = delivery.Tracker{}
		}
		d.enter(next)
		if a != nil {
			a.remove(d, now)
		}
	}
	return true
}

// next returns the state that the device must have now. The first case that applies decides.
func (d *Device) next(s Situation) schedule.ServiceState {
	undelivered := d.debt == owesCommand || (d.debt == owesStop && s.Unreachable)
	startedByRun := s.Starting || d.Started()
	switch {
	case !s.OutOfService && s.InCharge && !s.Stopping && undelivered:
		// A command with an override excuses the confirmation of a stop, and not its delivery.
		return schedule.AwaitingStop
	case !s.OutOfService:
		return schedule.InService
	case !d.TakesPart(), !s.InCharge:
		// The device is already released, or has just taken its pending stop. Or this runtime is not the one that must stop it.
		return schedule.Released
	case s.Stopping && !s.SequenceEnded, !s.Stopping && startedByRun:
		// Delay the user's request, so that the Unit's sequence stops all equipment in the declared order.
		return schedule.InService
	case s.SharesOutput:
		// The server's list of shared outputs is valid only in the Unit's current state. A pending stop would outlast it.
		return schedule.Released
	case d.Owes(), s.OpenPulse:
		return schedule.AwaitingStop
	case s.MayRestOnWatchdog:
		// A released device gets watchdog values, which could start the equipment. The probation of a pending stop tests that first.
		return schedule.AwaitingStop
	default:
		return schedule.Released
	}
}

// returnToService lets the device join the Attempt, if there is one. It gets its stop commands at once if its stop was still pending, and
// otherwise only if the sensors do not show a standstill.
func (d *Device) returnToService(a *Attempt, s Situation, now time.Time) {
	wasPending := d.state == schedule.AwaitingStop
	awaitedCommand := d.AwaitsCommand(s)
	d.enter(schedule.InService)
	if awaitedCommand {
		d.debt = owesCommand
	}
	if a != nil && s.HasCommands && !s.SharesCommand {
		a.add(d, delivery.Tracker{Pending: wasPending, Needed: wasPending, Recovered: now})
	}
}

// enter enters a state, without a debt or the progress of a pending stop.
func (d *Device) enter(state schedule.ServiceState) {
	*d = Device{Name: d.Name, state: state, commands: d.commands, inAttempt: d.inAttempt, generation: d.generation + 1}
}
