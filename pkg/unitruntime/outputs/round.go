package outputs

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
)

// round is the work to stop the equipment for one goal. It begins at the end of the goal's sequence, or with a repeated command.
// It tracks which devices have accepted their stop commands, and how much time the equipment has left to make safeWhen true.
//
// The goal is the sequence that ends the run, such as hold or abort. safeWhen is the Unit's list of conditions that show a standstill. A
// repetition is a further run of the stop sequence, for the devices that have missed or ignored their commands.
//
//	sequence | repetition, if commands are owed | time to stop ............ | overdue
//	         ^ the round begins                 ^ since                     ^ deadline
type round struct {
	// command is the DesiredState.Command that the round has served.
	command string
	// deliveries has the devices that get stop commands, by the name of their IOModule.
	deliveries map[string]*delivery
	// firstStep is the index at which the first repetition goes on after a failed step.
	firstStep int
	// since is when the time to stop began. It is zero until the stop sequence has run once.
	since time.Time
	// stopped is true once the stop sequence has run. Later repetitions do not extend the time to stop. repeating is true during one.
	stopped, repeating bool
	// late is true if the hold had ended before this runtime took over, until this runtime sends commands.
	late bool
	// wroteAt is the time of the last command. Earlier readings do not show its effect.
	wroteAt time.Time
	// responded is true if readings can no longer show the state from before the last command. That is known once a reading has shown
	// unsafe equipment, or the sequence has waited long enough for the next scan of the PLC.
	responded bool
	// safeSince is zero unless the equipment is safe. notSafe is true from when it should be safe until it is.
	safeSince time.Time
	notSafe   bool
	// lacksSensor is true if a sensor of safeWhen is bypassed or out of service. The stop commands then get all their repetitions.
	lacksSensor bool
}

// commandedModules returns the devices in service that get the stop commands of a goal, except those that another Unit commands.
func (m *mode) commandedModules(goal v1alpha1.SequenceName) map[string]bool {
	modules := map[string]bool{}
	for _, step := range m.config.Logic.Sequences.StopSteps(goal) {
		switch t := m.plan.command(step); {
		case t == nil:
		case m.skipsCommands(t.IOModule), m.outOfService(t.IOModule):
		default:
			modules[t.IOModule] = true
		}
	}
	return modules
}

// skipsCommands reports whether a Command of a device belongs to another Unit.
func (m *mode) skipsCommands(module string) bool {
	for key := range m.skipped {
		t := m.config.Tag(key)
		isCommand := t != nil && t.Role == v1alpha1.TagRoleCommand
		if isCommand && t.IOModule == module {
			return true
		}
	}
	return false
}

// owingRound returns a round in which all stop commands are due.
func owingRound(m *mode, now time.Time) *round {
	r := &round{command: m.desired.Command, deliveries: map[string]*delivery{}, wroteAt: now}
	for module := range m.commandedModules(m.goal) {
		r.deliveries[module] = &delivery{owed: true, needed: true, recovered: now}
	}
	return r
}

// newRound returns the round for the goal of a mode. It credits what the goal's sequence has done.
func newRound(m *mode, now time.Time) *round {
	r := owingRound(m, now)
	e := m.execution
	if e == nil || e.goalNumber != m.goalNumber {
		// No sequence has run for this goal. An empty execution has done no steps.
		e = &execution{}
	}
	// Trust the waits of the sequence only if its last command is not recent. A wait that ended at once may have seen the earlier state.
	recent := func(w *writer) bool { return now.Sub(w.commandedAt) < settleTime }
	r.responded = e.Phase == v1alpha1.SequenceDone && !slices.ContainsFunc(m.sortedWriters, recent)
	completing := !m.stopping() && !m.inherited()
	switch {
	case m.arrivedLate():
		r.late = true
	case completing && e.Phase != v1alpha1.SequenceFailed:
		// The complete sequence has run to its end. Only a false safeWhen makes the stop commands due.
		for _, d := range r.deliveries {
			*d = delivery{recovered: now}
		}
	case m.stopping() && e.Step > 0:
		r.credit(m, e, now)
	}
	// Begin the time to stop, unless it must wait for a repetition that sends the owed commands.
	if !r.owes() || r.late {
		r.since = now
	}
	return r
}

// credit records the commands of a stop sequence that has ended or failed.
func (r *round) credit(m *mode, e *execution, now time.Time) {
	// done is the number of steps that need no other attempt. e.Step counts from 1, and includes a failed step. A failed write or wait
	// must run again. An "until" step that has timed out need not, because a repetition goes on after a timeout anyway.
	done := int(e.Step)
	if e.Phase == v1alpha1.SequenceFailed && e.steps[done-1].Until == nil {
		done--
	}
	r.firstStep = done
	for module, d := range r.deliveries {
		remaining := m.lastCommand(e.steps, module) >= done
		if !remaining {
			d.record(now, writeResult{response: accepted})
		} else if e.failedWrite != nil && m.lastCommand(e.steps[:done+1], module) == done {
			// The failed step was a command of this device, so it counts as the device's first attempt.
			d.record(now, *e.failedWrite)
		}
	}
	r.stopped = !r.owes()
}

// lastCommand returns the index of the last step that writes a Command of a device, or -1.
func (p *plan) lastCommand(steps []v1alpha1.Step, module string) int {
	for i, step := range slices.Backward(steps) {
		if t := p.command(step); t != nil && t.IOModule == module {
			return i
		}
	}
	return -1
}

// repeated returns the round for a repeated command. Moving equipment keeps its deadline, so that users cannot postpone the alarm.
func (r *round) repeated(m *mode, standsStill bool, now time.Time) *round {
	next := owingRound(m, now)
	switch {
	case !standsStill && !r.since.IsZero():
		next.since = r.since
		next.stopped = true
	case !next.owes():
		next.since = now
	}
	return next
}

// follow adapts the round to an edit. An edit is not a command: only a false safeWhen makes stop commands due.
func (r *round) follow(m *mode, now time.Time) {
	modules := m.commandedModules(m.goal)
	maps.DeleteFunc(r.deliveries, func(module string, _ *delivery) bool { return !modules[module] })
	for module := range modules {
		if r.deliveries[module] == nil {
			r.deliveries[module] = &delivery{recovered: now}
		}
		// Allow all repetitions again, because the edit may have corrected the commands.
		r.deliveries[module].resetRepetitions()
	}
	if r.since.IsZero() && len(modules) == 0 {
		r.since = now
	}
}

// remove takes a device out of the round.
func (r *round) remove(module string, now time.Time) {
	delete(r.deliveries, module)
	if !r.owes() && !r.repeating {
		r.since = cmp.Or(r.since, now)
	}
}

// hasStopped reports whether a device has no stop commands, or they have had their effect.
func (r *round) hasStopped(module string) bool {
	d := r.deliveries[module]
	if d == nil {
		return true
	}
	return !d.needed && !r.safeSince.IsZero()
}

// owe makes the stop commands of a device due again, if it has had them.
func (r *round) owe(module string) {
	if d := r.deliveries[module]; d != nil {
		d.owed = true
	}
}

// unanswered reports whether a device has not yet responded to the stop commands that it needs. r may be nil.
func (r *round) unanswered(module string) bool {
	if r == nil || r.deliveries[module] == nil {
		return false
	}
	return r.deliveries[module].needed && r.deliveries[module].silences > 0
}

// owes reports whether the first attempt for a device has not ended.
func (r *round) owes() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(r.deliveries)), func(d *delivery) bool { return d.owed })
}

// delivered reports whether each device has accepted or refused the stop commands that it needs.
func (r *round) delivered() bool {
	for _, d := range r.deliveries {
		if d.needed && !d.refused() {
			return false
		}
	}
	return true
}

// showsStandstill reports whether the equipment is safe, and no stop command is about to change its state.
func (r *round) showsStandstill() bool { return !r.safeSince.IsZero() && !r.retries() }

// retries reports whether safe equipment is about to get the stop commands that it has missed. It may still react to them.
func (r *round) retries() bool {
	for module, d := range r.deliveries {
		if r.unanswered(module) && !d.triedAt.After(r.safeSince) {
			return true
		}
	}
	return false
}

// readAfter returns the time from which a reading can show the safe state. A PLC shows the effect of a command only after its next scan.
func (r *round) readAfter() time.Time {
	if r.responded || len(r.deliveries) == 0 {
		return r.wroteAt
	}
	return r.wroteAt.Add(settleTime)
}

// over reports whether the time to stop is over at a time.
func (r *round) over(at time.Time, timeToStop time.Duration) bool {
	return !r.since.IsZero() && at.Sub(r.since) >= timeToStop
}

// timeHasBegun reports whether the time to stop is running or over. Its beginning can be in the future: see endRepetition.
func (r *round) timeHasBegun(now time.Time) bool { return r.over(now, 0) }

// deadline returns the end of the time to stop, or zero if that is not known yet. r may be nil.
func (r *round) deadline(timeToStop time.Duration) time.Time {
	switch {
	case r == nil || r.since.IsZero():
		return time.Time{}
	case r.late:
		// The equipment has already had its time under the previous runtime.
		return r.since
	default:
		return r.since.Add(timeToStop)
	}
}

// restartTime begins the time to stop again, if it has begun. r may be nil.
func (r *round) restartTime(now time.Time) {
	if r != nil && r.timeHasBegun(now) {
		r.since = now
		r.late = false
	}
}

// beginRepetition records that the stop sequence runs, and returns the index of its first step.
func (r *round) beginRepetition(timeToStop time.Duration, now time.Time) (firstStep int) {
	if r.owes() {
		firstStep = r.firstStep
	}
	r.firstStep = 0
	hasTime := r.late || !r.over(now, timeToStop)
	if !r.stopped && hasTime {
		// Suspend the time to stop until the sequence has run, because the equipment may pass through unsafe states such as Stopping.
		r.since = time.Time{}
	}
	r.stopped = true
	r.repeating = true
	r.late = false
	return firstStep
}

// endRepetition begins the time to stop after the first run of the stop sequence. A repetition ends with its last command, so the waits
// after that are added.
// For example, after the steps "write stop, wait 5s", the time to stop begins 5 s after the write.
func (r *round) endRepetition(steps []v1alpha1.Step, now time.Time) {
	r.repeating = false
	if !r.since.IsZero() {
		return
	}
	r.since = now
	for _, step := range slices.Backward(steps) {
		if step.Write != nil {
			break
		}
		timeout := ptr.Deref(step.Until, v1alpha1.UntilStep{}).Timeout
		longestWait := cmp.Or(step.Wait, timeout, &scalar.Duration{})
		r.since = r.since.Add(longestWait.Duration)
	}
}

// record records the end of an attempt for a device.
func (r *round) record(module string, result writeResult, now time.Time) {
	d := r.deliveries[module]
	if d == nil {
		return
	}
	if d.owed || result.response == accepted {
		r.wroteAt = now
		// If this only repeats accepted commands for equipment that is known to be unsafe, the next safe reading is a real change.
		r.responded = r.notSafe && !d.needed
	}
	// An accepted command can change the state of the equipment, so new readings must prove the safe state again. The exception is a
	// command that is repeated only as a precaution, because a sensor is missing.
	precaution := r.lacksSensor && d.answers > 0
	if result.response == accepted && !precaution {
		r.safeSince = time.Time{}
	}
	d.record(now, result)
}
