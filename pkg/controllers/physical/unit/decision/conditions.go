package decision

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/internal/failover"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// This file sets the conditions that show whether a Unit can run: RuntimeReady and WatchdogFailed for its runtime, Ready as the summary,
// and TransientStateTimeout.

// setCondition sets a condition. It returns the previous one, nil if there was none, and whether status or reason changed.
func (b *statusBuilder) setCondition(
	condition string, status metav1.ConditionStatus, reason, message string,
) (previous *metav1.Condition, changed bool) {
	if before := meta.FindStatusCondition(b.status.Conditions, condition); before != nil {
		previous = new(*before)
	}
	meta.SetStatusCondition(&b.status.Conditions, metav1.Condition{
		Type: condition, Status: status, Reason: reason, Message: notice.Bounded(message),
		ObservedGeneration: b.Unit.Generation, LastTransitionTime: b.Now,
	})
	if previous == nil {
		return nil, true
	}
	return previous, previous.Status != status || previous.Reason != reason
}

// keepsUntilReported reports whether to leave a True condition as it is, and then asks for a later decision. Just after a server start, no
// runtime has reported yet. Without this grace period, each restart would make all Units look unhealthy for a moment.
func (b *statusBuilder) keepsUntilReported(condition string) bool {
	if !b.Runtime.awaited || !meta.IsStatusConditionTrue(b.status.Conditions, condition) {
		return false
	}
	b.recheckIn(failover.StartGrace)
	return true
}

// problem returns the reason why the runtime is not ready, or "".
func (r Runtime) problem(unit *v1alpha1.Unit) (reason, message string) {
	switch {
	case !r.InContact && r.pod == "":
		return v1alpha1.ReasonRuntimeUnreachable, "no runtime of the Unit responds"
	case !r.InContact:
		return v1alpha1.ReasonRuntimeUnreachable, fmt.Sprintf("the runtime %s does not respond", r.pod)
	case !r.reportsOn(unit):
		return v1alpha1.ReasonRuntimeConfigPending, fmt.Sprintf("the runtime %s has not loaded the Unit's configuration yet", r.pod)
	case r.Reported.Runtime.ConfigError != "":
		return v1alpha1.ReasonRuntimeConfigRefused, fmt.Sprintf("the runtime %s refuses its configuration: %s",
			r.pod, r.Reported.Runtime.ConfigError)
	default:
		return "", ""
	}
}

// setRuntimeConditions sets RuntimeReady and WatchdogFailed.
func (b *statusBuilder) setRuntimeConditions() {
	if b.keepsUntilReported(v1alpha1.ConditionRuntimeReady) {
		return
	}
	b.setRuntimeReady()
	b.setWatchdogFailed()
}

func (b *statusBuilder) setRuntimeReady() {
	reason, message := b.Runtime.problem(b.Unit)
	if reason == "" {
		b.setCondition(v1alpha1.ConditionRuntimeReady, metav1.ConditionTrue, v1alpha1.ReasonAsExpected,
			fmt.Sprintf("the runtime %s responds", b.Runtime.pod))
		return
	}
	previous, changed := b.setCondition(v1alpha1.ConditionRuntimeReady, metav1.ConditionFalse, reason, message)
	if !changed {
		return
	}
	// Reset the time even if only the reason has changed, because spec.unknownHoldAfter must count from the loss of the runtime.
	meta.FindStatusCondition(b.status.Conditions, v1alpha1.ConditionRuntimeReady).LastTransitionTime = b.Now
	if previous != nil && isa88.Active(b.state()) {
		b.event(corev1.EventTypeWarning, reason, "%s; the Unit is %s", notice.Bounded(message), b.state())
	}
}

// setWatchdogFailed sets or removes the condition WatchdogFailed. While the runtime is unresponsive, the condition stays as it is.
func (b *statusBuilder) setWatchdogFailed() {
	if !b.runtimeReports() {
		return
	}
	var failed []string
	for _, w := range b.Runtime.Reported.Watchdogs {
		failed = append(failed, fmt.Sprintf("%s/%s of %s (%s)", w.ControlModule, w.Name, w.IOModule, w.Reason))
	}
	if len(failed) == 0 {
		meta.RemoveStatusCondition(&b.status.Conditions, v1alpha1.ConditionWatchdogFailed)
		return
	}
	message := "devices refuse their watchdog values and may go to their safe state: " + joinSome(failed)
	_, changed := b.setCondition(v1alpha1.ConditionWatchdogFailed, metav1.ConditionTrue, v1alpha1.ReasonWatchdogRefused, message)
	if changed {
		b.event(corev1.EventTypeWarning, v1alpha1.ReasonWatchdogRefused, "%s; the Unit is %s", message, b.state())
	}
}

// setReady sets the condition Ready. It copies the first other condition that keeps the Unit from running. A Unit can run although values
// arrive too slowly or a device is out of service, so these two reasons do not count.
func (b *statusBuilder) setReady() {
	if b.Unsupervised != "" {
		b.setCondition(v1alpha1.ConditionReady, metav1.ConditionFalse, v1alpha1.ConditionReconcileFailed, b.Unsupervised)
		return
	}
	// The controller unitruntime sets the first two.
	for _, kind := range []string{
		v1alpha1.ConditionReferencesResolved, v1alpha1.ConditionRuntimeDeployed, v1alpha1.ConditionRuntimeReady,
		v1alpha1.ConditionEquipmentHealthy,
	} {
		c := meta.FindStatusCondition(b.status.Conditions, kind)
		if c == nil {
			continue
		}
		unitCanRun := c.Reason == v1alpha1.ReasonModuleOutOfService || c.Reason == v1alpha1.ReasonValuesTooOld
		if c.Status != metav1.ConditionTrue && !unitCanRun {
			b.setCondition(v1alpha1.ConditionReady, c.Status, c.Reason, c.Message)
			return
		}
	}
	// A device can be healthy, and still refuse a START until it is measured.
	for _, blocker := range b.moduleBlockers() {
		if blocker.Reason == v1alpha1.ReasonModuleNotMeasured {
			b.setCondition(v1alpha1.ConditionReady, metav1.ConditionUnknown, blocker.Reason, blocker.Message)
			return
		}
	}
	if c := b.missingValue(); c != nil {
		b.setCondition(v1alpha1.ConditionReady, c.Status, c.Reason, c.Message)
		return
	}
	b.setCondition(v1alpha1.ConditionReady, metav1.ConditionTrue, v1alpha1.ReasonAsExpected,
		"the runtime responds, and every required device is Online or out of service")
}

// checkTimeout sets the condition TransientStateTimeout if a state such as Starting or Holding takes too long. The condition raises an
// alarm, and does not end the state.
func (b *statusBuilder) checkTimeout() {
	state := b.state()
	if !isa88.Transient(state) {
		meta.RemoveStatusCondition(&b.status.Conditions, v1alpha1.ConditionTransientStateTimeout)
		return
	}
	limit := b.timeLimitOfState()
	b.pollUntilSequenceBegins()
	if b.stateChanged {
		// The state has just begun, so a stored timeout belongs to the previous state.
		meta.RemoveStatusCondition(&b.status.Conditions, v1alpha1.ConditionTransientStateTimeout)
		b.recheckIn(limit)
		return
	}
	alreadySet := meta.FindStatusCondition(b.status.Conditions, v1alpha1.ConditionTransientStateTimeout) != nil
	if alreadySet || !b.elapsed(limit, b.InState, b.status.LastTransitionTime) {
		return
	}
	message := fmt.Sprintf("the Unit has been %s for longer than %s", state, limit)
	if reason, trouble := b.Runtime.problem(b.Unit); reason != "" {
		message += ": " + trouble
	}
	b.setCondition(v1alpha1.ConditionTransientStateTimeout, metav1.ConditionTrue, v1alpha1.ReasonStateTooLong, message)
	b.event(corev1.EventTypeWarning, v1alpha1.ReasonStateTooLong, "%s", message)
}

// timeLimitOfState returns how long the present transient state may last: transientTimeout, plus the waits that its sequences declare,
// plus the time to stop if the state stops the equipment.
func (b *statusBuilder) timeLimitOfState() time.Duration {
	limit := transientTimeout + b.declaredWaits()
	if isa88.Holds(b.state()) {
		limit += plantconfig.LogicOf(&b.Unit.Spec).TimeToStop()
	}
	return limit
}

// pollUntilSequenceBegins asks for frequent decisions while a sequence that starts equipment has not begun. Such a sequence expires, and
// the server must then forbid it promptly.
func (b *statusBuilder) pollUntilSequenceBegins() {
	mayStillBegin := b.status.Sequence == nil && !b.Runtime.stepsExpired
	if hasStartingSteps(b.Unit, b.state()) && mayStillBegin {
		b.recheckIn(confirmationPause)
	}
}
