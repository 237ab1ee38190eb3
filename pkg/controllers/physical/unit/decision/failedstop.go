package decision

import (
	"cmp"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// If equipment does not stop, the runtime latches that failure: it no longer feeds the watchdogs of the devices, until an operator sends
// CLEAR. The server stores the latch, so that it outlives the runtime, and ends it in two steps:
//
//	none ── report ──► latched ── CLEAR ──► cleared ── the runtime proves the stop, or an override ──► none
//	                      ▲                    │
//	                      └── report of another latch
//
// status.failedStop has these stages. It is nil for "none", and has ClearedAt for "cleared". A device whose watchdog is not fed goes to its
// own safe state. CLEAR takes that protection away, so the runtime must then prove the stop: the equipment must stay stopped for
// spec.safeWithin with the watchdogs running.

// reportedFailedStop returns the latch that the runtime has now, in a form that a status can store, or nil. The runtime may be compromised.
func (b *statusBuilder) reportedFailedStop() *v1alpha1.FailedStop {
	reported := b.Runtime.Reported.FailedStop
	if reported == nil || !b.runtimeReports() {
		return nil
	}
	return &v1alpha1.FailedStop{
		ID: cmp.Or(notice.Printable(reported.ID, maxReportedName), "unknown"), DetectedAt: b.Now,
		Tag: notice.Printable(reported.Tag, maxReportedText), Message: notice.Printable(reported.Message, 2*maxReportedText),
	}
}

// setFailedStop makes the transitions in the diagram above that follow from a report of the runtime. executeClear makes the transition for
// CLEAR.
func (b *statusBuilder) setFailedStop() {
	stored := b.status.FailedStop
	reported := b.reportedFailedStop()
	switch {
	case stored.Latched():
		// Only CLEAR changes a latched stop.
	case reported != nil:
		// Ignore a report with the id of the cleared stop, because the runtime has sent it before it got the CLEAR.
		if stored == nil || reported.ID != stored.ID {
			b.status.FailedStop = reported
		}
	case stored != nil && b.runtimeProves(stored):
		b.status.FailedStop = nil
		b.event(corev1.EventTypeNormal, v1alpha1.ReasonStopProven, "the equipment has stayed stopped since CLEAR")
	}
}

// runtimeProves reports whether the runtime has seen the equipment stay stopped since the CLEAR of a failed stop.
func (b *statusBuilder) runtimeProves(stop *v1alpha1.FailedStop) bool {
	return b.runtimeReports() && b.Runtime.Reported.ProvenStop == stop.ID
}

// executeClear executes or refuses CLEAR.
func (b *statusBuilder) executeClear(c *v1alpha1.UnitCommandRecord) {
	// Bring status.stop up to date first, because its field Clear decides about the command.
	b.setStop()
	stop := b.status.Stop
	switch {
	case !b.runtimeReports():
		// Refuse, because the CLEAR would otherwise restart the watchdogs at an unknown later time, when a runtime returns.
		b.refuseCommand(c, "the runtime does not respond")
		return
	case stop == nil || stop.Clear == "":
		b.refuseCommand(c, "the Unit has no failed stop, and nothing else to clear")
		return
	case stop.Clear == v1alpha1.ClearNeedsOverride:
		blocker := v1alpha1.UnitBlocker{Reason: v1alpha1.ReasonNotSafe, Overridable: true, Message: stop.Message}
		c.Blockers, c.BlockerCount = storableBlockers([]v1alpha1.UnitBlocker{blocker})
		if !c.Override {
			b.refuseCommand(c, "%s, so CLEAR needs override", stop.Message)
			return
		}
	}
	stop.ClearUnconfirmed = true
	if failed := b.status.FailedStop; failed.Latched() {
		failed.ClearedAt = new(b.Now)
		// Clear the latch under the id that the runtime uses: a new runtime may have latched by itself before it got the stored latch.
		if reported := b.reportedFailedStop(); reported != nil {
			failed.ID = reported.ID
		}
	}
	c.Warnings = []v1alpha1.CommandWarning{{Reason: v1alpha1.ReasonEquipmentMayMove, Message: "equipment that ignores its stop may move"}}
	b.finishCommand(v1alpha1.CommandDone, "the stop is sent again, and the Unit stays %s", b.state())
	b.event(corev1.EventTypeWarning, v1alpha1.ReasonEquipmentMayMove, "%s", describeCommand(string(c.Command), c))
}

// awaitsClear reports whether the status shows a failed stop as cleared, while the runtime still reports a latch. The runtime learns of the
// CLEAR from the cleared entry, so no command may remove that entry yet.
func (b *statusBuilder) awaitsClear() bool {
	cleared := b.status.FailedStop != nil && !b.status.FailedStop.Latched()
	return cleared && b.reportedFailedStop() != nil
}

// failedStopBlockers returns the blocker of a stop that has failed, or that is not proven after its CLEAR.
func (b *statusBuilder) failedStopBlockers() []v1alpha1.UnitBlocker {
	stop := b.status.FailedStop
	switch {
	case stop == nil:
		return nil
	case stop.Latched():
		// This blocker is not overridable, because the command would feed the watchdog of a motor that ignores its stop.
		tags := append(b.reportedTags(b.Runtime.Reported.UnsafeTags), stop.Tag)
		return []v1alpha1.UnitBlocker{{Reason: v1alpha1.ReasonStopFailed, Object: tags[0], Message: b.describeLatch()}}
	default:
		return []v1alpha1.UnitBlocker{{
			Reason: v1alpha1.ReasonStopUnproven, Object: stop.Tag, Overridable: true,
			Message: fmt.Sprintf("after CLEAR, the equipment must stay stopped for %s", plantconfig.LogicOf(&b.Unit.Spec).TimeToStop()),
		}}
	}
}

// failedStopCauses returns a cause that holds the Unit again if a failed stop is latched outside a hold. That happens if the report of the
// failure arrives only after a command has ended the hold.
func (b *statusBuilder) failedStopCauses() []v1alpha1.UnitHoldCause {
	stop := b.status.FailedStop
	if !stop.Latched() || isa88.Holds(b.state()) {
		return nil
	}
	return systemCause(v1alpha1.ObjectOutputs, storedTime(&stop.DetectedAt), describeFailedStop(stop))
}

// describeLatch describes a latched stop. The reading that has latched it is history, so the tags that are not safe now come first.
func (b *statusBuilder) describeLatch() string {
	present := ""
	if tags := b.reportedTags(b.Runtime.Reported.UnsafeTags); len(tags) > 0 {
		present = notSafeNow(tags) + " "
	}
	if tags := b.reportedTags(b.Runtime.Reported.UnknownTags); len(tags) > 0 {
		present += "Unknown: " + joinSome(tags) + ". "
	}
	stop := b.status.FailedStop
	if present == "" {
		return describeFailedStop(stop)
	}
	return "the stop has failed. " + present + "Earlier, " + cmp.Or(stop.Message, stop.Tag)
}

func notSafeNow(tags []string) string { return "Not safe now: " + joinSome(tags) + "." }

func describeFailedStop(stop *v1alpha1.FailedStop) string {
	return "the stop has failed: " + cmp.Or(stop.Message, stop.Tag)
}
