package nodetaints

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
)

// isWorker reports whether the controller may act on a machine.
func isWorker(machine *v1alpha1.TalosMachine) bool {
	return machine.Spec.Role == v1alpha1.RoleWorker && machines.Approved(machine) && v1alpha1.IsConfigured(machine)
}

func hasTaints(machine *v1alpha1.TalosMachine) bool {
	return isWorker(machine) && len(machine.Spec.NodeTaints)+len(machine.Status.ManagedTaints) > 0
}

// needsWork reports whether a machine has taints, or a condition about former ones.
func needsWork(machine *v1alpha1.TalosMachine) bool {
	hadTaints := isWorker(machine) && meta.FindStatusCondition(machine.Status.Conditions, v1alpha1.ConditionTaintsApplied) != nil
	return hasTaints(machine) || hadTaints
}

// view is what one reconcile has read from a managed cluster.
type view struct {
	bundle *secrets.Bundle
	client Nodes
	nodes  map[string]*corev1.Node
	names  map[types.NamespacedName][]string
	// problem is set if the Nodes could not be read.
	problem *observation
}

// reconcile updates the Nodes of one cluster. An error for one machine does not stop the others.
func (c *Controller) reconcile(ctx context.Context, key types.NamespacedName) (work.Again, error) {
	if !slices.ContainsFunc(machines.Of(key, c.Machines), needsWork) {
		return work.Again{}, nil
	}
	cluster, err := c.LiveCluster(ctx, key.Namespace, key.Name)
	if cluster == nil || cluster.Spec.Paused {
		return work.Again{}, err
	}
	// Read the machines live, and before the Nodes. With an old status, the server could own a key that an administrator uses now.
	members, err := c.members(ctx, key)
	if err != nil {
		return work.Again{}, err
	}
	var seen view
	if slices.ContainsFunc(members, hasTaints) {
		if seen, err = c.read(ctx, cluster, members); err != nil {
			return work.Again{}, err
		}
	}

	again := work.After(checkPeriod)
	var failures []error
	for _, machine := range members {
		if !needsWork(machine) {
			continue
		}
		result, err := c.apply(ctx, machine, seen)
		if err == nil {
			err = c.record(ctx, machine, result)
		}
		failures = append(failures, err)
		if result.status == metav1.ConditionUnknown {
			again = work.Backoff()
		}
	}
	return again, errors.Join(failures...)
}

// members returns the machines of a cluster that may have a Node.
func (c *Controller) members(ctx context.Context, cluster types.NamespacedName) ([]*v1alpha1.TalosMachine, error) {
	list, err := c.Client.TalosV1alpha1().TalosMachines(cluster.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("machines of TalosCluster %s: %w", cluster, err)
	}
	var members []*v1alpha1.TalosMachine
	for i := range list.Items {
		if machine := &list.Items[i]; machine.Spec.ClusterRef.Name == cluster.Name && v1alpha1.IsConfigured(machine) {
			members = append(members, machine)
		}
	}
	return members, nil
}

// read reads the Nodes of a cluster. It returns only the errors of the host cluster.
func (c *Controller) read(ctx context.Context, cluster *v1alpha1.TalosCluster, members []*v1alpha1.TalosMachine) (view, error) {
	loaded, problem, err := c.Bundles.Load(ctx, cluster)
	switch {
	case err != nil:
		return view{}, err
	case problem != nil:
		return view{problem: new(unknown(problem.Reason, problem.Message))}, nil
	}
	client, err := c.Connect(loaded, cluster.Spec.ControlPlaneEndpoint, c.Clock.Now())
	if err != nil {
		return view{problem: new(unknown(v1alpha1.ReasonBundleInvalid, notice.Redacted(err.Error(), loaded)))}, nil
	}
	list, err := client.List(ctx, metav1.ListOptions{})
	if err != nil {
		return view{problem: new(unreachable(err, loaded))}, nil
	}
	seen := view{bundle: loaded, client: client, nodes: map[string]*corev1.Node{}}
	var nodes []*corev1.Node
	for i := range list.Items {
		node := &list.Items[i]
		seen.nodes[node.Name] = node
		nodes = append(nodes, node)
	}
	seen.names = machines.NodeNames(members, nodes)
	return seen, nil
}

// apply changes the Node of a worker if necessary. It returns only the errors of the server's own API.
func (c *Controller) apply(ctx context.Context, machine *v1alpha1.TalosMachine, seen view) (result, error) {
	owned := machine.Status.ManagedTaints
	names := seen.names[work.Key(machine)]
	switch {
	case !hasTaints(machine):
		return result{}, nil
	case seen.problem != nil:
		return result{*seen.problem, owned}, nil
	case len(names) == 0:
		const message = "the cluster has no Node with this machine's UUID yet. The kubelet creates it with the taints"
		return result{unknown(v1alpha1.ReasonNodeNotFound, message), machines.TaintsOfNewNode(machine)}, nil
	case len(names) > 1:
		return result{unknown(v1alpha1.ReasonSeveralNodes, machines.ExplainSeveralNodes(names)), owned}, nil
	}

	node := seen.nodes[names[0]]
	p := decide(machine.Spec.NodeTaints, owned, node.Spec.Taints)
	done := result{observed(node.Name, p), p.owned}
	if equality.Semantic.DeepEqual(p.taints, node.Spec.Taints) {
		return done, nil
	}
	intended := union(owned, p.owned)
	if err := c.intend(ctx, machine, intended); err != nil {
		return result{}, err
	}
	err := patchTaints(ctx, seen.client, node, p.taints)
	switch {
	case err == nil:
		klog.FromContext(ctx).Info("Changed the taints of a Node", "machine", machine.Name, "node", node.Name, "keys", intended)
		return done, nil
	// In the next two cases the Node has not changed. Give the new keys back, because an administrator may use them meanwhile.
	case apierrors.IsConflict(err), apierrors.IsNotFound(err):
		message := fmt.Sprintf("Node %s changed meanwhile. The server tries again", node.Name)
		return result{unknown(v1alpha1.ReasonUpdating, message), owned}, nil
	case isRefusal(err):
		message := notice.Redacted(fmt.Sprintf("Kubernetes refuses the taints of Node %s: %v", node.Name, err), seen.bundle)
		return result{observation{metav1.ConditionFalse, v1alpha1.ReasonRefused, message}, owned}, nil
	}
	return result{unreachable(err, seen.bundle), intended}, nil
}

// intend stores the keys that the server owns, before it changes the Node. It updates the machine that it gets. The write fails if the
// machine changed since it was read, for example because its approval was withdrawn.
func (c *Controller) intend(ctx context.Context, machine *v1alpha1.TalosMachine, keys []string) error {
	desired := machine.DeepCopy()
	desired.Status.ManagedTaints = keys
	stored, err := c.Client.TalosV1alpha1().TalosMachines(machine.Namespace).
		UpdateStatus(ctx, desired, metav1.UpdateOptions{FieldManager: fieldManager})
	if err != nil {
		return fmt.Errorf("status of TalosMachine %s: %w", work.Key(machine), err)
	}
	*machine = *stored
	return nil
}

// patchTaints replaces the taints of a Node, unless the Node has changed. An update would drop fields of newer versions of Kubernetes.
func patchTaints(ctx context.Context, client Nodes, node *corev1.Node, taints []corev1.Taint) error {
	patch, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"resourceVersion": node.ResourceVersion},
		"spec":     map[string]any{"taints": taints},
	})
	if err != nil {
		return err
	}
	_, err = client.Patch(ctx, node.Name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: fieldManager})
	return err
}

// isRefusal reports whether an error proves that Kubernetes stored nothing.
func isRefusal(err error) bool {
	var status apierrors.APIStatus
	return errors.As(err, &status) && status.Status().Code >= http.StatusBadRequest && status.Status().Code < http.StatusInternalServerError
}
