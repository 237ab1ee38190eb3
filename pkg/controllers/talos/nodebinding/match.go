package nodebinding

import (
	"github.com/siderolabs/gen/xslices"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
)

// bindings maps machines to Nodes.
type bindings struct {
	nodes    map[string]*corev1.Node
	machines map[types.NamespacedName]*v1alpha1.TalosMachine
	// nodeNames has the names of the Nodes with the UUID of a machine, sorted. A machine with several Nodes is bound to none of them.
	nodeNames map[types.NamespacedName][]string
}

// bind finds the Nodes of all machines by UUID.
func bind(all []*v1alpha1.TalosMachine, nodes []*corev1.Node) bindings {
	return bindings{
		nodes: xslices.ToMap(nodes, func(node *corev1.Node) (string, *corev1.Node) { return node.Name, node }),
		machines: xslices.ToMap(all, func(m *v1alpha1.TalosMachine) (types.NamespacedName, *v1alpha1.TalosMachine) {
			return work.Key(m), m
		}),
		nodeNames: machines.HostNodeNames(all, nodes),
	}
}

// bindable reports whether a machine gets a Node: it is approved and configured.
func bindable(machine *v1alpha1.TalosMachine) bool {
	return machines.Approved(machine) && v1alpha1.IsConfigured(machine)
}

// node returns the name of a machine's Node, or "" if it has none or several.
func (b bindings) node(machine *v1alpha1.TalosMachine) string {
	names := b.nodeNames[work.Key(machine)]
	if len(names) != 1 {
		return ""
	}
	// Also accept the Node in status.nodeName, because a machine keeps its Node after its approval is withdrawn.
	if bindable(machine) || machine.Status.NodeName == names[0] {
		return names[0]
	}
	return ""
}
