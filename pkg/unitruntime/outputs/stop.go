package outputs

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/conditions"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
	"github.com/fieldplane/fieldplane/pkg/util/times"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// stop is what the runtime knows about the safe state of its Unit.
// The equipment is safe if the Outputs have their hold values, and the Unit's safeWhen conditions (such as "speed below 1") are true.
type stop struct {
	// round is nil unless the Unit holds, and its sequence has ended.
	round *round
	// equipment is nil if the Unit does not hold, or has nothing to report.
	equipment *runtimeapi.Equipment
	// due has the devices whose stop commands are due.
	due map[string]bool
	// state is the result of all inputs so far, and inputs are the last ones.
	state  stopState
	inputs stopInputs
	report runtimeapi.Stop
	// holdPlan is the plan at the last assessment. excused has the devices that were out of service then, and the tags that were bypassed.
	holdPlan string
	excused  []string
	// previousDeadline is the end of the time to stop that a previous runtime has begun, or zero.
	previousDeadline time.Time
	// failed describes the latch in the phase stopFailed, and is nil in all others.
	failed *v1alpha1.FailedStop
	// proven is runtimeapi.ReportedState.ProvenStop. Until it is set, the equipment has been safe since provingSince.
	proven       string
	provingSince time.Time
	suspicion    suspicion
}

// stopDeadline returns the end of the time to stop, or zero. The caller holds the lock.
func (o *Outputs) stopDeadline() time.Time {
	deadline := o.stop.round.deadline(o.current.config.Logic.TimeToStop())
	if deadline.IsZero() {
		return deadline
	}
	return times.Later(deadline, o.stop.previousDeadline)
}

func (o *Outputs) isOverdue(at time.Time) bool {
	deadline := o.stopDeadline()
	return !deadline.IsZero() && !at.Before(deadline)
}

// assessStop compares the goal with what is observed now. Each reported state begins with it, so a claim expires even if a loop hangs.
// The caller holds the lock.
func (o *Outputs) assessStop(now time.Time) {
	m := &o.current
	s := &o.stop
	before := *s
	feedback := o.options.Conditions.Feedback()
	o.followService(m.checkSafeWhen(feedback, now), now)
	// Check safeWhen again, because followService may have changed which devices are in service and thus supervised.
	check := stopCheck{safeWhenCheck: m.checkSafeWhen(feedback, now)}
	check.pulses, check.failures = o.openPulses()
	// Do not judge if the monitor has the conditions of another config. That happens briefly during an edit, and at shutdown.
	canJudge := m.inCharge() && len(feedback) == len(m.config.Logic.SafeWhen)
	s.due = nil
	s.equipment = equipment(runtimeapi.EquipmentPending, nil)
	if s.round != nil && canJudge {
		o.assessRound(check, now)
	} else {
		o.advanceStop(stopInputs{now: now})
	}
	o.recordStopsTaken()
	o.reportStop(check, now)
	changed := before.report != s.report || !ptr.Equal(before.equipment, s.equipment)
	if proven := o.proveStop(now); proven || changed {
		o.options.Changes.Notify()
	}
	if len(s.due) > 0 {
		wakeup.Send(o.commandsDue)
	}
}

// reportStop completes what the reported state shows of the stop.
func (o *Outputs) reportStop(check stopCheck, now time.Time) {
	m := &o.current
	s := &o.stop
	// followPauses may begin the probation that watchdogMayRestart needs.
	s.report = runtimeapi.Stop{State: s.state.stored(), Safe: s.inputs.safe(), Paused: o.followPauses(now)}
	switch {
	case s.failed != nil:
		s.equipment = equipment(runtimeapi.EquipmentNotSafe, []string{s.failed.Message})
	case s.inputs.safe() && o.watchdogMayRestart(check, now):
		s.report.Safe = false
		s.equipment = equipment(runtimeapi.EquipmentPending, []string{"the stop is not yet confirmed with a running watchdog"})
	case !m.goal.EndsWithHoldValues(), m.hasOnlyHoldValues(check):
		s.equipment = nil
	}
	// If the watchdogs wait for CLEAR, show the user the first condition that is still false.
	clearable := s.report.Paused || s.failed != nil
	if i := slices.IndexFunc(check.supervised, func(f conditions.Feedback) bool { return f.False }); i >= 0 && clearable {
		s.report.Contradiction = check.supervised[i].Message
	}
}

// hasOnlyHoldValues reports whether the Outputs show all that is known about the safe state.
func (m *mode) hasOnlyHoldValues(check stopCheck) bool {
	if len(m.config.Logic.SafeWhen) > 0 || len(m.commandedModules(m.goal)) > 0 {
		return false
	}
	return len(check.pulses) == 0 && len(m.unverified(check)) == 0
}

// unverified describes why the equipment cannot be called safe, whatever the readings show.
func (m *mode) unverified(check stopCheck) []string {
	var messages []string
	for _, w := range m.sortedWriters {
		if w.service.state == stopOwed {
			messages = append(messages, w.module+" has not taken its stop yet")
		}
	}
	for _, tag := range check.bypassed {
		messages = append(messages, tag+" is bypassed")
	}
	return slices.Compact(messages)
}

// stopCheck is the state of safeWhen, the stop commands and the pulses at one moment.
type stopCheck struct {
	safeWhenCheck
	// pulses have not ended yet. failures describes the pulses and stop commands that devices do not take.
	pulses   []*pulse
	failures []string
	timeOver bool
}

// fails reports whether safeWhen is not true, or a device does not take a write.
func (c stopCheck) fails() bool { return !c.met || len(c.failures) > 0 }

// assessRound compares the present round with the readings, and decides which stop commands are due.
func (o *Outputs) assessRound(check stopCheck, now time.Time) {
	m := &o.current
	s := &o.stop
	r := s.round
	check.failures = slices.Concat(r.undelivered(m.plan, check.met, check.trusted), check.failures)
	// If the hold had ended before this runtime took over, a false or unreadable safeWhen gets no new time to become true.
	foundUnsafe := r.late && check.doubted
	check.timeOver = r.over(now, m.config.Logic.TimeToStop()) || foundUnsafe
	r.recordCheck(check, now)
	o.advanceStop(o.stopInputs(check, now))
	// A runtime that took over a finished hold sends no command until it has read safeWhen. Afterwards, it could not tell running
	// equipment from a reaction to its own command.
	wasRead := check.doubted || check.met
	if wasRead || !r.late {
		s.due = r.dueCommands(m.plan, s.situation(check, now))
	}
	s.equipment = o.describeEquipment(check)
}

// situation returns what safeWhen means for the repetition of stop commands.
func (s *stop) situation(check stopCheck, now time.Time) situation {
	// A false condition that was read before the last command could take effect is no reason to repeat that command.
	stale := check.contradiction != nil && check.contradiction.ReadAt.Before(s.round.readAfter())
	unsafe := check.doubted && !stale
	safe := check.met || s.state.phase == stopConfirmed
	return situation{now: now, safe: safe, unsafe: unsafe || check.timeOver}
}

// recordCheck follows whether the equipment is safe.
func (r *round) recordCheck(check stopCheck, now time.Time) {
	r.lacksSensor = check.lacksSensor
	r.responded = r.responded || check.doubted
	// The equipment should be safe if it has been safe before, or if its time to stop is over.
	shouldBeSafe := !r.safeSince.IsZero() || check.timeOver
	commandsOpen := r.owes() || r.repeating
	sending := commandsOpen || len(check.pulses) > 0
	overdue := shouldBeSafe && !check.met
	tooOld := func(f conditions.Feedback) bool { return predates(f, r.wroteAt, r.readAfter()) }
	switch {
	case overdue, len(check.failures) > 0:
		r.safeSince = time.Time{}
		r.notSafe = true
	case !check.met, sending:
		// The stop is still in progress.
	case slices.ContainsFunc(check.supervised, tooOld):
		// Wait for readings from after the last command.
	case r.safeSince.IsZero():
		r.safeSince = now
		r.notSafe = false
	}
}

// stopInputs returns what safeWhen and the Outputs show during a round.
func (o *Outputs) stopInputs(check stopCheck, now time.Time) stopInputs {
	m := &o.current
	r := o.stop.round
	in := stopInputs{now: now, safeWithin: m.config.Logic.TimeToStop(), timeOver: o.isOverdue(now)}
	untrusted := slices.ContainsFunc(check.supervised, func(f conditions.Feedback) bool { return isUntrusted(f.Device) })
	faulty := untrusted || slices.ContainsFunc(check.pulses, (*pulse).refused)
	in.voided = o.scopeGrew(check.bypassed) || faulty
	switch f := check.contradiction; {
	case f != nil:
		in.motion = motionSeen
		in.contradiction = contradiction{tag: f.Tag, message: f.Message, readAt: f.ReadAt, delivered: r.delivered()}
	case r.notSafe && check.fails():
		in.motion = motionUnknown
	case r.showsStandstill():
		in.motion = motionEnded
	}
	in.addOutputs(o.surveyOutputs())
	// Count a movement only once the time to stop has begun, not during the waits of the stop sequence.
	in.contradiction.delivered = in.contradiction.delivered && r.timeHasBegun(now)
	return in
}

// describeEquipment returns the state of the equipment for the Unit's status. The first case that applies decides.
func (o *Outputs) describeEquipment(check stopCheck) *runtimeapi.Equipment {
	r := o.stop.round
	// all also covers the sensors of devices that are out of service or belong to another Unit. If only these are false, the equipment is
	// Pending while it may still stop, and Unsupervised afterwards.
	all := summarize(check.trusted)
	unverified := o.current.unverified(check)
	hasTime := !check.timeOver && !r.late
	mayStillStop := hasTime && len(o.current.skipped) == 0
	awaited := mayStillStop && !all.met
	switch {
	case r.notSafe && o.stop.state.phase == stopConfirmed:
		// A reading of a movement would have ended the confirmation. So values or responses are only missing.
		return equipment(runtimeapi.EquipmentUnobserved, append(check.messages, check.failures...))
	case r.notSafe && check.fails():
		return equipment(runtimeapi.EquipmentNotSafe, append(check.messages, check.failures...))
	case r.notSafe:
		return equipment(runtimeapi.EquipmentNotSafe, []string{"safeWhen is true again, but not confirmed yet"})
	case !r.showsStandstill(), awaited:
		return equipment(runtimeapi.EquipmentPending, all.messages)
	case !all.met, len(unverified) > 0:
		return equipment(runtimeapi.EquipmentUnsupervised, append(unverified, all.messages...))
	case len(check.trusted) == 0 && len(r.deliveries) > 0:
		return equipment(runtimeapi.EquipmentUnsupervised, []string{"the Unit has stop commands, but no safeWhen"})
	default:
		return equipment(runtimeapi.EquipmentSafe, nil)
	}
}

// isUntrusted reports whether a device has shown that it is halted or exchanged. The device may be nil.
func isUntrusted(d *values.Device) bool {
	if d == nil {
		return false
	}
	return d.ShowsHalt() || d.Exchanged() != nil
}

// openPulses returns the pulses that have not ended, and describes those that cannot be ended.
func (o *Outputs) openPulses() (open []*pulse, stuck []string) {
	for _, w := range o.current.sortedWriters {
		// Skip the Outputs at the beginning of points, because only Commands have pulses.
		for _, p := range w.points[w.outputs:] {
			if p.pulse == nil || w.outOfService() {
				continue
			}
			open = append(open, p.pulse)
			if p.pulse.undeliverable(isLost(w.device)) {
				stuck = append(stuck, fmt.Sprintf("the pulse of %s has not ended (%s)", p.tag.Path(), p.pulse.failure.reason))
			}
		}
	}
	return open, stuck
}

// undelivered describes the devices that need their commands and do not take them. met is true if safeWhen is.
func (r *round) undelivered(p *plan, met bool, feedback []conditions.Feedback) []string {
	var failures []string
	for _, module := range slices.Sorted(maps.Keys(r.deliveries)) {
		d := r.deliveries[module]
		if !d.undeliverable(isLost(p.devices[module])) {
			continue
		}
		// Only a sensor of the device itself can prove that it has stopped without its command.
		observed := slices.ContainsFunc(feedback, func(f conditions.Feedback) bool { return moduleOf(f) == module })
		proven := observed && !r.lacksSensor
		unproven := d.needed && !proven
		switch {
		case !met, unproven:
			failures = append(failures, fmt.Sprintf("%s does not take its stop command (%s)", module, d.failure.reason))
		case d.refused():
			// Accept the refusal, because the equipment is safe. Some PLCs refuse to stop equipment that has already stopped.
			d.needed = false
		}
	}
	return failures
}

// dueCommands records what has happened to each device, and returns those whose stop commands are due. It fills in the rest of s.
func (r *round) dueCommands(p *plan, s situation) map[string]bool {
	due := map[string]bool{}
	s.timeToStop = p.config.Logic.TimeToStop()
	for module, d := range r.deliveries {
		device := p.devices[module]
		d.recordRecovery(device)
		if !r.safeSince.IsZero() && !r.lacksSensor {
			d.recordSafe(s.now.Sub(r.safeSince))
		}
		own := s
		own.lost = isLost(device)
		if r.lacksSensor && !d.wasSafe {
			// Repeat the commands as for unsafe equipment, because no sensor has shown their effect.
			own.safe = false
			own.unsafe = true
		}
		if d.due(own) {
			due[module] = true
		}
	}
	return due
}

func equipment(state runtimeapi.EquipmentState, messages []string) *runtimeapi.Equipment {
	return &runtimeapi.Equipment{State: state, Message: shortlist.Join(messages, 4)}
}
