package outputs

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// delivery is the history of the stop commands of one device, or of the end of one pulse.
// These writes are repeated until they have an effect. safeWhen is the Unit's list of conditions that show that its equipment has
// stopped.
//
//	last attempt   next attempt
//	none           at once
//	unanswered     at once, then after 1 s, after 2 s, and every 3 s; every 10 s for a lost device
//	refused        after 1 s, 4 s and 10 s, then no more
//	accepted       if the equipment starts again, does not stop in time, or lacks a sensor; at most 3 times
//
// A recovery of the device allows all repetitions again. See resetRepetitions.
type delivery struct {
	// owed is true until the first attempt has ended. needed is true until the device has accepted the commands. After that, only a false
	// safeWhen makes them due.
	owed, needed bool
	// triedAt is the end of the last attempt. failure is set if that one failed.
	triedAt time.Time
	failure outputProblem
	// answers counts the attempts that the device has accepted or refused, and silences the unanswered ones since then.
	answers, silences int
	// wasSafe is true if the equipment was safe after the last attempt.
	wasSafe bool
	// recovered is the end of the last failure or halt of the device that was recorded.
	recovered time.Time
}

// situation has the inputs of due that do not come from the attempts.
type situation struct {
	now time.Time
	// safe is true if safeWhen is true. unsafe is true if it is known to be false, or its time is over.
	safe, unsafe bool
	timeToStop   time.Duration
	// lost is true if the reader has lost the device. The reader also notices when the device is back.
	lost bool
}

// due reports whether to send the commands now. It decides everything about their repetition.
func (d *delivery) due(s situation) bool {
	waited := s.now.Sub(d.triedAt)
	switch {
	case d.owed:
		return true
	case s.safe && !d.needed:
		return false
	case d.silences > 0 && s.lost:
		return waited >= lostRetry
	case d.silences > 0:
		return waited >= min(time.Duration(d.silences-1)*retryDelay, maxRetryDelay)
	case d.exhausted():
		return false
	case d.refused():
		return waited >= rewriteDelay(d.answers)
	case d.answers == 0:
		// The device has not had the commands yet.
		return d.needed || s.unsafe
	default:
		// The device has accepted the commands. Repeat them if the equipment has started again, or has not stopped in time.
		return d.wasSafe || waited >= s.timeToStop
	}
}

// resetRepetitions allows all repetitions again. It keeps one answer, because 0 would mean that the device has never had the commands.
func (d *delivery) resetRepetitions() { d.answers = min(d.answers, 1) }

// exhausted reports whether the device has answered the last repetition.
func (d *delivery) exhausted() bool { return d.answers > maxRewrites }

func (d *delivery) refused() bool { return d.failure != outputProblem{} && d.silences == 0 }

// undeliverable reports whether the device refuses the commands, or keeps silent. lost is as in situation.
func (d *delivery) undeliverable(lost bool) bool {
	if lost && d.silences > 0 {
		return true
	}
	return d.refused() || d.silences >= failureThreshold
}

// record records the end of an attempt. result is that of the last command, or the one that failed.
func (d *delivery) record(at time.Time, result writeResult) {
	d.owed = false
	d.triedAt = at
	d.wasSafe = false
	d.failure = result.problem()
	if result.response == accepted {
		d.needed = false
	}
	if result.response == notSent || result.response == unanswered {
		d.silences++
		return
	}
	d.silences = 0
	d.answers++
}

// recordSafe records that the equipment has been safe for a time.
func (d *delivery) recordSafe(duration time.Duration) {
	// Keep the failures while the device has not accepted the commands, because they must still be delivered.
	if d.needed {
		return
	}
	d.wasSafe = true
	d.silences = 0
	d.failure = outputProblem{}
	if duration >= quietTime {
		d.resetRepetitions()
	}
}

// recordRecovery records that a device works again after a failure or a halt. It may have lost the commands. The device may be nil.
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
