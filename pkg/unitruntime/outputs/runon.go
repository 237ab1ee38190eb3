package outputs

import (
	"cmp"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// Normally, the Outputs get their safe values when the steps of a hold or stop sequence have ended. But some sequences
// are long: "heater off, wait 5 minutes, fan off". An unrelated valve must not stay open for these minutes.
//
// A sequence that can take longer than physicalrules.MaxStopTime (10 s) is called a run-on. During a run-on, only the Outputs that the
// remaining steps write keep their values. All others are enforced early: the runtime writes their safe values and keeps checking them.
//
//	0 s     the first step switches the heater off
//	9 s     the safe values of the heater and the valve are enforced; the fan keeps running
//	5 min   the last step switches the fan off, and all safe values are enforced

// runOnDelay is when a run-on enforces the Outputs that no remaining step writes. It leaves the last second of MaxStopTime for the writes.
const runOnDelay = physicalrules.MaxStopTime - time.Second

// runsOn reports whether the steps of a run-on are being executed now.
func (m *mode) runsOn() bool {
	if m.phase() != schedule.PhaseStopSteps || !m.executes() {
		return false
	}
	return m.execution.duration > physicalrules.MaxStopTime
}

// followRunOn updates the runOn state after each change of the mode, which includes each new step. The caller holds the lock.
func (t transition) followRunOn() {
	m := t.after
	previous := t.before.runOn
	if m.phase() != schedule.PhaseStopSteps || m.SteppedDown {
		m.runOn = schedule.RunOn{}
		return
	}
	m.runOn = schedule.RunOn{Since: cmp.Or(previous.Since, t.now), Enforced: previous.Enforced}
	// If a short sequence, such as abort, interrupts a run-on before dueAt, keep that deadline. The safe values would otherwise come later
	// than without the interruption.
	interrupts := m.executes() && !previous.DueAt.IsZero()
	if !m.runsOn() && !interrupts {
		return
	}
	// The Outputs that later steps write keep running. All others get their safe values runOnDelay after the first stop sequence began.
	m.runOn.Running = m.execution.remainingWrites()
	if end := m.runOn.Since.Add(runOnDelay); t.now.Before(end) {
		m.runOn.DueAt = end
	} else {
		m.enforceOtherOutputs()
	}
}

// enforceOtherOutputs adds each Output that no remaining step writes to runOn.enforced. An enforced Output stays enforced.
func (m *mode) enforceOtherOutputs() {
	enforced := map[runtimeapi.TagKey]bool{}
	for w, p := range m.points() {
		switch key := p.Tag.TagKey; {
		case m.runOn.Enforced[key]:
			enforced[key] = true
		case p.Tag.SafeValue != nil && !m.runOn.Running[key]:
			enforced[key] = true
			// The Output is newly enforced. Forget earlier writes and failed attempts, so that its safe value is due at once.
			p.Hold = schedule.HeldOutput{}
			w.hold.paths = paths{}
		}
	}
	m.runOn.Enforced = enforced
}

// holdEndsSooner reports whether a run-on after STOP would end sooner if the whole hold sequence replaced its remaining steps. For
// example, 4 minutes of cooling are left, and the hold sequence takes 5 s.
func (m *mode) holdEndsSooner(now time.Time) bool {
	if !m.runsOn() {
		return false
	}
	e := m.execution
	if e.Name != v1alpha1.SequenceStop || len(m.config.Logic.Sequences.Declared(v1alpha1.SequenceHold)) == 0 {
		return false
	}
	return m.duration(v1alpha1.SequenceHold) < e.duration-now.Sub(e.began)
}

// hasFault reports whether an interlock is tripped, or a device has failed since the end of the run.
func (m *mode) hasFault(failed []string, now time.Time) bool {
	inEffect := func(trip v1alpha1.TrippedInterlock) bool { return !m.Desired.Bypassed(trip.Name, now) }
	isNew := func(device string) bool { return !slices.Contains(m.failedInRun, device) }
	return slices.ContainsFunc(m.verdict.Tripped, inEffect) || slices.ContainsFunc(failed, isNew)
}

// changeToHoldSteps replaces the stop sequence by the hold sequence, which is the Unit's declared reaction to a fault. The Unit's goal is
// still to stop. goalNumber ties running steps to a goal, so the first increment cancels the steps of the stop sequence.
func (m *mode) changeToHoldSteps(now time.Time) {
	m.goalNumber++
	m.begin(v1alpha1.SequenceHold, now)
	// The second increment detaches the hold steps from the goal. So they do not count as the stop sequence, and the commands of the stop
	// sequence are still sent afterwards.
	m.goalNumber++
}
