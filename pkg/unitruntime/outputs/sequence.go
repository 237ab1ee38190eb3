package outputs

import (
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
)

// A Unit can declare a sequence of steps for states such as Starting and Holding: "open the valve, wait, start the pump". This file
// decides which sequence is required, and whether this runtime may execute it. steps.go executes the steps.
//
// No sequence may run twice, and a runtime that takes over in the middle of a state does not know which steps were done. So only the
// runtime that has seen the state begin executes the sequence. Any other runtime reports the sequence as failed. A failed start then holds
// the Unit. After a failed stop sequence, the runtime still sends the stop commands and the safe values.
//
// Two sources ask for a sequence: the desired state from the server, and a local decision.

// schedule ends and begins sequences after a change of the mode.
func (m *mode) schedule(before *mode, now time.Time) {
	goal, byDecision := permit.GoalOf(m.Desired, m.Decision)
	if goal != m.goal {
		m.setGoal(goal)
		m.refusal = m.refusalAfter(before, byDecision, now)
	} else if goal == v1alpha1.SequenceHold && isNewEpisode(before.Desired, m.Desired) {
		// This is another hold, and the equipment may have run since the last one. A new number makes all its writes due again.
		m.goalNumber++
	}
	if m.due && m.configured() {
		m.beginIfReady(byDecision, now)
	}
}

// isNewEpisode reports whether the server has begun another hold. Episode is the server's ID of a hold.
func isNewEpisode(before, after *runtimeapi.DesiredState) bool {
	return before.Episode != "" && before.Episode != after.Episode
}

// beginIfReady begins the sequence that is due, lets it wait, or finds that it is not needed.
func (m *mode) beginIfReady(byDecision bool, now time.Time) {
	sequences := m.config.Logic.Sequences
	byServer := isa88.Transient(m.Desired.State) && m.Desired.Steps != runtimeapi.StepsNone
	hasSteps := len(sequences.Steps(m.goal)) > 0
	// Even if STOP has no steps, the active runtime may still be finishing the steps of a hold.
	finishesHold := m.goal == v1alpha1.SequenceStop && len(sequences.Steps(v1alpha1.SequenceHold)) > 0
	switch {
	case !byDecision && !byServer:
		// The Unit is already in a final state such as Held, or the server asks for no steps, as after STOP in Idle.
		m.due = false
	case !m.IsNamed():
		// A standby runtime keeps the sequence due, and so waits. Its safe values must not overtake the steps of the active runtime.
		m.due = hasSteps || finishesHold
	case !hasSteps:
		m.due = false
	case !m.executes():
		// No earlier steps are running. Otherwise the sequence stays due until they have ended.
		m.begin(m.goal, now)
	}
}

// begin begins a sequence that has steps, or fails it if it is refused.
func (m *mode) begin(name v1alpha1.SequenceName, now time.Time) {
	m.due = false
	steps := m.logic().Sequences.Steps(name)
	e := execution{
		SequenceStatus: v1alpha1.SequenceStatus{Name: name, Steps: int32(len(steps))},
		steps:          steps, began: now, duration: m.duration(name), goalNumber: m.goalNumber,
	}
	if m.refusal != "" {
		m.execution = e.advanced(v1alpha1.SequenceFailed, beforeFirstStep, m.refusal, now)
		return
	}
	m.execution = e.advanced(v1alpha1.SequenceRunning, firstStep, m.config.DescribeStep(&steps[0]), now)
}

// refusalAfter returns why this runtime must not execute the sequence of a new goal, or "".
func (m *mode) refusalAfter(before *mode, byDecision bool, now time.Time) string {
	switch {
	case m.goal == "":
		return ""
	case !m.sawGoalBegin(before, byDecision):
		return refusalInherited
	case m.goal.EndsWithSafeValues():
		// A sequence that ends the run never expires. Only a late start would surprise people at the equipment.
		return ""
	case m.Desired.Steps == runtimeapi.StepsExpired, now.Sub(m.LastContact) > runtimeapi.ContactTimeout:
		// Either the server has found the command too old, or the desired state with the command has taken too long to arrive.
		return refusalExpired
	default:
		return ""
	}
}

// sawGoalBegin reports whether the new goal arose under this runtime, so that no other runtime can have begun its sequence.
func (m *mode) sawGoalBegin(before *mode, byDecision bool) bool {
	if byDecision {
		// PhaseUnwatched means that possibly no runtime has supervised the run, as after a power failure. The equipment may have stopped
		// meanwhile, and a complete sequence could start it again.
		return m.witness && m.Desired.Phase != runtimeapi.PhaseUnwatched
	}
	if m.goal == v1alpha1.SequenceComplete {
		// Only a local decision completes a run. This goal comes from the server, so another runtime has begun the sequence.
		return false
	}
	// This runtime must have been active before the goal changed, or have taken over in a planned move, which interrupts no sequence.
	return m.switchedOver || before.NamedByServer()
}
