package modbus

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Each device is checked periodically with a read that shows whether it is alive. Devices behind one gateway share a serial line, so the
// checks of one device delay all others. This file decides how often each device is checked. A unit is the physical device, and it is
// suspect if it has not responded to its last request.

const (
	// unresponsiveShare limits the checks of unresponsive units to 1/unresponsiveShare of a line's time. maxPeriod is the longest time
	// between two checks.
	unresponsiveShare = 4
	maxPeriod         = time.Minute
)

// Pace implements driver.Paced. It records period, the desired time between two checks, and updates the load of the line. It returns a
// longer period if the line is overloaded, or if this device is dead and delays the others. lost is true if the caller regards the device
// as disconnected.
func (d *device) Pace(period time.Duration, lost bool) driver.Pace {
	e := d.endpoint
	e.mu.Lock()
	defer e.mu.Unlock()
	d.period = period
	pace := driver.Pace{Period: period}
	if len(e.devices) < 2 {
		return pace
	}
	now := time.Now()
	pace.Wait = e.longestWait(d)
	e.load.update(e.demands(now), now)
	dead := lost && d.unit.suspect
	switch factor := e.load.factor(now.Sub(d.usedAt) < usedFor); {
	case dead && e.delaysWorkingUnits(d):
		// For example, three unresponsive devices that cost 1 s each are checked every 12 s, and so use a quarter of the time.
		pace.Period = max(period, min(maxPeriod, unresponsiveShare*e.totalTimeoutCost()))
	case factor > 1:
		pace.Period = period * time.Duration(factor)
	}
	return pace
}

// longestWait returns the longest time for which one other request can keep d off the line. The caller holds mu.
func (e *endpoint) longestWait(d *device) time.Duration {
	// The line pauses between two requests. Leave out the device's own requestDelay, because the caller of Pace adds it.
	wait := e.pause() - d.requestDelay
	for other := range e.devices {
		switch {
		case other.unit.suspect && other.unit != d.unit:
			wait = max(wait, other.timeoutCost())
		case !other.unit.suspect && other.cost > d.timeout/2:
			// A device that responds counts only if it is slow compared with our timeout.
			wait = max(wait, other.cost)
		}
	}
	return wait
}

// demands returns the demands of the devices that respond, as far as their cost and period are known. The caller holds mu.
func (e *endpoint) demands(now time.Time) []demand {
	var demands []demand
	for d := range e.devices {
		known := d.cost > 0 && d.period > 0
		if known && !d.unit.suspect {
			demands = append(demands, demand{cost: d.cost, period: d.period, used: now.Sub(d.usedAt) < usedFor})
		}
	}
	return demands
}

// timeoutCost returns how long an unanswered check blocks the line: for our timeout, or for as long as the gateway waits for the unit.
func (d *device) timeoutCost() time.Duration { return max(d.unit.blockedFor, d.timeout) }

// totalTimeoutCost returns the time that it takes to check each unresponsive device once. The caller holds mu.
func (e *endpoint) totalTimeoutCost() time.Duration {
	var total time.Duration
	for d := range e.devices {
		if d.unit.suspect {
			total += d.timeoutCost()
		}
	}
	return total
}

// delaysWorkingUnits reports whether the line may have working units, which the checks of a dead device would delay. The caller holds mu.
func (e *endpoint) delaysWorkingUnits(dead *device) bool {
	for other := range e.devices {
		if !other.unit.suspect {
			return true
		}
	}
	// All units look unresponsive, but some may work. If the gateway waits for a missing unit for longer than our timeout, the requests to
	// the working units time out meanwhile. So slow down a unit that the gateway itself has reported as missing.
	reportedMissing := dead.unit.gatewayCode != 0
	return reportedMissing && e.gatewayOutlastsTimeout(dead)
}

// gatewayOutlastsTimeout reports whether the gateway waits longer for a missing unit than d or another device does. The caller holds mu.
func (e *endpoint) gatewayOutlastsTimeout(d *device) bool {
	for other := range e.devices {
		if other.unit.blockedFor > other.timeout {
			return true
		}
	}
	return e.gatewayWait > d.timeout
}
