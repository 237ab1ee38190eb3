package outputs

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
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

// Why a runtime does not execute a sequence.
const (
	refusalInherited = "a previous runtime may have begun it"
	refusalExpired   = "it did not begin within 10s of the command"
)

// Step numbers in a SequenceStatus.
const (
	beforeFirstStep = 0
	firstStep       = 1
)

// sequencing is the part of the runtime's mode that decides about steps.
//
// A new goal increases goalNumber, sets due, and determines refusal. When the sequence begins, due is cleared and execution is set. The
// execution ends as Done or Failed, and stays until the next goal.
type sequencing struct {
	// goal is the sequence that the desired state or the local decision asks for, or "". It is hold in both Holding and Held, and likewise
	// for stop, abort and complete.
	goal v1alpha1.SequenceName
	// goalNumber increases with each new goal. It also distinguishes two holds in a row.
	goalNumber int
	// due is true until the sequence of goal begins, or turns out not to be needed.
	due bool
	// refusal is why this runtime must not execute the sequence of goal, or "".
	refusal string
	// execution is the current or last sequence for goal, or nil.
	execution *execution
	// witness is true once this runtime has seen the Unit without any cause for a local decision. A later cause is then known to be new, so
	// no previous runtime can have begun its sequence.
	witness bool
	// switchedOver is true if this runtime became the active runtime by a planned move. Such a move never interrupts a sequence.
	switchedOver bool
	// refreshed has checksums of the tags that the previous runtime wrote periodically without reading them back. After a planned move,
	// this runtime continues those writes. A new config clears the list.
	refreshed []uint32
}

// execution is a sequence and its progress. It is replaced but never changed, because copies of the mode share it.
type execution struct {
	v1alpha1.SequenceStatus
	steps []v1alpha1.Step
	// began is when the sequence began, and stepBegan when its current step did.
	began, stepBegan time.Time
	// duration is how long the sequence can take: the sum of its waits, timeouts and pulses.
	duration time.Duration
	// goalNumber is the value of sequencing.goalNumber when the sequence began.
	goalNumber int
	// failedWrite is the result of the write that made the sequence fail, or nil.
	failedWrite *delivery.Result
}

// advanced returns a copy with the given progress. step counts from 1.
func (e execution) advanced(phase v1alpha1.SequencePhase, step int32, message string, now time.Time) *execution {
	e.Phase = phase
	e.Step = step
	e.stepBegan = now
	e.Message = message
	e.ChangedAt = new(metav1.NewTime(now).Rfc3339Copy())
	return &e
}

// executes reports whether steps are being executed.
func (s sequencing) executes() bool {
	return s.execution != nil && s.execution.Phase == v1alpha1.SequenceRunning
}

// startOrResetFailed reports whether a start, restart or reset sequence has failed.
func (s sequencing) startOrResetFailed() bool {
	failed := s.execution != nil && s.execution.Phase == v1alpha1.SequenceFailed
	return failed && !s.execution.Name.EndsWithSafeValues()
}

// beginsRun reports whether the goal is the start or restart sequence.
func (s sequencing) beginsRun() bool {
	return s.goal == v1alpha1.SequenceStart || s.goal == v1alpha1.SequenceRestart
}

// unfinished reports whether the Unit must not advance yet, for example from Starting to Running. That is so while the sequence is due or
// running, and after a failed start.
func (s sequencing) unfinished() bool {
	inProgress := s.due || s.executes()
	return inProgress || s.startOrResetFailed()
}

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

// setGoal makes the sequence of a new goal due, and drops the running steps. The exception is STOP during a hold sequence, which waits
// until those steps have ended.
func (s *sequencing) setGoal(goal v1alpha1.SequenceName) {
	stopAfterHold := goal == v1alpha1.SequenceStop && s.goal == v1alpha1.SequenceHold
	keepsSteps := stopAfterHold && s.executes()
	if !keepsSteps {
		s.execution = nil
	}
	s.goal = goal
	s.goalNumber++
	s.due = goal != ""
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

// inherited reports whether the Unit's current state began before this runtime was in charge.
func (m *mode) inherited() bool { return m.refusal == refusalInherited }

// lateTakeover reports whether this runtime has inherited a stop whose sequence is over: the Unit is Held, for example, not Holding.
func (m *mode) lateTakeover() bool {
	return m.inherited() && isa88.HoldOf(m.Desired.State) == m.Desired.State
}
