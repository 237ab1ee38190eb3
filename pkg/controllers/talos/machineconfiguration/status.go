package machineconfiguration

import (
	"cmp"
	"context"
	"errors"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
)

// record stores a result in the machine's status, and sends an Event if its reason is new.
func (c *Controller) record(ctx context.Context, res attemptResult) error {
	// Store the result even when the controller stops.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	replaced, err := machines.UpdateStatus(ctx, c.Client.TalosV1alpha1().TalosMachines(res.machine.Namespace), fieldManager, res.machine,
		func(latest *v1alpha1.TalosMachine) (bool, error) {
			switch {
			// Write nothing if the machine was created again, has lost its approval, or is configured by now. No information is lost:
			// status.configuration, which was stored before the request, shows that a configuration may have been sent.
			case latest.UID != res.machine.UID || !configurable(latest):
				return false, nil
			case !equality.Semantic.DeepEqual(latest.Status.Configuration, res.machine.Status.Configuration):
				return false, apierrors.NewConflict(v1alpha1.Resource("talosmachines"), latest.Name,
					errors.New("its configuration was recorded by another process"))
			}
			c.apply(&latest.Status, latest.DeepCopy(), res)
			return true, nil
		})
	if replaced != nil {
		c.sendEvent(replaced, res)
	}
	return err
}

// apply writes a result into a status. before is a copy of the newest object without this change. res.machine is the version with which the
// attempt was made, which may be older.
func (c *Controller) apply(status *v1alpha1.TalosMachineStatus, before *v1alpha1.TalosMachine, res attemptResult) {
	// The table outcomes has the phase and the values of the conditions for each reason.
	outcome := outcomes()[res.reason]
	status.ObservedGeneration = res.machine.Generation
	status.Phase = cmp.Or(outcome.phase, status.Phase)
	if res.configuration != nil {
		status.Configuration = res.configuration.DeepCopy()
	}
	status.Hardware = cmp.Or(res.hardware, status.Hardware)

	// Wrap the new status in a machine, because IsConfigured must see this result.
	if v1alpha1.IsConfigured(&v1alpha1.TalosMachine{Status: *status}) {
		status.ConfigHash = status.Configuration.Hash
		// Only discovery updates the hardware from now on. If it does not know the machine, a later review would show outdated values.
		if status.ObservedEndpoint == "" {
			status.Hardware = nil
		}
	}
	setCondition := func(conditionType string, value metav1.ConditionStatus, reason, message string) {
		meta.SetStatusCondition(&status.Conditions, metav1.Condition{
			Type:               conditionType,
			Status:             value,
			Reason:             reason,
			Message:            notice.Bounded(message),
			ObservedGeneration: res.machine.Generation,
			LastTransitionTime: metav1.NewTime(c.Clock.Now()),
		})
	}
	setFromResult := func(conditionType string, value metav1.ConditionStatus) {
		setCondition(conditionType, value, res.reason, res.message)
	}

	status.Blockers = nil
	if outcome.configured != metav1.ConditionTrue {
		status.Blockers = []v1alpha1.Blocker{{Reason: res.reason, Message: notice.Bounded(res.message)}}
	}
	// These two reasons are also the types of conditions, which exist only while the result has that reason.
	for _, conditionType := range []string{v1alpha1.ConditionRenderFailed, v1alpha1.ConditionBundleNotForThisCluster} {
		if conditionType == res.reason {
			setFromResult(conditionType, metav1.ConditionTrue)
		} else {
			meta.RemoveStatusCondition(&status.Conditions, conditionType)
		}
	}

	setFromResult(v1alpha1.ConditionConfigured, outcome.configured)
	switch {
	case res.reason == v1alpha1.ReasonPaused:
		// Remove Ready, so that clients do not wait for it: no controller acts on the machine during a pause.
		meta.RemoveStatusCondition(&status.Conditions, v1alpha1.ConditionReady)
	case !v1alpha1.IsConfigured(before):
		// The machine does not run yet. From its configuration on, package taloscluster sets this condition.
		setFromResult(v1alpha1.ConditionReady, metav1.ConditionFalse)
	}

	// If the result shows nothing about rendering, the condition Rendered stays as it is.
	switch outcome.rendered {
	case metav1.ConditionFalse:
		setFromResult(v1alpha1.ConditionRendered, metav1.ConditionFalse)
	case metav1.ConditionTrue:
		setCondition(v1alpha1.ConditionRendered, metav1.ConditionTrue, v1alpha1.ReasonAsExpected, "the server rendered the configuration")
	}
}

// sendEvent sends an Event for a result whose reason is new.
func (c *Controller) sendEvent(before *v1alpha1.TalosMachine, res attemptResult) {
	previous := meta.FindStatusCondition(before.Status.Conditions, v1alpha1.ConditionConfigured)
	if previous != nil && previous.Reason == res.reason {
		return
	}
	c.Recorder.Event(machines.Reference("TalosMachine", before), outcomes()[res.reason].event, res.reason, notice.Bounded(res.message))
}
