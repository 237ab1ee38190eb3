package decision

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// These rules of status.advice show the operator how to get the equipment stopped. failedstop.go explains latched stops and the command
// CLEAR.
//
// Some devices accept no write, not even a stop, while their watchdog is not fed.

// awaitRuntime applies while no runtime observes the equipment.
func (a advisor) awaitRuntime() *v1alpha1.UnitAdvice {
	if a.runtimeReports() {
		return nil
	}
	return adviseWait("Wait for the runtime of the Unit. If that lasts, check its pod and its node.")
}

// stopIdleEquipment applies to equipment that runs in Idle, where the runtime writes no safe values.
func (a advisor) stopIdleEquipment() *v1alpha1.UnitAdvice {
	if a.state() != isa88.Idle {
		return nil
	}
	if a.status.FailedStop.Latched() || a.runsDespiteTrip() || RestoreReason(&a.status) == v1alpha1.ReasonEquipmentRuns {
		return adviceOf(commandStep(v1alpha1.CommandStop, noRemark))
	}
	if !a.blockedBy(v1alpha1.ReasonOutputDiffers) {
		return nil
	}
	// An output that was left on refuses START. newRun advises STOP, which switches it off, then RESET and START.
	if plantconfig.HasSteps(a.Unit, isa88.Resetting) && !a.needsResetSequence() {
		// The reset sequence would move equipment without need. A manual RESET skips it.
		return a.newRun(manualStep(v1alpha1.CommandReset))
	}
	return a.newRun(a.resetStep())
}

// runsDespiteTrip reports whether equipment has run in Idle while an interlock was tripped, and a sensor shows that it still runs.
func (a advisor) runsDespiteTrip() bool {
	hasRun := slices.ContainsFunc(a.status.Interlocks, func(trip v1alpha1.TrippedInterlock) bool { return trip.IdleActivity != "" })
	return hasRun && a.supervisedTag(a.outlook().UnsafeTags) != ""
}

// restoreFeedback applies if a failed device or a tag without a good value hides whether the equipment has stopped. The repair comes before
// CLEAR, because after CLEAR the runtime must see that the equipment stays stopped.
func (a advisor) restoreFeedback() *v1alpha1.UnitAdvice {
	if !a.stopUnfinished() {
		return nil
	}
	if advice := a.adviseOnDevices(); advice != nil {
		// A device that responds may refuse its stop only because its watchdog is not fed. CLEAR makes the runtime feed it again.
		mayNeedWatchdog := a.moduleNamed(advice.Next().Object).connection.responds && !a.status.FailedStop.Latched()
		if mayNeedWatchdog && a.clearAcceptance() == v1alpha1.ClearAllowed {
			advice.Fallback = onlyIf("it needs its watchdog first", commandStep(v1alpha1.CommandClear, noRemark))
		}
		return advice
	}
	if tag := a.supervisedTag(a.outlook().BadQualityTags); tag != "" {
		return a.adviseOnSensor(tag, bypassStep(tag))
	}
	return nil
}

// clearAcceptance returns whether the server would accept CLEAR now, or only with override. It returns "" if there is nothing to clear.
func (a advisor) clearAcceptance() v1alpha1.ClearAcceptance {
	return ptr.Deref(a.status.Stop, v1alpha1.UnitStop{}).Clear
}

// clearStop advises CLEAR for a failed stop that is latched, and for a device that may refuse its stop because its watchdog is not fed.
func (a advisor) clearStop() *v1alpha1.UnitAdvice {
	if a.clearAcceptance() != v1alpha1.ClearAllowed || !a.stopOverdue() {
		return nil
	}
	return adviceOf(a.findCause("it did not stop"), commandStep(v1alpha1.CommandClear, noRemark))
}

// findCause returns the step to find out why a device refuses its stop. If no device does, the step names the symptom and its tags.
func (a advisor) findCause(symptom string) v1alpha1.AdviceStep {
	for _, refusal := range a.Runtime.Reported.Refusals {
		if !a.outOfService(a.moduleNamed(refusal.IOModule)) {
			// Further sentences are advice for engineers, which the condition SafeState has.
			cause, _, _ := strings.Cut(refusal.Message, ". ")
			const warning = "Keep people away if you turn its local/remote switch: it may start."
			return checkStep(refusal.IOModule, fmt.Sprintf("Find out why %s refuses %s. %s", refusal.IOModule, cause, warning))
		}
	}
	if tags := a.tagsToCheck(); len(tags) > 0 {
		return checkStep(tags[0], "Find out why "+symptom+": see "+joinSome(tags)+".")
	}
	return checkStep(wholeUnit, "Find out why "+symptom+".")
}

// tagsToCheck returns the tags that contradict the stop now. Without any, it returns the tag of the last failure, or nil.
func (a advisor) tagsToCheck() []string {
	switch output, failed := a.failedHoldWrite(); {
	case len(a.status.UnsafeTags) > 0:
		return a.status.UnsafeTags
	case a.status.FailedStop.Latched() && a.status.FailedStop.Tag != "":
		return []string{a.status.FailedStop.Tag}
	case failed:
		return []string{output.ControlModule + "/" + output.Name}
	default:
		return nil
	}
}

// makeSafeLocally returns the first step for equipment that has not stopped. It names the unsafe tags, unless a later step does.
func (a advisor) makeSafeLocally(later []v1alpha1.AdviceStep) v1alpha1.AdviceStep {
	step := checkStep(wholeUnit, plantconfig.MakeSafeLocally)
	tags := a.status.UnsafeTags
	if len(tags) > 0 && !slices.ContainsFunc(later, func(s v1alpha1.AdviceStep) bool { return s.Object == tags[0] }) {
		step.Message += " " + notSafeNow(tags)
	}
	return step
}

// repeatStop applies to equipment that responds and does not stop. It advises repeating the stop once, and then a repair.
func (a advisor) repeatStop() *v1alpha1.UnitAdvice {
	if !a.stopOverdue() {
		return nil
	}
	findCause := a.findCause("it does not stop")
	stop := plantconfig.RepeatedStop(a.status.State)
	// If the last stop command came after the Unit entered its current state, the operator has already repeated the stop.
	lastStopAt := storedTime(lastStopCommand(&a.status).RequestedAt)
	if a.status.LastTransitionTime.Before(lastStopAt) {
		return adviseRepair(findCause.Object, findCause.Message+" "+string(stop)+" repeats the stop.", a.stopFallback())
	}
	advice := adviceOf(findCause, commandStep(stop, " to repeat the stop"))
	advice.Fallback = a.stopFallback()
	return advice
}

// stopFallback returns the fallback for equipment that never shows its safe state, or nil.
func (a advisor) stopFallback() *v1alpha1.AdviceStep {
	output, outputFailed := a.failedHoldWrite()
	tag := a.supervisedTag(a.status.UnsafeTags)
	switch {
	case !outputFailed && tag != "":
		// No output has failed, and only a sensor contradicts the stop. That sensor may be broken.
		return bypassStep(tag)
	case a.clearAcceptance() == v1alpha1.ClearNeedsOverride && !lastStopCommand(&a.status).Override:
		// The device may refuse the stop because its watchdog is not fed. Do not advise this if the operator has just tried it.
		if !a.Runtime.Reported.Stop.Paused {
			return overrideStep("you have checked that it is safe", v1alpha1.CommandClear)
		}
		return overrideStep("it needs its watchdog to stop", v1alpha1.CommandClear)
	case outputFailed:
		// The device does not take its safe value. Once it is out of service, the Unit no longer waits for it.
		return outOfServiceStep(output.IOModule)
	default:
		return a.overrideFallback()
	}
}

// failedHoldWrite returns the first supervised output whose safe value has failed.
func (a advisor) failedHoldWrite() (runtimeapi.HoldWrite, bool) {
	for _, write := range a.Runtime.Reported.Outstanding {
		// A write without a reason is still under way, as after each repeated stop.
		if write.Supervised() && write.Reason != "" {
			return write, true
		}
	}
	return runtimeapi.HoldWrite{}, false
}

// awaitSafeState applies while the equipment still has time to stop, or must show after a CLEAR that it stays stopped.
func (a advisor) awaitSafeState() *v1alpha1.UnitAdvice {
	switch {
	case a.status.FailedStop != nil:
		return adviseWait(fmt.Sprintf("Wait until the equipment stays stopped for %s.", plantconfig.LogicOf(&a.Unit.Spec).TimeToStop()))
	case a.blockedBy(v1alpha1.ReasonSafeStateUnknown):
		advice := adviseWait("Wait until the equipment shows its safe state.")
		advice.Fallback = a.overrideFallback()
		return advice
	default:
		return nil
	}
}

// endRefusal applies to stopped equipment whose device must accept its stop command before its watchdog runs again.
func (a advisor) endRefusal() *v1alpha1.UnitAdvice {
	i := slices.IndexFunc(a.Modules, a.refusesStop)
	if i < 0 {
		return nil
	}
	if a.clearAcceptance() != v1alpha1.ClearAllowed {
		return adviseWait("Wait until " + a.Modules[i].Name + " has no pending stop.")
	}
	cause := a.findCause(a.Modules[i].Name + " does not accept its stop")
	fallback := onlyIf("it needs its watchdog first, or cannot stop what has already stopped", commandStep(v1alpha1.CommandClear, noRemark))
	return adviseRepair(a.Modules[i].Name, cause.Message, fallback)
}
