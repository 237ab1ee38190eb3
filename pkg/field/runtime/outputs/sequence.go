package outputs

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Only the runtime that sees a state begin executes its sequence. All others hold the Unit, or pursue the safe state without the steps.

// Why a runtime does not execute a sequence.
const (
	refusalInherited = "a previous runtime may have begun it"
	refusalExpired   = "it did not begin within 10s of the command"
)

// sequencing is the part of a control mode that decides about steps.
type sequencing struct {
	// goal is the sequence that the desired state or the latch asks for, or "". It also stays in the state after the sequence.
	goal v1alpha1.SequenceName
	// goalNumber increases with each goal, and with each new episode of a hold.
	goalNumber int
	// due is true until the sequence of goal begins or is not needed. refusal is why this runtime must not execute it, or "".
	due     bool
	refusal string
	// afterHold is true while a stop sequence waits for the steps and the hold values of a hold. Only ABORT interrupts a hold.
	afterHold bool
	// execution is the current or last sequence for goal, or nil.
	execution *execution
	// witness is true once this program, as the active runtime, has seen that nothing holds or completes the Unit. So a later cause is new.
	witness bool
	// switchedOver is true if this program became the active runtime by a planned move.
	switchedOver bool
}

// execution is a sequence and its progress. It is replaced but never changed.
type execution struct {
	v1alpha1.SequenceStatus
	steps []v1alpha1.Step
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

func (s sequencing) failed() bool {
	return s.execution != nil && s.execution.Phase == v1alpha1.SequenceFailed
}

// failedToStart reports whether a start, restart or reset sequence has failed.
func (s sequencing) failedToStart() bool { return s.failed() && !s.execution.Name.EndsWithHoldValues() }

// unfinished reports whether steps keep the state from ending.
func (s sequencing) unfinished() bool { return s.due || s.executes() || s.failedToStart() }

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

// schedule ends and begins sequences after a change of the control mode. overwritten is true if a previous runtime seems to have held the
// Unit.
func (m *controlMode) schedule(before controlMode, pod string, overwritten bool, now time.Time) {
	goal, byLatch := goalOf(m.desired, m.latch)
	if goal != m.goal {
		m.afterHold = goal == v1alpha1.SequenceStop && m.goal == v1alpha1.SequenceHold && before.desired.State != isa88.Held
		if !m.afterHold {
			m.execution = nil
		}
		m.goal = goal
		m.goalNumber++
		m.due = goal != ""
		m.refusal = m.refusalAfter(before, pod, byLatch, overwritten, now)
	} else if goal == v1alpha1.SequenceHold && before.desired.Episode != "" && before.desired.Episode != m.desired.Episode {
		// The equipment may have run in between.
		m.goalNumber++
	}
	if !m.due || m.config == nil {
		return
	}
	steps := m.stepsOf(goal)
	// The active runtime may still execute the hold sequence after STOP.
	finishesHold := goal == v1alpha1.SequenceStop && len(m.stepsOf(v1alpha1.SequenceHold)) > 0
	activeRuntimeHasSteps := len(steps) > 0 || finishesHold
	switch {
	case !byLatch && (!isa88.Transient(m.desired.State) || m.desired.Steps == runtimeapi.StepsNone):
		m.due = false
	case activeRuntimeHasSteps && !m.names(pod):
		// Hold values must not overtake the steps of the active runtime.
		m.afterHold = false
	case len(steps) == 0:
		m.due = false
	case m.afterHold && m.refusal == "":
	default:
		m.begin(steps, now)
	}
}

// begin begins the sequence of the goal, or fails it if it is refused.
func (m *controlMode) begin(steps []v1alpha1.Step, now time.Time) {
	m.due = false
	e := execution{SequenceStatus: v1alpha1.SequenceStatus{Name: m.goal, Steps: int32(len(steps))}, steps: steps, goalNumber: m.goalNumber}
	if m.refusal != "" {
		m.execution = e.advanced(v1alpha1.SequenceFailed, 0, m.refusal, now)
		return
	}
	m.execution = e.advanced(v1alpha1.SequenceRunning, 1, m.config.DescribeStep(&steps[0]), now)
}

// refusalAfter returns why this runtime must not execute the sequence of a new goal, or "".
func (m *controlMode) refusalAfter(before controlMode, pod string, byLatch, overwritten bool, now time.Time) string {
	wasActiveRuntime := m.switchedOver || (before.fresh && before.names(pod))
	// Only a runtime completes a run. So the desired state Completing is the work of another one.
	sawBegin := wasActiveRuntime && m.goal != v1alpha1.SequenceComplete
	if byLatch {
		// Steps expect running equipment. After a power cut they could start it.
		sawBegin = m.witness && !m.desired.Unwatched
	}
	switch {
	case m.goal == "":
		return ""
	case !sawBegin, overwritten && m.goal.EndsWithHoldValues():
		return refusalInherited
	case m.goal.EndsWithHoldValues():
		return ""
	case m.desired.Steps == runtimeapi.StepsExpired, now.Sub(m.lastContact) > runtimeapi.Lease:
		// A desired state that was delayed on its way cannot show that it has expired.
		return refusalExpired
	default:
		return ""
	}
}

// inherited reports whether the state began before this runtime was in charge.
func (m *controlMode) inherited() bool { return m.refusal == refusalInherited }

// arrivedLate reports whether the state also ended before this runtime was in charge: the Unit is Held, for example, not Holding.
func (m *controlMode) arrivedLate() bool {
	return m.inherited() && isa88.Holds(m.desired.State) && !isa88.Transient(m.desired.State)
}

// policy returns what may be written.
func (m *controlMode) policy(pod string) writePolicy {
	switch {
	case m.steppedDown:
		return writePolicy{}
	case m.executes():
		return writePolicy{allowSteps, m.execution.goalNumber}
	case m.due && !m.afterHold:
		return writePolicy{}
	}
	policy := writePolicy{permission: permissionOf(m.desired, m.latch, m.fresh, pod)}
	if policy.permission == allowHoldValues {
		policy.id = m.goalNumber
	}
	return policy
}

// observedState returns the state as the runtime knows it, which can be ahead of the server.
func (m *controlMode) observedState() isa88.State {
	switch {
	case m.desired == nil:
		return ""
	case isa88.Holds(m.desired.State):
		return m.desired.State
	case m.latch.Holds():
		return isa88.Holding
	case m.latch != nil:
		return isa88.Completing
	case (m.goal == v1alpha1.SequenceStart || m.goal == v1alpha1.SequenceRestart) && !m.unfinished():
		return isa88.Running
	default:
		return m.desired.State
	}
}
