// Package stopstate decides whether equipment has stopped. The caller passes observations and commands to a Machine.
//
// A pump that was told to stop may keep running, or its sensor may fail. The runtime's last resort is to pause the watchdogs: it no longer
// writes the changing value that the devices expect, so that they go to their own safe state. This package decides when to do that.
//
// Equipment is at standstill if safeWhen is true, and no reading shows an Output away from its safe value. It moves if a reading of Good
// quality contradicts either.
package stopstate

import (
	"cmp"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
)

// forgetMovementsAfter is how long equipment must stand still until its earlier movements no longer count.
const forgetMovementsAfter = time.Minute

// Phase is how far a stop has come. Missing readings can only make a stop overdue, which ends by itself at a standstill. Readings of a
// movement can make it fail, which only CLEAR ends.
//
//	    ┌──────────── moves again ─────────┬─────────────────────────┐
//	    ▼                                  │                         │
//	 Pending ──────── standstill ────►   Reached ──── all safe ─► Confirmed
//	    │                                  ▲
//	safeWithin is over                     │
//	    ▼                                  │
//	 Overdue ──────── standstill ──────────┘
//	    ▲
//	  CLEAR
//	    │
//	 Failed ◄─────── from all phases: it has moved for safeWithin in total, or moves again during a probation
type Phase uint8

// The phases of a stop.
const (
	// Pending: the equipment has time to stop.
	Pending Phase = iota
	// Overdue: all watchdogs pause until the equipment is at standstill.
	Overdue
	// Reached: the equipment is at standstill, but not all Outputs are known to have their safe values.
	Reached
	// Confirmed: the equipment has stood still with all safe values. The phase stays if readings fail later.
	Confirmed
	// Failed: the equipment has kept moving or has started again. All watchdogs pause until CLEAR.
	Failed
)

// Motion is what the readings show of the equipment.
type Motion uint8

// The kinds of motion.
const (
	// MotionPending: writes or readings are on their way.
	MotionPending Motion = iota
	// MotionUnknown: values of safeWhen are missing, or a stop command does not arrive.
	MotionUnknown
	// MotionSeen: a Good value contradicts the safe state.
	MotionSeen
	// MotionEnded: safeWhen is true, and no value contradicts a safe value.
	MotionEnded
)

// Contradiction is a Good value that differs from the safe state.
type Contradiction struct {
	Tag     runtimeapi.TagKey
	Message string
	ReadAt  time.Time
	// Delivered is true if the devices have responded to the writes that should stop them. So the movement is not due to a lost request.
	Delivered bool
	// NeverSafe is true for an Output that has not shown its safe value yet.
	NeverSafe bool
}

// Inputs are what the runtime observes at one moment.
type Inputs struct {
	Now        time.Time
	SafeWithin time.Duration
	Motion     Motion
	// Contradiction is set with MotionSeen.
	Contradiction Contradiction
	// leftAt is the latest time at which an Output that still differs has left its safe value, or zero. It reveals that one Output has
	// started again, even if the equipment as a whole has never stood still.
	leftAt time.Time
	// atSafeValues is true if each supervised Output has its safe value.
	atSafeValues bool
	// TimeOver is true if safeWithin has run out. The caller keeps that deadline.
	TimeOver bool
	// Invalidated is true if an earlier confirmation no longer proves anything, for example because a device is halted.
	Invalidated bool
}

// Safe reports whether all supervised equipment shows its safe state.
func (in Inputs) Safe() bool { return in.Motion == MotionEnded && in.atSafeValues }

// Machine is the state machine of a stop. It reads no clock and no device. The zero value is a stop that has just begun.
//
// Equipment may stand still only because its watchdog has expired, and then starts again with the next watchdog value. So a probation of
// safeWithin follows each pause of a watchdog. If the equipment starts during the probation, the stop fails at once.
//
// CLEAR goes through two stages:
//   - Clearing: the runtime sends the stop again, and paused watchdogs stay paused.
//   - Trial: all watchdogs run for safeWithin, even if the equipment is not safe. A probation runs at the same time.
type Machine struct {
	phase Phase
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

// Inherit returns the state in which a new runtime continues a stop.
func Inherit(stored v1alpha1.StopState) Machine {
	switch stored {
	case v1alpha1.StopConfirmed:
		return Machine{phase: Confirmed}
	case v1alpha1.StopOverdue:
		return Machine{phase: Overdue}
	default:
		return Machine{}
	}
}

// NewFailed returns the state of a stop that has failed.
func NewFailed() Machine { return Machine{phase: Failed} }

// Phase returns how far the stop has come.
func (s *Machine) Phase() Phase { return s.phase }

// MovedAgain reports whether the equipment has moved after a standstill.
func (s *Machine) MovedAgain() bool { return s.movedAgain }

// Clearing reports whether CLEAR is in its first stage.
func (s *Machine) Clearing() bool { return s.clearing }

// ProbationEnd returns the end of the last probation, or zero.
func (s *Machine) ProbationEnd() time.Time { return s.probationEnd }

// TrialEnd returns the end of the last trial, or zero.
func (s *Machine) TrialEnd() time.Time { return s.trialEnd }

// Stored returns the phase in the form that the server stores for the next runtime. Failed is stored as overdue, because the failure
// itself has a separate field in the Unit's status.
func (s *Machine) Stored() v1alpha1.StopState {
	switch {
	case s.phase == Confirmed:
		return v1alpha1.StopConfirmed
	case s.PausesWatchdogs():
		return v1alpha1.StopOverdue
	default:
		return ""
	}
}

// PausesWatchdogs reports whether all watchdogs of the Unit must pause.
func (s *Machine) PausesWatchdogs() bool { return s.phase == Overdue || s.phase == Failed }

func (s *Machine) atStandstill() bool { return s.phase == Reached || s.phase == Confirmed }

// Observe advances the state with new observations. It returns true if the caller must give the equipment a new safeWithin.
func (s *Machine) Observe(in Inputs) (renewDeadline bool) {
	if s.phase == Failed {
		return false
	}
	if s.atStandstill() && in.Now.Sub(s.stillSince) >= forgetMovementsAfter {
		s.moved = movingTime{}
	}
	if in.Motion == MotionSeen {
		return s.observeMovement(in)
	}
	s.moved.interrupt(in.Now)
	// After CLEAR, begin the trial as soon as the writes and readings of the new stop have ended. The trial needs a new deadline, because
	// an expired one would pause the watchdogs again.
	if s.clearing && in.Motion != MotionPending {
		s.beginTrial(in)
		if in.Motion == MotionEnded {
			s.observeStandstill(in)
		}
		return true
	}
	switch {
	case s.phase == Confirmed && in.Invalidated:
		// The equipment must prove its safe state again, and gets time for that.
		s.phase = Pending
		return true
	case s.phase == Confirmed:
		// Keep the confirmation, because no reading contradicts it.
	case in.Motion == MotionEnded:
		s.observeStandstill(in)
	case in.Motion == MotionUnknown:
		s.checkDeadline(in)
	}
	return false
}

// observeMovement makes the transition for a reading that shows a movement. Equipment that starts again gets a new safeWithin, but its
// movements add up: with a safeWithin of 10 s, movements of 6 s and 4 s fail the stop.
func (s *Machine) observeMovement(in Inputs) (renewDeadline bool) {
	// Equipment moves again only if it has stood still before. In Reached, an Output may still be on its way to its safe value
	// (NeverSafe), which is part of the first movement.
	wasSafe := s.phase == Reached && !in.Contradiction.NeverSafe
	movesAgain := wasSafe || s.phase == Confirmed
	s.movedAgain = s.movedAgain || movesAgain
	// Do not count the first movement until the devices have got the stop, because they cannot have ignored it before.
	if in.Contradiction.Delivered || s.movedAgain {
		s.moved.extend(in.Contradiction.ReadAt, in.Now)
	} else {
		s.moved.interrupt(in.Now)
	}
	switch {
	case s.startedInProbation(in, movesAgain), s.moved.total() >= in.SafeWithin:
		*s = Machine{phase: Failed}
	case movesAgain:
		s.phase = Pending
		return true
	default:
		s.checkDeadline(in)
	}
	return false
}

// startedInProbation reports whether a resumed watchdog may have started the equipment. Either the equipment moves after a standstill
// (movesAgain), or a single Output has left its safe value since the probation began.
func (s *Machine) startedInProbation(in Inputs, movesAgain bool) bool {
	if !in.Now.Before(s.probationEnd) {
		return false
	}
	probationStart := s.probationEnd.Add(-in.SafeWithin)
	outputLeftSafeValue := !in.leftAt.Before(probationStart)
	return movesAgain || outputLeftSafeValue
}

// observeStandstill enters Reached, or Confirmed if the Outputs also have their safe values.
func (s *Machine) observeStandstill(in Inputs) {
	if !s.atStandstill() {
		s.stillSince = in.Now
		// Restart a running probation, so that it covers a whole safeWithin of standstill.
		if in.Now.Before(s.probationEnd) {
			s.BeginProbation(in.Now, in.SafeWithin)
		}
	}
	s.phase = Reached
	if in.atSafeValues && !in.Invalidated {
		s.phase = Confirmed
	}
}

// checkDeadline sets the phase of equipment that is not known to stand still. The stop is overdue after safeWithin. Before that, a
// standstill that the readings no longer show goes back to Pending.
func (s *Machine) checkDeadline(in Inputs) {
	switch {
	case in.TimeOver:
		s.phase = Overdue
		s.clearing = false
	case s.phase == Reached:
		s.phase = Pending
	}
}

// Command records a user's HOLD, STOP or ABORT. repeated is true for a second HOLD, for example, and false for ABORT after HOLD.
//
// Equipment that is at standstill begins a new stop, because it may react to the command with a state that is not safe, such as Stopping.
// Moving equipment keeps its total after a repeated command, so that users cannot postpone the failure.
func (s *Machine) Command(repeated bool) {
	if s.atStandstill() || !repeated {
		s.moved = movingTime{}
		s.movedAgain = false
	}
	if s.atStandstill() {
		s.phase = Pending
	}
}

// Clear records CLEAR. Equipment that is at standstill first gets the stop again, so that its reaction to the stop does not look like a
// start by a watchdog. If the equipment moves or cannot be observed, the trial begins at once.
func (s *Machine) Clear(in Inputs) {
	next := Machine{clearing: true}
	if s.PausesWatchdogs() {
		// Keep the watchdogs paused until the trial begins.
		next.phase = Overdue
	}
	*s = next
	if in.Motion == MotionSeen || in.Motion == MotionUnknown {
		s.beginTrial(in)
	}
}

// beginTrial lets all watchdogs run for safeWithin after CLEAR, to test whether the equipment stays stopped.
func (s *Machine) beginTrial(in Inputs) {
	// This also returns to Pending, ends the clearing, and forgets all earlier movements.
	*s = Machine{trialEnd: in.Now.Add(in.SafeWithin)}
	s.BeginProbation(in.Now, in.SafeWithin)
}

// BeginProbation records that a watchdog runs again.
func (s *Machine) BeginProbation(now time.Time, safeWithin time.Duration) {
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

// interrupt ends the current movement, and adds it to earlier. The movement counts until now, but at most for one safevalue.ReadPeriod
// (1 s) after its last reading. For example, a movement that began at 0 s, was last read at 3 s and is interrupted at 9 s counts as 4 s.
func (t *movingTime) interrupt(now time.Time) {
	if !t.since.IsZero() {
		untilNextReading := t.total() + safevalue.ReadPeriod
		untilNow := t.earlier + now.Sub(t.since)
		*t = movingTime{earlier: min(untilNextReading, untilNow)}
	}
}
