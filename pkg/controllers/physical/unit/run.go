package unit

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/journal/records"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// This file keeps status.run. A run lasts from START until Complete, Stopped or Aborted. In a manual run, the operator moves the equipment
// by hand for a limited time. Such a run tolerates some tripped interlocks, so that the operator can clear them.
//
// For example, an overfilled tank has held the Unit. The operator sends a manual RESTART (a command with ManualFor). The runtime reads all
// conditions, and its answer, the "permissive", lists the interlock as tolerated. The operator opens the drain. Once the interlock has
// cleared, it is no longer tolerated, and holds the Unit if it trips again. When the time is over, the Unit is held, and an automatic
// RESTART can continue the run, unless the run is marked ManualOnly.

// beginsRun reports whether a command begins or continues a run.
func beginsRun(c v1alpha1.UnitCommandName) bool {
	return c == v1alpha1.CommandStart || c == v1alpha1.CommandRestart
}

// nextRun returns the run after a START or RESTART. Call it before the state changes.
func (d *draft) nextRun(c *v1alpha1.UnitCommandRecord) *v1alpha1.UnitRun {
	run := d.status.Run.DeepCopy()
	// RESTART continues the run, unless there is no unfinished run, as after a hold in Resetting.
	if c.Command == v1alpha1.CommandStart || records.OpenRun(d.unit) == "" {
		run = &v1alpha1.UnitRun{ID: d.newRunID(), BatchID: c.BatchID, StartedAt: d.now}
	}
	run.Parameters = plantconfig.RunParameters(d.unit, c)
	if permissive := d.permissive(); permissive != nil && permissive.Count != nil {
		d.storeCount(run, runtimeapi.Count{RunCount: *permissive.Count})
	}
	run.Manual = nil
	if c.ManualFor != nil {
		// Round up to a whole second. The store would round down, and so shorten the operator's time.
		until := d.now.Add(c.ManualFor.Duration + time.Second - 1).Truncate(time.Second)
		run.Manual = &v1alpha1.ManualRun{CommandID: c.ID, Until: metav1.NewTime(until), Tolerated: d.toleratedBy(c)}
		if c.Command == v1alpha1.CommandStart || d.heldInReset() {
			// This run has never executed the start sequence, so an automatic RESTART would have nothing to continue.
			run.ManualOnly = true
		}
	}
	return run
}

// newRunID returns an id such as 20261227-201200-7f3a9c01b2e4. The hash of the resourceVersion distinguishes runs that begin in the same
// second, because each stored version of a Unit begins at most one run. The suffix identifies the Unit.
func (d *draft) newRunID() string {
	sum := sha256.Sum256([]byte(string(d.unit.UID) + d.unit.ResourceVersion))
	return fmt.Sprintf("%s-%x%s", d.now.UTC().Format("20060102-150405"), sum[:3], records.RunSuffix(d.unit.UID))
}

// finishRun sets the condition RunFinished, with the final state as its reason. It does so only once for a run, so that a later STOP or
// ABORT does not change the recorded result.
func (d *draft) finishRun() {
	if records.OpenRun(d.unit) != "" {
		d.setCondition(v1alpha1.ConditionRunFinished, metav1.ConditionTrue, string(d.status.State), "run "+d.status.Run.ID+" has ended")
	}
}

// keepManualAfterCompleting allows only a manual RESTART after a hold in Completing. The restart sequence would continue a finished batch,
// for example by filling a tank again.
func (d *draft) keepManualAfterCompleting() {
	held := isa88.HoldOf(d.state()) == isa88.Held && d.status.Hold != nil
	if !held || d.status.Run == nil {
		return
	}
	// Also check the runtime's own decision (its latch), because it begins to complete a run before the server has stored Completing.
	latch := ptr.Deref(d.runtime.latch(d.unit), runtimeapi.Latch{})
	completedByRuntime := latch.InCompleting || latch.Completion != ""
	if completedByRuntime || d.status.Hold.PreviousState == v1alpha1.UnitCompleting {
		d.status.Run.ManualOnly = true
	}
}

func (d *draft) heldInReset() bool {
	return d.status.Hold != nil && d.status.Hold.PreviousState == v1alpha1.UnitResetting
}

// runBlockers returns why an automatic RESTART cannot continue the run.
func (d *draft) runBlockers() []v1alpha1.UnitBlocker {
	var message string
	switch {
	case d.heldInReset():
		message = "the Unit was held while Resetting, so it has no run to continue"
	case d.status.Run != nil && d.status.Run.ManualOnly:
		message = "the run began manual or was held while Completing, so it stays manual"
	default:
		return d.unwrittenBlockers()
	}
	return []v1alpha1.UnitBlocker{{Reason: v1alpha1.ReasonNoRunToContinue, Message: message}}
}

// toleratedBy returns the conditions that the manual run of a command will tolerate. The runtime proposes them in its permissive. It may be
// compromised, so only completeWhen and the interlocks that the spec lets an operator clear (with "allows") are accepted.
func (d *draft) toleratedBy(c *v1alpha1.UnitCommandRecord) []string {
	permissive := d.permissive()
	if c.ManualFor == nil || permissive == nil {
		return nil
	}
	var names []string
	for _, interlock := range d.unit.Spec.Interlocks {
		if len(interlock.Allows) > 0 && slices.Contains(permissive.Tolerated, interlock.Name) {
			names = append(names, interlock.Name)
		}
	}
	if d.unit.Spec.CompleteWhen != nil && slices.Contains(permissive.Tolerated, v1alpha1.ObjectCompleteWhen) {
		names = append(names, v1alpha1.ObjectCompleteWhen)
	}
	return names
}

// manual returns the manual run while the Unit is Running in one, and otherwise nil.
func (d *draft) manual() *v1alpha1.ManualRun { return plantconfig.ManualRun(&d.status) }

// withoutExcused removes the trips that do not hold a manual run: those of tolerated interlocks, and of interlocks that manual runs ignore.
// It need not check whether a tolerated interlock has lost its sensor, because the runtime holds the Unit by itself then.
func (d *draft) withoutExcused(trips []v1alpha1.TrippedInterlock, tolerated []string) []v1alpha1.TrippedInterlock {
	return slices.DeleteFunc(trips, func(trip v1alpha1.TrippedInterlock) bool {
		return slices.Contains(tolerated, trip.Name) || d.interlock(trip.Name).Manual == v1alpha1.ManualIgnore
	})
}

// dropTolerated ends the toleration of the conditions that have cleared, which are those that the runtime no longer lists. It trusts that
// list only while the runtime executes this very manual run. Before the runtime has received the run, or after it has held the Unit by
// itself (Latch), a missing name proves nothing.
func (d *draft) dropTolerated() {
	manual := d.manual()
	reported := &d.runtime.reported
	if manual == nil || !d.activeRuntimeReports() {
		return
	}
	if reported.Desired == nil || reported.Latch != nil {
		return
	}
	if executed := reported.Desired.Manual(); executed != nil && executed.CommandID == manual.CommandID {
		manual.Tolerated = slices.DeleteFunc(manual.Tolerated, func(name string) bool { return !slices.Contains(reported.Tolerated, name) })
	}
}

// manualCauses returns a cause of a hold when a manual run must end. The runtime watches the time limit too, but the server does not rely
// on that, because the runtime's clock may be slow.
func (d *draft) manualCauses() []v1alpha1.UnitHoldCause {
	manual := d.manual()
	if manual == nil {
		return nil
	}
	if latch := d.runtime.latch(d.unit); latch != nil && !latch.Holds() {
		// The runtime has found completeWhen true. That holds a manual run instead of completing it.
		return []v1alpha1.UnitHoldCause{{Cause: v1alpha1.HoldCauseManual, Object: v1alpha1.ObjectCompleteWhen, Message: latch.Completion}}
	}
	// Convert the deadline into a duration since the Unit became Running. elapsed also measures that duration with a monotonic clock, so
	// setting the wall clock back cannot extend the run.
	began := cmp.Or(d.status.LastTransitionTime, &d.status.Run.StartedAt)
	if !d.elapsed(manual.Until.Sub(began.Time), d.inState, began) {
		return nil
	}
	return []v1alpha1.UnitHoldCause{{
		Cause: v1alpha1.HoldCauseManual, Object: v1alpha1.ObjectUntil, Message: "the time of the manual run is over",
	}}
}

// setManualRun sets or removes the condition ManualRun.
func (d *draft) setManualRun() {
	manual := d.manual()
	if manual == nil {
		meta.RemoveStatusCondition(&d.status.Conditions, v1alpha1.ConditionManualRun)
		return
	}
	message := "the operator moves the equipment by hand until " + manual.Until.UTC().Format(time.RFC3339)
	if len(manual.Tolerated) > 0 {
		message += "; tolerated until they clear: " + strings.Join(manual.Tolerated, ", ")
	}
	if _, changed := d.setCondition(v1alpha1.ConditionManualRun, metav1.ConditionTrue, v1alpha1.ReasonManual, message); changed {
		d.event(corev1.EventTypeNormal, v1alpha1.ReasonManual, "%s", message)
	}
	if remaining := manual.Until.Sub(d.now.Time); remaining > 0 {
		d.recheckIn(remaining)
	}
}
