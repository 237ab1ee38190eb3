package outputs

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/conditions"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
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
	// unconfirmed is true from when the time to stop is over and no Good value shows the state of the equipment, until that is safe.
	unconfirmed bool
	// previousDeadline is the end of the time to stop that a previous runtime has begun, or zero.
	previousDeadline time.Time
	// failed is set from a failed stop until its CLEAR.
	failed *v1alpha1.FailedStop
	// cleared is the ID of the last failed stop that a user has cleared. The equipment has been safe since provingSince, if that is set.
	cleared      string
	provingSince time.Time
	proven       bool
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

func (o *Outputs) failedStop() *v1alpha1.FailedStop {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.stop.failed
}

// followStatus takes over the failed stop that the server has stored, or ends it after its CLEAR. stored may be nil.
// The caller holds the lock.
func (o *Outputs) followStatus(stored *v1alpha1.FailedStop, now time.Time) {
	switch s := &o.stop; {
	case stored == nil:
	case stored.Latched() && (s.failed == nil || s.failed.ID != stored.ID):
		s.failed = &v1alpha1.FailedStop{ID: stored.ID, Tag: stored.Tag, Message: stored.Message}
		// A restored store can latch the same one again.
		s.cleared = ""
	case !stored.Latched() && s.cleared != stored.ID:
		s.cleared = stored.ID
		s.provingSince = time.Time{}
		s.proven = false
		if s.failed != nil && s.failed.ID == stored.ID {
			o.clear(now)
		}
	}
}

// clear ends a failed stop. Equipment that stands still must not move when its watchdogs run again. Other equipment gets its time to stop.
func (o *Outputs) clear(now time.Time) {
	o.stop.failed = nil
	holdValues := o.reportSafeState()
	holdValues.Equipment = nil
	switch r := o.stop.round; {
	case r == nil:
	case holdValues.AtGoal() && (!r.safeSince.IsZero() || len(o.current.config.Logic.SafeWhen) == 0):
		r.strictFrom = now
	case !r.since.IsZero():
		r.strictFrom = time.Time{}
		r.since = now
	}
}

// stopDeadline returns the time from which a contradiction is a failed stop, or zero. The caller holds the lock.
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

// contradict records that a Good value from a time shows equipment that has not stopped. The caller holds the lock.
func (o *Outputs) contradict(tag runtimeapi.TagKey, message string, at time.Time) {
	if o.stop.failed == nil && o.current.isActive() && o.isOverdue(at) {
		o.stop.failed = &v1alpha1.FailedStop{ID: o.options.NewID(), Tag: tag.Path(), Message: message}
		event := runtimeapi.Event{
			Type: v1alpha1.RecordHold, Action: v1alpha1.ReasonStopFailed, At: at, Subject: tag.Path(), Message: message,
			CorrelationID: o.stop.failed.ID,
		}
		// A failed stop belongs to its run, even if that is finished. One that follows a CLEAR does not: a user could add lines that way.
		if desired := o.current.desired; desired != nil && desired.Run != nil && desired.FailedStop == nil {
			event.RunID = desired.Run.ID
		}
		o.options.Events.Add(event)
		o.options.Log.Info("The stop has failed; the watchdogs stay stopped until CLEAR", "id", o.stop.failed.ID, "message", message)
		o.options.Conditions.Changes.Notify()
	}
}

// assessStop compares the goal with what is observed now. Each reported state begins with it, so a claim expires even if a loop hangs.
// The caller holds the lock.
func (o *Outputs) assessStop(now time.Time) {
	m := &o.current
	s := &o.stop
	before := s.equipment
	feedback := o.options.Conditions.Feedback()
	s.due = nil
	s.equipment = equipment(runtimeapi.EquipmentPending, nil)
	pulses, stuck := o.openPulses()
	safe := false
	// The conditions are those of another config for a moment, and after the program has stopped.
	knowsConfig := m.config.Hash != "" && len(feedback) == len(m.config.Logic.SafeWhen)
	switch {
	case !m.goal.EndsWithHoldValues(), len(m.commandedModules(m.goal))+len(m.config.Logic.SafeWhen)+len(pulses) == 0:
		s.equipment = nil
		safe = true
	case s.round != nil && m.isActive() && knowsConfig:
		o.compareSafeWhen(feedback, pulses, stuck, now)
		safe = !s.round.safeSince.IsZero()
	}
	s.unconfirmed = s.unconfirmed && !safe
	if s.failed != nil {
		s.equipment = equipment(runtimeapi.EquipmentNotSafe, []string{s.failed.Message})
	}
	if proven := o.proveStop(now); proven || !ptr.Equal(before, s.equipment) {
		o.options.Changes.Notify()
	}
	if len(s.due) > 0 {
		wakeup.Send(o.commandsDue)
	}
}

// compareSafeWhen compares the present round with the readings, and decides which stop commands are due.
func (o *Outputs) compareSafeWhen(feedback []conditions.Feedback, pulses []*config.Tag, stuck []string, now time.Time) {
	m := &o.current
	s := &o.stop
	r := s.round
	// People may make the conditions of a device false on purpose if it is out of service or belongs to another Unit.
	excused := func(f conditions.Feedback) bool { return m.outOfService(moduleOf(f)) || m.skipsCommands(moduleOf(f)) }
	shown := summarize(slices.DeleteFunc(slices.Clone(feedback), excused))
	if f := shown.contradiction; f != nil {
		o.contradict(f.Tag, f.Message, f.ReadAt)
	}
	r.responded = r.responded || shown.doubted
	failures := slices.Concat(r.undelivered(m.plan, shown.met, feedback), stuck)
	timeOver := r.over(now, m.config.Logic.TimeToStop()) || (shown.doubted && !r.strictFrom.IsZero())
	wasSafe := !r.safeSince.IsZero()
	// The memory of a stopped program keeps the values from before the commands.
	current := !slices.ContainsFunc(feedback, func(f conditions.Feedback) bool {
		return !excused(f) && (f.Device == nil || f.ReadAt.Before(r.readAfter()) || f.Device.AliveAt().Before(r.wroteAt))
	})
	switch {
	case len(failures) > 0, !shown.met && (wasSafe || timeOver):
		r.safeSince = time.Time{}
		r.notSafe = true
		s.unconfirmed = s.unconfirmed || (timeOver && shown.contradiction == nil)
	case !wasSafe && shown.met && current && !r.owes() && len(pulses) == 0:
		r.safeSince = now
		r.notSafe = false
	}
	// A late runtime reads safeWhen before it sends a command. Afterwards, a false value could also be a reaction to that command.
	if !r.late || shown.doubted || shown.met {
		stale := shown.contradiction != nil && shown.contradiction.ReadAt.Before(r.readAfter())
		s.due = r.dueCommands(m.plan, situation{now: now, safe: shown.met, unsafe: (shown.doubted && !stale) || timeOver})
	}
	all := summarize(feedback)
	switch {
	case r.notSafe && shown.met && len(failures) == 0:
		s.equipment = equipment(runtimeapi.EquipmentNotSafe, []string{"safeWhen is true again, but not confirmed yet"})
	case r.notSafe:
		s.equipment = equipment(runtimeapi.EquipmentNotSafe, append(shown.messages, failures...))
	case r.safeSince.IsZero(), !all.met && !timeOver && !r.late && len(m.skipped) == 0:
		s.equipment = equipment(runtimeapi.EquipmentPending, all.messages)
	case !all.met:
		s.equipment = equipment(runtimeapi.EquipmentUnsupervised, all.messages)
	case len(feedback) == 0 && len(r.deliveries) > 0:
		s.equipment = equipment(runtimeapi.EquipmentUnsupervised, []string{"the Unit has stop commands, but no safeWhen"})
	default:
		s.equipment = equipment(runtimeapi.EquipmentSafe, nil)
	}
}

// proveStop follows how long the equipment has been safe since a CLEAR. It reports whether that has just become long enough.
func (o *Outputs) proveStop(now time.Time) bool {
	s := &o.stop
	desired := o.current.desired
	if desired == nil || desired.FailedStop == nil || desired.FailedStop.ID != s.cleared || s.proven {
		return false
	}
	if s.round == nil || !o.reportSafeState().AtGoal() {
		s.provingSince = time.Time{}
		return false
	}
	s.provingSince = cmp.Or(s.provingSince, now)
	s.proven = now.Sub(s.provingSince) >= o.current.config.Logic.TimeToStop()
	return s.proven
}

// openPulses returns the Commands whose pulse has not ended, and describes those that cannot be ended.
func (o *Outputs) openPulses() (open []*config.Tag, stuck []string) {
	for _, w := range o.current.sortedWriters {
		for _, p := range w.points[w.outputs:] {
			if p.pulse == nil || w.outOfService() {
				continue
			}
			open = append(open, p.tag)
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
