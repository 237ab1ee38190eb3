package modbus

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
)

// Modbus has no ping that all devices support. So a check, which shows whether a device is alive, is an ordinary read. It usually reads the
// same address (device.probe). If the device does not respond to that read, the next checks try other addresses.

// Check implements driver.Device. It reads the first declared channel, or holding register 0.
func (d *device) Check(ctx context.Context) (driver.CheckResult, error) { return d.tracker.Check(ctx) }

// checkRequest returns the usual check if n is 0, and otherwise the read of another declared channel. The tracker raises n after unanswered
// checks, because a working device may ignore single addresses.
func (d *device) checkRequest(n int) request {
	if n == 0 {
		return d.probe
	}
	var others []request
	for _, c := range d.channels.parsed() {
		if c.readableDirectly() && rangeOf(c.request) != rangeOf(d.probe) {
			others = append(others, c.request)
		}
	}
	// After all other channels, the alternatives begin again with the usual check.
	n %= len(others) + 1
	if n == 0 {
		return d.probe
	}
	// Addresses that a device ignores are often neighbours, so consecutive attempts should be far apart. Even attempts go backwards from
	// the last channel, and odd attempts go backwards from the middle. With six channels, the order is 5, 2, 4, 1, 3, 0.
	attempt := n - 1
	start := len(others) - 1
	if attempt%2 == 1 {
		start = len(others)/2 - 1
	}
	return others[start-attempt/2]
}

// check sends the read that checkRequest(n) returns. It implements backoff.Tracker.Ask. If trial is not zero, the device may ignore the
// read, and trial is the time to wait for it.
func (d *device) check(ctx context.Context, n int, trial time.Duration) (driver.CheckResult, error) {
	started := time.Now()
	r := d.checkRequest(n)
	var err error
	if _, ok := address.ModelOf(r.Table); ok {
		err = d.checkModel(ctx)
	} else {
		_, err = d.fetchAgainIfBusy(ctx, r, purpose{trial: trial})
	}
	if driver.ReasonOf(err) == driver.ReasonNotMeasured && d.endpoint.keepsMissing(d, err) {
		// The check has no result, for example because it had to wait for late replies. But the unit has missed its last requests, so
		// report it as unresponsive. Otherwise such waits could hide its fault forever.
		err = d.endpoint.noResponseError(d.unit)
	}
	if rangeOf(r) == rangeOf(d.probe) {
		// Some devices ignore requests for a while after a connect, and "device doctor" reports for how long. Measure that time only with
		// the usual check, because the device may ignore other addresses for other reasons.
		d.evidence.recordCheck(d.endpoint.currentLiveness().connectedAt, started, err)
	}
	return d.checkResult(r, err)
}

// checkResult converts the outcome of the read r to the result of a check. The check fails only if the device has not responded.
func (d *device) checkResult(r request, err error) (driver.CheckResult, error) {
	if err == nil {
		return d.describeLoad(driver.CheckResult{Health: driver.HealthNormal}), nil
	}
	failure, ok := errors.AsType[*driver.Error](err)
	if !ok || !failure.Responded {
		return driver.CheckResult{}, err
	}
	if !d.probeDeclared && failure.Reason != driver.ReasonDeviceFailure {
		// Without declared channels, the check reads holding register 0. The device need not have it, so a refusal is no problem.
		return d.describeLoad(driver.CheckResult{Health: driver.HealthNormal}), nil
	}
	// A refusal shows that the device is alive. So the check succeeds, and only its message reports the refused channel.
	result := driver.CheckResult{
		Reason:  failure.Reason,
		Message: fmt.Sprintf("the device responds, but refuses to read %s: %v", r, failure.Err),
		Health:  driver.HealthNormal,
	}
	if isMissingModel(err) {
		result.Message = failure.Err.Error()
	}
	return result, nil
}

// keepsMissing reports whether a check without a result should count as a timeout, because the unit has missed its last three requests. err
// is why the check has no result, for example a busy line.
func (e *endpoint) keepsMissing(d *device, err error) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	u := d.unit
	missing := u.misses >= 3
	if missing && errors.Is(err, errMustWait) {
		// The check is waiting for the missing replies to earlier Modbus RTU requests. After a network outage, a healthy unit is in this
		// state too, for up to toleratedDelay. So note when the wait began, and report a fault only if it lasts longer.
		if u.ambiguousSince.IsZero() {
			u.ambiguousSince = time.Now()
		}
		return time.Since(u.ambiguousSince) > toleratedDelay(d.timeout)
	}
	return missing
}
