package conditions

import (
	"slices"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// This file adapts the conditions to a new state or new parameters of the Unit.

// Enter applies a new state or new parameters of the Unit, without an evaluation. It restarts the conditions whose earlier readings no
// longer count. Evaluate does that too.
func (m *Monitor) Enter(run Run) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.enter(run, m.clock.Now())
}

func (m *Monitor) enter(run Run, now time.Time) {
	previous := m.run
	m.run = run
	if !slices.Equal(run.Parameters, previous.Parameters) {
		if previous.State == isa88.Running {
			// Change the thresholds in place first. apply then finds the conditions unchanged, and keeps their elapsed delays.
			m.moveLimits()
		}
		m.apply(m.set)
		m.Changes.Notify()
	}
	m.followCounter(previous.State)
	m.followTimer(now)
	m.followManual(now)
	if run.State != previous.State {
		m.followState(previous, now)
	}
}

// followState restarts the conditions whose earlier readings do not count in the Unit's new state.
func (m *Monitor) followState(previous Run, now time.Time) {
	run := m.run
	defer m.Changes.Notify()
	m.completed = ""
	if isa88.Holdable(run.State) && !isa88.Holdable(previous.State) {
		m.startedAt = now
	}
	for _, i := range m.interlocks {
		if i.armed(run) != i.armed(previous) {
			// Begin without history. A condition such as "no flow" is normal at rest, and that time must not count towards its delay.
			i.restart(now)
			clear(i.badSince)
			i.trip = nil
		}
	}
	if m.completion != nil && isa88.Holdable(run.State) {
		// Restart the delay of completeWhen, because the time of a hold or a start sequence does not count towards it. With
		// "afterHold: Continue", the timer keeps the time of the run.
		m.completion.restart(now)
	}
	if isa88.Holds(run.State) && !isa88.Holds(previous.State) {
		// A hold begins. Discard the earlier readings of safeWhen, because they cannot prove that this stop has worked.
		for _, w := range m.safeWhen {
			w.restart(now)
		}
	}
}

// moveLimits sets the thresholds that come from parameters, without restarting the delays. Writing a Setpoint can change a parameter during
// a run. If each change restarted the delays, a client that keeps writing the Setpoint would keep an interlock from tripping.
func (m *Monitor) moveLimits() {
	logic := m.set.Config.Logic.With(m.run.Parameters)
	for n, i := range m.interlocks {
		i.setLimits(&logic.Interlocks[n].TagCondition)
	}
	if m.completion != nil {
		m.completion.setLimits(&logic.CompleteWhen.TagCondition)
	}
}

// followManual marks the conditions that a manual run tolerates, such as "tank full" in a run that drains the tank. It takes them from the
// server's list once, when the run begins or the first config arrives. A condition that has cleared is not tolerated again, even if the
// server still lists it.
func (m *Monitor) followManual(now time.Time) {
	manual := ptr.Deref(m.run.Manual, v1alpha1.ManualRun{})
	if m.set.Config.Hash == "" {
		return
	}
	begins := manual.CommandID != m.manualID
	m.manualID = manual.CommandID
	for _, i := range m.holdConditions() {
		mayBeTolerated := begins || i.tolerated
		i.tolerated = mayBeTolerated && slices.Contains(manual.Tolerated, i.name)
		if begins && i.tolerated {
			// A new runtime does not know when the condition was last true, so the whole off delay applies.
			i.clearsAt = now.Add(OffDelay)
		}
	}
}
