package decision

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// This file copies the progress of a sequence from the runtime's report into status.sequence.

// setSequence copies the progress of the sequence from the reported state. Call it before the state changes.
func (b *statusBuilder) setSequence() {
	if !b.reportsOnSequence() {
		return
	}
	stored := b.status.Sequence
	next := b.reportedProgress()
	if next == nil {
		return
	}
	sameSequence := stored != nil && stored.Name == next.Name
	// Steps count from 1. Step 0 means that a new runtime does not know how far its predecessor got.
	if sameSequence && next.Step == 0 {
		if stored.Phase != v1alpha1.SequenceRunning {
			return // Keep the stored result.
		}
		next.Step = stored.Step
	}
	b.status.Sequence = next

	failedBefore := sameSequence && stored.Phase == v1alpha1.SequenceFailed
	if next.Phase != v1alpha1.SequenceFailed || failedBefore {
		return
	}
	// Only a sequence that brings the Unit to rest needs this Event. The failure of another sequence holds the Unit, which has its own
	// Event.
	if next.Name.EndsWithSafeValues() {
		b.event(corev1.EventTypeWarning, v1alpha1.ReasonSequenceFailed, "%s. The rest of the stop follows at once", next.Describe())
	}
}

// reportsOnSequence reports whether the report of the active runtime is about the sequence of the current state.
func (b *statusBuilder) reportsOnSequence() bool {
	reported := &b.Runtime.Reported
	if !b.activeRuntimeReports() || reported.Desired == nil {
		return false
	}
	if reported.Desired.State == b.state() {
		return true
	}
	// Also accept the complete sequence with an older desired state, because the runtime begins that sequence by itself.
	completes := reported.Sequence != nil && reported.Sequence.Name == v1alpha1.SequenceComplete
	return completes && b.state() == isa88.Completing
}

// reportedProgress returns the progress that follows from the runtime's report, or nil if the report shows none.
func (b *statusBuilder) reportedProgress() *v1alpha1.SequenceStatus {
	if reported := storableSequence(b.Runtime.Reported.Sequence); reported != nil {
		return reported
	}
	stored := b.status.Sequence
	wasRunning := stored != nil && stored.Phase == v1alpha1.SequenceRunning
	if wasRunning && b.Runtime.Reported.Applied {
		// The runtime has done all its work, but does not know the sequence. So it has replaced the runtime that executed the sequence.
		return &v1alpha1.SequenceStatus{
			Name: stored.Name, Phase: v1alpha1.SequenceFailed, Steps: stored.Steps, Message: "the runtime ended",
		}
	}
	return nil
}

// storableSequence returns a copy of the reported progress, or nil if a status cannot store it. The runtime may be compromised.
func storableSequence(reported *v1alpha1.SequenceStatus) *v1alpha1.SequenceStatus {
	if reported == nil {
		return nil
	}
	phases := []v1alpha1.SequencePhase{v1alpha1.SequenceRunning, v1alpha1.SequenceDone, v1alpha1.SequenceFailed}
	if !slices.Contains(v1alpha1.SequenceNames(), reported.Name) || !slices.Contains(phases, reported.Phase) {
		return nil
	}
	sequence := *reported
	sequence.Message = notice.Printable(sequence.Message, maxReportedText)
	if sequence.ChangedAt != nil {
		sequence.ChangedAt = reportedTime(sequence.ChangedAt.Time)
	}
	return &sequence
}
