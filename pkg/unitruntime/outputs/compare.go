package outputs

import (
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
)

// While a Unit holds, each output must have its safe value, such as "valve closed". The runtime writes that value, reads it back
// periodically, and rewrites it a few times if the device shows another value. This file decides for one output what is known about it, and
// which write or read is due.
//
// Refreshes do not count as rewrites.

const (
	// lapsePeriods is the number of refresh periods without an accepted write after which a device may have fallen back.
	lapsePeriods = 3
	// showDifferenceFor is how long a corrected difference is still reported, so that it reaches the status and its alarm.
	showDifferenceFor = 5 * time.Second
	// unreadableBackoff multiplies the time between reads of an output that cannot be read.
	unreadableBackoff = 5
)

// state is what is known of an output while its Unit holds.
type state uint8

const (
	// pending: the first attempts have not ended.
	pending state = iota
	// confirmed: a recent reading shows the safe value.
	confirmed
	// sent: the device has accepted the safe value, and the output cannot be read.
	sent
	// differs: the device shows another value, or does not accept the safe value.
	differs
	// unreachable: the output can no longer be observed.
	unreachable
)

func (s state) hasSafeValue() bool { return s == confirmed || s == sent }

func lapseCause(period time.Duration) string {
	return fmt.Sprintf("the device has accepted no write for %s", lapsePeriods*period)
}

// holdInputs are the inputs of compare that do not come from writes and readings.
type holdInputs struct {
	now time.Time
	// readable is false for a write-only output.
	readable bool
	// writeOnce is true if the output gets only the first write.
	writeOnce bool
	// readPeriod is the time between two reads. A reading counts until it is older than maxAge.
	readPeriod, maxAge time.Duration
	// refreshPeriod is 0 for an output that keeps its value without refreshes.
	refreshPeriod time.Duration
	// refreshes is true if this runtime is allowed to send them. A standby, for example, is not.
	refreshes bool
	// lost is set if no connection reaches the expected device.
	lost delivery.Problem
	// halted is set if the program of the device does not run. A stopped PLC still responds, but its readings confirm nothing.
	halted delivery.Problem
	// aliveAt is the latest time at which the program of the device is known to have run.
	aliveAt time.Time
}

// comparison is the result of compare.
type comparison struct {
	state state
	delivery.Problem
	// safe is true if the output has its safe value now, as far as the device can show it.
	safe bool
	// write and read are true if they are due. An urgent read goes first on the connection to the device (the line), because the state
	// depends on it.
	write, read, urgent bool
	// refresh is true if a refresh is due. lapsed is true if the device may have fallen back for lack of one.
	refresh, lapsed bool
}

// compare compares the safe value of an output with what was observed. It decides everything about an output while its Unit holds.
// The result has its state, and the reads and writes that are due.
func compare(h history, c holdInputs) comparison {
	// A reading that is older than maxAge counts as no reading.
	age := c.now.Sub(h.readAt)
	readback := h.readback
	if age > c.maxAge {
		readback = noReading
	}
	result := comparison{write: h.writeDue(readback, c), read: h.readDue(c)}
	// Give the read priority from half of maxAge on, so that a busy line does not let the confirmation expire.
	expiresSoon := readback == noReading || age > c.maxAge/2
	// An output whose reads keep failing gets no priority, because it has no confirmation to preserve.
	result.urgent = expiresSoon && h.readFailures < delivery.FailureThreshold
	// Refreshes begin after the first write. The next one counts from the last attempt, but a lapse counts from the last success.
	if c.refreshPeriod > 0 && h.response != delivery.NotSent {
		sinceLastSent := min(c.now.Sub(h.wroteAt), c.now.Sub(h.refreshedAt))
		result.refresh = c.refreshes && sinceLastSent >= c.refreshPeriod
		result.lapsed = c.now.Sub(h.renewedAt) > lapsePeriods*c.refreshPeriod
	}
	result.state, result.Problem = h.state(readback, result.lapsed, c)
	if result.state.hasSafeValue() && c.aliveAt.Before(h.firstWriteAt) {
		// Wait for a sign that the device's program has run since the write. A stopped PLC stores the value, but does not act on it.
		result.state = pending
	}
	// An output can be safe in the state differs, because a corrected difference is still reported for showDifferenceFor.
	showsSafeValue := result.state != unreachable && readback == safeValue
	result.safe = result.state == sent || showsSafeValue
	return result
}

// state returns the state of an output. The first case that applies decides. h.readback is the last reading at any age, whereas the
// parameter readback has the value noReading if that reading has expired. lapsed is true if the refreshes have failed for too long.
func (h history) state(readback observation, lapsed bool, c holdInputs) (state, delivery.Problem) {
	var none delivery.Problem
	writeFails := h.response == delivery.Refused || h.missedResponses >= delivery.FailureThreshold
	switch {
	case c.lost != none:
		return unreachable, c.lost
	case c.halted != none && h.response != delivery.NotSent:
		// A halted device still gets the safe value, so the output stays pending until that write was sent.
		return unreachable, c.halted
	case readback == safeValue && h.difference == "":
		return confirmed, none
	case readback != safeValue && writeFails:
		return differs, h.failure
	case h.difference != "":
		// The device shows another value, or did so less than showDifferenceFor ago.
		return differs, delivery.Problem{Reason: runtimeapi.ReasonNotKept, Message: h.difference}
	default:
		return h.stateWithoutReading(lapsed, c)
	}
}

// stateWithoutReading returns the state of an output that no recent reading confirms, and that has no known fault.
func (h history) stateWithoutReading(lapsed bool, c holdInputs) (state, delivery.Problem) {
	unreadable := !c.readable || h.readFailures >= delivery.FailureThreshold
	wasReadBack := h.response == delivery.Accepted && h.wasRead
	// There is no valid reading here. So if h.readback has one, it has expired.
	unreadableOrExpired := unreadable || h.readback != noReading
	switch {
	case wasReadBack && unreadableOrExpired:
		// The output was readable before. Now its reads fail, or its last reading (h.readback) has become too old.
		return unreachable, delivery.Problem{Reason: string(runtimeapi.DeviceUnreadable), Message: "the output can no longer be read"}
	case h.interrupted:
		return unreachable, delivery.Problem{Reason: "Interrupted", Message: "the device may have restarted since the write"}
	case h.response != delivery.Accepted || !unreadable:
		// The response or the first reading is still to come. The cases below are for an accepted write that cannot be read back.
		return pending, delivery.Problem{}
	case lapsed:
		return differs, delivery.Problem{Reason: delivery.ReasonNotRefreshed, Message: lapseCause(c.refreshPeriod)}
	default:
		return sent, delivery.Problem{}
	}
}

// withoutSupervision changes a comparison for a device that is out of service. The Unit does not wait for it, and a difference is no fault.
func withoutSupervision(c comparison) comparison {
	c.lapsed = false
	if !c.state.hasSafeValue() {
		c.state = unreachable
		c.Problem = delivery.Problem{Reason: runtimeapi.ReasonOutOfService, Message: "the device is out of service"}
	}
	return c
}

// withoutWrites changes a comparison for a released device. Only a reading can then confirm a safe value.
func withoutWrites(c comparison, l link) comparison {
	c.write = false
	switch {
	case c.state == pending && l == linkUp:
		// The device responds, so wait for the first reading.
		return c
	case c.state == sent:
		// Nothing was really sent. For a released device, the history has only a placeholder for the write (see writer.catchUp).
		c.state = unreachable
	}
	return withoutSupervision(c)
}

// writeDue reports whether to write the safe value now, for the first time or again.
func (h history) writeDue(readback observation, c holdInputs) bool {
	waited := c.now.Sub(h.wroteAt)
	stillRefused := h.response == delivery.Refused && h.readback != safeValue
	switch {
	case h.response == delivery.NotSent:
		return true
	case h.interrupted && !c.writeOnce:
		// The device may have restarted, and no reading can show whether it has kept the value.
		return true
	case h.response == delivery.NoResponse:
		// Retry after 1 s, after 2 s, and then every 3 s without a limit, because the value may never have arrived.
		return waited >= min(time.Duration(h.missedResponses)*delivery.RetryDelay, delivery.MaxRetryDelay)
	case c.writeOnce || h.writes > delivery.MaxRewrites:
		return false
	case readback == otherValue || stillRefused:
		return waited >= delivery.RewriteDelay(h.writes)
	default:
		return false
	}
}

// readDue reports whether to read the output back now.
func (h history) readDue(c holdInputs) bool {
	waited := c.now.Sub(h.askedAt)
	switch {
	case !c.readable || h.response == delivery.NotSent:
		return false
	case h.readFailures >= delivery.FailureThreshold:
		return waited > unreadableBackoff*c.readPeriod
	case h.readback == noReading && h.response == delivery.Refused:
		// Read less often than after an accepted write: no new value is expected, and other devices need the line.
		return waited >= delivery.SettleDelay
	case h.readback == noReading:
		// No reading has counted since the write. Read often, so that the hold is confirmed soon.
		return waited >= tick
	default:
		// Wait one tick longer than the period, so that the regular poll of the tag can make this extra read unnecessary.
		return waited > c.readPeriod+tick
	}
}
