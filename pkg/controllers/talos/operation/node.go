package operation

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
)

// Values of v1alpha1.MaintenanceLabel. The server undoes only its own cordon.
const (
	markCordoned = "cordoned"
	markOnly     = "marked"
)

// cordon keeps all new pods away from a machine's Node.
func (s *observedState) cordon(ctx context.Context, m *member) error {
	if m.node != nil && hasForeignCordon(m.node) {
		return s.mark(ctx, m, markOnly)
	}
	return s.mark(ctx, m, markCordoned)
}

func hasForeignCordon(node *corev1.Node) bool {
	return node.Spec.Unschedulable && node.Labels[v1alpha1.MaintenanceLabel] != markCordoned
}

// release undoes cordon.
func (s *observedState) release(ctx context.Context, m *member) error { return s.mark(ctx, m, "") }

// mark sets the label of a machine's Node, and its cordon with it. An empty value removes the label.
func (s *observedState) mark(ctx context.Context, m *member, value string) error {
	if m.node == nil {
		return nil
	}
	former := m.node.Labels[v1alpha1.MaintenanceLabel]
	unschedulable := value == markCordoned || hasForeignCordon(m.node)
	if former == value && unschedulable == m.node.Spec.Unschedulable {
		return nil
	}
	labels := map[string]any{v1alpha1.MaintenanceLabel: value}
	if value == "" {
		labels[v1alpha1.MaintenanceLabel] = nil
	}
	patch, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"labels": labels},
		"spec":     map[string]any{"unschedulable": unschedulable},
	})
	if err != nil {
		return err
	}
	node, err := s.kubernetes.CoreV1().Nodes().Patch(ctx, m.node.Name, types.MergePatchType, patch,
		metav1.PatchOptions{FieldManager: fieldManager})
	if err != nil {
		return fmt.Errorf("cannot change Node %s: %s", m.node.Name, s.explain(err))
	}
	m.node = node
	return nil
}

// evict evicts the pods of a machine's Node, except those in keep. It returns the pods that have not left yet, each with the reason.
// It never overrides a PodDisruptionBudget. began is the start of the drain.
func (s *observedState) evict(ctx context.Context, m *member, began *metav1.Time, keep []types.NamespacedName) ([]string, error) {
	if m.node == nil {
		return nil, nil
	}
	onNode := fields.OneTermEqualSelector("spec.nodeName", m.node.Name).String()
	pods, err := s.kubernetes.CoreV1().Pods(metav1.NamespaceAll).List(ctx, metav1.ListOptions{FieldSelector: onNode})
	if err != nil {
		return nil, fmt.Errorf("cannot list the pods of Node %s: %s", m.node.Name, s.explain(err))
	}
	var remaining []string
	for i := range pods.Items {
		pod := &pods.Items[i]
		if pod.Spec.NodeName != m.node.Name || staysInDrain(pod) || hasReturned(pod, began) || slices.Contains(keep, work.Key(pod)) {
			continue
		}
		if why := s.evictPod(ctx, m, pod); why != "" {
			remaining = append(remaining, fmt.Sprintf("%s (%s)", work.Key(pod), why))
		}
	}
	return remaining, nil
}

// staysInDrain reports whether a pod has ended or belongs to its Node.
func staysInDrain(pod *corev1.Pod) bool {
	_, static := pod.Annotations[corev1.MirrorPodAnnotationKey]
	owner := metav1.GetControllerOf(pod)
	ofDaemonSet := owner != nil && owner.Kind == "DaemonSet"
	return static || hasEnded(pod) || ofDaemonSet
}

// hasReturned reports whether a pod has come to the Node in spite of the cordon. If it were evicted, its successor would come too.
func hasReturned(pod *corev1.Pod, began *metav1.Time) bool {
	toleratesCordon := func(t corev1.Toleration) bool {
		return (t.Key == "" || t.Key == corev1.TaintNodeUnschedulable) && (t.Effect == "" || t.Effect == corev1.TaintEffectNoSchedule)
	}
	return !pod.CreationTimestamp.Before(began) && slices.ContainsFunc(pod.Spec.Tolerations, toleratesCordon)
}

// evictPod returns why a pod has not left yet, or "".
func (s *observedState) evictPod(ctx context.Context, m *member, pod *corev1.Pod) string {
	const terminating = "terminating"
	switch {
	case pod.DeletionTimestamp != nil && !m.nodeReady() && s.Clock.Now().After(pod.DeletionTimestamp.Time):
		return "" // No kubelet confirms its end.
	case pod.DeletionTimestamp != nil:
		return terminating
	}
	// Without the limit, the client may repeat a refused eviction for more than a minute.
	ctx, cancel := context.WithTimeout(ctx, evictionTimeout)
	defer cancel()
	err := s.kubernetes.PolicyV1().Evictions(pod.Namespace).Evict(ctx, &policyv1.Eviction{
		ObjectMeta:    metav1.ObjectMeta{Namespace: pod.Namespace, Name: pod.Name},
		DeleteOptions: &metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &pod.UID}},
	})
	switch {
	case err == nil, apierrors.IsNotFound(err), apierrors.IsConflict(err):
		return terminating
	case apierrors.IsTooManyRequests(err):
		return "its PodDisruptionBudget forbids the eviction"
	}
	return s.explain(err)
}

// deleteNode deletes the Node of a machine that has left its cluster.
func (s *observedState) deleteNode(ctx context.Context, m *member) error {
	if m.node == nil {
		return nil
	}
	options := metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &m.node.UID}}
	err := s.kubernetes.CoreV1().Nodes().Delete(ctx, m.node.Name, options)
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("cannot delete Node %s: %s", m.node.Name, s.explain(err))
	}
	return nil
}
