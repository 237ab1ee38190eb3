package decision

import (
	"cmp"
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// A runtime regularly reports its state to the server. A report can be old, or about a deleted Unit with the same name. This file checks
// what the server may conclude from the last report.

// reportsOn reports whether the runtime's reported state is about this Unit, not a deleted one with the same name.
func (r Runtime) reportsOn(unit *v1alpha1.Unit) bool {
	return r.Reported.Runtime.UID != "" && r.Reported.Runtime.UID == string(unit.UID)
}

// runtimeReports reports whether the runtime is in contact, and its reported state is about this Unit.
func (f Facts) runtimeReports() bool { return f.Runtime.InContact && f.Runtime.reportsOn(f.Unit) }

// activeRuntimeReports is like runtimeReports, but the runtime must also know that it is the active one.
func (f Facts) activeRuntimeReports() bool {
	return f.runtimeReports() && f.Runtime.Reported.IsActiveRuntime
}

// localDecision returns the runtime's own decision to hold the Unit or to complete its run, or nil.
//
// The result is a cleaned copy, because the runtime is not trusted: users who may edit the namespace can replace its pod. An invalid cause
// or a huge text would make the store refuse the status, and then no hold of the Unit could be stored. A runtime also must not claim that
// an operator has sent HOLD.
func (r Runtime) localDecision(unit *v1alpha1.Unit) *runtimeapi.LocalDecision {
	if !r.reportsOn(unit) || r.Reported.LocalDecision == nil {
		return nil
	}
	localDecision := *r.Reported.LocalDecision
	localDecision.Causes = storableCauses(localDecision.Causes)
	localDecision.Completion = notice.Printable(localDecision.Completion, maxReportedText)
	if localDecision.Holds() && len(localDecision.Causes) == 0 {
		// Use a general cause if no reported one is known, as with a newer runtime. Without a cause, the status would stay Running.
		localDecision.Causes = []runtimeapi.HoldCause{{
			Cause: v1alpha1.HoldCauseSystem, Object: v1alpha1.ObjectRuntime, Message: "the runtime has held the Unit for an unknown cause",
		}}
	}
	return &localDecision
}

// storableCauses returns cleaned copies of the first reported causes. It drops the kinds that a runtime may not report.
func storableCauses(reported []runtimeapi.HoldCause) []runtimeapi.HoldCause {
	var causes []runtimeapi.HoldCause
	for _, cause := range reported[:min(len(reported), v1alpha1.MaxHoldCauses)] {
		if slices.Contains(AllCauseKinds(), cause.Cause) && cause.Cause != v1alpha1.HoldCauseOperator {
			cause.Object = notice.Printable(cause.Object, maxReportedName)
			cause.BadQualityTag = notice.Printable(cause.BadQualityTag, maxReportedName)
			cause.Message = notice.Printable(cause.Message, maxReportedText)
			causes = append(causes, cause)
		}
	}
	return causes
}

// applied reports whether the runtime has done all work of the state that is stored now.
func (r Runtime) applied(unit *v1alpha1.Unit) bool {
	desired := r.Reported.Desired
	if !r.Reported.Applied || desired == nil {
		return false
	}
	sameState := desired.UID == string(unit.UID) && desired.State == StateOf(unit)
	expectedRevision := cmp.Or(r.Revision, runtimeapi.RevisionOf(unit))
	return sameState && desired.Revision == expectedRevision
}
