package delivery

import (
	"time"
)

// Tracker decides when to repeat a write that stops equipment: the stop commands of one device, or the end of a pulse. The effect of a
// stop command shows only in safeWhen. Here, the equipment is safe while safeWhen is true.
//
// A Tracker normally passes through these stages:
//
//	Pending  Needed
//	true     true    no attempt has ended yet
//	false    true    attempts were made, but the device has accepted none
//	false    false   the device has accepted the commands; they are repeated only if the equipment is not safe
//
// A Tracker begins in the last stage if the commands are only a fallback, as after a run that has completed normally.
//
// The result of the last attempt decides when the next one is due:
//
//	last attempt   next attempt
//	none           at once
//	no response    at once, then after 1 s, after 2 s, and every 3 s; every 10 s for a disconnected device
//	refused        after 1 s, after 4 s, and every 10 s
//	accepted       if the equipment starts again, does not stop in time or lacks a sensor, or if its PLC resumes; at most 3 times
type Tracker struct {
	// Pending is true while an attempt is due whatever the sensors show. Needed is true while the device has yet to accept the commands.
	Pending, Needed bool
	// TriedAt is the end of the last attempt.
	TriedAt time.Time
	// Failure is the error of the last attempt, or the zero value.
	Failure Problem
	// Responses counts the attempts that the device has accepted or refused. It begins again with the first accepted one.
	// Acceptances counts those that it has accepted. Only these use up the limited repetitions.
	// MissedResponses counts the attempts in a row that got no response.
	Responses, Acceptances, MissedResponses int
	// WasSafe is true if the equipment has been safe since the last attempt. If it is not safe now, it has started again.
	WasSafe bool
	// Recovered is the time of the last recovery that RecordRecovery has handled, so that each recovery counts only once.
	Recovered time.Time
	// undone is true if something may have undone the commands since the last attempt began.
	undone bool
	// resumed is true if a halt of the device's program has ended since the last attempt began.
	resumed bool
}

// Inputs has the inputs of Due that do not come from the attempts.
type Inputs struct {
	Now time.Time
	// Safe is true if safeWhen is true. Unsafe is true if safeWhen is false or unreadable, or the time to stop is over. Both are false
	// while the runtime waits for a new reading.
	Safe, Unsafe bool
	// TimeToStop is how long the equipment may take to stop after a command.
	TimeToStop time.Duration
	// Lost is true if the device is disconnected. Retries can then be rare, because the regular polling notices when it is back.
	Lost bool
}

// Due reports whether to send the commands now. It decides everything about their repetition.
func (d *Tracker) Due(s Inputs) bool {
	waited := s.Now.Sub(d.TriedAt)
	switch {
	case d.Pending:
		return true
	case s.Safe && !d.Needed:
		return false
	case d.MissedResponses > 0 && s.Lost:
		return waited >= LostRetry
	case d.MissedResponses > 0:
		// Retry without a limit, because the commands may never have arrived. The pauses are 0 s, 1 s, 2 s, 3 s, 3 s, and so on.
		return waited >= min(time.Duration(d.MissedResponses-1)*RetryDelay, MaxRetryDelay)
	case d.Refused():
		// Retry without a limit. A drive in local mode may keep its run bit, and start when someone switches it back.
		return waited >= RewriteDelay(d.Responses)
	case d.Acceptances > MaxRewrites:
		return false
	case d.Responses == 0:
		// The device has not had the commands yet. If they are only a fallback, send them once the equipment is known to be unsafe.
		return d.Needed || s.Unsafe
	case d.resumed && s.Unsafe:
		// A halted PLC accepts commands without executing them.
		return true
	default:
		// The device has accepted the commands. Repeat them if the equipment has started again, or has not stopped in time.
		return d.WasSafe || waited >= s.TimeToStop
	}
}

// ResetRepetitions allows all repetitions again. It keeps one response, because 0 would mean that the device has never had the commands.
func (d *Tracker) ResetRepetitions() {
	d.Responses = min(d.Responses, 1)
	d.Acceptances = min(d.Acceptances, 1)
}

// PrecautionsDone reports whether the repetitions that replace a missing sensor are used up. Refusals count here: some PLCs accept the
// first stop, and refuse to stop equipment that has already stopped.
func (d *Tracker) PrecautionsDone() bool { return d.Acceptances > 0 && d.Responses > MaxRewrites }

// Refused reports whether the device has responded to the last attempt with an error.
func (d *Tracker) Refused() bool { return d.Failure != Problem{} && d.MissedResponses == 0 }

// Delivered reports whether no attempt is pending, and the last one has not failed.
func (d *Tracker) Delivered() bool { return !d.Pending && d.Failure == Problem{} }

// RetriesRefusal reports whether the next attempt only follows a refusal, and has no new cause.
func (d *Tracker) RetriesRefusal() bool { return d.Refused() && !d.Pending }

// AwaitsRetry reports whether a retry after a refusal is due, now or later.
func (d *Tracker) AwaitsRetry(s Inputs) bool { return d.RetriesRefusal() && (d.Needed || !s.Safe) }

// Undeliverable reports whether the device refuses the commands, or repeatedly does not respond to them. If the device is known to be
// disconnected (lost), one unanswered attempt is enough.
func (d *Tracker) Undeliverable(lost bool) bool {
	if lost && d.MissedResponses > 0 {
		return true
	}
	return d.Refused() || d.MissedResponses >= FailureThreshold
}

// Refuses reports whether the device itself rejects the commands with an error, or repeatedly replies that it is busy.
func (d *Tracker) Refuses() bool { return d.Failure.Refusal && d.Undeliverable(false /* lost */) }

// RecordUndone makes the commands due again. They stay pending after an attempt that is already in progress.
func (d *Tracker) RecordUndone() {
	d.Pending = true
	d.undone = true
}

// Begin records the beginning of an attempt.
func (d *Tracker) Begin() {
	d.undone = false
	d.resumed = false
}

// Record records the end of an attempt. An attempt can have several commands: result belongs to the failed command, or else to the last.
func (d *Tracker) Record(at time.Time, result Result) {
	d.Pending = d.undone
	d.TriedAt = at
	d.WasSafe = false
	d.Failure = result.Problem()
	if result.Response == Accepted {
		d.Needed = false
		if d.Acceptances == 0 {
			d.Responses = 0
		}
		d.Acceptances++
	}
	if result.Response == NotSent || result.Response == NoResponse {
		d.MissedResponses++
		return
	}
	d.MissedResponses = 0
	d.Responses++
}

// RecordSafe records that the equipment has been safe for the given duration. After QuietPeriod, a new movement counts as a new incident,
// and gets all repetitions again.
func (d *Tracker) RecordSafe(duration time.Duration) {
	// Keep the failures while the device has not accepted the commands, because they must still be delivered.
	if d.Needed {
		return
	}
	d.WasSafe = true
	d.MissedResponses = 0
	d.Failure = Problem{}
	if duration >= QuietPeriod {
		d.ResetRepetitions()
	}
}

// RecordRecovery allows all repetitions again, because a device that has recovered at the given time may have forgotten the commands.
func (d *Tracker) RecordRecovery(at time.Time) {
	if at.After(d.Recovered) {
		d.Recovered = at
		d.ResetRepetitions()
	}
}

// RecordResume records that a halted program runs again. This also counts as a recovery.
func (d *Tracker) RecordResume(at time.Time) {
	d.resumed = d.resumed || at.After(d.Recovered)
	d.RecordRecovery(at)
}
