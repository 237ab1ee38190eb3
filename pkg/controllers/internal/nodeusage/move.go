package nodeusage

import (
	"fmt"
	"slices"

	"github.com/siderolabs/gen/xslices"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/networkprobe"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
)

// Several Units often share a probe. If it moved to a node that cannot reach a device, it would report a Fault, and the Units would be
// held. So a probe moves only to a node that is known to reach its devices. There are two ways to know that:
//   - Normally, a pod on the new node makes a test connection to the device.
//   - If the device has no free connection for a test, the probe must move to the node of the Unit's runtime, because that runtime is
//     already connected to the device.

// PlanMove returns the requirements for the next node of a probe: the devices to test, and possibly the only node that is allowed. It
// returns false if the probe must stay for now, because its absence would hold a Unit or leave a device unmonitored.
func (p *Plant) PlanMove(probe *corev1.Pod) (networkprobe.Move, bool) {
	if !p.Synced() {
		return networkprobe.Move{}, false
	}
	active := p.activeIn(probe.Namespace)
	if slices.ContainsFunc(active, func(u activeUnit) bool { return p.needsProbeNow(u, probe) }) {
		return networkprobe.Move{}, false
	}
	node, agreed := commonRequiredNode(active, probe)
	if !agreed {
		return networkprobe.Move{}, false
	}
	return networkprobe.Move{Devices: addressesToTest(active, probe), Node: node}, true
}

// needsProbeNow reports whether a Unit cannot do without a probe, even for the time of a move.
func (p *Plant) needsProbeNow(u activeUnit, probe *corev1.Pod) bool {
	return slices.ContainsFunc(u.modulesOn(probe), func(module *v1alpha1.IOModule) bool {
		if u.runsOnOverride(module) || p.probesMustStay(u) {
			return true
		}
		// The steps of a sequence that write through the probe would fail if the probe ended.
		return u.sharesProbeConnection(module) && runsSequence(u.Unit)
	})
}

// commonRequiredNode returns the node to which the Units tie a probe, or "" if none does. agreed is false if they need different nodes.
func commonRequiredNode(active []activeUnit, probe *corev1.Pod) (common string, agreed bool) {
	for _, u := range active {
		node := u.requiredNode(probe)
		if node == "" {
			continue
		}
		if common != "" && common != node {
			return "", false
		}
		common = node
	}
	return common, true
}

// addressesToTest returns the sorted addresses of the devices to which the next node of a probe must make a test connection.
func addressesToTest(active []activeUnit, probe *corev1.Pod) []string {
	addresses := sets.New[string]()
	for _, u := range active {
		for _, module := range u.modulesOn(probe) {
			if mayBeReachable(module) && u.needsTestConnection(module) {
				address, _ := protocol.Connection(&module.Spec)
				addresses.Insert(address)
			}
		}
	}
	// An IOModule without a network address has added "", which cannot be tested.
	return sets.List(addresses.Delete(""))
}

// modulesOn returns the IOModules of the Unit that a probe monitors.
func (u activeUnit) modulesOn(probe *corev1.Pod) []*v1alpha1.IOModule {
	return xslices.Filter(u.modules, func(module *v1alpha1.IOModule) bool { return module.Status.ProbePodName == probe.Name })
}

// mayBeReachable is false for a device that is known to be down. Such a device places no demands on the next node of its probe, because a
// test would fail from every node.
func mayBeReachable(module *v1alpha1.IOModule) bool {
	return module.Status.State != v1alpha1.ModuleFault && module.Status.State != v1alpha1.ModuleOffline
}

// sharesProbeConnection reports whether the Unit's runtime uses the probe's connection to a device.
func (u activeUnit) sharesProbeConnection(module *v1alpha1.IOModule) bool {
	// The runtime shares that connection if the device has more clients than it accepts. The pod of a previous runtime that is stuck in
	// Terminating counts as one more client.
	withOneMoreClient := u.hasStuckPod
	return u.lacksConnections(module.Name, withOneMoreClient)
}

// needsTestConnection reports whether the next node of a probe must make a test connection to a device. A device without a free connection
// might drop another client to accept the test, so there are three cases:
//   - The runtime shares the probe's connection. No other node is known to reach the device, so the test is needed despite that risk. A
//     Unit that is already Held needs no test, because a false Fault cannot interrupt it.
//   - The runtime has its own connection, and another one is free. The test is harmless.
//   - The runtime has its own connection, and none is free. There is no test, and the probe moves to the runtime's node.
func (u activeUnit) needsTestConnection(module *v1alpha1.IOModule) bool {
	if u.sharesProbeConnection(module) {
		return u.Status.State != v1alpha1.UnitHeld
	}
	return !u.lacksConnections(module.Name, oneMoreClient)
}

// needsRuntimeNode reports whether the probe of a device may move only to the node of the Unit's runtime: a false Fault would hold the
// Unit, and the device cannot be tested.
func (u activeUnit) needsRuntimeNode(module *v1alpha1.IOModule) bool {
	falseFaultWouldHold := u.Status.State != v1alpha1.UnitHeld && mayBeReachable(module)
	return falseFaultWouldHold && !u.needsTestConnection(module)
}

// requiredNode returns the node of the Unit's active runtime if the probe may move only there, and otherwise "".
func (u activeUnit) requiredNode(probe *corev1.Pod) string {
	if i := slices.IndexFunc(u.runtimes, u.isActiveRuntime); i >= 0 && slices.ContainsFunc(u.modulesOn(probe), u.needsRuntimeNode) {
		return u.runtimes[i].Spec.NodeName
	}
	return ""
}

// reachBlocker returns why a probe cannot move to the only node that is known to reach the device of an IOModule, or "".
func (p *Plant) reachBlocker(u activeUnit, active []activeUnit, module *v1alpha1.IOModule, probe *corev1.Pod) string {
	if !u.needsRuntimeNode(module) {
		return ""
	}
	node := p.requiredNodeIfRuntimeStays(u, probe)
	if node == "" {
		return ""
	}
	elsewhere := func(other activeUnit) bool {
		otherNode := p.requiredNodeIfRuntimeStays(other, probe)
		return otherNode != "" && otherNode != node
	}
	// The move is possible if the required node takes the probe, and no other Unit needs the probe on a different node.
	nodeTakesProbe := slices.Contains(hostpods.Destinations(p.Nodes, probe), node)
	if nodeTakesProbe && !slices.ContainsFunc(active, elsewhere) {
		return ""
	}
	return fmt.Sprintf("probe %s cannot move: %s has no free connection for a check, and only node %s is known to reach it",
		probe.Name, module.Name, node)
}

// requiredNodeIfRuntimeStays is like requiredNode, but returns "" if the runtime is about to move too, because its next node is not known
// yet.
func (p *Plant) requiredNodeIfRuntimeStays(unit activeUnit, probe *corev1.Pod) string {
	node := unit.requiredNode(probe)
	if node == "" {
		return ""
	}
	// The runtime must leave its node if that is the node which the probe is leaving, or another drained node. The first runtime pod stands
	// for all pods of the Unit in the search for a destination.
	nodeIsVacated := node == probe.Spec.NodeName || p.healthOf(node).Drain != ""
	if nodeIsVacated && hostpods.HasDestination(p.Nodes, unit.runtimes[0]) {
		return ""
	}
	return node
}
