package frontend

import (
	"fmt"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// SafeState returns the condition SafeState, or nil. A Unit has this condition only while its equipment should be in the safe state, for
// example after HOLD or STOP. It is True if that state is confirmed, False if the equipment is not safe, and otherwise Unknown.
func SafeState(unit *physical.Unit) *metav1.Condition {
	return meta.FindStatusCondition(unit.Status.Conditions, physical.ConditionSafeState)
}

// Unsafe returns the condition SafeState if a user must act: it is False, or no runtime can confirm it.
func Unsafe(unit *physical.Unit) *metav1.Condition {
	safe := SafeState(unit)
	if safe == nil || safe.Status == metav1.ConditionTrue {
		return nil
	}
	// Two cases need no action. With Pending, the equipment still has time to stop. And if the runtime does not supervise some of the
	// equipment, the condition is expected to stay Unknown.
	if safe.Reason == physical.ReasonPending || plantconfig.NotSupervised(safe) {
		return nil
	}
	return safe
}

// SafeStateLabel returns the condition SafeState in a few words, or "" without that condition. The label is "safe" only for a Unit with
// spec.safeWhen, which lists the sensors that prove a stop. Without such sensors, it is only known that the outputs have their safe
// values: the values that the runtime writes to stop the equipment.
func SafeStateLabel(unit *physical.Unit) string {
	switch safe := SafeState(unit); {
	case safe == nil:
		return ""
	case safe.Status == metav1.ConditionFalse:
		return "NOT SAFE"
	case safe.Reason == physical.ReasonBypassed:
		return "not confirmed"
	case plantconfig.NotSupervised(safe):
		return "not supervised"
	case safe.Status != metav1.ConditionTrue:
		return "not confirmed"
	case safe.Reason == physical.ReasonNothingToStop:
		return "nothing to stop"
	case len(unit.Spec.SafeWhen) == 0:
		return "outputs have their safe values"
	default:
		return "safe"
	}
}

// ClearWarning is what a user must know before CLEAR.
const ClearWarning = "Equipment may move after CLEAR. Repair the cause first, and keep people away."

// DescribeFailedStop explains a stop that has not brought the equipment to its safe state, or returns "". After such a stop, the runtime
// no longer serves the watchdogs of the devices, so that the devices switch off by themselves. The command CLEAR lets the watchdogs run
// again.
func DescribeFailedStop(unit *physical.Unit) string {
	overrideHint := ""
	if plantconfig.StopOf(unit).Clear == physical.ClearNeedsOverride {
		overrideHint = " CLEAR needs override until the equipment shows its safe state."
	}
	switch failed := unit.Status.FailedStop; {
	case failed.Latched():
		// The condition also says whether watchdogs are stopped.
		if safe := SafeState(unit); safe != nil && safe.Reason == physical.ReasonStopFailed {
			return prose.Capitalize(safe.Message) + "." + overrideHint
		}
		return failed.Message + overrideHint
	case plantconfig.Clearable(unit):
		// Nothing is latched, so the runtime reports a paused watchdog. The pause also ends without CLEAR.
		return "Watchdogs pause until the equipment is safe." + overrideHint
	case failed == nil:
		return ""
	default:
		return fmt.Sprintf("CLEAR was sent. RESET and RESTART wait until the equipment has stood still for %s.",
			plantconfig.LogicOf(&unit.Spec).TimeToStop())
	}
}
