package decision

import (
	"cmp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// A manual run tolerates some tripped interlocks, so that the operator can clear them.
//
// For example, an overfilled tank has held the Unit. The operator sends a manual RESTART (a command with ManualFor). The runtime reads all
// conditions, and its permissive lists the interlock as tolerated. The operator opens the drain. Once the interlock has cleared, it is no
// longer tolerated, and holds the Unit if it trips again. When the time is over, the Unit is held, and an automatic RESTART can continue
// the run, unless the run is marked ManualOnly.

// toleratedBy returns the conditions that the manual run of a command will tolerate. The runtime proposes them in its permissive. It may be
// compromised, so only completeWhen and the interlocks that the spec lets an operator clear (with "allows") are accepted.
func (b *statusBuilder) toleratedBy(c *v1alpha1.UnitCommandRecord) []string {
	permissive := b.permissive()
	if c.ManualFor == nil || permissive == nil {
		return nil
	}
	var names []string
	for _, interlock := range b.Unit.Spec.Interlocks {
		if len(interlock.Allows) > 0 && slices.Contains(permissive.Tolerated, interlock.Name) {
			names = append(names, interlock.Name)
		}
	}
	if b.Unit.Spec.CompleteWhen != nil && slices.Contains(permissive.Tolerated, v1alpha1.ObjectCompleteWhen) {
		names = append(names, v1alpha1.ObjectCompleteWhen)
	}
	return names
}

// manual returns the manual run while the Unit is Running in one, and otherwise nil.
func (b *statusBuilder) manual() *v1alpha1.ManualRun { return plantconfig.ManualRun(&b.status) }

// withoutExcused removes the trips that do not hold a manual run: those of tolerated interlocks, and of interlocks that manual runs ignore.
// It need not check whether a tolerated interlock has lost its sensor, because the runtime holds the Unit by itself then.
func (b *statusBuilder) withoutExcused(trips []v1alpha1.TrippedInterlock, tolerated []string) []v1alpha1.TrippedInterlock {
	return slices.DeleteFunc(trips, func(trip v1alpha1.TrippedInterlock) bool {
		return slices.Contains(tolerated, trip.Name) || b.interlock(trip.Name).Manual == v1alpha1.ManualIgnore
	})
}

// dropTolerated ends the toleration of the conditions that have cleared, which are those that the runtime no longer lists. It trusts that
// list only while the runtime executes this very manual run. Before the runtime has received the run, or after a local decision, a missing
// name proves nothing.
func (b *statusBuilder) dropTolerated() {
	manual := b.manual()
	reported := &b.Runtime.Reported
	if manual == nil || !b.activeRuntimeReports() {
		return
	}
	if reported.Desired == nil || reported.LocalDecision != nil {
		return
	}
	if executed := reported.Desired.Manual(); executed != nil && executed.CommandID == manual.CommandID {
		manual.Tolerated = slices.DeleteFunc(manual.Tolerated, func(name string) bool { return !slices.Contains(reported.Tolerated, name) })
	}
}

// manualCauses returns a hold cause when a manual run must end. The runtime watches the time limit too, but the server does not rely on
// that, because the runtime's clock may be slow.
func (b *statusBuilder) manualCauses() []v1alpha1.UnitHoldCause {
	manual := b.manual()
	if manual == nil {
		return nil
	}
	if local := b.Runtime.localDecision(b.Unit); local != nil && !local.Holds() {
		// The runtime has found completeWhen true. That holds a manual run instead of completing it.
		return []v1alpha1.UnitHoldCause{{Cause: v1alpha1.HoldCauseManual, Object: v1alpha1.ObjectCompleteWhen, Message: local.Completion}}
	}
	// Convert the deadline into a duration since the Unit became Running. elapsed also measures that duration with a monotonic clock, so
	// setting the wall clock back cannot extend the run.
	began := cmp.Or(b.status.LastTransitionTime, &b.status.Run.StartedAt)
	if !b.elapsed(manual.Until.Sub(began.Time), b.InState, began) {
		return nil
	}
	return []v1alpha1.UnitHoldCause{{
		Cause: v1alpha1.HoldCauseManual, Object: v1alpha1.ObjectUntil, Message: "the time of the manual run is over",
	}}
}

// setManualRun sets or removes the condition ManualRun.
func (b *statusBuilder) setManualRun() {
	manual := b.manual()
	if manual == nil {
		meta.RemoveStatusCondition(&b.status.Conditions, v1alpha1.ConditionManualRun)
		return
	}
	message := "the operator moves the equipment manually until " + manual.Until.UTC().Format(time.RFC3339)
	if len(manual.Tolerated) > 0 {
		message += "; tolerated until they clear: " + strings.Join(manual.Tolerated, ", ")
	}
	if _, changed := b.setCondition(v1alpha1.ConditionManualRun, metav1.ConditionTrue, v1alpha1.ReasonManual, message); changed {
		b.event(corev1.EventTypeNormal, v1alpha1.ReasonManual, "%s", message)
	}
	if remaining := manual.Until.Sub(b.Now.Time); remaining > 0 {
		b.recheckIn(remaining)
	}
}
