package decision

import (
	"cmp"
	"slices"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// These rules of status.advice choose between the two ways forward after a hold. RESTART continues the run, and so saves the batch. A new
// run gives the batch up with STOP, RESET and START.

// endManualRun advises how to leave a manual run. HOLD and RESTART return to the automatic run. If that RESTART would still be refused
// after the manual work, the advice is a new run.
func (a advisor) endManualRun() *v1alpha1.UnitAdvice {
	finish := checkStep(wholeUnit, "Finish the manual work.")
	blockers := a.predictedBlockers(v1alpha1.CommandRestart, automaticForm)
	// Manual work does not remove these blockers, and does not repair a tag with bad quality.
	lasts := func(blocker v1alpha1.UnitBlocker) bool {
		brokenDevice := blocker.Reason == v1alpha1.ReasonModuleOutOfService && !a.works(blocker.Object)
		return brokenDevice || blocker.Reason == v1alpha1.ReasonNoRunToContinue
	}
	if slices.ContainsFunc(blockers, lasts) || a.badTagOfCommand(v1alpha1.CommandRestart) != "" {
		return a.newRun(a.resetStep(), finish)
	}
	return adviceOf(finish, commandStep(v1alpha1.CommandHold, noRemark), commandStep(v1alpha1.CommandRestart, " to continue the run"))
}

// heldIn reports whether the Unit was in this state when its hold began.
func (a advisor) heldIn(state v1alpha1.UnitState) bool {
	return a.status.Hold != nil && a.status.Hold.PreviousState == state
}

// nonDeviceCause returns the first cause of the hold, or the zero value if a failed device is among the causes. A failed device also makes
// sequences fail and interlocks trip, so these causes need no advice of their own then.
func (a advisor) nonDeviceCause() v1alpha1.UnitHoldCause {
	hold := a.status.Hold
	if hold.Cause() == "" || slices.ContainsFunc(hold.Causes, v1alpha1.UnitHoldCause.ByDevice) {
		return v1alpha1.UnitHoldCause{}
	}
	return hold.Causes[0]
}

// finishByHand applies after a hold in Completing. It advises a manual RESTART, because RESET could discard the finished batch.
func (a advisor) finishByHand() *v1alpha1.UnitAdvice {
	if !a.heldIn(v1alpha1.UnitCompleting) || !a.acceptsManual(v1alpha1.CommandRestart) {
		return nil
	}
	return adviceOf(manualStep(v1alpha1.CommandRestart),
		checkStep(string(v1alpha1.SequenceComplete), "Do the remaining steps of the complete sequence manually."),
		commandStep(v1alpha1.CommandStop, noRemark))
}

// endFailedRun advises a new run if a held Unit has no run that RESTART could continue, or if one of its sequences has failed.
func (a advisor) endFailedRun() *v1alpha1.UnitAdvice {
	switch cause := a.nonDeviceCause(); {
	case a.state() != isa88.Held:
		return nil // only a held run can be given up
	case a.heldIn(v1alpha1.UnitCompleting):
		// RESET could discard a finished batch (see finishByHand).
		return nil
	case a.blockedBy(v1alpha1.ReasonNoRunToContinue):
		return a.newRun(a.resetStep())
	case cause.Cause == v1alpha1.HoldCauseSequence:
		return a.newRun(a.resetStep(), checkStep(cause.Object, "Find out why the "+cause.Object+" sequence has failed."))
	default:
		return nil
	}
}

// checkOfCause returns what the operator should check before RESTART. Nothing refuses the command any longer, but the cause of the hold may
// come back, or may have spoiled the batch.
func (a advisor) checkOfCause() v1alpha1.AdviceStep {
	count := ptr.Deref(a.status.Run, v1alpha1.UnitRun{}).Count
	switch cause := a.nonDeviceCause(); {
	case count != nil && count.Uncertain && count.Timed:
		return checkStep(count.Tag, "Measure the batch, because its time of "+runtimeapi.FormatAmount(count)+" may be wrong.")
	case count != nil && count.Uncertain:
		return checkStep(count.Tag, "Measure the batch, because the count of "+count.Tag+" may be too high or too low.")
	case cause.Cause == v1alpha1.HoldCauseOutput:
		return checkStep(cause.Object, "Find out what has changed "+cause.Object+".")
	case cause.Cause == v1alpha1.HoldCauseInterlock && a.inEffect(cause.Object):
		return checkStep(cause.Object, a.instructionOf(a.interlock(cause.Object)))
	case count != nil && a.status.Run.Manual != nil && count.Timed:
		return checkStep(count.Tag, "Check the batch: the time of the manual run counts too.")
	case count != nil && a.status.Run.Manual != nil:
		return checkStep(count.Tag, "Check the batch: if you have removed a part of it manually, "+count.Tag+" still counts that part.")
	case describeTime(a.Unit, count) != "":
		return checkStep(wholeUnit, "Check the equipment. So far, "+describeTime(a.Unit, count)+".")
	default:
		return checkStep(wholeUnit, "Check the equipment.")
	}
}

// instructionOf returns what to do about a trip. The interlock's own instruction is for its condition, and is wrong for a missing value.
func (a advisor) instructionOf(interlock *v1alpha1.Interlock) string {
	if tag := a.badTagOfInterlock(interlock); tag != "" {
		return a.sensorInstruction(tag)
	}
	return cmp.Or(interlock.Instruction, "Find and correct what tripped the "+interlock.Name+" interlock.")
}

// proceed advises the next command that the state allows. It is the default if no other rule applies.
func (a advisor) proceed() *v1alpha1.UnitAdvice {
	switch a.command {
	case v1alpha1.CommandReset:
		// An interlock can still be tripped here, because it does not block a RESET without steps. Show its instruction anyway, because the
		// interlock's alarm quotes this advice.
		if trips := a.interlockBlockers(a.tripped()); len(trips) > 0 {
			name := trips[0].Object
			return a.newRun(a.resetStep(), checkStep(name, a.instructionOf(a.interlock(name))))
		}
		return a.newRun(a.resetStep())
	case v1alpha1.CommandRestart:
		return adviceOf(a.checkOfCause(), commandStep(a.command, noRemark))
	default:
		return adviceOf(commandStep(a.command, noRemark))
	}
}
