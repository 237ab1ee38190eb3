package schedule

import (
	"cmp"
	"strconv"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
)

// A device can expect a tag, its watchdog, to change periodically. If the changes end, the device assumes that the runtime has failed, and
// stops its equipment. To feed a watchdog is to write its next value. The runtime also pauses the feeding on purpose, as a last resort if
// a device does not take its stop commands or its safe values.

// Watchdog is the history of the writes to one watchdog tag.
type Watchdog struct {
	// Count is the number of values that the device has accepted.
	Count uint64
	// Due is when to write the next value. Zero means at once.
	Due time.Time
	// Failure is the problem that the Unit's status shows. The next accepted value clears it.
	Failure delivery.Problem
	// FedAt is the start of the last accepted write. Refused is true if the device has refused a value since then.
	FedAt   time.Time
	Refused bool
	// failingSince is the start of the first failed write since the last accepted value, or zero.
	failingSince time.Time
}

// NextValue returns the value to write after count accepted values. A bool toggles. An integer counts 1, 2, 3 and so on, and continues
// with 0 after the largest value of its type.
func NextValue(dataType driver.DataType, count uint64) string {
	next := count + 1
	if dataType == driver.Bool {
		return strconv.FormatBool(next%2 == 1)
	}
	if _, high := dataType.Limits(); next > high {
		next %= high + 1
	}
	return strconv.FormatUint(next, 10)
}

// Record records the result of a write, and schedules the next write. faultTime is how long the device may be unresponsive until it is
// lost.
func (dog *Watchdog) Record(started time.Time, period, faultTime time.Duration, result delivery.Result) {
	switch {
	case result.Superseded():
		// A change of the mode has cancelled the write. Record nothing, so that the value stays due.
	case result.Response == delivery.Accepted:
		*dog = Watchdog{Count: dog.Count + 1, Due: started.Add(period), FedAt: started}
	default:
		dog.Due = started.Add(min(period, delivery.RetryDelay))
		dog.Refused = dog.Refused || result.Problem().Refusal
		dog.failingSince = cmp.Or(dog.failingSince, started)
		// Report a refusal at once, but missing responses only after faultTime and one more retry. A device that is completely unresponsive
		// has its own alarm by then. So this report is for a device that responds to other requests, and ignores only the watchdog.
		ignored := started.Sub(dog.failingSince) > faultTime+delivery.RetryDelay
		if result.Response == delivery.Refused || ignored {
			dog.Failure = delivery.Problem{Reason: result.Outcome(), Message: result.Problem().Message}
		}
	}
}

// Feeds reports whether the watchdogs of one device get new values. points are the written tags of the device. The first case that applies
// decides. A server failure does not pause the watchdogs, because the runtime can still stop the equipment by itself.
func Feeds(points []*Point, c Inputs) bool {
	switch {
	case c.Authority < permit.Fenced:
		// The authorities below fenced are standby and restored: the server has not confirmed this runtime as the active one. Watchdog
		// values from this runtime could hide a failure of the runtime that is really active.
		return false
	case c.Link == LinkDown, c.Stop == stopstate.Failed:
		// The device is lost or replaced. Or the equipment has failed to stop, and a user must first send the command CLEAR.
		return false
	case c.Service == AwaitingStop:
		// The device has missed its stop. Feed it only while it shows that it has stopped.
		return !c.AwaitsPendingStop()
	case c.Service == Released, c.Grace == GraceAfterClear:
		// A device that is out of service takes no part in the Unit's stop. After CLEAR, all devices are fed for a while, because some
		// accept no other write until their watchdog runs.
		return true
	case c.Stop == stopstate.Overdue, c.Link == LinkIgnoresStop:
		// The equipment has not stopped in time, or the device does not take its stop commands. Let the watchdog stop the equipment.
		return false
	}
	// Check the Outputs that must have their safe values now. During a run there are none.
	for p, result := range CompareAll(points, c) {
		if !result.Safe && !tolerates(p, result, c) {
			return false
		}
	}
	return true
}

// tolerates reports whether the watchdogs go on although an Output is not known to have its safe value.
func tolerates(p *Point, result safevalue.Comparison, c Inputs) bool {
	wasAccepted := p.Hold.Response == delivery.Accepted
	if p.WriteOnce() && wasAccepted {
		// The tag's onDifference setting allows another value after the one accepted write.
		return true
	}
	if result.Write {
		// A write of the safe value is due, and goes before the watchdog.
		return false
	}
	unreadable := result.Reason == string(runtimeapi.DeviceUnreadable) && p.Hold.ReadFailures > 0
	if unreadable && c.Stop == stopstate.Confirmed {
		// Failed reads do not undo a stop that was already confirmed.
		return true
	}
	// Waiting is pointless if no reading can confirm the safe value.
	if result.State == safevalue.Unreachable || !p.Tag.Readable() {
		return false
	}
	// Keep feeding if the safe value was sent, and the equipment still has time to stop (GraceRunning). An early pause would hide whether
	// the safe value works, because the watchdog would stop the equipment.
	// A recorded difference also shows that the value was sent, because readings are compared only after a write.
	sent := wasAccepted || p.Hold.Difference != ""
	return sent && c.Grace == GraceRunning
}
