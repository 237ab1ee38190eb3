package unit

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// setHoldValuesWritten sets the condition to what the runtime observes now, or removes it if the Unit does not hold.
func (d *draft) setHoldValuesWritten() {
	if !isa88.Holds(d.state()) {
		meta.RemoveStatusCondition(&d.status.Conditions, v1alpha1.ConditionHoldValuesWritten)
		return
	}
	known := meta.FindStatusCondition(d.status.Conditions, v1alpha1.ConditionHoldValuesWritten) != nil
	if known && d.runtime.awaited && !d.stateChanged && holdCommand(&d.status) == holdCommand(&d.unit.Status) {
		// Keep the condition until the runtime has had time to report to the new controllers.
		d.recheckIn(awaitLimit)
		return
	}
	status, reason, message := d.holdValues()
	_, changed := d.setCondition(v1alpha1.ConditionHoldValuesWritten, status, reason, message)
	if changed && status == metav1.ConditionFalse {
		d.event(corev1.EventTypeWarning, reason, "%s; the Unit is %s", message, d.state())
	}
}

func (d *draft) holdValues() (status metav1.ConditionStatus, reason, message string) {
	report := d.runtime.report
	texts := map[string][]string{}
	for _, output := range report.Outstanding {
		reason, text := describeOutstanding(output)
		texts[reason] = append(texts[reason], text)
	}
	// Wait until each output was tried, so that the first result names all failures.
	trying := len(texts[v1alpha1.ReasonHoldValuesPending]) > 0 && isa88.Transient(d.state())
	failure, failed := mostSevere(texts, v1alpha1.ReasonHoldValuesRefused, v1alpha1.ReasonHoldValuesNotKept,
		v1alpha1.ReasonHoldValuesUnreachable, v1alpha1.ReasonHoldValuesSkipped)
	switch {
	case !d.runtime.inContact:
		return metav1.ConditionUnknown, v1alpha1.ReasonRuntimeUnreachable, "the runtime does not answer, so the outputs are not observed"
	case !d.reportsOnHold():
		return metav1.ConditionUnknown, v1alpha1.ReasonHoldValuesPending, "the runtime has not reported yet"
	case report.Sequence != nil && report.Sequence.Phase == v1alpha1.SequenceRunning:
		return metav1.ConditionUnknown, v1alpha1.ReasonHoldValuesPending, "they follow the sequence"
	case failure != "" && !trying:
		return metav1.ConditionFalse, failure, "hold values are missing: " + joinSome(failed)
	case !report.Applied:
		return metav1.ConditionUnknown, v1alpha1.ReasonHoldValuesPending, "the runtime is writing them"
	case report.HoldPlan != d.holdPlan:
		return metav1.ConditionFalse, v1alpha1.ReasonHoldPlanOutdated,
			"the runtime holds with a former configuration: " + cmp.Or(d.planObstacle(), "it is loading the new one")
	case len(report.Sent) > 0:
		return metav1.ConditionTrue, v1alpha1.ReasonHoldValuesSent, "every device has accepted its hold values. " +
			"These cannot be read back: " + tagNames(report.Sent)
	case report.HoldPlan == "":
		return metav1.ConditionTrue, v1alpha1.ReasonNoHoldValues, "the Unit has no hold values, so nothing was written"
	case report.Confirmed == 0 && !effective.LogicOf(&d.unit.Spec).Empty():
		return metav1.ConditionTrue, v1alpha1.ReasonNoHoldValues, "the Unit has no hold values"
	default:
		return metav1.ConditionTrue, v1alpha1.ReasonHoldValuesTaken, "every device has its hold values"
	}
}

func describeOutstanding(output runtimeapi.HoldWrite) (reason, text string) {
	name := fmt.Sprintf("%s/%s of %s", output.ControlModule, output.Name, output.IOModule)
	switch {
	case output.Reason == runtimeapi.ReasonSkipped:
		return v1alpha1.ReasonHoldValuesSkipped, fmt.Sprintf("%s (skipped: %s)", name, v1alpha1.ConditionOutputTaken)
	case output.Reason == runtimeapi.ReasonNotKept:
		return v1alpha1.ReasonHoldValuesNotKept, fmt.Sprintf("%s (%s)", name, output.Message)
	case output.Unreachable:
		return v1alpha1.ReasonHoldValuesUnreachable, fmt.Sprintf("%s (unreachable: %s)", name, output.Reason)
	case output.Reason != "":
		return v1alpha1.ReasonHoldValuesRefused, fmt.Sprintf("%s (not accepted: %s)", name, output.Reason)
	default:
		return v1alpha1.ReasonHoldValuesPending, name
	}
}

// reportsOnHold reports whether the runtime's report is about the present hold and its last command.
func (d *draft) reportsOnHold() bool {
	order := d.runtime.report.Order
	if order == nil || order.UID != string(d.unit.UID) {
		return false
	}
	wanted := isa88.HoldOf(d.state())
	reported := isa88.HoldOf(order.State)
	command := holdCommand(&d.status)
	sameEpisode := wanted != isa88.Held || d.status.Hold == nil || order.Episode == d.status.Hold.Episode
	return reported == wanted && sameEpisode && (command == "" || order.Command == command)
}

// holdCommand returns the ID of the last executed HOLD, STOP or ABORT, or "".
func holdCommand(status *v1alpha1.UnitStatus) string {
	if status.LastCommand == nil {
		return ""
	}
	for _, c := range append([]v1alpha1.UnitCommandRecord{*status.LastCommand}, status.RecentCommands...) {
		holds := c.Command == v1alpha1.CommandHold || c.Command == v1alpha1.CommandStop || c.Command == v1alpha1.CommandAbort
		if holds && c.Outcome == v1alpha1.CommandDone {
			return c.ID
		}
	}
	return ""
}

// planObstacle returns why the runtime will not get the expected hold plan without a user, or "".
func (d *draft) planObstacle() string {
	c := meta.FindStatusCondition(d.status.Conditions, v1alpha1.ConditionRuntimeDeployed)
	if c != nil &&
		slices.Contains([]string{v1alpha1.ReasonHoldPlanIncomplete, v1alpha1.ReasonConfigTooLarge, v1alpha1.ReasonRuntimeNameTaken},
			c.Reason) {
		return c.Message
	}
	return d.runtime.report.Runtime.ConfigError
}

// awaitsPlan reports whether the runtime has another hold plan than expected, and is about to get the right one.
func (d *draft) awaitsPlan() bool {
	return d.runtime.report.HoldPlan != d.holdPlan && d.planObstacle() == ""
}

// removedOutputs returns a cause if an edit takes outputs away. The controller unitruntime keeps them until the Unit is held.
func (d *draft) removedOutputs() []v1alpha1.UnitHoldCause {
	c := meta.FindStatusCondition(d.status.Conditions, v1alpha1.ConditionRuntimeDeployed)
	if c == nil || c.Reason != v1alpha1.ReasonOutputsLeaving {
		return nil
	}
	return []v1alpha1.UnitHoldCause{{Cause: v1alpha1.HoldCauseOutputRemoved, Message: c.Message}}
}
