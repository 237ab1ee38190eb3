package nodetaints

import (
	"context"
	"fmt"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/shortlist"
)

// maxNamedKeys is the number of keys that a message names.
const maxNamedKeys = 4

// observation is the content of the condition TaintsApplied.
type observation struct {
	status  metav1.ConditionStatus
	reason  string
	message string
}

// result is the new status of a machine.
type result struct {
	observation
	owned []string
}

func unknown(reason, message string) observation {
	return observation{metav1.ConditionUnknown, reason, message}
}

func unreachable(err error, loaded *secrets.Bundle) observation {
	return unknown(v1alpha1.ReasonUnreachable,
		notice.Redacted("the Kubernetes API at spec.controlPlaneEndpoint does not answer the server: "+err.Error(), loaded))
}

// observed describes a Node that has the taints of a plan.
func observed(node string, p plan) observation {
	if len(p.conflicts) > 0 {
		return observation{metav1.ConditionFalse, v1alpha1.ReasonTaintConflict, fmt.Sprintf(
			"Node %s has other taints with the keys %s. The server did not set them. Remove them with kubectl taint",
			node, shortlist.Join(p.conflicts, maxNamedKeys))}
	}
	message := fmt.Sprintf("Node %s has the taints", node)
	if len(p.borrowed) > 0 {
		message += ". The server did not set these, and will not remove them: " + shortlist.Join(p.borrowed, maxNamedKeys)
	}
	return observation{metav1.ConditionTrue, v1alpha1.ReasonApplied, message}
}

// record stores a result in the status of a machine.
func (c *Controller) record(ctx context.Context, read *v1alpha1.TalosMachine, r result) error {
	// Store the result even when the controller stops.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	_, err := machines.UpdateStatus(ctx, c.Client.TalosV1alpha1().TalosMachines(read.Namespace), fieldManager, read,
		func(latest *v1alpha1.TalosMachine) (bool, error) {
			status := &latest.Status
			if latest.UID != read.UID || !slices.Equal(status.ManagedTaints, read.Status.ManagedTaints) {
				return false, nil
			}
			// The keys describe the Node, so they count even if the approval was withdrawn meanwhile.
			status.ManagedTaints = r.owned
			if !isWorker(latest) || len(read.Spec.NodeTaints)+len(r.owned) == 0 {
				meta.RemoveStatusCondition(&status.Conditions, v1alpha1.ConditionTaintsApplied)
				return true, nil
			}
			meta.SetStatusCondition(&status.Conditions, metav1.Condition{
				Type:               v1alpha1.ConditionTaintsApplied,
				Status:             r.status,
				Reason:             r.reason,
				Message:            notice.Bounded(r.message),
				ObservedGeneration: read.Generation,
				LastTransitionTime: metav1.NewTime(c.Clock.Now()),
			})
			return true, nil
		})
	return err
}
