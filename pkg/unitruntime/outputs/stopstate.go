package outputs

import (
	"cmp"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
)

// A pump that was told to stop may keep running, or its sensor may fail. The runtime's last resort is to pause the watchdogs: it no longer
// writes the changing value that the devices expect, so that they go to their own safe state. This file decides when to do that.
//
// Equipment is at standstill if safeWhen is true, and no reading shows an Output away from its safe value. It moves if a reading of Good
// quality contradicts either.

// forgetMovementsAfter is how long equipment must stand still until its earlier movements no longer count.
const forgetMovementsAfter = time.Minute

// stopPhase is how far a stop has come. Missing readings can only make a stop overdue, which ends by itself at a standstill. Readings of a
// movement can make it fail, which only CLEAR ends.
//
//	    ┌──────────── moves again ─────────┬─────────────────────────┐
//	    ▼                                  │                         │
//	stopPending ───── standstill ────► stopReached ── all safe ─► stopConfirmed
//	    │                                  ▲
//	safeWithin is over                     │
//	    ▼                                  │
//	stopOverdue ───── standstill ──────────┘
//	    ▲
//	  CLEAR
//	    │
//	stopFailed ◄──── from all phases: it has moved for safeWithin in total, or moves again during a probation
type stopPhase uint8

const (
	// stopPending: the equipment has time to stop.
	stopPending stopPhase = iota
	// stopOverdue: all watchdogs pause until the equipment is at standstill.
	stopOverdue
	// stopReached: the equipment is at standstill, but not all Outputs are known to have their safe values.
	stopReached
	// stopConfirmed: the equipment has stood still with all safe values. The phase stays if readings fail later.
	stopConfirmed
	// stopFailed: the equipment has kept moving or has started again. All watchdogs pause until CLEAR.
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
	// motionEnded: safeWhen is true, and no value contradicts a safe value.
	motionEnded
)

// contradiction is a Good value that differs from the safe state.
type contradiction struct {
	tag     runtimeapi.TagKey
	message string
	readAt  time.Time
	// delivered is true if the devices have responded to the writes that should stop them. So the movement is not due to a lost request.
	delivered bool
	// neverSafe is true for an Output that has not shown its safe value yet.
	neverSafe bool
}

// stopInputs are what the runtime observes at one moment.
type stopInputs struct {
	now        time.Time
	safeWithin time.Duration
	motion     motion
	// contradiction is set with motionSeen.
	contradiction contradiction
	// leftAt is the latest time at which an Output that still differs has left its safe value, or zero. It reveals that one Output has
	// started again, even if the equipment as a whole has never stood still.
	leftAt time.Time
	// atSafeValues is true if each supervised Output has its safe value.
	atSafeValues bool
	// timeOver is true if safeWithin has run out. The caller keeps that deadline.
	timeOver bool
	// invalidated is true if an earlier confirmation no longer proves anything, for example because a device is halted.
	invalidated bool
}

// safe reports whether all supervised equipment shows its safe state.
func (in stopInputs) safe() bool { return in.motion == motionEnded && in.atSafeValues }

// stopState is the state machine of a stop. It reads no clock and no device. The zero value is a stop that has just begun.
//
// Equipment may stand still only because its watchdog has expired, and then starts again with the next watchdog value. So a probation of
// safeWithin follows each pause of a watchdog. If the equipment starts during the probation, the stop fails at once.
//
// CLEAR goes through two stages:
//   - Clearing: the runtime sends the stop again, and paused watchdogs stay paused.
//   - Trial: all watchdogs run for safeWithin, even if the equipment is not safe. A probation runs at the same time.
type stopState struct {
	phase stopPhase
	// moved is the total time of the movements. The stop fails when the total reaches safeWithin.
	moved movingTime
	// stillSince is when the equipment last came to a standstill, or zero.
	stillSince time.Time
	// movedAgain is true if the equipment has moved after a standstill. Movements then count even if a device has not received the stop.
	movedAgain bool
	// probationEnd is the end of the last probation, or zero.
	probationEnd time.Time
	// clearing is true from CLEAR until the trial begins, or until safeWithin runs out.
	clearing bool
	// trialEnd is the end of the last trial, or zero.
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

// stored returns the phase in the form that the server stores for the next runtime. stopFailed is stored as overdue, because the failure
// itself has a separate field in the Unit's status.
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

func (s *stopState) atStandstill() bool { return s.phase == stopReached || s.phase == stopConfirmed }

// observe advances the state with new observations. It returns true if the caller must give the equipment a new safeWithin.
func (s *stopState) observe(in stopInputs) (renewDeadline bool) {
	if s.phase == stopFailed {
		return false
	}
	if s.atStandstill() && in.now.Sub(s.stillSince) >= forgetMovementsAfter {
		s.moved = movingTime{}
	}
	if in.motion == motionSeen {
		return s.observeMovement(in)
	}
	s.moved.interrupt(in.now)
	// After CLEAR, begin the trial as soon as the writes and readings of the new stop have ended. The trial needs a new deadline, because
	// an expired one would pause the watchdogs again.
	if s.clearing && in.motion != motionPending {
		s.beginTrial(in)
		if in.motion == motionEnded {
			s.observeStandstill(in)
		}
		return true
	}
	switch {
	case s.phase == stopConfirmed && in.invalidated:
		// The equipment must prove its safe state again, and gets time for that.
		s.phase = stopPending
		return true
	case s.phase == stopConfirmed:
		// Keep the confirmation, because no reading contradicts it.
	case in.motion == motionEnded:
		s.observeStandstill(in)
	case in.motion == motionUnknown:
		s.checkDeadline(in)
	}
	return false
}

// observeMovement makes the transition for a reading that shows a movement. Equipment that starts again gets a new safeWithin, but its
// movements add up: with a safeWithin of 10 s, movements of 6 s and 4 s fail the stop.
func (s *stopState) observeMovement(in stopInputs) (renewDeadline bool) {
	// Equipment moves again only if it has stood still before. In stopReached, an Output may still be on its way to its safe value
	// (neverSafe), which is part of the first movement.
	wasSafe := s.phase == stopReached && !in.contradiction.neverSafe
	movesAgain := wasSafe || s.phase == stopConfirmed
	s.movedAgain = s.movedAgain || movesAgain
	// Do not count the first movement until the devices have got the stop, because they cannot have ignored it before.
	if in.contradiction.delivered || s.movedAgain {
		s.moved.extend(in.contradiction.readAt, in.now)
	} else {
		s.moved.interrupt(in.now)
	}
	switch {
	case s.startedInProbation(in, movesAgain), s.moved.total() >= in.safeWithin:
		*s = stopState{phase: stopFailed}
	case movesAgain:
		s.phase = stopPending
		return true
	default:
		s.checkDeadline(in)
	}
	return false
}

// startedInProbation reports whether a resumed watchdog may have started the equipment. Either the equipment moves after a standstill
// (movesAgain), or a single Output has left its safe value since the probation began.
func (s *stopState) startedInProbation(in stopInputs, movesAgain bool) bool {
	if !in.now.Before(s.probationEnd) {
		return false
	}
	probationStart := s.probationEnd.Add(-in.safeWithin)
	outputLeftSafeValue := !in.leftAt.Before(probationStart)
	return movesAgain || outputLeftSafeValue
}

// observeStandstill enters stopReached, or stopConfirmed if the Outputs also have their safe values.
func (s *stopState) observeStandstill(in stopInputs) {
	if !s.atStandstill() {
		s.stillSince = in.now
		// Restart a running probation, so that it covers a whole safeWithin of standstill.
		if in.now.Before(s.probationEnd) {
			s.beginProbation(in.now, in.safeWithin)
		}
	}
	s.phase = stopReached
	if in.atSafeValues && !in.invalidated {
		s.phase = stopConfirmed
	}
}

// checkDeadline sets the phase of equipment that is not known to stand still. The stop is overdue after safeWithin. Before that, a
// standstill that the readings no longer show goes back to stopPending.
func (s *stopState) checkDeadline(in stopInputs) {
	switch {
	case in.timeOver:
		s.phase = stopOverdue
		s.clearing = false
	case s.phase == stopReached:
		s.phase = stopPending
	}
}

// command records a user's HOLD, STOP or ABORT. repeated is true for a second HOLD, for example, and false for ABORT after HOLD.
//
// Equipment that is at standstill begins a new stop, because it may react to the command with a state that is not safe, such as Stopping.
// Moving equipment keeps its total after a repeated command, so that users cannot postpone the failure.
func (s *stopState) command(repeated bool) {
	if s.atStandstill() || !repeated {
		s.moved = movingTime{}
		s.movedAgain = false
	}
	if s.atStandstill() {
		s.phase = stopPending
	}
}

// clear records CLEAR. Equipment that is at standstill first gets the stop again, so that its reaction to the stop does not look like a
// start by a watchdog. If the equipment moves or cannot be observed, the trial begins at once.
func (s *stopState) clear(in stopInputs) {
	next := stopState{clearing: true}
	if s.pausesWatchdogs() {
		// Keep the watchdogs paused until the trial begins.
		next.phase = stopOverdue
	}
	*s = next
	if in.motion == motionSeen || in.motion == motionUnknown {
		s.beginTrial(in)
	}
}

// beginTrial lets all watchdogs run for safeWithin after CLEAR, to test whether the equipment stays stopped.
func (s *stopState) beginTrial(in stopInputs) {
	// This also returns to stopPending, ends the clearing, and forgets all earlier movements.
	*s = stopState{trialEnd: in.now.Add(in.safeWithin)}
	s.beginProbation(in.now, in.safeWithin)
}

// beginProbation records that a watchdog runs again.
func (s *stopState) beginProbation(now time.Time, safeWithin time.Duration) {
	s.probationEnd = now.Add(safeWithin)
}

// movingTime adds up the time in which readings show a movement.
type movingTime struct {
	// earlier is the total of the movements that have ended.
	earlier time.Duration
	// since is the beginning of the current movement, or zero. readAt is its last reading.
	since, readAt time.Time
}

// total returns the time of all movements. The present movement counts only up to its last reading, so that the mere passing of time
// cannot fail a stop.
func (t *movingTime) total() time.Duration { return t.earlier + max(t.readAt.Sub(t.since), 0) }

// extend begins a movement now, or continues the current movement up to the reading at readAt.
func (t *movingTime) extend(readAt, now time.Time) {
	t.since = cmp.Or(t.since, now)
	t.readAt = readAt
}

// interrupt ends the current movement, and adds it to earlier. The movement counts until now, but at most for one safevalue.ReadPeriod (1
// s) after its last reading. For example, a movement that began at 0 s, was last read at 3 s and is interrupted at 9 s counts as 4 s.
func (t *movingTime) interrupt(now time.Time) {
	if !t.since.IsZero() {
		untilNextReading := t.total() + safevalue.ReadPeriod
		untilNow := t.earlier + now.Sub(t.since)
		*t = movingTime{earlier: min(untilNextReading, untilNow)}
	}
}
