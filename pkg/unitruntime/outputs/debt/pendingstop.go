package debt

import (
	"cmp"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
)

// PendingStop is the progress of a stop that one device has missed, such as a drive that lost its connection while it ran. The device gets
// its stop commands, its safe values and the ends of its pulses. When these have had their effect, a device with a watchdog must also pass
// a Probation.
type PendingStop struct {
	// Commands has the attempts to send the stop commands.
	Commands delivery.Tracker
	// Due requests an attempt. The caller clears it, and sets Sending until the attempt has ended.
	Due, Sending bool
	Probation    Probation
	// failingSince is since when the device has responded but has not obeyed the stop, or zero.
	failingSince time.Time
	// overdue is true once failingSince is safeWithin ago.
	overdue bool
}

// Observation is what the runtime knows at one moment about a device with a pending stop.
type Observation struct {
	Now        time.Time
	SafeWithin time.Duration
	// HasCommands and HasWatchdog are true if the device has stop commands, and a watchdog.
	HasCommands, HasWatchdog bool
	// Lost is true if the device is disconnected. Responds is also false for a halted program, whose responses prove nothing.
	Lost, Responds bool
	// Stopped is true if safeWhen confirms the last commands, and Moves if it contradicts them. Both are false without a new reading.
	Stopped, Moves bool
	// Resists is true if the device refuses, ignores or does not keep a safe value or the end of a pulse.
	Resists bool
	// Written is true if no safe value and no end of a pulse is left to write.
	Written bool
	// Rests is true for a device in service whose sensors prove a standstill, and whose Outputs have their safe values.
	Rests bool
}

// State returns the state for the Unit's status.
func (s *PendingStop) State() v1alpha1.PendingStopState {
	if s.overdue {
		return v1alpha1.PendingStopOverdue
	}
	return v1alpha1.PendingStopPending
}

// Observe sets Due and the State, and reports whether the device shows the effect of its stop.
func (s *PendingStop) Observe(o Observation) (shown bool) {
	s.Due = false
	taken, failing := true, false
	if o.HasCommands {
		taken, failing = s.observeCommands(o)
	}
	// Only a device that responds can become overdue. A device that is out of service need not respond.
	// Equipment that rests without its watchdog is safe, whatever its device refuses.
	starved := o.HasWatchdog && o.Rests
	if o.Responds && !starved && (failing || o.Resists) {
		s.failingSince = cmp.Or(s.failingSince, o.Now)
	} else {
		s.failingSince = time.Time{}
	}
	s.overdue = !s.failingSince.IsZero() && o.Now.Sub(s.failingSince) >= o.SafeWithin
	shown = taken && o.Responds && o.Written
	s.Probation.MayFeed = shown && o.HasWatchdog
	return shown
}

// observeCommands reports whether the device has taken its stop commands, and whether it refuses or ignores them.
func (s *PendingStop) observeCommands(o Observation) (taken, failing bool) {
	d := &s.Commands
	failing = o.Moves || d.Undeliverable(false /* lost */)
	if s.Sending {
		return false, failing
	}
	// Without a sensor that confirms the stop, accepted commands count after all repetitions, unless a sensor shows a movement.
	presumedStopped := d.PrecautionsDone() && !o.Moves
	safe := o.Stopped || presumedStopped
	s.Due = d.Due(delivery.Inputs{Now: o.Now, Safe: safe, Unsafe: !safe, TimeToStop: o.SafeWithin, Lost: o.Lost})
	switch {
	case d.Pending:
		// The first attempt to send the commands has not ended yet.
		return false, failing
	case d.Needed:
		// A refusal is good enough if the equipment is at standstill, because some PLCs refuse to stop what has already stopped. That does
		// not apply with a watchdog: the expired watchdog may be all that keeps the equipment stopped.
		return d.Refused() && o.Stopped && !o.HasWatchdog, failing
	case o.Stopped:
		return true, false
	default:
		return presumedStopped, failing
	}
}

// Probation tests whether equipment stays stopped while its watchdog is fed. If only the expired watchdog has stopped the equipment, new
// watchdog values start it again.
type Probation struct {
	// MayFeed is true while the device shows the effect of its stop. Only then may its watchdog get values.
	MayFeed bool
	// fedSince is since when the watchdog has been fed without a break, or zero. fedAt is the last time at which it was being fed.
	fedSince, fedAt time.Time
}

// Blames reports whether a movement fails the stop, because the watchdog may have started it.
func (p *Probation) Blames(now time.Time, safeWithin time.Duration) bool {
	return now.Sub(p.fedAt) < safeWithin
}

// Record records whether the watchdog is being fed, and reports whether it has been fed for safeWithin without a break.
func (p *Probation) Record(fed bool, now time.Time, safeWithin time.Duration) (passed bool) {
	if !fed {
		p.fedSince = time.Time{}
		return false
	}
	p.fedSince = cmp.Or(p.fedSince, now)
	p.fedAt = now
	return now.Sub(p.fedSince) >= safeWithin
}
