// Package safevalue brings one Output to its safe value. The caller records writes and readings in a History, and calls Compare.
//
// While a Unit holds, each output must have its safe value, such as "valve closed". The runtime writes that value, reads it back
// periodically, and rewrites it a few times if the device shows another value. It retries a refused write without a limit. This package
// decides for one output what is known about it, and which write or read is due.
//
// Refreshes do not count as rewrites.
package safevalue

import (
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
)

const (
	// Tick is how often the caller must call Compare.
	Tick = 250 * time.Millisecond
	// ReadPeriod is the time between two reads of an output while the Unit holds, if its line has time for that.
	ReadPeriod = time.Second
	// LapsePeriods is the number of refresh periods without an accepted write after which a device may have fallen back.
	LapsePeriods = 3
	// showDifferenceFor is how long a corrected difference is still reported, so that it reaches the status and its alarm.
	showDifferenceFor = 5 * time.Second
	// unreadableBackoff multiplies the time between reads of an output that cannot be read.
	unreadableBackoff = 5
)

// State is what is known of an output while its Unit holds.
type State uint8

// The states of an output.
const (
	// Pending: the first attempts have not ended.
	Pending State = iota
	// Confirmed: a recent reading shows the safe value.
	Confirmed
	// Sent: the device has accepted the safe value, and the output cannot be read.
	Sent
	// Differs: the device shows another value, or does not accept the safe value.
	Differs
	// Unreachable: the output can no longer be observed.
	Unreachable
)

// HasSafeValue reports whether the output is Confirmed or Sent.
func (s State) HasSafeValue() bool { return s == Confirmed || s == Sent }

// LapseCause returns the message for refreshes that have failed for too long.
func LapseCause(period time.Duration) string {
	return fmt.Sprintf("the device has accepted no write for %s", LapsePeriods*period)
}

// Inputs are the inputs of Compare that do not come from writes and readings.
type Inputs struct {
	Now time.Time
	// Readable is false for a write-only output.
	Readable bool
	// WriteOnce is true if the output gets no further write after the device has accepted one.
	WriteOnce bool
	// ReadPeriod is the time between two reads. A reading counts until it is older than MaxAge.
	ReadPeriod, MaxAge time.Duration
	// RefreshPeriod is 0 for an output that keeps its value without refreshes.
	RefreshPeriod time.Duration
	// Refreshes is true if this runtime is allowed to send them. A standby, for example, is not.
	Refreshes bool
	// Lost is set if no connection reaches the expected device.
	Lost delivery.Problem
	// Halted is set if the program of the device does not run. A stopped PLC still responds, but its readings confirm nothing.
	Halted delivery.Problem
	// AliveAt is the latest time at which the program of the device is known to have run.
	AliveAt time.Time
}

// Comparison is the result of Compare.
type Comparison struct {
	State State
	delivery.Problem
	// Safe is true if the output has its safe value now, as far as the device can show it.
	Safe bool
	// Write and Read are true if they are due. An urgent read goes first on the connection to the device (the line), because the state
	// depends on it.
	Write, Read, Urgent bool
	// Refresh is true if a refresh is due. Lapsed is true if the device may have fallen back for lack of one.
	Refresh, Lapsed bool
}

// Compare compares the safe value of an output with what was observed. It decides everything about an output while its Unit holds.
// The result has its state, and the reads and writes that are due.
func Compare(h History, c Inputs) Comparison {
	// A reading that is older than MaxAge counts as no reading.
	age := c.Now.Sub(h.ReadAt)
	readback := h.Readback
	if age > c.MaxAge {
		readback = NoReading
	}
	result := Comparison{Write: h.writeDue(readback, c), Read: h.readDue(c)}
	// Give the read priority from half of MaxAge on, so that a busy line does not let the confirmation expire.
	expiresSoon := readback == NoReading || age > c.MaxAge/2
	// An output whose reads keep failing gets no priority, because it has no confirmation to preserve.
	result.Urgent = expiresSoon && h.ReadFailures < delivery.FailureThreshold
	// Refreshes begin after the first write. The next one counts from the last attempt, but a lapse counts from the last success.
	if c.RefreshPeriod > 0 && h.Response != delivery.NotSent {
		sinceLastSent := min(c.Now.Sub(h.WroteAt), c.Now.Sub(h.RefreshedAt))
		result.Refresh = c.Refreshes && sinceLastSent >= c.RefreshPeriod
		result.Lapsed = c.Now.Sub(h.renewedAt) > LapsePeriods*c.RefreshPeriod
	}
	result.State, result.Problem = h.state(readback, result.Lapsed, c)
	if result.State.HasSafeValue() && c.AliveAt.Before(h.firstWriteAt) {
		// Wait for a sign that the device's program has run since the write. A stopped PLC stores the value, but does not act on it.
		result.State = Pending
	}
	// An output can be safe in the state Differs, because a corrected difference is still reported for showDifferenceFor.
	showsSafeValue := result.State != Unreachable && readback == SafeValue
	result.Safe = result.State == Sent || showsSafeValue
	return result
}

// state returns the state of an output. The first case that applies decides. h.Readback is the last reading at any age, whereas the
// parameter readback has the value NoReading if that reading has expired. lapsed is true if the refreshes have failed for too long.
func (h History) state(readback Observation, lapsed bool, c Inputs) (State, delivery.Problem) {
	var none delivery.Problem
	// One lost packet between two refusals must not end the report, and raise its alarm again.
	missedAfterRefusal := h.MissedResponses > 0 && h.responses > h.acceptances
	writeFails := h.Response == delivery.Refused || missedAfterRefusal || h.MissedResponses >= delivery.FailureThreshold
	switch {
	case c.Lost != none:
		return Unreachable, c.Lost
	case c.Halted != none && h.Response != delivery.NotSent:
		// A halted device still gets the safe value, so the output stays pending until that write was sent.
		return Unreachable, c.Halted
	case readback == SafeValue && h.Difference == "":
		return Confirmed, none
	case readback != SafeValue && writeFails:
		return Differs, h.Failure
	case h.Difference != "":
		// The device shows another value, or did so less than showDifferenceFor ago.
		return Differs, delivery.Problem{Reason: runtimeapi.ReasonNotKept, Message: h.Difference}
	default:
		return h.stateWithoutReading(lapsed, c)
	}
}

// stateWithoutReading returns the state of an output that no recent reading confirms, and that has no known fault.
func (h History) stateWithoutReading(lapsed bool, c Inputs) (State, delivery.Problem) {
	unreadable := !c.Readable || h.ReadFailures >= delivery.FailureThreshold
	wasReadBack := h.Response == delivery.Accepted && h.wasRead
	// There is no valid reading here. So if h.Readback has one, it has expired.
	unreadableOrExpired := unreadable || h.Readback != NoReading
	switch {
	case wasReadBack && unreadableOrExpired:
		// The output was readable before. Now its reads fail, or its last reading (h.Readback) has become too old.
		return Unreachable, delivery.Problem{Reason: string(runtimeapi.DeviceUnreadable), Message: "the output can no longer be read"}
	case h.interrupted:
		return Unreachable, delivery.Problem{Reason: "Interrupted", Message: "the device may have restarted since the write"}
	case h.Response != delivery.Accepted || !unreadable:
		// The response or the first reading is still to come. The cases below are for an accepted write that cannot be read back.
		return Pending, delivery.Problem{}
	case lapsed:
		return Differs, delivery.Problem{Reason: delivery.ReasonNotRefreshed, Message: LapseCause(c.RefreshPeriod)}
	default:
		return Sent, delivery.Problem{}
	}
}

// writeDue reports whether to write the safe value now, for the first time or again.
func (h History) writeDue(readback Observation, c Inputs) bool {
	waited := c.Now.Sub(h.WroteAt)
	switch {
	case h.Response == delivery.NotSent:
		return true
	case h.interrupted && !c.WriteOnce:
		// The device may have restarted, and no reading can show whether it has kept the value.
		return true
	case h.Response == delivery.NoResponse:
		// Retry after 1 s, after 2 s, and then every 3 s without a limit, because the value may never have arrived.
		return waited >= min(time.Duration(h.MissedResponses)*delivery.RetryDelay, delivery.MaxRetryDelay)
	case h.Response == delivery.Refused:
		// Retry without a limit, unless the output shows its safe value anyway.
		return readback != SafeValue && waited >= delivery.RewriteDelay(h.responses)
	case c.WriteOnce || h.acceptances > delivery.MaxRewrites:
		return false
	default:
		return readback == OtherValue && waited >= delivery.RewriteDelay(h.responses)
	}
}

// IsSteady reports whether the last read has shown the safe value, and no pause after a write or a failed read is still running.
func (h History) IsSteady(now time.Time) bool {
	confirmed := h.Response == delivery.Accepted && h.Readback == SafeValue && h.ReadFailures == 0
	return confirmed && now.Sub(h.WroteAt) >= delivery.RewriteDelay(h.responses)
}

// readDue reports whether to read the output back now.
func (h History) readDue(c Inputs) bool {
	waited := c.Now.Sub(h.AskedAt)
	switch {
	case !c.Readable || h.Response == delivery.NotSent:
		return false
	case h.ReadFailures >= delivery.FailureThreshold:
		return waited > unreadableBackoff*c.ReadPeriod
	case h.Readback == NoReading && h.Response == delivery.Refused:
		// Read less often than after an accepted write: no new value is expected, and other devices need the line.
		return waited >= delivery.SettleDelay
	case h.Readback == NoReading:
		// No reading has counted since the write. Read often, so that the hold is confirmed soon.
		return waited >= Tick
	default:
		// Wait one tick longer than the period, so that the regular poll of the tag can make this extra read unnecessary.
		return waited > c.ReadPeriod+Tick
	}
}
