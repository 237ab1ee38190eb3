package outputs

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// delivery decides when to repeat a write that stops equipment: the stop commands of one device, or the end of a pulse. The effect of a
// stop command shows only in safeWhen. Here, the equipment is safe while safeWhen is true.
//
// A delivery normally passes through these stages:
//
//	pending  needed
//	true     true    no attempt has ended yet
//	false    true    attempts were made, but the device has accepted none
//	false    false   the device has accepted the commands; they are repeated only if the equipment is not safe
//
// A delivery begins in the last stage if the commands are only a fallback, as after a run that has completed normally.
//
// The result of the last attempt decides when the next one is due:
//
//	last attempt   next attempt
//	none           at once
//	no response    at once, then after 1 s, after 2 s, and every 3 s; every 10 s for a disconnected device
//	refused        after 1 s, 4 s and 10 s, then no more
//	accepted       if the equipment starts again, does not stop in time, or lacks a sensor; at most 3 times
type delivery struct {
	// pending is true while an attempt is due whatever the sensors show. needed is true while the device has yet to accept the commands.
	pending, needed bool
	// triedAt is the end of the last attempt.
	triedAt time.Time
	// failure is the error of the last attempt, or the zero value.
	failure outputProblem
	// responses counts the attempts that the device has accepted or refused. Only these use up the limited repetitions.
	// missedResponses counts the attempts in a row that got no response.
	responses, missedResponses int
	// wasSafe is true if the equipment has been safe since the last attempt. If it is not safe now, it has started again.
	wasSafe bool
	// recovered is the time of the last recovery that recordRecovery has handled, so that each recovery counts only once.
	recovered time.Time
}

// retryInputs has the inputs of due that do not come from the attempts.
type retryInputs struct {
	now time.Time
	// safe is true if safeWhen is true. unsafe is true if safeWhen is false or unreadable, or the time to stop is over. Both are false
	// while the runtime waits for a new reading.
	safe, unsafe bool
	// timeToStop is how long the equipment may take to stop after a command.
	timeToStop time.Duration
	// lost is true if the device is disconnected. Retries can then be rare, because the regular polling notices when it is back.
	lost bool
}

// due reports whether to send the commands now. It decides everything about their repetition.
func (d *delivery) due(s retryInputs) bool {
	waited := s.now.Sub(d.triedAt)
	switch {
	case d.pending:
		return true
	case s.safe && !d.needed:
		return false
	case d.missedResponses > 0 && s.lost:
		return waited >= lostRetry
	case d.missedResponses > 0:
		// Retry without a limit, because the commands may never have arrived. The pauses are 0 s, 1 s, 2 s, 3 s, 3 s, and so on.
		return waited >= min(time.Duration(d.missedResponses-1)*retryDelay, maxRetryDelay)
	case d.exhausted():
		return false
	case d.refused():
		return waited >= rewriteDelay(d.responses)
	case d.responses == 0:
		// The device has not had the commands yet. If they are only a fallback, send them once the equipment is known to be unsafe.
		return d.needed || s.unsafe
	default:
		// The device has accepted the commands. Repeat them if the equipment has started again, or has not stopped in time.
		return d.wasSafe || waited >= s.timeToStop
	}
}

// resetRepetitions allows all repetitions again. It keeps one response, because 0 would mean that the device has never had the commands.
func (d *delivery) resetRepetitions() { d.responses = min(d.responses, 1) }

// exhausted reports whether the device has responded to the last repetition.
func (d *delivery) exhausted() bool { return d.responses > maxRewrites }

// refused reports whether the device has responded to the last attempt with an error.
func (d *delivery) refused() bool { return d.failure != outputProblem{} && d.missedResponses == 0 }

// undeliverable reports whether the device refuses the commands, or repeatedly does not respond to them. If the device is known to be
// disconnected (lost), one unanswered attempt is enough.
func (d *delivery) undeliverable(lost bool) bool {
	if lost && d.missedResponses > 0 {
		return true
	}
	return d.refused() || d.missedResponses >= failureThreshold
}

// record records the end of an attempt. An attempt can have several commands: result belongs to the failed command, or else to the last.
func (d *delivery) record(at time.Time, result writeResult) {
	d.pending = false
	d.triedAt = at
	d.wasSafe = false
	d.failure = result.problem()
	if result.response == accepted {
		d.needed = false
	}
	if result.response == notSent || result.response == noResponse {
		d.missedResponses++
		return
	}
	d.missedResponses = 0
	d.responses++
}

// recordSafe records that the equipment has been safe for the given duration. After quietPeriod, a new movement counts as a new incident,
// and gets all repetitions again.
func (d *delivery) recordSafe(duration time.Duration) {
	// Keep the failures while the device has not accepted the commands, because they must still be delivered.
	if d.needed {
		return
	}
	d.wasSafe = true
	d.missedResponses = 0
	d.failure = outputProblem{}
	if duration >= quietPeriod {
		d.resetRepetitions()
	}
}

// recordRecovery allows all repetitions again if the device has reconnected, or its program runs again after a halt, because the device may
// have forgotten the commands. The device may be nil.
func (d *delivery) recordRecovery(device *values.Device) {
	if device == nil {
		return
	}
	for _, at := range []time.Time{device.RecoveredFrom(), device.ResumedAt()} {
		if at.After(d.recovered) {
			d.recovered = at
			d.resetRepetitions()
		}
	}
}
