package modbus

import (
	"context"
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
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
func (e *endpoint) awaitPause(ctx context.Context, d *device) error {
	e.mu.Lock()
	pause := max(e.pause(), d.trialDelay)
	e.mu.Unlock()
	if !sleepUntil(ctx, e.lastTraffic.Add(pause)) {
		return &driver.Error{
			Reason: driver.ReasonNotMeasured, Err: fmt.Errorf("not sent: %s needs a pause (spec.modbus.requestDelay)", e.address),
		}
	}
	return nil
}

// setTrialDelay sets a pause for the verification of channels. It sets none, and returns false, while Units use the line.
func (d *device) setTrialDelay(delay time.Duration) bool {
	e := d.endpoint
	e.mu.Lock()
	defer e.mu.Unlock()
	d.trialDelay = 0
	for other := range e.devices {
		if time.Since(other.usedAt) < usedFor {
			return false
		}
	}
	d.trialDelay = delay
	return true
}

// measurePause repeats a read with shorter and shorter pauses, until a request is lost. It returns the shortest pause that
// worked, or 0 if the loss had another cause.
func (d *device) measurePause(ctx context.Context, r request) time.Duration {
	var enough time.Duration
	for _, milliseconds := range []int{1000, 500, 200, 100, 50, 20, 10, 0} {
		pause := time.Duration(milliseconds) * time.Millisecond
		if !d.setTrialDelay(pause) {
			return 0
		}
		_, err := d.fetch(ctx, r, purpose{more: true, optional: true})
		lostByOther := d.lostOther.Swap(false) && enough > 0
		lost := lostByOther || isLost(err)
		switch {
		case ctx.Err() != nil:
			return 0
		case lost && enough > d.requestDelay:
			return enough
		case !answered(err) || lost:
			return 0
		}
		enough = pause
	}
	return 0
}

// isLost reports whether a request failed in a way that a pause can prevent.
func isLost(err error) bool {
	reason := driver.ReasonOf(err)
	return err != nil && (driver.IsSilence(err) || reason == driver.ReasonDeviceBusy || reason == driver.ReasonConnectionLost)
}
