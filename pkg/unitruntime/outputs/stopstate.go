package outputs

import (
	"cmp"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// settlingTime is how long equipment must stand still until its earlier movements no longer count.
const settlingTime = time.Minute

// stopPhase is how far a stop has come. safeWithin is the time that the equipment has to stop. If it shows no standstill by then, the
// watchdogs get no values, so that the devices stop by themselves.
// Only Good readings of a movement can fail the stop, which is latched until CLEAR.
//
//	    ┌──────────── moves again ─────────┬─────────────────────────┐
//	    ▼                                  │                         │
//	stopRunning ──── stands still ───► stopReached ── all safe ─► stopConfirmed
//	    │                                  ▲
//	safeWithin is over                     │
//	    ▼                                  │
//	stopOverdue ──── stands still ─────────┘
//	    ▲
//	  CLEAR
//	    │
//	stopFailed ◄──── from all phases: it has moved for safeWithin in total, or moves again during a probation
type stopPhase uint8

const (
	// stopRunning: the equipment has time to stop.
	stopRunning stopPhase = iota
	// stopOverdue: all watchdogs pause until the equipment stands still.
	stopOverdue
	// stopReached: the equipment stands still, but hold values are missing.
	stopReached
	// stopConfirmed: the equipment has shown its whole safe state. Missing values do not change that.
	stopConfirmed
	// stopFailed: the latch is closed. All watchdogs pause until CLEAR.
	stopFailed
)

// motion is what the readings show of the equipment.
type motion uint8

const (
	// motionPending: writes or readings are on their way.
	motionPending motion = iota
	// motionUnknown: values of safeWhen are missing, or a stop command does not arrive.
	motionUnknown
	// motionSeen: a Good value contradicts the safe state.
	motionSeen
	// motionEnded: safeWhen is true, and no value contradicts a hold value.
	motionEnded
)

// contradiction is a Good value that differs from the safe state.
type contradiction struct {
	tag     runtimeapi.TagKey
	message string
	readAt  time.Time
	// delivered is true if the devices have accepted or refused the stop.
	delivered bool
	// neverSafe is true for an Output that has not shown its hold value yet.
	neverSafe bool
}

// stopInputs are what the runtime observes at one moment.
type stopInputs struct {
	now        time.Time
	safeWithin time.Duration
	motion     motion
	// contradiction is set with motionSeen.
	contradiction contradiction
	// leftAt is the last time at which an Output left its hold value, if it still differs. The equipment may not have stood still before.
	leftAt time.Time
	// held is true if each supervised Output has its hold value.
	held bool
	// timeOver is true after safeWithin.
	timeOver bool
	// voided is true if an earlier confirmation no longer proves anything, for example because a device is halted.
	voided bool
}

// safe reports whether all supervised equipment shows its safe state.
func (in stopInputs) safe() bool { return in.motion == motionEnded && in.held }

// stopState is the state machine that decides about the pause of the watchdogs and the latch. It reads no clock and no device.
//
// Equipment may stand still only because its watchdog has expired, and then starts again with the next watchdog value. Two periods, each
// as long as safeWithin, deal with that. In a probation, which follows each pause of a watchdog, a new movement fails the stop at once. In
// a trial, which follows CLEAR and includes a probation, the watchdogs run even if the equipment is not safe.
type stopState struct {
	phase stopPhase
	moved movingTime
	// stillSince is when the equipment last came to a standstill, or zero.
	stillSince time.Time
	// relapsed is true if it has moved after a standstill. Such a movement counts even if a device has not got the stop.
	relapsed bool
	// probationEnd is the time until which a new movement latches at once: the watchdogs may have started the equipment.
	probationEnd time.Time
	// clearing is true from CLEAR until its stop has had an effect. Then all watchdogs run until trialEnd.
	clearing bool
	trialEnd time.Time
}

// inheritedStop returns the state in which a new runtime continues a stop.
func inheritedStop(stored v1alpha1.StopState) stopState {
	switch stored {
	case v1alpha1.StopConfirmed:
		return stopState{phase: stopConfirmed}
	case v1alpha1.StopOverdue:
		return stopState{phase: stopOverdue}
	default:
		return stopState{}
	}
}

// stored returns the part of the state that outlives the runtime.
func (s *stopState) stored() v1alpha1.StopState {
	switch {
	case s.phase == stopConfirmed:
		return v1alpha1.StopConfirmed
	case s.pausesWatchdogs():
		return v1alpha1.StopOverdue
	default:
		return ""
	}
}

func (s *stopState) pausesWatchdogs() bool { return s.phase == stopOverdue || s.phase == stopFailed }

func (s *stopState) standsStill() bool { return s.phase == stopReached || s.phase == stopConfirmed }

// observe makes the next transition. It reports whether safeWithin begins again.
func (s *stopState) observe(in stopInputs) (restartTime bool) {
	if s.phase == stopFailed {
		return false
	}
	if s.standsStill() && in.now.Sub(s.stillSince) >= settlingTime {
		s.moved = movingTime{}
	}
	if in.motion == motionSeen {
		return s.observeMovement(in)
	}
	s.moved.interrupt(in.now)
	// After CLEAR, begin the trial as soon as the writes and readings of the new stop have ended.
	if s.clearing && in.motion != motionPending {
		s.beginTrial(in)
		restartTime = true
	}
	switch {
	case s.phase == stopConfirmed && in.voided:
		s.phase = stopRunning
		restartTime = true
	case s.phase == stopConfirmed:
	case in.motion == motionEnded:
		s.observeStandstill(in)
	case in.motion == motionUnknown && !restartTime:
		// This is skipped if the trial has just begun, because in.timeOver then still refers to the previous deadline.
		s.followClock(in)
	}
	return restartTime
}

// observeMovement makes the transition for a reading that shows a movement. Equipment that starts again gets a new safeWithin, but its
// movements add up: with a safeWithin of 10 s, movements of 6 s and 4 s fail the stop.
func (s *stopState) observeMovement(in stopInputs) (restartTime bool) {
	// An Output that has never shown its hold value is still on its way there. It has not started again.
	wasSafe := s.phase == stopReached && !in.contradiction.neverSafe
	movesAgain := wasSafe || s.phase == stopConfirmed
	s.relapsed = s.relapsed || movesAgain
	// Do not count the first movement until the devices have got the stop, because they cannot have ignored it before.
	if in.contradiction.delivered || s.relapsed {
		s.moved.extend(in.contradiction.readAt, in.now)
	} else {
		s.moved.interrupt(in.now)
	}
	probationStart := s.probationEnd.Add(-in.safeWithin)
	outputLeftHoldValue := !in.leftAt.Before(probationStart)
	started := movesAgain || outputLeftHoldValue
	startedInProbation := started && in.now.Before(s.probationEnd)
	switch {
	case startedInProbation, s.moved.total() >= in.safeWithin:
		*s = stopState{phase: stopFailed}
	case movesAgain:
		s.phase = stopRunning
		return true
	default:
		s.followClock(in)
	}
	return false
}

func (s *stopState) observeStandstill(in stopInputs) {
	if !s.standsStill() {
		s.stillSince = in.now
		// Restart a running probation, so that it covers a whole safeWithin of standstill.
		if in.now.Before(s.probationEnd) {
			s.beginProbation(in.now, in.safeWithin)
		}
	}
	s.phase = stopReached
	if in.held && !in.voided {
		s.phase = stopConfirmed
	}
}

// followClock sets the phase of equipment that is not known to stand still.
func (s *stopState) followClock(in stopInputs) {
	switch {
	case in.timeOver:
		s.phase = stopOverdue
		s.clearing = false
	case s.phase == stopReached:
		s.phase = stopRunning
	}
}

// command records a user's stop command. Stopped equipment gets new time, because it may react with a state that is not safe, such as
// Stopping. For moving equipment, a repeated command resets nothing.
func (s *stopState) command(repeated bool) {
	if s.standsStill() || !repeated {
		s.moved = movingTime{}
		s.relapsed = false
	}
	if s.standsStill() {
		s.phase = stopRunning
	}
}

// clear records CLEAR. Equipment that stands still gets its stop before the watchdogs run again, so that a reaction to the stop does not
// look like a start by a watchdog.
func (s *stopState) clear(in stopInputs) {
	next := stopState{clearing: true}
	if s.pausesWatchdogs() {
		next.phase = stopOverdue
	}
	*s = next
	if in.motion == motionSeen || in.motion == motionUnknown {
		s.beginTrial(in)
	}
}

// beginTrial lets all watchdogs run for safeWithin after CLEAR, to test whether the equipment stays stopped.
func (s *stopState) beginTrial(in stopInputs) {
	*s = stopState{trialEnd: in.now.Add(in.safeWithin)}
	s.beginProbation(in.now, in.safeWithin)
}

// beginProbation records that a watchdog runs again.
func (s *stopState) beginProbation(now time.Time, safeWithin time.Duration) {
	s.probationEnd = now.Add(safeWithin)
}

// movingTime adds up the time in which readings show a movement.
type movingTime struct {
	earlier time.Duration
	// since is the beginning of the present movement, or zero. readAt is its last reading.
	since, readAt time.Time
}

// total returns the sum up to the last reading. So only a reading can close the latch, not the passing of time.
func (t *movingTime) total() time.Duration { return t.earlier + max(t.readAt.Sub(t.since), 0) }

func (t *movingTime) extend(readAt, now time.Time) {
	t.since = cmp.Or(t.since, now)
	t.readAt = readAt
}

// interrupt ends the present movement. Its last reading counts for at most one period.
func (t *movingTime) interrupt(now time.Time) {
	if !t.since.IsZero() {
		untilNextReading := t.total() + readPeriod
		untilNow := t.earlier + now.Sub(t.since)
		*t = movingTime{earlier: min(untilNextReading, untilNow)}
	}
}
