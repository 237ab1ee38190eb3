package outputs

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/conditions"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/values"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
	"github.com/fieldplane/fieldplane/pkg/util/times"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// stop is what the runtime knows about the safe state of its Unit.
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
	// holdPlan and outOfService are those of the last inputs.
	holdPlan     string
	outOfService []string
	// previousDeadline is the end of the time to stop that a previous runtime has begun, or zero.
	previousDeadline time.Time
	// failed describes the latch in the phase stopFailed, and is nil in all others.
	failed *v1alpha1.FailedStop
	// proven is runtimeapi.ReportedState.ProvenStop. Until it is set, the equipment has been safe since provingSince.
	proven       string
	provingSince time.Time
	suspicion    suspicion
}

// summary is the state of several conditions of safeWhen.
type summary struct {
	// met is true if all are met. doubted is true if one is false or blind.
	met, doubted bool
	// contradiction is the newest one that a Good value shows to be false, or nil.
	contradiction *conditions.Feedback
	messages      []string
}

func summarize(feedback []conditions.Feedback) summary {
	s := summary{met: true}
	for i, f := range feedback {
		if f.False && (s.contradiction == nil || f.ReadAt.After(s.contradiction.ReadAt)) {
			s.contradiction = &feedback[i]
		}
		if !f.Met {
			s.met = false
			s.doubted = s.doubted || f.False || f.Blind
			s.messages = append(s.messages, f.Message)
		}
	}
	return s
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
	// People may make the conditions of a device false on purpose if it is out of service or belongs to another Unit.
	excused := func(f conditions.Feedback) bool { return m.outOfService(moduleOf(f)) || m.skipsCommands(moduleOf(f)) }
	check := safeWhenCheck{all: feedback, supervised: slices.DeleteFunc(slices.Clone(feedback), excused)}
	check.summary = summarize(check.supervised)
	check.pulses, check.failures = o.openPulses()
	// The conditions are those of another config for a moment, and after the program has stopped.
	knowsConfig := m.config.Hash != "" && len(feedback) == len(m.config.Logic.SafeWhen)
	inCharge := m.isActive() && knowsConfig
	s.due = nil
	s.equipment = equipment(runtimeapi.EquipmentPending, nil)
	if s.round != nil && inCharge {
		o.assessRound(check, now)
	} else {
		o.advanceStop(stopInputs{now: now})
	}
	switch {
	case s.failed != nil:
		s.equipment = equipment(runtimeapi.EquipmentNotSafe, []string{s.failed.Message})
	case !m.goal.EndsWithHoldValues(), len(m.commandedModules(m.goal))+len(m.config.Logic.SafeWhen)+len(check.pulses) == 0:
		s.equipment = nil
	}
	s.report = runtimeapi.Stop{State: s.state.stored(), Safe: s.inputs.safe(), Paused: o.followPauses(now)}
	clearable := s.report.Paused || s.failed != nil
	if i := slices.IndexFunc(check.supervised, func(f conditions.Feedback) bool { return f.False }); i >= 0 && clearable {
		s.report.Contradiction = check.supervised[i].Message
	}
	changed := before.report != s.report || !ptr.Equal(before.equipment, s.equipment)
	if proven := o.proveStop(now); proven || changed {
		o.options.Changes.Notify()
	}
	if len(s.due) > 0 {
		wakeup.Send(o.commandsDue)
	}
}

// safeWhenCheck is the state of safeWhen, the stop commands and the pulses at one moment.
type safeWhenCheck struct {
	all, supervised []conditions.Feedback
	// summary is that of the supervised conditions.
	summary
	// pulses have not ended yet. failures describes the pulses and stop commands that devices do not take.
	pulses   []*pulse
	failures []string
	timeOver bool
}

// fails reports whether safeWhen is not true, or a device does not take a write.
func (c safeWhenCheck) fails() bool { return !c.met || len(c.failures) > 0 }

// assessRound compares the present round with the readings, and decides which stop commands are due.
func (o *Outputs) assessRound(check safeWhenCheck, now time.Time) {
	m := &o.current
	s := &o.stop
	r := s.round
	check.failures = slices.Concat(r.undelivered(m.plan, check.met, check.all), check.failures)
	foundUnsafe := r.late && check.doubted
	check.timeOver = r.over(now, m.config.Logic.TimeToStop()) || foundUnsafe
	r.recordCheck(check, now)
	o.advanceStop(o.stopInputs(check, now))
	// A late runtime reads safeWhen before it sends a command. Afterwards, a false value could also be a reaction to that command.
	if wasRead := check.doubted || check.met; wasRead || !r.late {
		stale := check.contradiction != nil && check.contradiction.ReadAt.Before(r.readAfter())
		unsafe := check.doubted && !stale
		safe := check.met || s.state.phase == stopConfirmed
		s.due = r.dueCommands(m.plan, situation{now: now, safe: safe, unsafe: unsafe || check.timeOver})
	}
	s.equipment = o.describeEquipment(check)
}

// recordCheck follows whether the equipment is safe.
func (r *round) recordCheck(check safeWhenCheck, now time.Time) {
	r.responded = r.responded || check.doubted
	expected := !r.safeSince.IsZero() || check.timeOver
	sending := r.owes() || len(check.pulses) > 0
	switch {
	case len(check.failures) > 0, !check.met && expected:
		r.safeSince = time.Time{}
		r.notSafe = true
	case !check.met, sending, slices.ContainsFunc(check.supervised, r.predatesCommands):
	case r.safeSince.IsZero():
		r.safeSince = now
		r.notSafe = false
	}
}

// predatesCommands reports whether a condition that is met cannot show their effect. The memory of a stopped program keeps its values.
func (r *round) predatesCommands(f conditions.Feedback) bool {
	return f.ReadAt.Before(r.readAfter()) || f.Device.AliveAt().Before(r.wroteAt)
}

// stopInputs returns what safeWhen and the Outputs show during a round.
func (o *Outputs) stopInputs(check safeWhenCheck, now time.Time) stopInputs {
	m := &o.current
	r := o.stop.round
	in := stopInputs{now: now, safeWithin: m.config.Logic.TimeToStop(), timeOver: o.isOverdue(now)}
	untrusted := slices.ContainsFunc(check.supervised, func(f conditions.Feedback) bool { return isUntrusted(f.Device) })
	faulty := untrusted || slices.ContainsFunc(check.pulses, (*pulse).refused)
	in.voided = o.scopeGrew() || faulty
	switch f := check.contradiction; {
	case f != nil:
		in.motion = motionSeen
		in.contradiction = contradiction{tag: f.Tag, message: f.Message, readAt: f.ReadAt, delivered: r.delivered(m.plan)}
	case r.notSafe && check.fails():
		in.motion = motionUnknown
	case !r.safeSince.IsZero() && !r.retries(m.plan):
		in.motion = motionEnded
	}
	in.addOutputs(o.surveyOutputs())
	// The waits of the stop sequence do not count.
	in.contradiction.delivered = in.contradiction.delivered && r.over(now, 0)
	return in
}

func (o *Outputs) describeEquipment(check safeWhenCheck) *runtimeapi.Equipment {
	r := o.stop.round
	all := summarize(check.all)
	hasTime := !check.timeOver && !r.late
	mayStillStop := hasTime && len(o.current.skipped) == 0
	switch {
	case r.notSafe && o.stop.state.phase == stopConfirmed:
		return equipment(runtimeapi.EquipmentUnobserved, append(check.messages, check.failures...))
	case r.notSafe && check.fails():
		return equipment(runtimeapi.EquipmentNotSafe, append(check.messages, check.failures...))
	case r.notSafe:
		return equipment(runtimeapi.EquipmentNotSafe, []string{"safeWhen is true again, but not confirmed yet"})
	case r.safeSince.IsZero(), !all.met && mayStillStop:
		return equipment(runtimeapi.EquipmentPending, all.messages)
	case !all.met:
		return equipment(runtimeapi.EquipmentUnsupervised, all.messages)
	case len(check.all) == 0 && len(r.deliveries) > 0:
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
		if p.outOfService(module) || !d.undeliverable(isLost(p.devices[module])) {
			continue
		}
		// Other devices do not show that this one has stopped.
		observed := slices.ContainsFunc(feedback, func(f conditions.Feedback) bool { return moduleOf(f) == module })
		switch {
		case !met, d.needed && !observed:
			failures = append(failures, fmt.Sprintf("%s does not take its stop command (%s)", module, d.failure.reason))
		case d.refused():
			// Some PLCs refuse to stop what has stopped.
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
		if !r.safeSince.IsZero() {
			d.recordSafe(s.now.Sub(r.safeSince))
		}
		s.lost = isLost(device)
		s.outOfService = p.outOfService(module)
		if d.due(s) {
			due[module] = true
		}
	}
	return due
}

// moduleOf returns the name of the IOModule of a condition's tag, or "".
func moduleOf(f conditions.Feedback) string {
	if f.Device == nil {
		return ""
	}
	return f.Device.Module().Name
}

func equipment(state runtimeapi.EquipmentState, messages []string) *runtimeapi.Equipment {
	return &runtimeapi.Equipment{State: state, Message: shortlist.Join(messages, 4)}
}
