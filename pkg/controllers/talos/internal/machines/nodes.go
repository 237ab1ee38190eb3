package machines

import (
	"slices"
	"strings"

	"github.com/siderolabs/gen/xslices"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/talos/identity"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

const (
	// maxNamedNodes is the number of Nodes that a message names.
	maxNamedNodes = 4
	// maxManagedTaints limits status.managedTaints, which only grows while a machine has no Node.
	maxManagedTaints = 128
)

// NodeNames returns the sorted names of the Nodes with the UUID of each machine. Some firmware makes the kubelet report the first three
// fields of the UUID in the other byte order. Such a match counts only if neither the Node nor the machine has an exact match.
func NodeNames(all []*v1alpha1.TalosMachine, nodes []*corev1.Node) map[types.NamespacedName][]string {
	byUUID := make(map[string][]string, len(nodes))
	for _, node := range nodes {
		// Skip the placeholder UUIDs that some firmware reports on every machine. identity.UUID returns "" for them.
		if uuid := identity.UUID(node.Status.NodeInfo.SystemUUID); uuid != "" {
			byUUID[uuid] = append(byUUID[uuid], node.Name)
		}
	}
	for _, names := range byUUID {
		slices.Sort(names)
	}
	isMachineUUID := make(map[string]bool, len(all))
	for _, machine := range all {
		isMachineUUID[uuidOf(machine)] = true
	}

	out := make(map[types.NamespacedName][]string)
	for _, machine := range all {
		uuid := uuidOf(machine)
		names := byUUID[uuid]
		if swapped := identity.SwappedUUID(uuid); len(names) == 0 && !isMachineUUID[swapped] {
			names = byUUID[swapped]
		}
		if len(names) > 0 {
			out[work.Key(machine)] = names
		}
	}
	return out
}

// HostNodeNames is NodeNames for the Nodes of the host cluster, and the machines of all clusters. After its approval is withdrawn, a
// machine keeps its Node.
func HostNodeNames(all []*v1alpha1.TalosMachine, nodes []*corev1.Node) map[types.NamespacedName][]string {
	mayHaveNode := func(machine *v1alpha1.TalosMachine) bool {
		if Approved(machine) {
			return v1alpha1.IsConfigured(machine)
		}
		return machine.Status.NodeName != ""
	}

	return NodeNames(xslices.Filter(all, mayHaveNode), nodes)
}

func uuidOf(machine *v1alpha1.TalosMachine) string {
	return strings.ToLower(strings.TrimSpace(machine.Spec.Identity.UUID))
}

// NodeReady reports whether a Node is ready.
func NodeReady(node *corev1.Node) bool {
	return slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
	})
}

// ExplainSeveralNodes returns the message for a machine whose UUID several Nodes have.
func ExplainSeveralNodes(names []string) string {
	return "the Nodes " + shortlist.Join(names, maxNamedNodes) + " have this machine's UUID. Delete the Nodes that do not belong to it"
}

// TaintsOfNewNode returns status.managedTaints for a worker without a Node: the keys of the taints that the server may later remove. It
// keeps the previous keys next to those of the spec, because the kubelet may create the Node from an earlier configuration. If there are
// too many keys, the oldest ones are dropped.
func TaintsOfNewNode(machine *v1alpha1.TalosMachine) []string {
	current := xslices.Map(machine.Spec.NodeTaints, func(taint v1alpha1.NodeTaint) string { return taint.Key })
	previous := slices.DeleteFunc(slices.Clone(machine.Status.ManagedTaints), func(key string) bool {
		return slices.Contains(current, key)
	})
	keys := slices.Concat(previous, current)
	return keys[max(0, len(keys)-maxManagedTaints):]
}
