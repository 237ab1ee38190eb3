package outputs

import (
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/statefile"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stop"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// This file applies a change of the mode. After HOLD, for example, it cancels the writes of the run. When the hold sequence has ended, it
// makes the safe values due.

// commit saves a desired state, a local decision and the record of a failed stop, and puts them in effect. The order depends on the change:
//
//	a change that forbids users' writes:  activate, save, activate again as stored
//	any other change:                     save, activate as stored
//
// So a slow disk never prolongs a run, and a run does not begin before the save. If the disk fails, the runtime continues, because applying
// a desired state is more important than remembering it. The caller holds commitMu.
func (o *Outputs) commit(desired *runtimeapi.DesiredState, decision *runtimeapi.LocalDecision, fromServer bool) {
	activate := func(stored bool) {
		o.update(func(m *mode) {
			m.Desired = desired
			m.Decision = decision
			m.FromServer = fromServer
			m.stored = stored
		})
	}
	// Every path ends with this activation, also if the save is skipped or fails.
	defer activate(true /* stored */)
	s := statefile.State{Desired: desired, LocalDecision: decision, FailedStop: o.failedStop()}
	sameTask := s.SameTask(o.saved)
	// sameTask implies that both desired states exist. It ignores Stop, the progress of a stop, which must be saved too because the runtime
	// continues from it.
	if sameTask && desired.Stop == o.saved.Desired.Stop {
		// The file already asks for the same writes, so skip the save. The revision changes with every update of the Unit's status, and a
		// hold must not wait for a slow disk because of such a change.
		return
	}
	running := desired != nil && desired.State == isa88.Running
	forbidsWrites := !running || decision != nil
	if forbidsWrites && !sameTask {
		activate(false /* stored */)
	}
	o.saveState(s)
}

// saveState writes the state file, and only logs a failure. The caller holds commitMu.
func (o *Outputs) saveState(s statefile.State) {
	o.saved = s
	if err := o.options.State.Save(s); err != nil {
		// Forget the desired state, so that the next commit saves again. Keep the failed stop, because decideIfDue would otherwise retry
		// the save at every tick.
		o.saved = statefile.State{FailedStop: s.FailedStop}
		o.options.Metrics.StateErrors.Inc()
		o.options.Log.Error(err, "Could not store the desired state; it will be lost if the program restarts")
	}
}

// update calls change on the mode, and applies all consequences under the same lock. Each stage uses the results of the earlier ones:
//  1. Begin or end a sequence, and pass the new state on to the event log and to the result of the run.
//  2. Replace the epoch, and decide whether the safe values are enforced.
//  3. Update the stop attempt, and what is expected of each device and tag. A runtime that has just become active first inherits the
//     work of the previous one: see takeover.go.
//  4. Evaluate whether the equipment has stopped.
func (o *Outputs) update(change func(*mode)) {
	defer o.options.Changes.Notify()
	defer o.modes.Notify()
	o.mu.Lock()
	defer o.mu.Unlock()
	m := &o.current
	before := *m
	change(m)
	t := transition{before: &before, after: m, now: o.now()}
	m.schedule(&before, t.now)
	desired := ptr.Deref(m.Desired, runtimeapi.DesiredState{})
	// A local decision ends Running at once, because the equipment stops even if the server has not changed the desired state.
	o.options.SetRunning(desired.State == isa88.Running && m.Decision == nil)
	o.options.Events.Observe(m.inCharge(), m.switchedOver, desired.OpenRun())
	o.result.follow(m, t.now)
	m.skipped = map[runtimeapi.TagKey]bool{}
	for _, key := range desired.Skipped {
		m.skipped[key] = true
	}
	t.followEpoch(desired.Revision)
	// Safe values are enforced once the stop sequence has ended, and stay so during a further one, such as ABORT in Held.
	m.enforced = m.holds() || t.keepsSafeValues()
	if t.becameActive() {
		for _, w := range m.sortedWriters {
			o.inheritService(w, t.now)
		}
	}
	t.followRunOn()
	o.stop.followStopAttempt(t)
	o.stop.followCommands(m, &before, t.now)
	t.followCommandedValues()
	if t.becameActive() {
		o.inheritPulses(t.now)
	}
	o.assessStop(t.now)
}

// followEpoch replaces the epoch if the activity or its goal has changed, or if this runtime has stepped down for another one.
//
// Setpoints that users write in Idle or Held belong to a second epoch, the preparation. The preparation outlasts the start of a run,
// because the run needs these values.
func (t transition) followEpoch(revision int64) {
	m := t.after
	activity, goal := m.nextActivity()
	// The epoch is nil only in the first update, which New makes.
	if m.epoch != nil {
		sameWork := m.activity == activity && m.forGoal == goal
		if sameWork && m.SteppedDown == t.before.SteppedDown {
			return
		}
		m.cancel()
		// Cancel the preparation too, unless this runtime goes on to Starting, Restarting or Running (the holdable states).
		if !m.Operates() || !isa88.Holdable(m.observedState()) {
			m.preparation.cancel()
		}
	}
	m.epoch = newEpoch(activity, goal, revision)
	if m.preparation == nil || m.preparation.ended() {
		m.preparation = newEpoch(activity, goal, revision)
	}
}

// followStopAttempt begins, adapts or ends the stop attempt. With each new stop attempt, all safe values are due again. The caller holds
// the lock.
func (s *unitStop) followStopAttempt(t transition) {
	m := t.after
	if t.before.inCharge() && !t.before.goal.EndsWithSafeValues() {
		s.readback = safevalue.NewWait(time.Time{})
	}
	if t.safeValuesBegan() {
		// Forget what the Outputs have shown in an earlier hold.
		for _, p := range m.points() {
			p.Evidence = stopstate.Evidence{}
		}
	}
	switch previous := s.attempt; {
	case !m.holds():
		// There is no stop attempt during a run or a sequence. Safe values can still begin here, if a stop sequence directly follows a hold
		// sequence.
		previous.End()
		s.attempt = nil
		if t.safeValuesBegan() {
			m.beginHold()
		}
	case previous == nil || t.epochEnded():
		// The mode has begun to hold, or holds for a new goal.
		previous.End()
		s.attempt = stop.NewAttempt(m.commandedDevices(m.goal), m.endedSequence(), t.now)
		s.command = m.Desired.Command
		m.beginHold()
	case m.Desired.Command != "" && m.Desired.Command != s.command:
		// A user has sent another command with the same goal, such as a second HOLD.
		s.attempt = previous.Repeat(m.commandedDevices(m.goal), s.atStandstill(), t.now)
		s.command = m.Desired.Command
		m.beginHold()
	case t.holdPlanChanged():
		previous.Edit(m.commandedDevices(m.goal), t.now)
	case t.reconfigured():
		for _, w := range m.sortedWriters {
			previous.Replace(w.stop)
		}
	}
}

// beginHold makes each device in service owe its stop, and makes its safe values due.
func (p *plan) beginHold() {
	for _, w := range p.sortedWriters {
		w.beginHold()
	}
}

// endedSequence describes the sequence of the goal, for its stop attempt.
func (m *mode) endedSequence() stop.Sequence {
	s := stop.Sequence{Stops: m.stopping(), Inherited: m.inherited(), LateTakeover: m.lateTakeover()}
	if e := m.execution; e != nil && e.goalNumber == m.goalNumber {
		s.SequenceStatus = e.SequenceStatus
		s.Executed = permit.StepsOf(m.config, e.steps)
		s.Began = e.began
		s.FailedWrite = e.failedWrite
	}
	for _, w := range m.sortedWriters {
		s.CommandedAt = times.Later(s.CommandedAt, w.commandedAt)
	}
	return s
}
