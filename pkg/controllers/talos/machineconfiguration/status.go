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
			// The approval was withdrawn: do not change the status. The stored record shows that the configuration may have been sent.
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

// apply writes a result into a status. machine is a copy of the object before this change.
func (c *Controller) apply(status *v1alpha1.TalosMachineStatus, machine *v1alpha1.TalosMachine, res attemptResult) {
	outcome := outcomes()[res.reason]
	status.ObservedGeneration = res.machine.Generation
	status.Phase = cmp.Or(outcome.phase, status.Phase)
	if res.configuration != nil {
		status.Configuration = res.configuration.DeepCopy()
	}

	if v1alpha1.IsConfigured(&v1alpha1.TalosMachine{Status: *status}) {
		status.ConfigHash = status.Configuration.Hash
	}
	setWith := func(kind string, value metav1.ConditionStatus, reason, message string) {
		meta.SetStatusCondition(&status.Conditions, metav1.Condition{
			Type:               kind,
			Status:             value,
			Reason:             reason,
			Message:            notice.Bounded(message),
			ObservedGeneration: res.machine.Generation,
			LastTransitionTime: metav1.NewTime(c.Clock.Now()),
		})
	}
	set := func(kind string, value metav1.ConditionStatus) { setWith(kind, value, res.reason, res.message) }

	status.Blockers = nil
	if outcome.configured != metav1.ConditionTrue {
		status.Blockers = []v1alpha1.Blocker{{Reason: res.reason, Message: notice.Bounded(res.message)}}
	}
	// These two problems also have a condition with their name.
	for _, kind := range []string{v1alpha1.ConditionRenderFailed, v1alpha1.ConditionBundleNotForThisCluster} {
		if kind == res.reason {
			set(kind, metav1.ConditionTrue)
		} else {
			meta.RemoveStatusCondition(&status.Conditions, kind)
		}
	}

	set(v1alpha1.ConditionConfigured, outcome.configured)
	switch {
	case res.reason == v1alpha1.ReasonPaused:
		// Remove Ready, so that clients do not wait for it: no controller acts on the machine during a pause.
		meta.RemoveStatusCondition(&status.Conditions, v1alpha1.ConditionReady)
	case !v1alpha1.IsConfigured(machine):
		// The machine does not run yet. From its configuration on, package taloscluster sets this condition.
		set(v1alpha1.ConditionReady, metav1.ConditionFalse)
	}

	switch outcome.rendered {
	case metav1.ConditionFalse:
		set(v1alpha1.ConditionRendered, metav1.ConditionFalse)
	case metav1.ConditionTrue:
		setWith(v1alpha1.ConditionRendered, metav1.ConditionTrue, v1alpha1.ReasonAsExpected, "the server rendered the configuration")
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
