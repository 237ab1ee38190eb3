package modbus

import (
	"context"
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// pause returns the time between two requests: the longest that a device of the endpoint needs. The caller holds mu.
func (e *endpoint) pause() time.Duration {
	var pause time.Duration
	for d := range e.devices {
		pause = max(pause, d.requestDelay)
	}
	return pause
}

// awaitPause waits for the pause after the last request and reply, also on a new connection. The caller has the line.
func (e *endpoint) awaitPause(ctx context.Context) error {
	e.mu.Lock()
	pause := e.pause()
	e.mu.Unlock()
	if !sleepUntil(ctx, e.lastTraffic.Add(pause)) {
		return &driver.Error{
			Reason: driver.ReasonNotMeasured, Err: fmt.Errorf("not sent: %s needs a pause (spec.modbus.requestDelay)", e.address),
		}
	}
	return nil
}

// expectReply is called after a request was canceled. The device will still reply, so the pause must begin only after the estimated time of
// that reply. The caller has the line.
func (e *endpoint) expectReply(d *device) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if pause := e.pause(); pause > 0 {
		// d.cost is the measured time of one request, including the pause. Expect the reply after the device's usual latency with a margin
		// of 50 %, but within the timeout. With a cost of 140 ms and a pause of 100 ms, the pause begins 60 ms later.
		latency := max(d.cost-pause, 0)
		e.lastTraffic = e.lastTraffic.Add(min(latency*3/2, d.timeout))
	}
}

// isLost reports whether a request failed in a way that a pause can prevent.
func isLost(err error) bool {
	if driver.IsNoResponse(err) {
		return true
	}
	reason := driver.ReasonOf(err)
	return reason == driver.ReasonDeviceBusy || reason == driver.ReasonConnectionLost
}

// sleep waits for a time or until the context ends.
func sleep(ctx context.Context, d time.Duration) error {
	if !wakeup.Sleep(ctx, d) {
		return driver.LinkError(ctx.Err(), "waiting between two reads")
	}
	return nil
}

// sleepUntil waits until a time. It returns false if ctx ends first.
func sleepUntil(ctx context.Context, t time.Time) bool {
	remaining := time.Until(t)
	return remaining <= 0 || wakeup.Sleep(ctx, remaining)
}
