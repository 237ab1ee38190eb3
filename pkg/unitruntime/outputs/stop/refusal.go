package stop

// Some PLCs refuse to stop equipment that has already stopped. But a PLC in local mode refuses too, and may keep its run bit.

// refusal is what it means that a device has refused its stop commands.
type refusal uint8

const (
	// refusalHarmless: the equipment has stopped without the commands.
	refusalHarmless refusal = iota
	// refusalUnproven: nothing shows yet that the equipment stays stopped without them.
	refusalUnproven
	// refusalStarved: the equipment may rest only because its watchdog has expired.
	refusalStarved
)

// evidence is what is known about a device that has refused its stop commands. Each caller of judgeRefusal knows a part of it:
//   - An Attempt knows only the sensors. It ends the retries before the device has responded to its watchdog, so its result is provisional.
//   - Settle knows only the watchdog, and checks the standstill itself. It has the last word, and can ask for the commands again.
//   - A pending stop feeds no watchdog before the stop is taken. So the refusal of a device with a watchdog is never harmless there.
type evidence struct {
	// mayMove is true unless sensors show the standstill.
	mayMove     bool
	hasWatchdog bool
	// starved is true if the device refuses its watchdog, or another write for which the watchdog waits.
	// fed is true if it has accepted a watchdog value since its last stop command.
	starved, fed bool
}

// judgeRefusal decides whether a refusal is harmless. The first case that applies decides.
func (d *Device) judgeRefusal(e evidence) refusal {
	switch {
	case d.debt == owesCommand, e.starved:
		return refusalStarved
	case e.mayMove, e.hasWatchdog && !e.fed:
		return refusalUnproven
	default:
		return refusalHarmless
	}
}
