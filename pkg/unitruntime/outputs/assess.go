package outputs

import (
	"fmt"
	"slices"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/conditions"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stop"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// After a run ends, for example by HOLD, operators need to know whether the equipment has really stopped. This file compares the readings
// with the safe state. Package stop and stopreport.go draw the conclusions. All callers hold the lock.

// assessStop updates o.stop from the latest readings, and wakes the goroutines that report the result or send stop commands. It also runs
// before each report to the server, so that an outdated "safe" expires even if the supervising goroutine hangs.
func (o *Outputs) assessStop(now time.Time) {
	m := &o.current
	s := &o.stop
	before := *s
	feedback := o.options.Conditions.Feedback()
	for i, f := range feedback {
		feedback[i].False = f.False && !s.attempt.IgnoreMovement(f.ReadAt)
	}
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

// assessStopAttempt compares the current stop attempt with the readings, and decides which stop commands are due.
func (o *Outputs) assessStopAttempt(check stopCheck, now time.Time) {
	m := &o.current
	s := &o.stop
	c := stop.Check{
		Now: now, TimeToStop: m.config.Logic.TimeToStop(), Met: check.met, Uncertain: check.uncertain, LacksSensor: check.lacksSensor,
		OpenPulse: len(check.pulses) > 0, StuckPulse: len(check.failures) > 0,
		Predates:  func(sentAt, visibleAt time.Time) bool { return predates(check.supervised, sentAt, visibleAt) },
		HasSensor: func(module string) bool { return len(check.sensorsOf(module)) > 0 },
		Link:      func(module string) stop.Link { return linkOf(m.devices[module]) },
	}
	if f := check.contradiction; f != nil {
		c.Moves = true
		c.MovedAt = f.ReadAt
	}
	check.failures = slices.Concat(s.attempt.Observe(c), check.failures)
	o.advanceStop(s.collectInputs(m, check, now))
	s.due = s.attempt.Due(c, s.state.Phase() == stopstate.Confirmed)
	s.equipment = s.describeEquipment(m, check)
}

// collectInputs returns what safeWhen and the Outputs show during a stop attempt.
func (s *unitStop) collectInputs(m *mode, check stopCheck, now time.Time) stopstate.Inputs {
	a := s.attempt
	in := stopstate.Inputs{Now: now, SafeWithin: m.config.Logic.TimeToStop(), TimeOver: s.isOverdue(m, now)}
	// An earlier confirmation is invalid if a sensor's device is halted or replaced, if a device refuses the end of a pulse, or if the stop
	// now covers more than it did at the confirmation.
	sensorInvalid := slices.ContainsFunc(check.supervised, func(f conditions.Feedback) bool { return haltedOrReplaced(f.Device) })
	faulty := sensorInvalid || slices.ContainsFunc(check.pulses, (*schedule.Pulse).Refused)
	in.Invalidated = s.scopeGrew(m, check.bypassed) || faulty
	// If no case applies, in.Motion stays stopstate.MotionPending: the stop is still in progress.
	switch f := check.contradiction; {
	case f != nil:
		in.Motion = stopstate.MotionSeen
		in.Contradiction = stopstate.Contradiction{Tag: f.Tag, Message: f.PastMessage, ReadAt: f.ReadAt, Delivered: a.Delivered()}
	case a.NotSafe() && check.fails():
		// No reading shows a movement, but values are missing or a device does not take a write.
		in.Motion = stopstate.MotionUnknown
	case a.ShowsStandstill():
		in.Motion = stopstate.MotionEnded
	}
	in.AddOutputs(m.evaluateOutputs())
	// Delivered makes a movement count towards a failed stop. Clear it until the time to stop has begun, because the equipment may still
	// move during the waits of the stop sequence.
	in.Contradiction.Delivered = in.Contradiction.Delivered && a.TimeHasBegun(now)
	return in
}

// openPulses returns the pulses that have not ended, and describes those that cannot be ended.
func (m *mode) openPulses() (open []*schedule.Pulse, stuck []string) {
	for _, w := range m.sortedWriters {
		// Skip the Outputs at the beginning of points, because only Commands have pulses.
		for _, p := range w.points[w.outputs:] {
			if !p.HasOpenPulse() || !w.stop.TakesPart() {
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
		if !w.stop.TakesPart() || w.outputs == 0 {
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
