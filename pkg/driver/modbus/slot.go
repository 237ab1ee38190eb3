package modbus

import (
	"cmp"
	"context"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Many physical devices (units) can share one gateway, which handles one request at a time. If ten of them are switched off, and each
// request waited for its full timeout of 1 s, the working units would not be read for 10 s. So requests that will probably get no response
// get less time. The time that a request gets is called its slot.
//
// A unit is suspect if it has missed its last response. The endpoint's state is uncertain if a unit has just stopped responding and no
// other unit has replied since, so that the gateway itself may be dead.

// slot returns how long one request of d may wait for its response. trial is zero for an ordinary request. For a read that the device may
// ignore, trial is the timeout that the caller proposes.
func (e *endpoint) slot(ctx context.Context, d *device, trial time.Duration) time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.framing == FramingRTU {
		// Never shorten the slot for Modbus RTU, because a missed reply delays the next requests to its unit.
		return driver.RequestTimeout(ctx, d.timeout)
	}
	if d.unit.slow || driver.OptionsOf(ctx).Hold {
		// Do not shorten the slot of a unit that has replied late before, because it needs the time. Do not shorten it for a hold either.
		return cmp.Or(trial, driver.RequestTimeout(ctx, d.timeout))
	}
	timeout := e.tolerableTimeout(d)
	if !d.unit.suspect && !e.liveness.uncertain {
		return cmp.Or(trial, timeout)
	}
	// All devices that may be unresponsive share one timeout. For example, four such devices with a timeout of 1 s get 250 ms each.
	sharers := 0
	for _, u := range e.units {
		if u.suspect || e.liveness.uncertain {
			sharers += u.devices
		}
	}
	return min(timeout, max(minSlot, timeout/time.Duration(max(1, sharers))))
}

// tolerableTimeout returns the timeout of d, but limits it if the unit is not responsive. The limit is the shortest timeout among the
// responsive devices, and at least the default. Otherwise an absent unit with a timeout of 10 s would block the line for so long that its
// working neighbours with a timeout of 1 s would fail. The caller holds mu.
func (e *endpoint) tolerableTimeout(d *device) time.Duration {
	timeout := d.timeout
	for other := range e.devices {
		if !d.unit.responsive && other.unit.responsive {
			timeout = min(timeout, max(other.timeout, defaultTimeout))
		}
	}
	return timeout
}
