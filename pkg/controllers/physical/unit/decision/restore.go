package decision

import (
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/journal/records"
)

// A restored status describes the past. The reason of the condition Restored shows how far the server has compared it with the plant:
//
//	RuntimeUnchecked ──► EquipmentUnchecked ◄──► EquipmentRuns ──► Restored
//
// Only a restore sets RuntimeUnchecked. The runtime gets no desired state meanwhile, so its first report shows what the backup lacks.

// RestoreReason returns the reason of the condition Restored, or "".
func RestoreReason(status *v1alpha1.UnitStatus) string {
	if c := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionRestored); c != nil {
		return c.Reason
	}
	return ""
}

func checksEquipment(status *v1alpha1.UnitStatus) bool {
	return slices.Contains([]string{v1alpha1.ReasonEquipmentUnchecked, v1alpha1.ReasonEquipmentRuns}, RestoreReason(status))
}

// checkRestore aborts a Unit whose runtime is ahead of the backup, and reports the equipment that was left running in an Idle Unit.
func (b *statusBuilder) checkRestore() {
	const restored = "the store was restored from a snapshot"
	c := meta.FindStatusCondition(b.status.Conditions, v1alpha1.ConditionRestored)
	hasFirstReport := RestoreReason(&b.status) == v1alpha1.ReasonRuntimeUnchecked && b.runtimeReports()
	switch check := b.Runtime.Reported.EquipmentCheck; {
	case hasFirstReport && b.runtimeIsAhead():
		c.Reason = v1alpha1.ReasonRestored
		c.Message = restored + " that lacks a run or a stop of the runtime. The Unit was aborted"
		// The hold of the backup may be a stop from Idle, which executes no steps.
		b.status.Hold = nil
		b.addCause(v1alpha1.UnitHoldCause{Cause: v1alpha1.HoldCauseSystem, Object: v1alpha1.ObjectStore, Message: c.Message})
		b.changeState(isa88.Aborting, c.Message)
	case !hasFirstReport && !checksEquipment(&b.status):
		// There was no restore, or its check has not begun or is over.
	case b.state() != isa88.Idle:
		c.Reason = v1alpha1.ReasonRestored
	case hasFirstReport:
		c.Reason = v1alpha1.ReasonEquipmentUnchecked
	case check == nil || !b.activeRuntimeReports():
		// Wait for readings.
	case check.Activity != "":
		c.Reason = v1alpha1.ReasonEquipmentRuns
		c.Message = restored + ", and then " + notice.Printable(check.Activity, maxReportedText)
	case check.Done:
		c.Reason = v1alpha1.ReasonRestored
		c.Message = restored + ". Check the equipment"
	default:
		c.Reason = v1alpha1.ReasonEquipmentUnchecked
	}
}

// runtimeIsAhead reports whether the runtime has a run, an owed stop or a latch that the stored status lacks.
func (b *statusBuilder) runtimeIsAhead() bool {
	reported := b.Runtime.Reported
	desired := reported.Desired
	if desired == nil || len(desired.Skipped) > 0 {
		// The runtime is new, or has only stopped an Idle Unit whose outputs belong to others.
		return false
	}
	if run := desired.OpenRun(); run != "" {
		// The restore holds a run that the backup has. That hold adopts the runtime's pending stops and its latch.
		return run != records.OpenRun(b.Unit)
	}
	unconfirmed := isa88.Holds(desired.State) && reported.Stop.State != v1alpha1.StopConfirmed
	// The reset sequence can move equipment without a run.
	owesStop := (unconfirmed || desired.State == isa88.Resetting) && !isa88.Holds(b.state())
	pending := slices.ContainsFunc(reported.OutOfService, func(d v1alpha1.DeviceOutOfService) bool {
		return d.PendingStop != "" && !slices.Contains(b.Unit.Status.PendingStops(), d.Name)
	})
	latch := reported.FailedStop != nil && !b.Unit.Status.FailedStop.Latched()
	return owesStop || pending || latch
}
