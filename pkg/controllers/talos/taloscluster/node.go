package taloscluster

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
)

// evictionTimeout bounds one request for an eviction. Without it, the client may repeat a refused one for more than a minute.
const evictionTimeout = 3 * time.Second

// nodeMark is the value of the label v1alpha1.MaintenanceLabel, which a Node has during a drain. It records how the server has closed the
// Node to new pods, so that the server later undoes only its own cordon or taint.
type nodeMark string

const (
	unmarked nodeMark = ""
	// markOnly is the label without a cordon or taint of the server. The label keeps only fieldplane's runtimes and probes away. It is used
	// if another client has already cordoned the Node, and while the server's own Node reboots.
	markOnly nodeMark = "marked"
	// markCordoned comes with a cordon.
	markCordoned nodeMark = "cordoned"
	// markTainted comes with a taint that fieldplane's server and console tolerate.
	markTainted nodeMark = "tainted"
)

// mark returns the mark of a machine's Node. A Node that the server does not see has none.
func (m *member) mark() nodeMark {
	if m.node == nil {
		return unmarked
	}
	return nodeMark(m.node.Labels[v1alpha1.MaintenanceLabel])
}

// closedMark returns the mark with which a drain closes a machine's Node. The Node of fieldplane's only server gets a taint instead of a
// cordon. If the server lost its pod during a cordon, the new pod would stay Pending, and no program would be left to undo the cordon.
func (s *observedState) closedMark(m *member) nodeMark {
	switch {
	case s.hasOnlyServer(m):
		return markTainted
	case m.node != nil && hasExternalCordon(m.node):
		return markOnly
	}
	return markCordoned
}

// hasExternalCordon reports whether another client than the server has cordoned a Node.
func hasExternalCordon(node *corev1.Node) bool {
	return node.Spec.Unschedulable && nodeMark(node.Labels[v1alpha1.MaintenanceLabel]) != markCordoned
}

func isMaintenanceTaint(taint corev1.Taint) bool { return taint.Key == v1alpha1.MaintenanceLabel }

// hasMark reports whether a Node has a mark, with its cordon or its taint.
func hasMark(node *corev1.Node, mark nodeMark) bool {
	switch {
	case nodeMark(node.Labels[v1alpha1.MaintenanceLabel]) != mark:
		return false
	case mark == markCordoned:
		return node.Spec.Unschedulable
	}
	hasTaint := slices.ContainsFunc(node.Spec.Taints, isMaintenanceTaint)
	needsTaint := mark == markTainted
	return hasTaint == needsTaint
}

func markCall(m *member, mark nodeMark) call {
	return call{callKey: callKey{callMark, m.Name, string(mark)}, target: m, mark: mark}
}

// releaseNode opens a Node again when no operation needs it closed, for example after a drain was cancelled. After a failed operation, the
// Node stays closed until the machine is healthy.
func (d *decision) releaseNode(m *member) {
	op := m.operation()
	inUse := op.Underway() && op.Type != v1alpha1.OperationConfigure
	broken := op.In(v1alpha1.StepFailed) && d.unhealthy(m) != ""
	keepsMark := inUse || broken
	if m.mark() != unmarked && !keepsMark {
		d.repeat(markCall(m, unmarked))
	}
}

// bindNode sets status.nodeName to the Node of the host cluster that has the machine's UUID.
func (d *decision) bindNode(m *member) {
	m.Status.NodeName = ""
	switch names := m.hostNodeNames; {
	case len(names) == 1:
		m.Status.NodeName = names[0]
	case len(names) > 1:
		m.warn(v1alpha1.ReasonSeveralNodes, machines.ExplainSeveralNodes(names))
	}
}

// markNode sets the label of a machine's Node, and its cordon or taint with it. It undoes only the server's own cordon.
func (s *observedState) markNode(ctx context.Context, m *member, mark nodeMark) error {
	labels := map[string]any{v1alpha1.MaintenanceLabel: mark}
	if mark == unmarked {
		labels[v1alpha1.MaintenanceLabel] = nil
	}
	metadata := map[string]any{"labels": labels}
	spec := map[string]any{}
	if mark == markCordoned || m.mark() == markCordoned {
		spec["unschedulable"] = mark == markCordoned
	}
	taints := slices.DeleteFunc(slices.Clone(m.node.Spec.Taints), isMaintenanceTaint)
	if mark == markTainted {
		taints = append(taints, corev1.Taint{Key: v1alpha1.MaintenanceLabel, Effect: corev1.TaintEffectNoSchedule})
	}
	if len(taints) != len(m.node.Spec.Taints) {
		// The patch replaces the whole list. Require the version that was read, so that no new taint of another client is lost.
		metadata["resourceVersion"] = m.node.ResourceVersion
		spec["taints"] = taints
	}
	if err := s.patchNode(ctx, m.node, metadata, spec); err != nil {
		return fmt.Errorf("cannot change Node %s: %w", m.node.Name, err)
	}
	return nil
}

// patchNode changes a Node with a patch, because an update would drop the fields of newer versions of Kubernetes.
func (s *observedState) patchNode(ctx context.Context, node *corev1.Node, metadata, spec map[string]any) error {
	patch, err := json.Marshal(map[string]any{"metadata": metadata, "spec": spec})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	_, err = s.kubernetes.CoreV1().Nodes().Patch(ctx, node.Name, types.MergePatchType, patch,
		metav1.PatchOptions{FieldManager: fieldManager})
	return err
}

// evict evicts pods, and returns why Kubernetes has refused some. It never overrides a PodDisruptionBudget.
func (s *observedState) evict(ctx context.Context, pods []*corev1.Pod) map[types.NamespacedName]string {
	refusals := map[types.NamespacedName]string{}
	for _, pod := range pods {
		podCtx, cancel := context.WithTimeout(ctx, evictionTimeout)
		err := s.kubernetes.PolicyV1().Evictions(pod.Namespace).Evict(podCtx, &policyv1.Eviction{
			ObjectMeta:    metav1.ObjectMeta{Namespace: pod.Namespace, Name: pod.Name},
			DeleteOptions: &metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &pod.UID}},
		})
		cancel()
		switch {
		// The pod is evicted, or is already gone. A conflict means that a new pod with another UID has its name.
		case err == nil, apierrors.IsNotFound(err), apierrors.IsConflict(err):
		case apierrors.IsTooManyRequests(err):
			refusals[work.Key(pod)] = "its PodDisruptionBudget forbids the eviction"
		default:
			refusals[work.Key(pod)] = s.explain(err)
		}
	}
	return refusals
}

// deleteNode deletes the Node of a machine that has left its cluster.
func (s *observedState) deleteNode(ctx context.Context, m *member) error {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	options := metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &m.node.UID}}
	if err := s.kubernetes.CoreV1().Nodes().Delete(ctx, m.node.Name, options); !apierrors.IsNotFound(err) {
		return err
	}
	return nil
}
