package hostpods

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"

	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// NodeOf returns the health of the node that a pod is bound to, or the zero value if the pod is not bound yet.
func NodeOf(ctx context.Context, host kubernetes.Interface, nodes caches.Nodes, pod *corev1.Pod) (NodeHealth, error) {
	name := pod.Spec.NodeName
	if name == "" {
		return NodeHealth{}, nil
	}
	if node := nodes.Get("", name); node != nil {
		return HealthOf(node), nil
	}
	// Ask the API server before the node counts as deleted, because the cache may not have a new node yet.
	node, err := host.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return NodeHealth{Lost: true, Reason: fmt.Sprintf("node %s does not exist", name)}, nil
	}
	if err != nil {
		return NodeHealth{}, fmt.Errorf("node %s: %w", name, err)
	}
	return HealthOf(node), nil
}

// HealthOf returns the health of a node, from its Ready condition.
func HealthOf(node *corev1.Node) NodeHealth {
	health := NodeHealth{Drain: drainOf(node)}
	i := slices.IndexFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool { return c.Type == corev1.NodeReady })
	if i < 0 {
		health.Lost = true
		health.Since = node.CreationTimestamp.Time
		health.Reason = fmt.Sprintf("node %s has not reported", node.Name)
		return health
	}
	ready := node.Status.Conditions[i]
	if ready.Status == corev1.ConditionTrue {
		return health
	}
	problem := "is not ready"
	if ready.Status == corev1.ConditionUnknown {
		problem = "is unreachable"
	}
	health.Lost = true
	health.Since = ready.LastTransitionTime.Time
	health.Reason = fmt.Sprintf("node %s %s", node.Name, problem)
	return health
}

// NodeChanged reports whether the health or the labels of a node changed. Before or after is nil for a new or a deleted node.
func NodeChanged(before, after *corev1.Node) bool {
	if before == nil || after == nil {
		return true
	}
	return HealthOf(before) != HealthOf(after) || !maps.Equal(before.Labels, after.Labels)
}

// AffectedPods returns the pods that run on a node or wait for one.
func AffectedPods(pods caches.Pods, node *corev1.Node) []*corev1.Pod {
	return slices.DeleteFunc(pods.All(), func(pod *corev1.Pod) bool { return pod.Spec.NodeName != node.Name && pod.Spec.NodeName != "" })
}

// maxNamedNodes is the number of nodes that a message names.
const maxNamedNodes = 5

// WhyNoNode explains why the scheduler found no node for a pod: which nodes it needs, and why none of them takes it. pinned is the only
// node on which the pod can run, or "".
func WhyNoNode(cached caches.Nodes, selector map[string]string, pinned string) string {
	wanted := labels.SelectorFromSet(selector)
	nodes := slices.DeleteFunc(cached.All(), func(n *corev1.Node) bool { return !wanted.Matches(labels.Set(n.Labels)) })
	where := "any node"
	switch {
	case pinned != "":
		where = "node " + pinned
		nodes = slices.DeleteFunc(nodes, func(n *corev1.Node) bool { return n.Name != pinned })
	case len(selector) > 0:
		where = "a node with " + labels.Set(selector).String()
	}
	if len(nodes) == 0 {
		return fmt.Sprintf("needs %s, and there is none", where)
	}
	slices.SortFunc(nodes, func(a, b *corev1.Node) int { return strings.Compare(a.Name, b.Name) })
	var reasons []string
	for _, node := range nodes {
		switch health := HealthOf(node); {
		case health.Lost:
			reasons = append(reasons, health.Reason)
		case health.Drain != "":
			reasons = append(reasons, health.Drain)
		default:
			reasons = append(reasons, fmt.Sprintf("node %s does not take it", node.Name))
		}
	}
	return fmt.Sprintf("needs %s: %s", where, shortlist.JoinWith(reasons, maxNamedNodes, ", "))
}

// TerminatingSince returns when the deletion of a namespace began, or the zero time.
func TerminatingSince(namespaces caches.Namespaces, name string) time.Time {
	// A namespace that is not in the cache counts as not terminating, because it may be new. If it is gone, creating objects fails.
	namespace := namespaces.Get("", name)
	if namespace == nil || namespace.DeletionTimestamp == nil {
		return time.Time{}
	}
	return namespace.DeletionTimestamp.Time
}
