package nodebinding

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
)

// writeMachine updates the status of a machine. It does not change a machine that is not approved.
func (c *Controller) writeMachine(ctx context.Context, machine *v1alpha1.TalosMachine, found bindings) error {
	if !machines.Approved(machine) {
		return nil
	}
	desired := machine.DeepCopy()
	desired.Status.NodeName = found.node(machine)
	names := found.nodeNames[work.Key(machine)]
	if len(names) > 1 {
		meta.SetStatusCondition(&desired.Status.Conditions, metav1.Condition{
			Type:               v1alpha1.ConditionNodeAmbiguous,
			Status:             metav1.ConditionTrue,
			Reason:             v1alpha1.ReasonSeveralNodes,
			Message:            machines.ExplainSeveralNodes(names),
			ObservedGeneration: machine.Generation,
			LastTransitionTime: metav1.NewTime(c.Clock.Now()),
		})
	} else {
		meta.RemoveStatusCondition(&desired.Status.Conditions, v1alpha1.ConditionNodeAmbiguous)
	}

	if equality.Semantic.DeepEqual(machine.Status, desired.Status) {
		return nil
	}
	writeCtx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	_, err := c.Client.TalosV1alpha1().TalosMachines(machine.Namespace).
		UpdateStatus(writeCtx, desired, metav1.UpdateOptions{FieldManager: fieldManager})
	if err != nil {
		return writeError("TalosMachine", machine.Namespace, machine.Name, err)
	}

	if len(names) > 1 && !meta.IsStatusConditionTrue(machine.Status.Conditions, v1alpha1.ConditionNodeAmbiguous) {
		c.Recorder.Event(machines.Reference("TalosMachine", machine), corev1.EventTypeWarning, v1alpha1.ReasonSeveralNodes,
			machines.ExplainSeveralNodes(names))
	}
	return nil
}
