package nodebinding

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	physicalv1alpha1 "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
)

// controllerState is the part of a Controller's status that this controller writes.
type controllerState struct {
	phase    physicalv1alpha1.ControllerPhase
	nodeName string
	ready    metav1.ConditionStatus
	reason   string
	message  string
}

// stateOf returns the status of a Controller.
func stateOf(controller *physicalv1alpha1.Controller, found bindings) controllerState {
	spec := &controller.Spec
	awaiting := func(format string, args ...any) controllerState {
		return controllerState{
			physicalv1alpha1.ControllerAwaitingNode, "", metav1.ConditionFalse, physicalv1alpha1.ReasonNodeNotFound,
			fmt.Sprintf(format, args...),
		}
	}
	name := spec.NodeName
	switch {
	case spec.Simulation:
		return controllerState{
			physicalv1alpha1.ControllerSimulated, "", metav1.ConditionTrue, physicalv1alpha1.ReasonAsExpected,
			"a simulation has no Node. See status.lastAlive",
		}
	case spec.MachineRef != nil:
		machine, ok := found.machines[types.NamespacedName{Namespace: controller.Namespace, Name: spec.MachineRef.Name}]
		if !ok {
			return awaiting("TalosMachine %s does not exist in this namespace", spec.MachineRef.Name)
		}
		if name = found.node(machine); name == "" {
			return awaiting("TalosMachine %s %s", machinename.Of(machine), found.explainNoNode(machine))
		}
	case name == "":
		return awaiting("spec names neither a Node nor a TalosMachine")
	}

	node, ok := found.nodes[name]
	if !ok {
		return awaiting("Node %s does not exist", name)
	}
	// Do not copy the kubelet's message into the Controller, because a compromised machine could mislead readers with it.
	switch readyStatus(node) {
	case corev1.ConditionTrue:
		return controllerState{
			physicalv1alpha1.ControllerReady, name, metav1.ConditionTrue, physicalv1alpha1.ReasonAsExpected,
			fmt.Sprintf("Node %s is ready", name),
		}
	case corev1.ConditionFalse:
		return controllerState{
			physicalv1alpha1.ControllerNotReady, name, metav1.ConditionFalse, physicalv1alpha1.ReasonNodeNotReady,
			fmt.Sprintf("Node %s is not ready. See its conditions", name),
		}
	default:
		return controllerState{
			physicalv1alpha1.ControllerNotReady, name, metav1.ConditionUnknown, physicalv1alpha1.ReasonNodeNotReady,
			fmt.Sprintf("Node %s does not report whether it is ready", name),
		}
	}
}

// explainNoNode explains why a machine has no Node.
func (b bindings) explainNoNode(machine *v1alpha1.TalosMachine) string {
	switch {
	case !machines.Approved(machine):
		return "is not approved"
	case !bindable(machine):
		return "has not been configured yet"
	case len(b.nodeNames[work.Key(machine)]) > 1:
		return "has several: " + machines.ExplainSeveralNodes(b.nodeNames[work.Key(machine)])
	default:
		return "has no Node in this cluster yet"
	}
}

func readyStatus(node *corev1.Node) corev1.ConditionStatus {
	for _, condition := range node.Status.Conditions {
		if condition.Type == corev1.NodeReady {
			return condition.Status
		}
	}
	return corev1.ConditionUnknown
}

// writeController updates the status of a Controller, except lastAlive.
func (c *Controller) writeController(ctx context.Context, controller *physicalv1alpha1.Controller, found bindings) error {
	state := stateOf(controller, found)
	desired := controller.DeepCopy()
	desired.Status.ObservedGeneration = controller.Generation
	desired.Status.Phase = state.phase
	desired.Status.NodeName = state.nodeName
	meta.SetStatusCondition(&desired.Status.Conditions, metav1.Condition{
		Type:               physicalv1alpha1.ConditionReady,
		Status:             state.ready,
		Reason:             state.reason,
		Message:            state.message,
		ObservedGeneration: controller.Generation,
		LastTransitionTime: metav1.NewTime(c.Clock.Now()),
	})
	if equality.Semantic.DeepEqual(controller.Status, desired.Status) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	_, err := c.Client.PhysicalV1alpha1().Controllers(controller.Namespace).
		UpdateStatus(ctx, desired, metav1.UpdateOptions{FieldManager: fieldManager})
	if work.IgnoreNotFound(err) != nil {
		return fmt.Errorf("status of Controller %s/%s: %w", controller.Namespace, controller.Name, err)
	}
	return nil
}
