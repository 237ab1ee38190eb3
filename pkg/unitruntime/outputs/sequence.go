package outputs

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Only the runtime that sees a state begin executes its sequence. All others hold the Unit, or pursue the safe state without the steps.

// Why a runtime does not execute a sequence.
const (
	refusalInherited = "a previous runtime may have begun it"
	refusalExpired   = "it did not begin within 10s of the command"
)

// sequencing is the part of a mode that decides about steps.
type sequencing struct {
	// goal is the sequence that the desired state or the latch asks for, or "". It also stays in the state after the sequence.
	goal v1alpha1.SequenceName
	// goalNumber increases with each goal, and with each new episode of a hold.
	goalNumber int
	// due is true until the sequence of goal begins or is not needed. refusal is why this runtime must not execute it, or "".
	due     bool
	refusal string
	// execution is the current or last sequence for goal, or nil.
	execution *execution
	// witness is true once this program has supervised the Unit without a cause to hold or complete it. So it sees later causes begin.
	witness bool
	// switchedOver is true if this program became the active runtime by a planned move.
	switchedOver bool
	// refreshed is runtimeapi.Progress.Refreshed of the previous runtime, until the next config.
	refreshed []uint32
}

// execution is a sequence and its progress. It is replaced but never changed.
type execution struct {
	v1alpha1.SequenceStatus
	steps []v1alpha1.Step
	began time.Time
	// duration is the longest time of its waits, timeouts and pulses.
	duration time.Duration
	// goalNumber is that of the goal for which it began.
	goalNumber int
	// failedWrite is the result of the step at which it failed, if that is a write.
	failedWrite *writeResult
}

// advanced returns a copy with the given progress. step counts from 1.
func (e execution) advanced(phase v1alpha1.SequencePhase, step int32, message string, now time.Time) *execution {
	e.Phase = phase
	e.Step = step
	e.Message = message
	e.ChangedAt = new(metav1.NewTime(now).Rfc3339Copy())
	return &e
}

// executes reports whether steps are being executed.
func (s sequencing) executes() bool {
	return s.execution != nil && s.execution.Phase == v1alpha1.SequenceRunning
}

// failedToStart reports whether a start, restart or reset sequence has failed.
func (s sequencing) failedToStart() bool {
	failed := s.execution != nil && s.execution.Phase == v1alpha1.SequenceFailed
	return failed && !s.execution.Name.EndsWithHoldValues()
}

// beginsRun reports whether the goal is the start or restart sequence.
func (s sequencing) beginsRun() bool {
	return s.goal == v1alpha1.SequenceStart || s.goal == v1alpha1.SequenceRestart
}

// unfinished reports whether steps keep the state from ending.
func (s sequencing) unfinished() bool {
	hasSteps := s.due || s.executes()
	return hasSteps || s.failedToStart()
}

// goalOf returns the sequence that a desired state and a latch ask for, and whether the latch does. Both may be nil.
func goalOf(desired *runtimeapi.DesiredState, latch *runtimeapi.Latch) (goal v1alpha1.SequenceName, byLatch bool) {
	if desired == nil {
		return "", false
	}
	switch final := isa88.HoldOf(desired.State); {
	case final == isa88.Aborted:
		return v1alpha1.SequenceAbort, false
	case final == isa88.Stopped:
		return v1alpha1.SequenceStop, false
	case final == isa88.Held:
		return v1alpha1.SequenceHold, false
	case latch.Holds():
		return v1alpha1.SequenceHold, true
	case final == isa88.Complete:
		return v1alpha1.SequenceComplete, false
	case latch != nil:
		return v1alpha1.SequenceComplete, true
	default:
		return v1alpha1.UnitState(desired.State).Sequence(), false
	}
}

// schedule ends and begins sequences after a change of the mode.
func (m *mode) schedule(before *mode, now time.Time) {
	goal, byLatch := goalOf(m.desired, m.latch)
	if goal != m.goal {
		// STOP lets the steps of a hold end. Only ABORT interrupts them.
		stopAfterHold := goal == v1alpha1.SequenceStop && m.goal == v1alpha1.SequenceHold
		if !stopAfterHold || !m.executes() {
			m.execution = nil
		}
		m.goal = goal
		m.goalNumber++
		m.due = goal != ""
		m.refusal = m.refusalAfter(before, byLatch, now)
	} else if goal == v1alpha1.SequenceHold && isNewEpisode(before.desired, m.desired) {
		// This is another hold, and the equipment may have run since the last one. A new number makes all its writes due again.
		m.goalNumber++
	}
	if m.due && m.configured() {
		m.beginIfReady(byLatch, now)
	}
}

func isNewEpisode(before, after *runtimeapi.DesiredState) bool {
	return before.Episode != "" && before.Episode != after.Episode
}

// beginIfReady begins the sequence that is due, lets it wait, or finds that it is not needed.
func (m *mode) beginIfReady(byLatch bool, now time.Time) {
	sequences := m.config.Logic.Sequences
	byServer := isa88.Transient(m.desired.State) && m.desired.Steps != runtimeapi.StepsNone
	hasSteps := len(sequences.Steps(m.goal)) > 0
	// The active runtime may still execute the hold sequence after STOP.
	finishesHold := m.goal == v1alpha1.SequenceStop && len(sequences.Steps(v1alpha1.SequenceHold)) > 0
	switch {
	case !byLatch && !byServer:
		m.due = false
	case !m.isNamed():
		// A standby runtime keeps the sequence due, and so waits. Its hold values must not overtake the steps of the active runtime.
		m.due = hasSteps || finishesHold
	case !hasSteps:
		m.due = false
	case !m.executes():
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
		m.execution = e.advanced(v1alpha1.SequenceFailed, 0, m.refusal, now)
		return
	}
	m.execution = e.advanced(v1alpha1.SequenceRunning, 1, m.config.DescribeStep(&steps[0]), now)
}

// refusalAfter returns why this runtime must not execute the sequence of a new goal, or "".
func (m *mode) refusalAfter(before *mode, byLatch bool, now time.Time) string {
	wasActiveRuntime := m.switchedOver || before.namedByServer()
	// Only a runtime's latch completes a run. If the goal comes from the server instead, another runtime has begun the sequence.
	sawBegin := wasActiveRuntime && m.goal != v1alpha1.SequenceComplete
	if byLatch {
		// Run the steps only if this program has supervised the run. After a power cut, a complete sequence could start stopped
		// equipment.
		sawBegin = m.witness && m.desired.Phase != runtimeapi.PhaseUnwatched
	}
	switch {
	case m.goal == "":
		return ""
	case !sawBegin:
		return refusalInherited
	case m.goal.EndsWithHoldValues():
		return ""
	case m.desired.Steps == runtimeapi.StepsExpired, now.Sub(m.lastContact) > runtimeapi.ContactTimeout:
		// The age is checked here too, because a desired state may have expired on its way from the server.
		return refusalExpired
	default:
		return ""
	}
}

// inherited reports whether the state began before this runtime was in charge.
func (m *mode) inherited() bool { return m.refusal == refusalInherited }

// arrivedLate reports whether the state also ended before this runtime was in charge: the Unit is Held, for example, not Holding.
func (m *mode) arrivedLate() bool {
	return m.inherited() && isa88.HoldOf(m.desired.State) == m.desired.State
}
