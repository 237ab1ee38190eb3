package nodeusage

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/networkprobe"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
)

// A probe on a node that does not reach its devices reports them as Fault, which holds their Units. So a probe moves only to a node that is
// known to reach them. There are two ways to know: a check, in which a pod on that node connects to the device; and a proof, which is a
// runtime on that node that is connected to the device already.

// PlanMove returns what the next node of a shared probe must reach. It returns false if the probe cannot be away now without a hold or an
// unsupervised device.
func (p *Plant) PlanMove(probe *corev1.Pod) (networkprobe.Move, bool) {
	if !p.Synced() {
		return networkprobe.Move{}, false
	}
	active := p.activeIn(probe.Namespace)
	// First, collect the devices that need a check.
	devices := sets.New[string]()
	for _, u := range active {
		for _, module := range u.modules {
			switch {
			case module.Status.ProbePodName != probe.Name:
				continue
			case u.runsOnOverride(module) || p.needsProbeForNow(u):
				return networkprobe.Move{}, false
			case u.usesProbe(module) && runsSequence(u.Unit):
				// Wait for the end of the sequence: its steps write through the probe, and would fail if the probe ended.
				return networkprobe.Move{}, false
			case mayAnswer(module) && u.needsCheck(module):
				address, _ := protocol.Connection(&module.Spec)
				devices.Insert(address)
			}
		}
	}
	move := networkprobe.Move{Devices: sets.List(devices.Delete(""))}
	// Second, find the node for the devices that need a proof.
	for _, u := range active {
		if node := u.provenNode(probe); node != "" {
			// The probe cannot move if two Units need it on different nodes.
			if move.Node != "" && move.Node != node {
				return networkprobe.Move{}, false
			}
			move.Node = node
		}
	}
	return move, true
}

// mayAnswer reports whether an IOModule is neither Fault nor Offline. Otherwise no node could reach its device.
func mayAnswer(module *v1alpha1.IOModule) bool {
	return module.Status.State != v1alpha1.ModuleFault && module.Status.State != v1alpha1.ModuleOffline
}

// usesProbe reports whether the Unit's runtime uses the probe's connection to a device.
func (u activeUnit) usesProbe(module *v1alpha1.IOModule) bool {
	// The stuck pod of a previous runtime counts as one more client of the device.
	return u.lacksConnections(module.Name, u.hasStuckPod)
}

// needsCheck reports whether the next node of a probe must make a test connection to a device first. A device without a free connection
// might close another one to accept the test, so the answer depends on how its connections are used:
//
//	a connection is free                       check
//	none is free, the runtime has its own      no check, because the runtime's node is proven
//	the runtime uses the probe's connection    check, because nothing proves a node; not if the Unit is already Held
func (u activeUnit) needsCheck(module *v1alpha1.IOModule) bool {
	if u.usesProbe(module) {
		return u.Status.State != v1alpha1.UnitHeld
	}
	return !u.lacksConnections(module.Name, oneMoreClient)
}

// needsProof reports whether the Unit's runtime must show that a node reaches the device of an IOModule, in place of a check.
func (u activeUnit) needsProof(module *v1alpha1.IOModule) bool {
	couldHold := u.Status.State != v1alpha1.UnitHeld && mayAnswer(module)
	return couldHold && !u.needsCheck(module)
}

// provenNode returns the node of the Unit's active runtime if a device of the probe needs that proof, or "".
func (u activeUnit) provenNode(probe *corev1.Pod) string {
	needs := func(module *v1alpha1.IOModule) bool {
		return module.Status.ProbePodName == probe.Name && u.needsProof(module)
	}
	if i := slices.IndexFunc(u.runtimes, u.isActiveRuntime); i >= 0 && slices.ContainsFunc(u.modules, needs) {
		return u.runtimes[i].Spec.NodeName
	}
	return ""
}

// reachBlocker returns why a probe cannot move to the only node that is known to reach the device of an IOModule, or "".
func (p *Plant) reachBlocker(u activeUnit, active []activeUnit, module *v1alpha1.IOModule, probe *corev1.Pod) string {
	// finalNode returns the node that a Unit's runtime proves. It returns "" if no proof is needed, or if the runtime is about to move,
	// because its next node is not known yet.
	finalNode := func(unit activeUnit) string {
		node := unit.provenNode(probe)
		if node == "" {
			return ""
		}
		leaves := node == probe.Spec.NodeName || p.healthOf(node).Drain != ""
		if leaves && hostpods.HasDestination(p.Nodes, unit.runtimes[0]) {
			return ""
		}
		return node
	}
	if !u.needsProof(module) {
		return ""
	}
	node := finalNode(u)
	if node == "" {
		return ""
	}
	elsewhere := func(other activeUnit) bool {
		otherNode := finalNode(other)
		return otherNode != "" && otherNode != node
	}
	// The move is possible if the proven node takes the probe, and no other Unit needs the probe on a different node.
	nodeTakesProbe := slices.Contains(hostpods.Destinations(p.Nodes, probe), node)
	if nodeTakesProbe && !slices.ContainsFunc(active, elsewhere) {
		return ""
	}
	return fmt.Sprintf("probe %s cannot move: %s has no free connection for a check, and only node %s is known to reach it",
		probe.Name, module.Name, node)
}
