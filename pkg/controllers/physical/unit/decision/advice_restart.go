package decision

import (
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// This rule of status.advice handles a RESTART that has led straight to the next hold. Two causes count: an interlock that may trip again,
// and an output that has lost its value. They show only while the equipment runs, so no blocker warns of them before the next RESTART.

// restartFailsWithin is the time after a RESTART in which a new hold means that the RESTART has failed. If an interlock causes the hold,
// the delay of that interlock is added.
const restartFailsWithin = 10 * time.Second

// reviewFailedRestart returns the advice after a failed RESTART, or nil in every other situation.
func (a advisor) reviewFailedRestart() *v1alpha1.UnitAdvice {
	if a.state() != isa88.Held {
		return nil
	}
	if a.nonDeviceCause().Cause == v1alpha1.HoldCauseOutput && a.heldAfterRestart(restartFailsWithin) {
		// An output that loses its value suggests that its device has a fault.
		return a.tryAgain(true /* deviceMayNeedReset */)
	}
	if interlock := a.interlockThatMayRecur(); interlock != nil && a.heldAfterRestart(restartFailsWithin+interlock.Delay()) {
		// An interlock whose condition is still met in Held suggests a fault of a device too.
		deviceMayNeedReset := a.isTrue(interlock.Name)
		advice := a.tryAgain(deviceMayNeedReset)
		advice.Fallback = bypassStep(interlock.Name)
		return advice
	}
	return nil
}

// tryAgain advises another RESTART. If the reset sequence may clear the fault of a device, it advises a new run, which includes RESET.
func (a advisor) tryAgain(deviceMayNeedReset bool) *v1alpha1.UnitAdvice {
	checks := []v1alpha1.AdviceStep{checkStep(wholeUnit, "The last RESTART has failed."), a.checkOfCause()}
	if deviceMayNeedReset && plantconfig.HasSteps(a.Unit, isa88.Resetting) {
		return a.newRun(a.resetStep(), checks...)
	}
	return adviceOf(append(checks, commandStep(v1alpha1.CommandRestart, ", but not before the cause has gone"))...)
}

// heldAfterRestart reports whether the hold began during an automatic RESTART, or within the given time after the command.
func (a advisor) heldAfterRestart(within time.Duration) bool {
	last, _ := a.lastStartsOrResets()
	if last.Command != v1alpha1.CommandRestart || last.Manual {
		return false
	}
	timeUntilHold := time.Duration(seconds(a.status.Hold.StartedAt)-seconds(last.RequestedAt)) * time.Second
	return timeUntilHold <= within || a.heldIn(v1alpha1.UnitRestarting)
}

// interlockThatMayRecur returns the first cause of the hold if it is an interlock that may trip again, or nil.
// For example, the readings of a stopped pump do not show whether it would still run dry.
func (a advisor) interlockThatMayRecur() *v1alpha1.Interlock {
	cause := a.nonDeviceCause()
	if cause.Cause != v1alpha1.HoldCauseInterlock || !a.inEffect(cause.Object) {
		return nil
	}
	interlock := a.interlock(cause.Object)
	// A tag with a safe value is an output. The hold has changed it, so a condition such as "no flow and pump on" is false for now.
	dependsOnOutput := slices.ContainsFunc(interlock.And, func(c v1alpha1.TagComparison) bool { return a.TagOf(c.Tag).SafeValue != nil })
	if dependsOnOutput || a.isTrue(interlock.Name) {
		return interlock
	}
	return nil
}

// seconds returns the Unix time, or 0 for nil.
func seconds(t *metav1.Time) int64 {
	if t == nil {
		return 0
	}
	return t.Unix()
}
