package outputs

import (
	"cmp"
	"strconv"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// watchdog is the history of a tag with a changing value. The device uses it to check that this runtime works.
type watchdog struct {
	// count is the number of values that the device has accepted.
	count uint64
	due   time.Time
	// failure explains why the last value failed. failingSince is the start of the first of the failed attempts in a row.
	failure      outputProblem
	failingSince time.Time
}

// nextValue returns the value after count others: a bool toggles, and an integer counts up from 0 to the largest value of its type.
func nextValue(dataType driver.DataType, count uint64) string {
	next := count + 1
	if dataType == driver.Bool {
		return strconv.FormatBool(next%2 == 1)
	}
	if _, high := dataType.Limits(); next > high {
		next %= high + 1
	}
	return strconv.FormatUint(next, 10)
}

// record records the result of a write that began at a time.
func (dog *watchdog) record(started time.Time, period, faultTime time.Duration, result writeResult) {
	switch {
	case result.superseded():
		// A change of the mode has cancelled the write. Record nothing, so that the value stays due.
	case result.response == accepted:
		*dog = watchdog{count: dog.count + 1, due: started.Add(period)}
	default:
		dog.due = started.Add(min(period, retryDelay))
		dog.failingSince = cmp.Or(dog.failingSince, started)
		// Report silence only after faultTime. A lost device has its own alarm by then, so this reports one that ignores only the
		// watchdog.
		ignored := started.Sub(dog.failingSince) > faultTime+retryDelay
		if result.response == refused || ignored {
			dog.failure = outputProblem{result.outcome(), result.problem().message}
		}
	}
}

// feeds reports whether the device may rely on this runtime. Only then its watchdogs get new values. The conditions are:
//   - A desired state since the start of the program names this pod as the active runtime. A replaced one must not vouch for the next.
//   - The device answers, and was not exchanged.
//   - No failed stop is latched. A device that is owed a stop shows its effect.
//   - While the Unit holds, the stop is not overdue, and the device takes its stop commands and hold values. Otherwise it must use its own
//     safe state. This does not apply to a device that is out of service, nor after CLEAR: some devices take no write until they are fed.
//
// A lost server does not stop watchdogs, because the runtime can still hold the Unit.
func feeds(points []*point, c circumstances) bool {
	switch {
	case c.authority < fenced:
		return false
	case c.link == linkDown, c.stop == stopFailed:
		return false
	case c.service == stopOwed:
		return !c.awaitsOwedStop()
	case c.service == released, c.grace == graceAfterClear:
		return true
	case c.stop == stopOverdue, c.link == linkIgnoresStop:
		return false
	}
	for p, result := range compareAll(points, c) {
		if !result.safe && !tolerates(p, result, c) {
			return false
		}
	}
	return true
}

// tolerates reports whether the watchdogs go on although an Output is not known to have its hold value.
func tolerates(p *point, result comparison, c circumstances) bool {
	taken := p.hold.response == accepted
	if p.writeOnce() && taken {
		return true
	}
	if result.write {
		return false
	}
	unreadable := result.reason == string(runtimeapi.DeviceUnreadable) && p.hold.readFailures > 0
	if unreadable && c.stop == stopConfirmed {
		return true
	}
	// Keep feeding while the Output can be observed and has time left. If the watchdog stopped the equipment, that would look safe, and
	// start again with the next value.
	visible := result.state != unreachable && p.tag.Readable()
	tried := taken || p.hold.difference != ""
	observed := visible && tried
	return observed && c.grace == graceRunning
}
