package unit

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// setsInMotion reports whether a command may move equipment. Such a command needs healthy devices, and expires.
func setsInMotion(unit *v1alpha1.Unit, c v1alpha1.UnitCommandName) bool {
	return c == v1alpha1.CommandStart || c == v1alpha1.CommandResume || c == v1alpha1.CommandRestart ||
		c == v1alpha1.CommandReset && effective.HasSteps(unit, isa88.Resetting)
}

// holdable reports whether a fault holds the Unit now. In Completing and Resetting it only ends a sequence.
func (d *draft) holdable() bool {
	state := d.state()
	if state != isa88.Completing && state != isa88.Resetting {
		return isa88.Holdable(state)
	}
	ended := d.status.Sequence != nil && d.status.Sequence.Phase != v1alpha1.SequenceRunning
	return effective.HasSteps(d.unit, state) && (!ended || d.runtime.latch(d.unit).Holds())
}

// awaitsSteps reports whether a start, restart or reset sequence has not begun yet, as far as the server knows.
func awaitsSteps(unit *v1alpha1.Unit) bool {
	return effective.HasSteps(unit, stateOf(unit)) && !isa88.Holds(stateOf(unit)) && unit.Status.Sequence == nil
}

// stepPolicyOf returns the limits for the sequence of the stored state.
func stepPolicyOf(unit *v1alpha1.Unit, r runtime) runtimeapi.StepPolicy {
	state := stateOf(unit)
	switch hold := unit.Status.Hold; {
	case unit.Status.State.Sequence() == "":
		return ""
	case stoppedFromIdle(unit), !isa88.Holds(state) && !effective.HasSteps(unit, state):
		return runtimeapi.StepsNone
	case stuckAfterSteps(unit) && unit.Status.Sequence.Phase == v1alpha1.SequenceDone:
		// Otherwise a successor would count the steps as missed, and stop the watchdogs.
		return runtimeapi.StepsNone
	case isa88.Holds(state) && stepsBegun(unit, r):
		return runtimeapi.StepsBegun
	case r.stepsExpired && awaitsSteps(unit):
		return runtimeapi.StepsExpired
	case state == isa88.Holding && effective.HasSteps(unit, state) && (hold == nil || hold.Cause != v1alpha1.HoldCauseOperator):
		return runtimeapi.StepsAfterFault
	default:
		return ""
	}
}

// stepsBegun reports whether a runtime has begun the sequence of the stored state, or a former writer may have.
func stepsBegun(unit *v1alpha1.Unit, r runtime) bool {
	if stateOf(unit) == isa88.Holding && r.formerHolds {
		return true
	}
	return unit.Status.Sequence != nil && unit.Status.Sequence.Name == unit.Status.State.Sequence()
}

// stuckAfterSteps reports whether the sequence of the stored state has ended, and the hold values after it take too long.
func stuckAfterSteps(unit *v1alpha1.Unit) bool {
	sequence := unit.Status.Sequence
	ended := sequence != nil && sequence.Name == unit.Status.State.Sequence() && sequence.Phase != v1alpha1.SequenceRunning
	overdue := meta.IsStatusConditionTrue(unit.Status.Conditions, v1alpha1.ConditionTransientStateTimeout)
	return isa88.Holds(stateOf(unit)) && ended && overdue
}

// stepsExpired reports whether it is too late to begin the sequence of a command. inState is as in facts.
func stepsExpired(unit *v1alpha1.Unit, inState time.Duration, now time.Time) bool {
	since := unit.Status.LastTransitionTime
	// Stored times have no fractions of a second.
	return awaitsSteps(unit) && (inState >= commandLifetime || since == nil || now.Sub(since.Time) >= commandLifetime+time.Second)
}

// setSequence copies the progress of the sequence from the report. Call it before the state changes.
func (d *draft) setSequence() {
	report := d.runtime.report
	if !d.runtime.inContact || !report.IsWriter || report.Order == nil || !d.runtime.reportsOn(d.unit) {
		return
	}
	// The runtime completes a run before it gets the order for that.
	ahead := d.state() == isa88.Completing && report.Sequence != nil && report.Sequence.Name == v1alpha1.SequenceComplete
	if report.Order.State != d.state() && !ahead {
		return
	}
	stored := d.status.Sequence
	next := storableSequence(report.Sequence)
	if next == nil && stored != nil && stored.Phase == v1alpha1.SequenceRunning && report.Applied {
		next = &v1alpha1.SequenceStatus{
			Name:    stored.Name,
			Phase:   v1alpha1.SequenceFailed,
			Steps:   stored.Steps,
			Message: "the runtime ended",
		}
	}
	if next == nil {
		return
	}
	if next.Step == 0 && stored != nil && stored.Name == next.Name {
		// A successor knows less than the status.
		if stored.Phase != v1alpha1.SequenceRunning {
			return
		}
		next.Step = stored.Step
	}
	d.status.Sequence = next
	known := stored != nil && stored.Name == next.Name && stored.Phase == next.Phase
	if next.Phase == v1alpha1.SequenceFailed && next.Name.EndsWithHoldValues() && !known {
		d.event(corev1.EventTypeWarning, v1alpha1.ReasonSequenceFailed, "%s. The hold values follow at once", next.Describe())
	}
}

// storableSequence returns a copy of the reported progress, or nil if a status cannot store it. The runtime may be compromised.
func storableSequence(reported *v1alpha1.SequenceStatus) *v1alpha1.SequenceStatus {
	phases := []v1alpha1.SequencePhase{v1alpha1.SequenceRunning, v1alpha1.SequenceDone, v1alpha1.SequenceFailed}
	if reported == nil || !slices.Contains(v1alpha1.SequenceNames(), reported.Name) || !slices.Contains(phases, reported.Phase) {
		return nil
	}
	sequence := *reported
	sequence.Message = notice.Printable(sequence.Message, maxReportedText)
	if sequence.Since != nil {
		sequence.Since = reportedTime(sequence.Since.Time)
	}
	return &sequence
}

// checkCompletion ends the run if the runtime has found completeWhen true.
func (d *draft) checkCompletion() {
	if latch := d.runtime.latch(d.unit); latch != nil && !latch.Holds() && !d.stateChanged && isa88.Holdable(d.state()) {
		d.changeState(isa88.Completing, latch.Completion)
	}
}

// setCompletionArmed sets the condition during a run, and removes it otherwise. It lets a successor complete the run.
func (d *draft) setCompletionArmed() {
	when := d.unit.Spec.CompleteWhen
	if when == nil || !isa88.InRun(d.state()) {
		meta.RemoveStatusCondition(&d.status.Conditions, v1alpha1.ConditionCompletionArmed)
		return
	}
	reported := d.runtime.reportsOn(d.unit) && d.runtime.report.ArmedCompletion == when.Describe()
	wasFalse := reported || armedCompletion(d.unit) != ""
	if before := stateOf(d.unit); before == isa88.Completing || isa88.InRun(before) && wasFalse {
		d.setCondition(v1alpha1.ConditionCompletionArmed, metav1.ConditionTrue, v1alpha1.ReasonWasFalse, armedMessage(when))
		return
	}
	d.setCondition(v1alpha1.ConditionCompletionArmed, metav1.ConditionFalse, v1alpha1.ReasonNotFalseYet,
		armedMessage(when)+", but that must first be false")
}

func armedMessage(when *v1alpha1.TagCondition) string {
	return notice.Bounded("the run ends when " + when.Describe())
}

// armedCompletion returns completeWhen in the format of runtimeapi.Order if the status shows that it was false.
func armedCompletion(unit *v1alpha1.Unit) string {
	when := unit.Spec.CompleteWhen
	c := meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionCompletionArmed)
	if when == nil || c == nil || c.Status != metav1.ConditionTrue || c.Message != armedMessage(when) {
		return ""
	}
	return when.Describe()
}

// logicObstacles returns why the runtime cannot check the Unit's interlocks or execute its steps. No override ignores that.
func (d *draft) logicObstacles() []string {
	if effective.LogicOf(&d.unit.Spec).Empty() {
		return nil
	}
	if len(d.invalidLogic) > 0 {
		return d.invalidLogic
	}
	if obstacle := d.runtimeObstacle(); obstacle != "" {
		return []string{obstacle}
	}
	return nil
}

// awaitsRuntime reports whether the runtime needs a moment before the Unit may enter a state.
func (d *draft) awaitsRuntime(next isa88.State) bool {
	if !d.runtime.inContact {
		return false
	}
	report := d.runtime.report
	// A runtime whose pod is being deleted may end before the last step.
	mayExecute := report.IsWriter && report.Order != nil && !report.Order.Contested && !d.runtime.terminating
	return d.awaitsPlan() || slices.ContainsFunc(report.UndecidedInterlocks, d.inEffect) || effective.HasSteps(d.unit, next) && !mayExecute
}
