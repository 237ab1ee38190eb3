package stop

import (
	"cmp"
	"time"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
)

// In a pending stop, one device gets its stop commands, its safe values and the ends of its pulses. When these have had their effect, a
// device with a watchdog must also pass a probation.

// Observation is what the runtime knows at one moment about a device with a pending stop.
type Observation struct {
	Situation
	Link
	Now        time.Time
	SafeWithin time.Duration
	// Responds is false for a lost device, and for a halted program, whose responses prove nothing.
	Responds bool
	// Stopped is true if safeWhen confirms the last commands, and Moves if it contradicts them. Both are false without a new reading.
	Stopped, Moves bool
	// Resists is true if the device refuses, ignores or does not keep a safe value or the end of a pulse.
	Resists bool
	// HasSafeValues is true if no Output needs a further write. Rests is true if the sensors prove a standstill.
	HasSafeValues, Rests bool
}

// CommandsSentAt returns the end of the last attempt to send the stop commands.
func (d *Device) CommandsSentAt() time.Time { return d.commands.TriedAt }

// CommandsDue reports whether the commands of a pending stop must be sent now.
func (d *Device) CommandsDue() bool { return d.pending.due }

// OnProbation reports whether the watchdog of a device with a pending stop may get values.
func (d *Device) OnProbation() bool { return d.pending.probation.mayFeed }

// Observe advances a pending stop, and reports whether the device shows its effect.
func (d *Device) Observe(o Observation) (shown bool) {
	s := &d.pending
	o.RecordIn(&d.commands)
	s.due = false
	taken, failing := true, false
	if o.HasCommands {
		taken, failing = d.observeCommands(o)
	}
	// Only a device that responds can become overdue. A device that is out of service need not respond.
	// Equipment in service that rests without its watchdog is safe, whatever its device refuses.
	rests := o.HasWatchdog && !o.OutOfService && o.Rests && o.HasSafeValues
	if o.Responds && !rests && (failing || o.Resists) {
		s.failingSince = cmp.Or(s.failingSince, o.Now)
	} else {
		s.failingSince = time.Time{}
	}
	s.overdue = !s.failingSince.IsZero() && o.Now.Sub(s.failingSince) >= o.SafeWithin
	shown = taken && o.Responds && o.HasSafeValues && !o.OpenPulse
	s.probation.mayFeed = shown && o.HasWatchdog
	return shown
}

// observeCommands reports whether the device has taken its stop commands, and whether it refuses or ignores them.
func (d *Device) observeCommands(o Observation) (taken, failing bool) {
	c := &d.commands
	failing = o.Moves || c.Undeliverable(false /* lost */)
	if d.pending.sending {
		return false, failing
	}
	// Without a sensor that confirms the stop, accepted commands count after all repetitions, unless a sensor shows a movement.
	presumedStopped := c.PrecautionsDone() && !o.Moves
	safe := o.Stopped || presumedStopped
	d.pending.due = c.Due(delivery.Inputs{Now: o.Now, Safe: safe, Unsafe: !safe, TimeToStop: o.SafeWithin, Lost: o.Lost})
	switch {
	case c.Pending:
		// The first attempt to send the commands has not ended yet.
		return false, failing
	case c.Needed:
		return c.Refused() && d.judgeRefusal(evidence{mayMove: !o.Stopped, hasWatchdog: o.HasWatchdog}) == refusalHarmless, failing
	case o.Stopped:
		return true, false
	default:
		return presumedStopped, failing
	}
}

// RecordMovement reports whether a movement fails the stop, because the watchdog may have started it. The probation then begins again.
func (d *Device) RecordMovement(now time.Time, safeWithin time.Duration) (failed bool) {
	failed = now.Sub(d.pending.probation.fedAt) < safeWithin
	if failed {
		d.pending.probation = probation{}
	}
	return failed
}

// RecordFeeding records whether the watchdog is being fed, and reports whether it has been fed for safeWithin without a break.
func (d *Device) RecordFeeding(fed bool, now time.Time, safeWithin time.Duration) (passed bool) {
	p := &d.pending.probation
	if !fed {
		p.fedSince = time.Time{}
		return false
	}
	p.fedSince = cmp.Or(p.fedSince, now)
	p.fedAt = now
	return now.Sub(p.fedSince) >= safeWithin
}
