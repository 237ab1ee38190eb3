package outputs

import (
	"maps"
	"slices"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// transition is one change of the mode. Its predicates name the events that a change can contain.
type transition struct {
	before, after *mode
	now           time.Time
}

// becameActive reports whether the runtime now has a config and is active, if only by its state file.
func (t transition) becameActive() bool { return t.after.inCharge() && !t.before.inCharge() }

// tookOver reports whether the runtime is now in charge by a desired state from the server.
func (t transition) tookOver() bool {
	confirmed := func(m *mode) bool { return m.inCharge() && m.fresh }
	return confirmed(t.after) && !confirmed(t.before)
}

func (t transition) reconfigured() bool { return t.after.plan != t.before.plan }

func (t transition) holdPlanChanged() bool {
	return t.after.config.HoldPlan != t.before.config.HoldPlan || !maps.Equal(t.after.skipped, t.before.skipped)
}

func (t transition) writesChanged() bool {
	return t.before.desired == nil || !slices.Equal(t.after.desired.Written, t.before.desired.Written)
}

func (t transition) leftIdle() bool {
	return t.before.phase() == phaseIdle && t.after.phase() != phaseIdle
}

func (t transition) epochEnded() bool { return t.after.epoch != t.before.epoch }

// holdStepsEnded reports whether the hold sequence has ended while STOP was waiting for it.
func (t transition) holdStepsEnded() bool {
	// One sequence is due while another executes only if STOP has arrived during the steps of a hold.
	stopWaited := t.before.due && t.before.executes()
	if !stopWaited || t.after.goal != t.before.goal {
		return false
	}
	return t.epochEnded()
}

// keepsHoldValues reports whether a further stop sequence follows one that has ended. It must not delay the hold values of the first.
func (t transition) keepsHoldValues() bool {
	if !t.after.goal.Stops() || t.after.steppedDown {
		return false
	}
	return t.before.enforced || t.holdStepsEnded()
}

func (t transition) holdValuesBegan() bool { return t.after.enforced && !t.before.enforced }

// update changes the mode, and applies all consequences. It is the only place where an epoch or a round of the hold begins.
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
	desired := ptr.Deref(m.desired, runtimeapi.DesiredState{})
	// A latch ends Running at once, because the equipment stops even if the server has not changed the desired state.
	o.options.SetRunning(desired.State == isa88.Running && m.latch == nil)
	o.options.Events.Observe(m.inCharge(), m.switchedOver, desired.OpenRun())
	o.result.follow(m, t.now)
	m.skipped = map[runtimeapi.TagKey]bool{}
	for _, key := range desired.Skipped {
		m.skipped[key] = true
	}
	t.followEpoch(desired.Revision)
	// Hold values are enforced once the stop sequence has ended, and stay so during a further one, such as ABORT in Held.
	m.enforced = m.holds() || t.keepsHoldValues()
	if t.becameActive() {
		for _, w := range m.sortedWriters {
			w.inheritService()
		}
	}
	t.followRunOn()
	o.followRound(t)
	o.followCommands(&before, t.now)
	t.followLevels()
	if t.becameActive() {
		m.inheritPulses(t.now)
	}
	o.assessStop(t.now)
}

// followEpoch begins an epoch for each new activity or goal. An epoch is a period whose writes are canceled when it ends. Setpoints that
// users write in Idle or Held have their own epoch, the preparation. It outlasts the start of a run, because the run needs these values.
func (t transition) followEpoch(revision int64) {
	m := t.after
	activity, goal := m.nextActivity()
	if m.epoch != nil {
		sameWork := m.activity == activity && m.forGoal == goal
		if sameWork && m.steppedDown == t.before.steppedDown {
			return
		}
		m.cancel()
		if !m.operates() || !isa88.Holdable(m.observedState()) {
			m.preparation.cancel()
		}
	}
	m.epoch = newEpoch(activity, goal, revision)
	if m.preparation == nil || m.preparation.ended() {
		m.preparation = newEpoch(activity, goal, revision)
	}
}

// followRound begins a round for a new hold or a repeated command: all hold values and stop commands are due again.
// The caller holds the lock.
func (o *Outputs) followRound(t transition) {
	m := t.after
	if t.holdValuesBegan() {
		for _, p := range m.points() {
			p.evidence = evidence{}
		}
	}
	switch previous := o.stop.round; {
	case !m.holds():
		o.stop.round = nil
		if t.holdValuesBegan() {
			m.beginHold()
		}
	case previous == nil || t.epochEnded():
		o.stop.round = newRound(m, t.now)
		m.beginHold()
	case m.desired.Command != "" && m.desired.Command != previous.command:
		o.stop.round = previous.repeated(m, o.stop.standsStill(), t.now)
		m.beginHold()
	case t.holdPlanChanged():
		previous.follow(m, t.now)
	}
}

func (p *plan) beginHold() {
	for _, w := range p.sortedWriters {
		w.beginHold()
	}
}

// inheritPulses makes the end of each pulse due, because a previous runtime may have begun it. The caller holds the lock.
func (m *mode) inheritPulses(now time.Time) {
	for w, p := range m.points() {
		switch {
		case p.tag.Pulse == 0 || m.skipped[p.tag.TagKey]:
		case m.desired.State == isa88.Idle && w.service.state == inService:
			// The runtime writes no Commands in Idle.
		case w.service.state == released:
			// Write nothing, because people may be working on the device.
		default:
			// The empty epoch is never the current one, so the pulse counts as an interrupted start.
			p.pulse = &pulse{endAt: now, startedIn: &epoch{}, delivery: delivery{owed: true, needed: true}}
		}
	}
}
