package stop

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
)

// Check is the state of safeWhen and of the devices at one moment.
type Check struct {
	Now        time.Time
	TimeToStop time.Duration
	// Met is true if safeWhen is true. Uncertain is true if a condition is false or has bad quality. Both are false while one only waits.
	Met, Uncertain bool
	// Moves is true if a condition is false. MovedAt is then the time of the latest such reading.
	Moves   bool
	MovedAt time.Time
	// LacksSensor is true if a sensor is bypassed or out of service.
	LacksSensor bool
	// OpenPulse is true if a pulse has not ended. StuckPulse is true if a device refuses or ignores its end.
	OpenPulse, StuckPulse bool
	// Predates reports whether a reading of safeWhen is too old to show the effect of a command that was sent at sentAt.
	Predates func(sentAt, visibleAt time.Time) bool
	// HasSensor reports whether a condition of safeWhen reads a device. Link returns the state of its connection.
	HasSensor func(module string) bool
	Link      func(module string) Link
}

// Observe moves the attempt between three states: still stopping, safe and not safe. It returns a message for each device that does not
// take its stop commands.
func (a *Attempt) Observe(c Check) (failures []string) {
	failures = a.evaluateDeliveries(c)
	// After a late takeover, the equipment should be safe by now. So an uncertain safeWhen gets no new time to become true.
	a.expired = a.over(c.Now, c.TimeToStop) || a.lateTakeover && c.Uncertain
	a.lacksSensor = c.LacksSensor
	// After a reading of a movement, a safe reading is a real change, and cannot be left over from before the stop command. A missing value
	// shows no such change: the equipment may have stopped by itself during a gap, and still have to react to the command.
	a.moving = c.Moves
	a.effectVisible = a.effectVisible || a.moving
	// The equipment should be safe if it has been safe before, or if its time to stop is over.
	shouldBeSafe := !a.safeSince.IsZero() || a.expired
	sending := a.hasPendingCommands() || a.repetitions > 0 || c.OpenPulse
	switch {
	case shouldBeSafe && !c.Met, len(failures) > 0, c.StuckPulse:
		a.safeSince = time.Time{}
		a.notSafe = true
	case !c.Met, sending:
		// The stop is still in progress.
	case c.Predates(a.wroteAt, a.ReadAfter()):
		// Wait for readings from after the last command.
	case a.safeSince.IsZero():
		// Recent readings show safeWhen, and nothing is left to send. The equipment has just become safe.
		a.safeSince = c.Now
		a.notSafe = false
	}
	return failures
}

// evaluateDeliveries describes each device that refuses or does not respond to its stop commands. A device is exempt if safeWhen is true,
// and it has either accepted the commands earlier or its own sensor shows the standstill.
func (a *Attempt) evaluateDeliveries(check Check) (failures []string) {
	for _, module := range slices.Sorted(maps.Keys(a.devices)) {
		d := a.devices[module]
		c := &d.commands
		if !c.Undeliverable(check.Link(module).Lost) {
			continue
		}
		// Only a sensor of the device itself can prove that it has stopped without its command.
		proven := check.HasSensor(module) && !a.lacksSensor
		mayMove := !check.Met || c.Needed && !proven
		switch {
		case mayMove && (c.Refused() || c.Failure.Refusal):
			failures = append(failures, fmt.Sprintf("%s does not take its stop command (%s)", module, c.Failure))
		case mayMove:
			const format = "%s does not respond, so its stop command may not have arrived (%s)"
			failures = append(failures, fmt.Sprintf(format, module, c.Failure))
		case c.Refused() && d.judgeRefusal(evidence{mayMove: false}) == refusalHarmless:
			c.Needed = false
		}
	}
	return failures
}

// IgnoreMovement reports whether a false reading is from before a late takeover. The previous runtime may have stopped the equipment
// meanwhile. A new reading is then due at once, because the stop commands wait for it. a may be nil.
func (a *Attempt) IgnoreMovement(readAt time.Time) (ignored bool) {
	if a == nil || !a.lateTakeover || !readAt.Before(a.wroteAt) {
		return false
	}
	a.effectVisible = true
	return true
}

// NotSafe reports whether safeWhen is not true although it should be, or a device does not take a write. a may be nil.
func (a *Attempt) NotSafe() bool { return a != nil && a.notSafe }

// RecordNotSafe makes NotSafe true until new readings show the standstill.
func (a *Attempt) RecordNotSafe() { a.notSafe = true }

// ShowsStandstill reports whether the equipment is safe, and no stop command is about to change its state. The retry of an unanswered
// command may reach the device, and so make safeWhen false again.
func (a *Attempt) ShowsStandstill() bool {
	awaitsRetry := func(d *Device) bool { return d.unanswered() && !d.commands.TriedAt.After(a.safeSince) }
	return !a.safeSince.IsZero() && !a.anyDevice(awaitsRetry)
}

// Delivered reports whether each device has accepted or refused the stop commands that it needs.
func (a *Attempt) Delivered() bool {
	return !a.anyDevice(func(d *Device) bool { return d.commands.Needed && !d.commands.Refused() })
}

// ReadAfter returns the time from which a reading can show the safe state. A PLC shows the effect of a command only after its next scan.
func (a *Attempt) ReadAfter() time.Time {
	if a.effectVisible || len(a.devices) == 0 {
		return a.wroteAt
	}
	return a.wroteAt.Add(delivery.SettleDelay)
}
