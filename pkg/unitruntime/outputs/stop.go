package outputs

import (
	"fmt"
	"slices"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/conditions"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
	"github.com/fieldplane/fieldplane/pkg/util/times"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// After a run ends, for example by HOLD, operators need to know whether the equipment has really stopped. This file compares the readings
// with the safe state. stopcommands.go and stopreport.go draw the conclusions. All callers hold the lock.

// stop is what the runtime knows about the safe state of its Unit.
//
// When the stop sequence has ended, attempt is set. Each call of assessStop then collects new inputs, advances state, and derives due,
// equipment and report. If the equipment keeps moving, failed is set and stays until CLEAR. After CLEAR, provingSince and proven follow
// whether the equipment stays safe.
type stop struct {
	// attempt tracks the stop commands and the time to stop. It is nil unless the run and its last sequence have ended.
	attempt *stopAttempt
	// equipment is the result for the Unit's status. It is nil if no stop is required, or if the safe state consists only of safe values.
	equipment *runtimeapi.Equipment
	// due has the names of the IOModules whose stop commands must be sent now.
	due map[string]bool
	// state is the state machine that decides whether the stop is confirmed, overdue or failed.
	state stopstate.Machine
	// inputs are the observations that state has received last.
	inputs stopstate.Inputs
	// report is the summary of state and inputs for the server.
	report runtimeapi.Stop
	// movedAt is the time of the last reading that has shown a movement after a standstill, or zero.
	movedAt time.Time
	// holdPlan is the digest of the stop's settings at the last assessment. An edit of these settings invalidates a confirmed stop.
	holdPlan string
	// exempt has the devices that were out of service at the last assessment, and the tags that were bypassed. The return of one of them
	// invalidates a confirmed stop, because the confirmation did not cover it.
	exempt []string
	// previousDeadline is the end of the time to stop that a previous runtime has begun, or zero.
	previousDeadline time.Time
	// readback is the time that the devices have to show their safe values.
	readback safevalue.Wait
	// failed describes why the stop has failed. It is nil unless state is in the phase stopstate.Failed.
	failed *v1alpha1.FailedStop
	// proven is the ID of a cleared failure, once the equipment has been safe for a whole time to stop since CLEAR. Otherwise it is "".
	proven string
	// provingSince is the beginning of that safe period, or zero.
	provingSince time.Time
	// failoverCheck detects after a failover that the previous runtime has stopped the equipment without informing the server.
	failoverCheck failoverCheck
}

// deadline returns the end of the time to stop, or zero if that time has not begun. After a takeover, the equipment keeps the time
// that it had left under the previous runtime.
func (s *stop) deadline(m *mode) time.Time {
	deadline := s.attempt.deadline(m.config.Logic.TimeToStop())
	if deadline.IsZero() {
		return deadline
	}
	return times.Later(deadline, s.previousDeadline)
}

// isOverdue reports whether the deadline has passed at the given time.
func (s *stop) isOverdue(m *mode, at time.Time) bool {
	deadline := s.deadline(m)
	return !deadline.IsZero() && !at.Before(deadline)
}

// assessStop updates o.stop from the latest readings, and wakes the goroutines that report the result or send stop commands. It also runs
// before each report to the server, so that an outdated "safe" expires even if the supervising goroutine hangs.
func (o *Outputs) assessStop(now time.Time) {
	m := &o.current
	s := &o.stop
	before := *s
	feedback := o.options.Conditions.Feedback()
	s.attempt.ignoreEarlierMovement(feedback)
	o.followService(m.checkSafeWhen(feedback, now), now)
	// Check safeWhen again, because followService may have changed which devices are in service and thus supervised.
	check := stopCheck{safeWhenCheck: m.checkSafeWhen(feedback, now)}
	check.pulses, check.failures = m.openPulses()
	// Do not evaluate if the monitor has the conditions of another config. That happens briefly during an edit, and at shutdown.
	canEvaluate := m.inCharge() && len(feedback) == len(m.config.Logic.SafeWhen)
	// Begin with the result for a stop that cannot be evaluated yet. assessStopAttempt and updateReport may replace it.
	s.due = nil
	s.equipment = equipment(runtimeapi.EquipmentPending, nil)
	if s.attempt != nil && canEvaluate {
		o.assessStopAttempt(check, now)
	} else {
		// Inputs without observations mean stopstate.MotionPending, which neither confirms nor fails the stop.
		o.advanceStop(stopstate.Inputs{Now: now})
	}
	s.settleDebts(m, check.met, now)
	s.updateReport(m, check, now)
	changed := before.report != s.report || !ptr.Equal(before.equipment, s.equipment)
	if proven := s.prove(m, now); proven || changed {
		o.options.Changes.Notify()
	}
	if len(s.due) > 0 {
		wakeup.Send(o.commandsDue)
	}
}

// ignoreEarlierMovement ignores false readings from before a late takeover, and requests new ones. The previous runtime may have stopped
// the equipment since then. a may be nil.
func (a *stopAttempt) ignoreEarlierMovement(feedback []conditions.Feedback) {
	for i, f := range feedback {
		if a != nil && a.lateTakeover && f.False && f.ReadAt.Before(a.wroteAt) {
			feedback[i].False = false
			// The new reading is due at once, because the stop commands wait for it.
			a.effectVisible = true
		}
	}
}

// stopCheck is the state of safeWhen, the stop commands and the pulses at one moment.
type stopCheck struct {
	safeWhenCheck
	// pulses are the open pulses of the devices in service.
	pulses []*schedule.Pulse
	// failures has a message for each stop command or end of a pulse that a device refuses or ignores.
	failures []string
	// attemptExpired is true once the stop attempt expects safeWhen to be true. It decides about the status and about repeating stop
	// commands. The watchdogs follow isOverdue instead, which also grants the time that was left under a previous runtime.
	attemptExpired bool
}

// fails reports whether safeWhen is not true, or a device does not take a write.
func (c stopCheck) fails() bool { return !c.met || len(c.failures) > 0 }

// assessStopAttempt compares the current stop attempt with the readings, and decides which stop commands are due.
func (o *Outputs) assessStopAttempt(check stopCheck, now time.Time) {
	m := &o.current
	s := &o.stop
	a := s.attempt
	check.failures = slices.Concat(a.evaluateDeliveries(m.plan, check.met, check.trusted), check.failures)
	// If the Unit was already in a final state such as Held when this runtime took over (lateTakeover), the equipment should be safe by
	// now. So an uncertain safeWhen gets no new time to become true.
	foundUnsafe := a.lateTakeover && check.uncertain
	check.attemptExpired = a.over(now, m.config.Logic.TimeToStop()) || foundUnsafe
	a.recordCheck(check, now)
	o.advanceStop(s.collectInputs(m, check, now))
	// A runtime that took over a finished hold reads safeWhen before it sends any command. A stop command can briefly make safeWhen false,
	// so a later reading would not show whether the equipment was still running at the takeover.
	wasRead := check.uncertain || check.met
	if wasRead || !a.lateTakeover {
		s.due = a.dueCommands(m.plan, s.retryInputs(check, now))
	}
	s.equipment = s.describeEquipment(m, check)
}

// recordCheck moves the stop attempt between three states: still stopping, safe (safeSince is set) and not safe (notSafe is set).
func (a *stopAttempt) recordCheck(check stopCheck, now time.Time) {
	a.lacksSensor = check.lacksSensor
	// After a reading of a movement, a safe reading is a real change, and cannot be left over from before the stop command. A missing value
	// shows no such change: the equipment may have stopped by itself during a gap, and still have to react to the command.
	a.moving = check.contradiction != nil
	a.effectVisible = a.effectVisible || a.moving
	// The equipment should be safe if it has been safe before, or if its time to stop is over.
	shouldBeSafe := !a.safeSince.IsZero() || check.attemptExpired
	commandsPending := a.hasPendingCommands() || a.repetitions > 0
	sending := commandsPending || len(check.pulses) > 0
	missesSafeWhen := shouldBeSafe && !check.met
	tooOld := func(f conditions.Feedback) bool { return predates(f, a.wroteAt, a.readAfter()) }
	switch {
	case missesSafeWhen, len(check.failures) > 0:
		a.safeSince = time.Time{}
		a.notSafe = true
	case !check.met, sending:
		// The stop is still in progress.
	case slices.ContainsFunc(check.supervised, tooOld):
		// Wait for readings from after the last command.
	case a.safeSince.IsZero():
		// Recent readings show safeWhen, and nothing is left to send. The equipment has just become safe.
		a.safeSince = now
		a.notSafe = false
	}
}

// collectInputs returns what safeWhen and the Outputs show during a stop attempt.
func (s *stop) collectInputs(m *mode, check stopCheck, now time.Time) stopstate.Inputs {
	a := s.attempt
	in := stopstate.Inputs{Now: now, SafeWithin: m.config.Logic.TimeToStop(), TimeOver: s.isOverdue(m, now)}
	// An earlier confirmation is invalid if a sensor's device is halted or replaced, if a device refuses the end of a pulse, or if the stop
	// now covers more than it did at the confirmation.
	sensorInvalid := slices.ContainsFunc(check.supervised, func(f conditions.Feedback) bool { return haltedOrReplaced(f.Device) })
	faulty := sensorInvalid || slices.ContainsFunc(check.pulses, (*schedule.Pulse).Refused)
	in.Invalidated = s.scopeGrew(m, check.bypassed) || faulty
	// If no case applies, in.motion stays stopstate.MotionPending: the stop is still in progress.
	switch f := check.contradiction; {
	case f != nil:
		in.Motion = stopstate.MotionSeen
		in.Contradiction = stopstate.Contradiction{Tag: f.Tag, Message: f.PastMessage, ReadAt: f.ReadAt, Delivered: a.delivered()}
	case a.notSafe && check.fails():
		// No reading shows a movement, but values are missing or a device does not take a write.
		in.Motion = stopstate.MotionUnknown
	case a.showsStandstill():
		in.Motion = stopstate.MotionEnded
	}
	in.AddOutputs(m.evaluateOutputs())
	// delivered makes a movement count towards a failed stop. Clear it until the time to stop has begun, because the equipment may still
	// move during the waits of the stop sequence.
	in.Contradiction.Delivered = in.Contradiction.Delivered && a.timeHasBegun(now)
	return in
}

// haltedOrReplaced reports whether a device has shown that it is halted or replaced. The device may be nil.
func haltedOrReplaced(d *values.Device) bool {
	if d == nil {
		return false
	}
	return d.ShowsHalt() || d.Replaced() != nil
}

// openPulses returns the pulses that have not ended, and describes those that cannot be ended.
func (m *mode) openPulses() (open []*schedule.Pulse, stuck []string) {
	for _, w := range m.sortedWriters {
		// Skip the Outputs at the beginning of points, because only Commands have pulses.
		for _, p := range w.points[w.outputs:] {
			if !p.HasOpenPulse() || w.outOfService() {
				continue
			}
			open = append(open, p.Pulse)
			if p.Pulse.Undeliverable(isLost(w.device)) {
				stuck = append(stuck, fmt.Sprintf("the pulse of %s has not ended (%s)", p.Tag.Path(), p.Pulse.Failure))
			}
		}
	}
	return open, stuck
}

// evaluateOutputs compares each supervised Output with its safe value. The caller holds the lock.
func (m *mode) evaluateOutputs() stopstate.OutputEvaluation {
	var s stopstate.OutputEvaluation
	if !m.drained() {
		// A driver still has a write from before the stop. Count it as a missing safe value, because it may yet change an Output.
		s.Missing++
	}
	for _, w := range m.sortedWriters {
		c := w.catchUp()
		if w.outOfService() || w.outputs == 0 {
			continue
		}
		trusted := !haltedOrReplaced(w.device)
		if !trusted {
			s.UnreliableDevices++
		}
		for p, result := range schedule.CompareAll(w.points, c) {
			if !c.Skipped[p.Tag.TagKey] {
				s.AddState(result.State, p.Hold.Responded())
				s.AddEvidence(p.Evidence, p.Hold.Difference != "", trusted, c.Now.Add(-c.MaxAge))
			}
		}
	}
	return s
}
