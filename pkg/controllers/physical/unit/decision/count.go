package decision

import (
	"fmt"
	"slices"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// spec.completeWhen can end a run after a counter, such as a flow meter, has risen by an amount, or after a time that adds up. The runtime
// counts. The server stores the count in status.run, so that it outlives the runtime.

// setCount stores what the active runtime has counted in the run.
func (b *statusBuilder) setCount() {
	reported := &b.Runtime.Reported
	sameRun := b.status.Run != nil && b.status.Run.ID == reported.Count.RunID
	if b.activeRuntimeReports() && sameRun {
		b.storeCount(b.status.Run, reported.Count)
	}
}

// storeCount copies a reported count into a run, if the count is newer. It validates the count, because the runtime may be compromised.
func (b *statusBuilder) storeCount(run *v1alpha1.UnitRun, count runtimeapi.Count) {
	phases := []v1alpha1.CountPhase{v1alpha1.CountCounting, v1alpha1.CountPaused, v1alpha1.CountFinal}
	when := b.Unit.Spec.CompleteWhen
	declared := when != nil && when.Tag == count.Tag
	// After an edit of completeWhen, the count keeps the previous tag until RESTART.
	stored := run.Count != nil && run.Count.Tag == count.Tag
	knownTag := declared || stored
	// The sum is not finite if either number is NaN or infinite, which JSON cannot encode.
	storable := slices.Contains(phases, count.Phase) && driver.Finite(count.Base+count.Amount)
	if !knownTag || !storable {
		return
	}
	if count.NewerThan(ptr.Deref(run.Count, v1alpha1.RunCount{})) {
		run.Count = &count.RunCount
	}
}

// describeTime returns how much of its time a run with "afterHold: Continue" has had, such as "the run has lasted 33s of 40s". It returns
// "" for other runs. count may be nil.
func describeTime(unit *v1alpha1.Unit, count *v1alpha1.RunCount) string {
	when := unit.Spec.CompleteWhen
	if when == nil || when.AfterHold != v1alpha1.AfterHoldContinue || count == nil || !count.Timed {
		return ""
	}
	lasted := runtimeapi.FormatAmount(count)
	if count.Uncertain {
		lasted = "about " + lasted
	}
	return fmt.Sprintf("the run has lasted %s of %s", lasted, when.Delay())
}

// countCauses returns a further cause for an existing hold if the count is paused and uncertain, for example after a drop. The operator
// must then measure the batch. Without this cause, the command "restart --held-by-devices" would restart the Unit unchecked.
func (b *statusBuilder) countCauses() []v1alpha1.UnitHoldCause {
	if b.canBeHeldByFault() {
		// The Unit is not held yet. A cause would begin a hold now, and an uncertain count must only add to an existing one.
		return nil
	}
	count := ptr.Deref(b.status.Run, v1alpha1.UnitRun{}).Count
	if count == nil {
		return nil
	}
	if count.Phase != v1alpha1.CountPaused || !count.Uncertain {
		return nil
	}
	amount := runtimeapi.FormatAmount(count)
	message := fmt.Sprintf("completeWhen: %s has fallen, jumped or been replaced after it had counted %s", count.Tag, amount)
	if count.Timed {
		message = fmt.Sprintf("completeWhen: the time of %s may be wrong, because %s was not observed", amount, count.Tag)
	}
	return []v1alpha1.UnitHoldCause{{Cause: v1alpha1.HoldCauseInterlock, Object: v1alpha1.ObjectCompleteWhen, Message: message}}
}
