package stop

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
)

// Begin makes a device in service owe the Unit's stop. It is called when the safe values become due, normally after the stop sequence.
func (d *Device) Begin() {
	switch d.state {
	case schedule.InService:
		d.debt = max(d.debt, owesStop)
		d.started = nil
		d.onTrial = false
	case schedule.AwaitingStop:
		// The pending stop begins again too.
		d.commands = delivery.Tracker{Pending: true, Needed: true}
		d.pending.probation = probation{}
	case schedule.Released:
		// People may be working on the device.
	}
}

// Progress is how far the Unit's stop has come at one device.
type Progress struct {
	// Stopping is true while the Unit must be safe. Confirmed is true if all supervised equipment has shown its safe state.
	Stopping, Confirmed bool
	// HasSafeValues is true if no Output of the device needs a further write. SharesOutput and OpenPulse are as in Situation.
	HasSafeValues, SharesOutput, OpenPulse bool
	// Watchdog is nil for a device without one.
	Watchdog *Watchdog
}

// Watchdog is how a device has responded to its watchdogs.
type Watchdog struct {
	// FedAt is when it last accepted a value. Refused is true if it has refused the last one.
	FedAt   time.Time
	Refused bool
	// Paused is true if the runtime has withheld the values for long. SafeValueRefused is true if the device refuses a safe value.
	Paused, SafeValueRefused bool
	// OnTrial is true while CLEAR lets the watchdog run. Standstill is true if safeWhen is true, and the stop has not failed.
	OnTrial, Standstill bool
}

// Settle ends or changes the debt. a is nil until the Unit's stop sequence has ended. The first case that applies decides.
func (d *Device) Settle(a *Attempt, p Progress) {
	refused, excused := refusalHarmless, true
	if d.inAttempt && p.Watchdog != nil {
		refused, excused = d.followWatchdog(*p.Watchdog, p.OpenPulse)
	}
	switch {
	case !p.Stopping, p.SharesOutput:
		// Follow has had its chance to make the debt a pending stop, or must never do so.
		d.debt = owesNothing
	case d.debt == owesNothing, a == nil:
	case d.debt == owesCommand:
		if excused {
			d.debt = owesStop
		}
	case refused == refusalStarved:
		d.debt = owesCommand
		d.commands.Needed = true
	case refused == refusalUnproven:
		// Only the next watchdog value shows whether the refusal is harmless.
	case p.Confirmed, a.hasStopped(d) && p.HasSafeValues:
		d.debt = owesNothing
	}
}

// followWatchdog judges a device that has only refused its stop commands. excused is true if it needs no further command: it has accepted
// them, or the equipment has stayed at standstill while CLEAR has let its watchdog run.
func (d *Device) followWatchdog(w Watchdog, openPulse bool) (refused refusal, excused bool) {
	c := &d.commands
	// A busy reply to the command, or a refused safe value, pauses the watchdog before the device can refuse it.
	busy := c.Failure.Refusal && !c.Refused()
	starved := w.Refused || w.Paused && (busy || w.SafeValueRefused)
	if c.Acceptances == 0 && (c.Responses > 0 || c.Failure.Refusal) {
		refused = d.judgeRefusal(evidence{hasWatchdog: true, starved: starved, fed: w.FedAt.After(c.TriedAt)})
	}
	accepted := !c.Needed && !c.Pending && !openPulse
	cleared := d.onTrial && !w.OnTrial && w.Standstill && !starved
	d.onTrial = w.OnTrial
	return refused, accepted || cleared
}

// RefusedCommand returns the device's reason for refusing a stop command that its equipment needs. a may be nil.
func (d *Device) RefusedCommand(a *Attempt) (message string, refused bool) {
	needed := d.state == schedule.AwaitingStop || !a.hasStopped(d)
	return d.commands.Failure.Message, needed && d.commands.Refuses()
}
