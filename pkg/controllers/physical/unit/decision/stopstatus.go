package decision

import (
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// status.stop describes the current stop while the equipment must stay stopped (isa88.Holds): whether the runtime has confirmed the stop,
// and whether the command CLEAR is possible.
//
// If equipment does not stop, the runtime no longer feeds the watchdogs of the devices, so that they go to their own safe state. It either
// only pauses them, or latches the failure (see failedstop.go). CLEAR makes the runtime feed the watchdogs again.

// setStop sets status.stop, which shows whether the current stop is confirmed, and whether the server would accept CLEAR.
func (b *statusBuilder) setStop() {
	stop := ptr.Deref(b.status.Stop, v1alpha1.UnitStop{})
	switch {
	case b.activeRuntimeReports() && b.reportsOnStop():
		b.copyReportedStop(&stop)
	case b.beginsNewStop() && stop.State == v1alpha1.StopConfirmed:
		// The confirmation was for the previous stop. The runtime must confirm the new one.
		stop.State = ""
	}
	stop.Clear, stop.Message = b.clearAcceptance(stop.ClearUnconfirmed)
	b.status.Stop = nil
	if isa88.Holds(b.state()) && stop != (v1alpha1.UnitStop{}) {
		b.status.Stop = &stop
	}
}

// copyReportedStop updates stop from a report of the runtime that is about the current stop.
func (b *statusBuilder) copyReportedStop(stop *v1alpha1.UnitStop) {
	reported := b.Runtime.Reported.Stop
	// The empty state means that there is no result yet.
	stop.State = ""
	// Accept only known values, because the runtime may be compromised.
	if reported.State == v1alpha1.StopConfirmed || reported.State == v1alpha1.StopOverdue {
		stop.State = reported.State
	}
	// A CLEAR stays unconfirmed until the equipment has shown its safe state once.
	if reported.Safe {
		stop.ClearUnconfirmed = false
	}
}

// beginsNewStop reports whether this decision has begun a transient state, or has executed a command such as a repeated STOP.
func (b *statusBuilder) beginsNewStop() bool {
	if b.stateChanged && isa88.Transient(b.state()) {
		return true
	}
	stored := &b.Unit.Status
	return lastStopCommand(&b.status).ID != lastStopCommand(stored).ID
}

// clearAcceptance returns whether CLEAR is allowed now, needs override, or is not possible (""). The message explains why it needs
// override. unconfirmed is true if the equipment has not shown its safe state since an earlier CLEAR.
func (b *statusBuilder) clearAcceptance(unconfirmed bool) (_ v1alpha1.ClearAcceptance, message string) {
	reported := b.Runtime.Reported.Stop
	// CLEAR also applies without a latch, if the runtime has paused the watchdogs. Ignore a pause in a report from before the last CLEAR,
	// because that CLEAR is about to end the pause.
	outdated := unconfirmed && !b.reportsOnStop()
	paused := reported.Paused && !outdated
	needsClear := paused || b.status.FailedStop.Latched()
	switch {
	case !b.runtimeReports() || !needsClear:
		return "", ""
	case reported.Contradiction != "":
		return v1alpha1.ClearNeedsOverride, "the equipment has not stopped: " + notice.Printable(reported.Contradiction, maxReportedText)
	case unconfirmed:
		return v1alpha1.ClearNeedsOverride, "the equipment has not shown its safe state since the last CLEAR"
	default:
		return v1alpha1.ClearAllowed, ""
	}
}
