package hostpods

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/informers"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/hostfake"
)

// nodeKind is a change of a ready node in zone a. takes is true if a runtime for that zone can move there.
type nodeKind struct {
	name   string
	change func(*corev1.Node)
	takes  bool
}

func nodeKinds() []nodeKind {
	taint := func(key string, effect corev1.TaintEffect) func(*corev1.Node) {
		return func(n *corev1.Node) { n.Spec.Taints = []corev1.Taint{{Key: key, Effect: effect}} }
	}
	return []nodeKind{
		{"ready", func(*corev1.Node) {}, true},
		{"tolerated taint", taint("plant", corev1.TaintEffectNoSchedule), true},
		{"weak taint", taint("office", corev1.TaintEffectPreferNoSchedule), true},
		{"taint", taint("office", corev1.TaintEffectNoSchedule), false},
		{"evicting taint", taint("office", corev1.TaintEffectNoExecute), false},
		{"other zone", func(n *corev1.Node) { n.Labels["zone"] = "b" }, false},
		{"not ready", func(n *corev1.Node) { n.Status.Conditions[0].Status = corev1.ConditionFalse }, false},
		{"cordoned", func(n *corev1.Node) { n.Spec.Unschedulable = true }, false},
		{"maintenance", func(n *corev1.Node) { n.Labels[talos.MaintenanceLabel] = "" }, false},
	}
}

// nodesOf returns the nodes node0, node1 and so on.
func nodesOf(t *testing.T, kinds ...nodeKind) caches.Nodes {
	nodes := caches.Of(informers.NewSharedInformerFactory(hostfake.New(), 0).Core().V1().Nodes())
	for i, kind := range kinds {
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("node", i), Labels: map[string]string{"zone": "a"}}}
		node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
		kind.change(node)
		require.NoError(t, nodes.GetIndexer().Add(node))
	}
	return nodes
}

func runtimeForZone() *corev1.Pod {
	template := corev1.PodTemplateSpec{Spec: corev1.PodSpec{Tolerations: []corev1.Toleration{{Key: "plant"}}}}
	return podspec.Build(podspec.Pod{Kind: podspec.Unit, NodeSelector: map[string]string{"zone": "a"}, Template: template})
}

// Req: L-03
func TestDestinationIsAnotherUsableNode(t *testing.T) {
	for _, kind := range nodeKinds() {
		nodes := nodesOf(t, kind)
		pod := runtimeForZone()
		assert.Equal(t, kind.takes, HasDestination(nodes, pod), kind.name)
		pod.Spec.NodeName = "node0"
		assert.False(t, HasDestination(nodes, pod), "its own node: %s", kind.name)
		assert.False(t, HasDestination(nodes, podspec.Build(podspec.Pod{Kind: podspec.Controller, NodeName: "edge"})), kind.name)
	}
}

// Req: L-03
func TestNewPodsAvoidMaintenanceIfTheyCan(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 0))
	all := nodeKinds()
	for range 200 {
		kinds := make([]nodeKind, 1+r.IntN(4))
		var want []string
		for i := range kinds {
			if kinds[i] = all[min(r.IntN(len(all)+3), len(all)-1)]; kinds[i].name == "maintenance" {
				want = append(want, fmt.Sprint("node", i))
			}
		}
		leaves := r.IntN(2) == 0
		if !leaves && !slices.ContainsFunc(kinds, func(k nodeKind) bool { return k.takes }) {
			want = nil
		}
		pod := runtimeForZone()
		Exclude(pod, "slow")
		if leaves {
			ExcludeMaintenance(nodesOf(t, kinds...), pod)
		} else {
			AvoidMaintenance(nodesOf(t, kinds...), pod)
		}

		// A kubelet that starts would end a pod whose affinity refuses a label of its node.
		assert.Equal(t, []corev1.NodeSelectorTerm{NotOn(append([]string{"slow"}, want...)...)},
			pod.Spec.Affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms)
		assert.True(t, SameSpec(pod, runtimeForZone()))

		// The maintenance ends.
		pod.Status.Conditions = []corev1.PodCondition{
			{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable},
		}
		assert.Equal(t, len(want) > 0, Decide(pod, runtimeForZone(), NodeHealth{}, 0, pod.CreationTimestamp.Time).Action == Recreate)
	}
}
