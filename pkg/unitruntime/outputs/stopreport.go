package outputs

import (
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/conditions"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// This file describes a stop for the Unit's status. All callers hold the lock.

// updateReport completes what the reported state shows of the stop.
func (s *unitStop) updateReport(m *mode, check stopCheck, now time.Time) {
	// Call followPauses before watchdogMayRestart, because followPauses records that a paused watchdog has resumed.
	s.report = runtimeapi.Stop{State: s.state.Stored(), Safe: s.inputs.Safe(), Paused: s.followPauses(m, now)}
	if s.inputs.Motion == stopstate.MotionSeen && s.state.MovedAgain() {
		s.movedAt = s.inputs.Contradiction.ReadAt
	}
	// The movement may have lasted until the next reading.
	s.report.RecentlyMoved = s.attempt != nil && now.Sub(s.movedAt) < safevalue.ReadPeriod+conditions.OffDelay
	switch {
	case s.failed != nil:
		// A failed stop is not safe until CLEAR, even if the equipment is at standstill by now.
		s.equipment = equipment(runtimeapi.EquipmentNotSafe, []string{s.failed.Message})
	case s.inputs.Safe() && s.watchdogMayRestart(m, check, now):
		// The watchdog has just resumed, which may start the equipment again. Wait for readings that would show such a start.
		s.report.Safe = false
		s.equipment = equipment(runtimeapi.EquipmentPending, []string{"the stop is not yet confirmed with a running watchdog"})
	case !m.goal.EndsWithSafeValues(), m.hasOnlySafeValues(check):
		// Either no stop is required, or the separate report of the Outputs already shows everything.
		s.equipment = nil
	}
	// If the watchdogs wait for CLEAR, show the user the first condition that is still false.
	clearable := s.report.Paused || s.failed != nil
	if i := slices.IndexFunc(check.supervised, func(f conditions.Feedback) bool { return f.False }); i >= 0 && clearable {
		s.report.Contradiction = check.supervised[i].Message
	}
}

// hasOnlySafeValues reports whether the safe state consists only of safe values: the Unit has no safeWhen, no stop commands, no open pulse
// and no unverified equipment.
func (m *mode) hasOnlySafeValues(check stopCheck) bool {
	if len(m.config.Logic.SafeWhen) > 0 || len(m.commandedDevices(m.goal)) > 0 {
		return false
	}
	return len(check.pulses) == 0 && len(m.unverified(check)) == 0
}

// unverified returns a message for each device with a pending stop, and for each bypassed sensor. With any of these,
// the equipment cannot be called safe, whatever the readings show.
func (m *mode) unverified(check stopCheck) []string {
	var messages []string
	for _, w := range m.sortedWriters {
		if w.stop.State() == schedule.AwaitingStop {
			messages = append(messages, w.module+" has a pending stop")
		}
	}
	for _, tag := range check.bypassed {
		messages = append(messages, tag+" is bypassed")
	}
	return slices.Compact(messages)
}

// describeEquipment returns the state of the equipment for the Unit's status. The first case that applies decides.
func (s *unitStop) describeEquipment(m *mode, check stopCheck) *runtimeapi.Equipment {
	a := s.attempt
	// all also covers the sensors of devices that are out of service or belong to another Unit. If only these are false, the equipment is
	// Pending while it may still stop, and Unsupervised afterwards.
	all := summarize(check.trusted)
	unverified := m.unverified(check)
	mayStillStop := a.HasTime() && len(m.skipped) == 0
	awaited := mayStillStop && !all.met
	switch {
	case a.NotSafe() && s.state.Phase() == stopstate.Confirmed:
		// A reading of a movement would have ended the confirmation. So values or responses are only missing.
		return equipment(runtimeapi.EquipmentUnobserved, append(check.failures, check.messages...))
	case a.NotSafe() && check.fails():
		return equipment(runtimeapi.EquipmentNotSafe, append(check.failures, check.messages...))
	case a.NotSafe():
		// The fault has gone, but a command is still being sent, or the readings are older than the last command.
		return equipment(runtimeapi.EquipmentNotSafe, []string{"the fault has gone, but the stop is not confirmed yet"})
	case !a.ShowsStandstill(), awaited:
		return equipment(runtimeapi.EquipmentPending, all.messages)
	case !all.met, len(unverified) > 0:
		// The supervised equipment is at standstill, but nothing proves that for the rest.
		return equipment(runtimeapi.EquipmentUnsupervised, append(unverified, all.messages...))
	default:
		return equipment(runtimeapi.EquipmentSafe, nil)
	}
}

// addUnsafeTags lists the supervised tags that contradict the stop now, and those without a value, if the equipment is not safe.
func (o *Outputs) addUnsafeTags(reported *runtimeapi.ReportedState) {
	m := &o.current
	if !m.goal.EndsWithSafeValues() || reported.SafeState() != metav1.ConditionFalse {
		return
	}
	add := func(tag string, unknown, unsafe bool) {
		if unknown {
			reported.UnknownTags = append(reported.UnknownTags, tag)
		} else if unsafe {
			reported.UnsafeTags = append(reported.UnsafeTags, tag)
		}
	}
	// A sensor contradicts nothing while its equipment still has time to stop.
	if reported.Equipment != nil && reported.Equipment.State == runtimeapi.EquipmentNotSafe {
		for _, f := range m.checkSafeWhen(o.options.Conditions.Feedback(), o.now()).supervised {
			add(f.Tag.Path(), f.BadQuality, f.False)
		}
	}
	for _, w := range m.sortedWriters {
		for p, c := range schedule.CompareAll(w.points, w.catchUp()) {
			if !c.Safe && w.stop.TakesPart() {
				unknown := c.State == safevalue.Unreachable || p.Hold.ReadFailures >= delivery.FailureThreshold
				// The evidence outlasts a repeated command, after which the Output is pending for a moment.
				add(p.Tag.Path(), unknown, c.State == safevalue.Differs || p.Evidence.Contradiction != nil)
			}
		}
	}
}

func equipment(state runtimeapi.EquipmentState, messages []string) *runtimeapi.Equipment {
	const maxMessages = 4
	return &runtimeapi.Equipment{State: state, Message: shortlist.Join(messages, maxMessages)}
}

// stopIsLate reports whether the equipment may have missed its stop: the stop fails, or the time to stop is over. The counter of the batch
// uses this to tell an overrun from the normal flow while a valve closes. The caller holds the lock.
func (o *Outputs) stopIsLate() bool {
	// After the time to stop, count any further flow as a leak, even if no sensor of safeWhen shows it.
	return o.stopFails() || o.current.goal == v1alpha1.SequenceHold && o.stop.isOverdue(&o.current, o.now())
}

// stopFails reports whether a write of the stop has failed, or a device does not respond to it as it should. The caller holds the lock.
func (o *Outputs) stopFails() bool {
	if !o.current.goal.EndsWithSafeValues() {
		return false
	}
	if e := o.current.execution; e != nil && e.failedWrite != nil {
		return true
	}
	// The watchdogs pause if the stop is overdue or has failed.
	stopFails := o.stop.attempt.NotSafe() || o.stop.state.PausesWatchdogs()
	return stopFails || slices.ContainsFunc(o.current.sortedWriters, (*writer).missesStop)
}

// missesStop reports whether the device cannot be reached, or does not take a write that makes it safe: the safe value of an Output, or
// the end of a pulse. A device that is out of service (released) gets no stop, and so misses none.
func (w *writer) missesStop() bool {
	if w.device == nil || w.stop.State() == schedule.Released {
		return false
	}
	unreachable := w.device.State().Failing || haltedOrReplaced(w.device)
	lacksStop := func(p *schedule.Point) bool { return p.Hold.MissedResponses > 0 || p.ResistsStop() }
	return unreachable || slices.ContainsFunc(w.points, lacksStop)
}
