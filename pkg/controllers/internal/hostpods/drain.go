package hostpods

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/klog/v2"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

const (
	// DrainCheck is the time until the next attempt of a pod that cannot leave its node yet.
	DrainCheck = 5 * time.Second
	// AvoidedNodesAnnotation lists the nodes that a pod must not use, because they were in maintenance when it was created.
	AvoidedNodesAnnotation = "fieldplane.dev/avoided-nodes"
	// AllowedNodesAnnotation lists the only nodes that a pod may use.
	AllowedNodesAnnotation = "fieldplane.dev/allowed-nodes"
)

// drainOf returns why runtimes and probes must leave a node, or "".
func drainOf(node *corev1.Node) string {
	switch {
	case node.Spec.Unschedulable:
		return fmt.Sprintf("node %s is cordoned", node.Name)
	case inMaintenance(node):
		return fmt.Sprintf("node %s is in maintenance", node.Name)
	default:
		return ""
	}
}

func inMaintenance(node *corev1.Node) bool {
	return metav1.HasLabel(node.ObjectMeta, talos.MaintenanceLabel)
}

// Draining reports whether runtimes and probes must leave the node of a pod.
func Draining(nodes caches.Nodes, pod *corev1.Pod) bool {
	node := nodes.Get("", pod.Spec.NodeName)
	return node != nil && drainOf(node) != ""
}

// HasDestination reports whether a ready node other than its own would take a pod. It does not know whether that node has capacity.
func HasDestination(nodes caches.Nodes, pod *corev1.Pod) bool {
	return slices.ContainsFunc(nodes.All(), func(node *corev1.Node) bool { return isDestination(node, pod) })
}

// Destinations returns the sorted names of the ready nodes, other than its own, that would take a pod.
func Destinations(nodes caches.Nodes, pod *corev1.Pod) []string {
	var names []string
	for _, node := range nodes.All() {
		if isDestination(node, pod) {
			names = append(names, node.Name)
		}
	}
	slices.Sort(names)
	return names
}

// isDestination reports whether a pod could move to a node. The probe of a Controller is pinned, so it never can.
func isDestination(node *corev1.Node, pod *corev1.Pod) bool {
	if node.Name == pod.Spec.NodeName || podspec.IsOurs(pod, podspec.Controller) {
		return false
	}
	repels := func(taint corev1.Taint) bool {
		const withComparisonOperators = true
		tolerates := func(t corev1.Toleration) bool {
			return t.ToleratesTaint(klog.Background(), &taint, withComparisonOperators)
		}
		return taint.Effect != corev1.TaintEffectPreferNoSchedule && !slices.ContainsFunc(pod.Spec.Tolerations, tolerates)
	}
	if health := HealthOf(node); health.Lost || health.Drain != "" {
		return false
	}
	selected := labels.SelectorFromSet(pod.Spec.NodeSelector).Matches(labels.Set(node.Labels))
	return selected && !slices.ContainsFunc(node.Spec.Taints, repels)
}

// AvoidMaintenance keeps a new pod away from the nodes in maintenance. If no other node would take the pod, it may use them: a
// program on such a node is better than none.
func AvoidMaintenance(nodes caches.Nodes, pod *corev1.Pod) {
	if slices.ContainsFunc(nodes.All(), inMaintenance) && HasDestination(nodes, pod) {
		ExcludeMaintenance(nodes, pod)
	}
}

// ExcludeMaintenance forbids the nodes in maintenance without an exception. It is for a pod that only exists to leave such a node.
//
// The affinity lists the nodes by name, instead of excluding the maintenance label. A rule about the label would also hit this pod when its
// own node goes into maintenance later: a kubelet checks the affinities again when it restarts, and would terminate a pod that had to stay.
func ExcludeMaintenance(nodes caches.Nodes, pod *corev1.Pod) {
	var names []string
	for _, node := range nodes.All() {
		if inMaintenance(node) {
			names = append(names, node.Name)
		}
	}
	if len(names) == 0 {
		return
	}
	slices.Sort(names)
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, AvoidedNodesAnnotation, strings.Join(names, ","))
	Exclude(pod, names...)
}

// AvoidsOtherNodes reports whether an unschedulable pod was created with other node restrictions than the wanted pod has now. The affinity
// of a pod cannot be changed, so only a new pod can use the nodes that are allowed now.
func AvoidsOtherNodes(have, want *corev1.Pod) bool {
	differs := func(key string) bool { return have.Annotations[key] != want.Annotations[key] }
	otherNodes := differs(AvoidedNodesAnnotation) || differs(AllowedNodesAnnotation)
	return Unschedulable(have) && otherNodes
}

// Restrict allows the scheduler to use only some nodes for a pod. Call it before Exclude, because it overwrites the required affinity.
func Restrict(pod *corev1.Pod, nodes ...string) {
	var allowed corev1.NodeSelector
	for _, node := range nodes {
		allowed.NodeSelectorTerms = append(allowed.NodeSelectorTerms, podspec.NodeTerm(node))
	}
	nodeAffinityOf(pod).RequiredDuringSchedulingIgnoredDuringExecution = &allowed
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, AllowedNodesAnnotation, strings.Join(nodes, ","))
}

// Exclude forbids the scheduler to use some nodes for a pod.
func Exclude(pod *corev1.Pod, nodes ...string) {
	affinity := nodeAffinityOf(pod)
	if affinity.RequiredDuringSchedulingIgnoredDuringExecution == nil {
		affinity.RequiredDuringSchedulingIgnoredDuringExecution = &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{}}}
	}
	// A node needs to match only one of the terms, so each term must have the exclusion.
	terms := affinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms
	for i := range terms {
		terms[i].MatchFields = append(terms[i].MatchFields, NotOn(nodes...).MatchFields...)
	}
}

// Prefer makes the scheduler prefer some nodes for a pod.
func Prefer(pod *corev1.Pod, nodes corev1.NodeSelectorTerm) {
	const maxWeight = 100
	preferred := &nodeAffinityOf(pod).PreferredDuringSchedulingIgnoredDuringExecution
	*preferred = append(*preferred, corev1.PreferredSchedulingTerm{Weight: maxWeight, Preference: nodes})
}

// NotOn selects all nodes except some.
func NotOn(nodes ...string) corev1.NodeSelectorTerm {
	var term corev1.NodeSelectorTerm
	for _, node := range nodes {
		// A requirement for a field takes only one value.
		term.MatchFields = append(term.MatchFields, corev1.NodeSelectorRequirement{
			Key: metav1.ObjectNameField, Operator: corev1.NodeSelectorOpNotIn, Values: []string{node},
		})
	}
	return term
}

func nodeAffinityOf(pod *corev1.Pod) *corev1.NodeAffinity {
	if pod.Spec.Affinity == nil {
		pod.Spec.Affinity = &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{}}
	}
	return pod.Spec.Affinity.NodeAffinity
}
