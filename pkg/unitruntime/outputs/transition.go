package outputs

import (
	"maps"
	"slices"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
)

// This file applies a change of the mode. After HOLD, for example, it cancels the writes of the run. When the hold sequence has ended, it
// makes the safe values due.

// transition is one change of the mode. Its predicates name the events that a change can contain.
type transition struct {
	before, after *mode
	now           time.Time
}

// becameActive reports whether this runtime has just become the active one with a config. After a restart of the process, the desired
// state that names it may come from the state file.
func (t transition) becameActive() bool { return t.after.inCharge() && !t.before.inCharge() }

// tookOver is like becameActive, but the desired state must come from the server.
func (t transition) tookOver() bool {
	confirmed := func(m *mode) bool { return m.inCharge() && m.FromServer }
	return confirmed(t.after) && !confirmed(t.before)
}

func (t transition) reconfigured() bool { return t.after.plan != t.before.plan }

// holdPlanChanged reports whether a hold now does something else: its settings were edited, or the server excludes other tags from it.
func (t transition) holdPlanChanged() bool {
	return t.after.config.HoldPlan != t.before.config.HoldPlan || !maps.Equal(t.after.skipped, t.before.skipped)
}

// writesChanged reports whether the server's list of the last written values has changed.
func (t transition) writesChanged() bool {
	return t.before.Desired == nil || !slices.Equal(t.after.Desired.Written, t.before.Desired.Written)
}

func (t transition) leftIdle() bool {
	return t.before.phase() == schedule.PhaseIdle && t.after.phase() != schedule.PhaseIdle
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

// keepsSafeValues reports whether the safe values must be enforced even during a hold, stop or abort sequence. That is so if an earlier
// such sequence has ended, as with ABORT in Held. The second sequence must not suspend or delay the safe values that follow the first.
func (t transition) keepsSafeValues() bool {
	if !t.after.goal.Stops() || t.after.SteppedDown {
		return false
	}
	return t.before.enforced || t.holdStepsEnded()
}

func (t transition) safeValuesBegan() bool { return t.after.enforced && !t.before.enforced }

// update calls change on the mode, and applies all consequences under the same lock. Each stage uses the results of the earlier ones:
//  1. Begin or end a sequence, and pass the new state on to the event log and to the result of the run.
//  2. Replace the epoch, and decide whether the safe values are enforced.
//  3. Update the stop attempt, and what is expected of each device and tag. A runtime that has just become active also inherits the devices
//     that are out of service, and the open pulses.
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
			w.inheritService()
		}
	}
	t.followRunOn()
	o.stop.followStopAttempt(t)
	o.stop.followCommands(m, &before, t.now)
	t.followCommandedValues()
	if t.becameActive() {
		m.inheritPulses(t.now)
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
func (s *stop) followStopAttempt(t transition) {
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
		s.attempt = nil
		if t.safeValuesBegan() {
			m.beginHold()
		}
	case previous == nil || t.epochEnded():
		// The mode has begun to hold, or holds for a new goal.
		s.attempt = newStopAttempt(m, t.now)
		m.beginHold()
	case m.Desired.Command != "" && m.Desired.Command != previous.command:
		// A user has sent another command with the same goal, such as a second HOLD.
		s.attempt = previous.repeated(m, s.atStandstill(), t.now)
		m.beginHold()
	case t.holdPlanChanged():
		previous.follow(m, t.now)
	}
}

// beginHold makes the safe values of all devices due.
func (p *plan) beginHold() {
	for _, w := range p.sortedWriters {
		w.beginHold()
	}
}

// inheritPulses makes the end of each pulse due. The previous runtime may have ended while the button was pressed. The caller holds the
// lock.
func (m *mode) inheritPulses(now time.Time) {
	for w, p := range m.points() {
		switch {
		case p.Tag.Pulse == 0 || m.skipped[p.Tag.TagKey]:
			// The tag has no pulse, or its output belongs to another tag.
		case m.Desired.State == isa88.Idle && w.service.state == schedule.InService:
			// The runtime writes no Commands in Idle.
		case w.service.state == schedule.Released:
			// Write nothing, because people may be working on the device.
		default:
			// Assume the worst case, a start button. The empty epoch is never the current one, so the pulse ends at once. If the Unit
			// holds, the stop commands are then sent again.
			p.Pulse = &schedule.Pulse{EndAt: now, StartedIn: &epoch{}, Tracker: delivery.Tracker{Pending: true, Needed: true}}
			p.Pulse.Precaution = w.needsNoRelease(p.Tag)
		}
	}
}

// needsNoRelease reports whether a device can take its stop without the end of an inherited pulse.
func (w *writer) needsNoRelease(t *config.Tag) bool {
	m := &w.current
	// A PLC that refuses to stop what has stopped may also refuse the release of its stop button. That must not block the way out.
	stopButton := t.Channel.DataType == driver.Bool && permit.Stops(m.config, t, "true", v1alpha1.SequenceStop)
	covered := !w.outOfService() || (w.owesCommand() && !w.hasOverride())
	return stopButton || (covered && m.Desired.Stop == v1alpha1.StopConfirmed)
}
