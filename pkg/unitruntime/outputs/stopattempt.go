package outputs

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
)

// When a run ends, for example by HOLD, a sequence of steps sends stop commands to the devices. A device may miss its command, or the
// equipment may keep moving. This file tracks which devices need their commands again, and how much time the equipment has left.
//
// A stop command can itself make safeWhen false for a while. For example, safeWhen asks for the PLC's state "Stopped", and the PLC reacts
// to each stop command with "Stopping". So only readings from after the last command can confirm a stop.

// stopAttempt is the work to stop the equipment for one goal. It begins when the goal's sequence has ended or failed. A new one replaces it
// when a user repeats the command, as with a second HOLD.
//
//	sequence | repetition, for pending commands | time to stop ............ | overdue
//	         ^ the attempt begins               ^ clockStart                ^ deadline
//
// At first, the equipment is neither safe nor unsafe. Readings that show safeWhen set safeSince. If they do not come by the deadline, or
// the equipment starts again, notSafe is set instead and further repetitions follow.
type stopAttempt struct {
	// command is the ID of the user's last command when the stop attempt began. Another ID in the desired state begins a new stop attempt.
	command string
	// deliveries has the attempts for each device that gets stop commands, by the name of its IOModule.
	deliveries map[string]*delivery.Tracker
	// resumeAt is the index of the step at which the first repetition resumes a failed sequence.
	resumeAt int
	// clockStart is the beginning of the time to stop. It is zero while that time waits for the first run of the stop sequence.
	clockStart time.Time
	// sequenceRan is true once the stop sequence has had its first run, or is in it. Later repetitions do not extend the time to stop.
	sequenceRan bool
	// repetitions counts the repetitions in progress. There are several if devices get their retries during a long wait of the first run.
	repetitions int
	// lateTakeover is true if the Unit was already in a final state, such as Held, when this runtime took over. The equipment has then had
	// its time to stop under the previous runtime. The flag is cleared by a repetition, or when the time begins again.
	lateTakeover bool
	// wroteAt is the time of the last stop command, or at first the beginning of the stop attempt. Earlier readings cannot confirm the
	// stop.
	wroteAt time.Time
	// effectVisible is true if a safe reading counts directly after the last stop command. Normally it counts only delivery.SettleDelay
	// later, because the PLC may still show its previous state. That wait is unnecessary if the previous state was not safe, or if the
	// sequence has already waited as long.
	effectVisible bool
	// moving is true if a Good value has contradicted safeWhen at the last check.
	moving bool
	// safeSince is when readings confirmed safeWhen. It is zero while the equipment is not known to be safe.
	safeSince time.Time
	// notSafe is set if safeWhen is not true although it should be, or if a device does not take a command. It is cleared when safeSince
	// is set.
	notSafe bool
	// lacksSensor is true if a sensor of safeWhen is bypassed or out of service. The stop commands then get all their repetitions, because
	// no reading can show that they have worked.
	lacksSensor bool
}

// commandedModules returns the devices in service that get the stop commands of a goal, except those that another Unit commands.
func (m *mode) commandedModules(goal v1alpha1.SequenceName) map[string]bool {
	modules := map[string]bool{}
	for _, step := range m.config.Logic.Sequences.StopSteps(goal) {
		t := permit.CommandOf(m.config, step)
		if t == nil {
			// The step writes no Command. It is a wait, for example.
			continue
		}
		if !m.skipsCommands(t.IOModule) && !m.outOfService(t.IOModule) {
			modules[t.IOModule] = true
		}
	}
	return modules
}

// skipsCommands reports whether this Unit must send no stop commands to a device. The server lists a tag in m.skipped if another tag owns
// the same physical output. One skipped Command excludes the whole device.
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

// pendingStopAttempt returns a stop attempt in which all stop commands are due.
func pendingStopAttempt(m *mode, now time.Time) *stopAttempt {
	a := &stopAttempt{command: m.Desired.Command, deliveries: map[string]*delivery.Tracker{}, wroteAt: now}
	for module := range m.commandedModules(m.goal) {
		// A device that reconnects gets further repetitions. Set recovered, so that only reconnects from now on have that effect.
		a.deliveries[module] = &delivery.Tracker{Pending: true, Needed: true, Recovered: now}
	}
	return a
}

// newStopAttempt returns the first stop attempt for the goal. It starts with all stop commands pending, and then takes off those that the
// goal's sequence has already sent or made unnecessary.
func newStopAttempt(m *mode, now time.Time) *stopAttempt {
	a := pendingStopAttempt(m, now)
	e := m.execution
	if e == nil || e.goalNumber != m.goalNumber {
		// No sequence has run for this goal. An empty execution has done no steps.
		e = &execution{}
	}
	// The effect is visible if the sequence is done and its last command is at least delivery.SettleDelay old. Being done is not enough,
	// because an "until" step ends at once if the PLC's state from before the command satisfies it.
	recent := func(w *writer) bool { return now.Sub(w.commandedAt) < delivery.SettleDelay }
	a.effectVisible = e.Phase == v1alpha1.SequenceDone && !slices.ContainsFunc(m.sortedWriters, recent)
	// completing is true if the Unit declares its own complete sequence, and this runtime was the one to execute it.
	completing := !m.stopping() && !m.inherited()
	switch {
	case m.lateTakeover():
		// The commands stay pending, because this runtime does not know which of them the previous runtime has delivered.
		a.lateTakeover = true
	case completing && e.Phase != v1alpha1.SequenceFailed:
		// The complete sequence has run to its end, so the stop commands are neither pending nor needed. They are sent only if safeWhen
		// fails.
		for _, d := range a.deliveries {
			*d = delivery.Tracker{Recovered: now}
		}
	case m.stopping() && e.Step > 0:
		// This runtime has executed some or all steps of a hold, stop or abort sequence.
		a.recordSentCommands(m, e, now)
	}
	// Begin the time to stop, unless it must wait for a repetition that sends the pending commands.
	if !a.hasPendingCommands() || a.lateTakeover {
		a.clockStart = now
	}
	return a
}

// recordSentCommands records the stop commands that e, the execution of the goal's sequence, has sent. They are then no longer pending.
func (a *stopAttempt) recordSentCommands(m *mode, e *execution, now time.Time) {
	// done is the number of steps that need no other attempt. e.Step counts from 1, and includes a failed step. A failed write or wait
	// must run again. An "until" step that has timed out need not, because a repetition goes on after a timeout anyway.
	done := int(e.Step)
	if e.Phase == v1alpha1.SequenceFailed && e.steps[done-1].Until == nil {
		done--
	}
	a.resumeAt = done
	for module, d := range a.deliveries {
		// Count a resume during the sequence as new, because the halted program may have missed the commands.
		d.Recovered = e.began
		allCommandsDone := m.lastCommand(e.steps, module) < done
		switch {
		case allCommandsDone:
			d.Record(now, delivery.Result{Response: delivery.Accepted})
		case e.failedWrite != nil && m.lastCommand(e.steps[:done+1], module) == done:
			// The failed step, e.steps[done], was a command of this device, so it counts as the device's first attempt.
			d.Record(now, *e.failedWrite)
		}
	}
	// If the sequence has failed before some device's turn, the first repetition counts as its first run.
	a.sequenceRan = !a.hasPendingCommands()
}

// firstCommand returns the index of the first step that writes a Command of a device, or -1.
func (p *plan) firstCommand(steps []v1alpha1.Step, module string) int {
	return slices.IndexFunc(steps, func(step v1alpha1.Step) bool {
		t := permit.CommandOf(p.config, step)
		return t != nil && t.IOModule == module
	})
}

// lastCommand returns the index of the last step that writes a Command of a device, or -1.
func (p *plan) lastCommand(steps []v1alpha1.Step, module string) int {
	for i, step := range slices.Backward(steps) {
		if t := permit.CommandOf(p.config, step); t != nil && t.IOModule == module {
			return i
		}
	}
	return -1
}

// repeated returns the stop attempt that follows when a user repeats the command. All stop commands are pending again.
func (a *stopAttempt) repeated(m *mode, atStandstill bool, now time.Time) *stopAttempt {
	next := pendingStopAttempt(m, now)
	switch {
	case !atStandstill && !a.clockStart.IsZero():
		// Moving equipment keeps its deadline, so that users cannot postpone the alarm by repeating HOLD.
		next.clockStart = a.clockStart
		next.sequenceRan = true
	case !next.hasPendingCommands():
		// There are no stop commands to wait for, so the new time to stop begins at once.
		next.clockStart = now
	}
	return next
}

// follow adapts the stop attempt to an edit of the config, which may add or remove devices. An edit must not act like a user's command. So
// an added device has no pending stop commands, and gets them only if safeWhen is not true.
func (a *stopAttempt) follow(m *mode, now time.Time) {
	modules := m.commandedModules(m.goal)
	maps.DeleteFunc(a.deliveries, func(module string, _ *delivery.Tracker) bool { return !modules[module] })
	for module := range modules {
		if a.deliveries[module] == nil {
			a.deliveries[module] = &delivery.Tracker{Recovered: now}
		}
		// Allow all repetitions again, because the edit may have corrected the commands.
		a.deliveries[module].ResetRepetitions()
	}
	// If the edit has removed all stop commands, the time to stop has nothing left to wait for.
	if a.clockStart.IsZero() && len(modules) == 0 {
		a.clockStart = now
	}
}

// remove drops a device that has left service. If the time to stop was waiting only for this device's commands, the time begins now.
func (a *stopAttempt) remove(module string, now time.Time) {
	delete(a.deliveries, module)
	if !a.hasPendingCommands() && a.repetitions == 0 {
		a.clockStart = cmp.Or(a.clockStart, now)
	}
}

// hasStopped reports whether a device needs no further stop commands: either it has none, or they are delivered and safeWhen is true.
func (a *stopAttempt) hasStopped(module string) bool {
	d := a.deliveries[module]
	if d == nil {
		return true
	}
	return !d.Needed && !a.safeSince.IsZero()
}

// markPending makes the stop commands of a device due again. It ignores a device that has no stop commands.
func (a *stopAttempt) markPending(module string) {
	if d := a.deliveries[module]; d != nil {
		d.RecordUndone()
	}
}

// noResponse reports whether a device has not yet responded to the stop commands that it needs. a may be nil.
func (a *stopAttempt) noResponse(module string) bool {
	if a == nil || a.deliveries[module] == nil {
		return false
	}
	return a.deliveries[module].Needed && a.deliveries[module].MissedResponses > 0
}

// hasPendingCommands reports whether any device still waits for the end of the first attempt to send its stop commands.
func (a *stopAttempt) hasPendingCommands() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(a.deliveries)), func(d *delivery.Tracker) bool { return d.Pending })
}

// delivered reports whether each device has accepted or refused the stop commands that it needs.
func (a *stopAttempt) delivered() bool {
	for _, d := range a.deliveries {
		if d.Needed && !d.Refused() {
			return false
		}
	}
	return true
}

// showsStandstill reports whether the equipment is safe, and no stop command is about to change its state.
func (a *stopAttempt) showsStandstill() bool { return !a.safeSince.IsZero() && !a.awaitsRetry() }

// awaitsRetry reports whether a device has left its stop commands unanswered, and has had no retry since the equipment became safe. That
// retry may reach the device, and so make safeWhen false again.
func (a *stopAttempt) awaitsRetry() bool {
	for module, d := range a.deliveries {
		if a.noResponse(module) && !d.TriedAt.After(a.safeSince) {
			return true
		}
	}
	return false
}

// readAfter returns the time from which a reading can show the safe state. A PLC shows the effect of a command only after its next scan.
func (a *stopAttempt) readAfter() time.Time {
	if a.effectVisible || len(a.deliveries) == 0 {
		return a.wroteAt
	}
	return a.wroteAt.Add(delivery.SettleDelay)
}

// record records the result of an attempt to send the stop commands of one device.
func (a *stopAttempt) record(module string, result delivery.Result, now time.Time) {
	d := a.deliveries[module]
	if d == nil {
		return
	}
	// Require new readings after the first attempt and after accepted commands. A failed retry leaves the readings valid.
	if d.Pending || result.Response == delivery.Accepted {
		a.wroteAt = now
		// If this only repeats accepted commands for equipment that is known to move, the next safe reading is a real change.
		a.effectVisible = a.moving && !d.Needed
	}
	// An accepted command can change the state of the equipment, so new readings must prove the safe state again. The exception is a
	// command that is repeated only as a precaution, because a sensor is missing.
	precaution := a.lacksSensor && d.Acceptances > 0
	if result.Response == delivery.Accepted && !precaution {
		a.safeSince = time.Time{}
	}
	d.Record(now, result)
}
