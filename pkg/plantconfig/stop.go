package plantconfig

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// A Unit stops its equipment with safe values and with the sequences hold, stop and abort. The sensors in spec.safeWhen confirm the stop,
// and the condition SafeState has the result. A failed stop stays latched in the status until it is cleared. The functions in this file
// interpret that status.

// NotSafe reports whether the stop of a Unit has failed, or its condition SafeState is False. Edits of such a Unit need an unlock, as if
// it were running. Two reasons do not count, because they show nothing about the Unit's equipment: an outdated hold plan, and safe values
// that were skipped because the outputs belong to another Unit.
func NotSafe(unit *v1alpha1.Unit) bool {
	safe := meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionSafeState)
	notAboutEquipment := []string{v1alpha1.ReasonHoldPlanOutdated, v1alpha1.ReasonSafeValuesSkipped}
	isFalse := safe != nil && safe.Status == metav1.ConditionFalse
	missed := isFalse && !slices.Contains(notAboutEquipment, safe.Reason)
	return missed || unit.Status.FailedStop.Latched()
}

// StopOf returns status.stop, or an empty one. The Unit may be nil.
func StopOf(unit *v1alpha1.Unit) v1alpha1.UnitStop {
	if unit == nil || unit.Status.Stop == nil {
		return v1alpha1.UnitStop{}
	}
	return *unit.Status.Stop
}

// Clearable reports whether a failed stop is latched, or CLEAR would end a pause of the watchdogs.
func Clearable(unit *v1alpha1.Unit) bool {
	return unit.Status.FailedStop.Latched() || StopOf(unit).Clear != ""
}

// AwaitsSafeWhen reports whether a Unit has safeWhen and is not known to be safe. Devices that are not supervised do not count.
func AwaitsSafeWhen(unit *v1alpha1.Unit) bool {
	safe := meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionSafeState)
	if len(unit.Spec.SafeWhen) == 0 || safe == nil {
		return false
	}
	return safe.Status != metav1.ConditionTrue && !NotSupervised(safe)
}

// NotSupervised reports whether the condition SafeState stays Unknown because the runtime does not supervise some of the equipment.
func NotSupervised(safe *metav1.Condition) bool {
	return safe.Reason == v1alpha1.ReasonNotSupervised || safe.Reason == v1alpha1.ReasonBypassed
}

// BypassedSensors returns the tags of safeWhen that are bypassed at a time.
func BypassedSensors(unit *v1alpha1.Unit, now time.Time) []string {
	return slices.DeleteFunc(unit.SafeWhenTags(), func(tag string) bool { return unit.BypassAt(tag, now) == nil })
}

// SendsNoStop reports whether a Unit is Idle, and has no stop left to deliver to a device. In all other cases its runtime uses the hold
// plan.
func SendsNoStop(unit *v1alpha1.Unit) bool {
	return unit.Status.State == v1alpha1.UnitIdle && len(unit.Status.PendingStops()) == 0
}
