package nodeusage

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/networkprobe"
)

// A Unit depends on its runtime and on the probes of its devices. When a node is drained, these pods normally move to other nodes while the
// Unit keeps running. If a move is blocked, the Unit must be held.

// stuckAfter is the time after which a step of a move counts as stuck.
const stuckAfter = 2 * time.Minute

// noBlocker means that a dependence on a node ends by itself, without a hold.
const noBlocker = ""

// dependence is what one active Unit needs of one node: its runtime, or the probes of its devices. Before the node can be taken out of
// service, these must move, or the Unit must be held.
type dependence struct {
	// exists is true if the Unit needs the node at all.
	exists bool
	// blocker is the first reason why the Unit cannot leave the node without a hold.
	blocker string
	// pods must not be evicted from the node.
	pods []*corev1.Pod
}

// add records one reason why the Unit needs the node. pod is the pod to protect from eviction, or nil.
func (d *dependence) add(pod *corev1.Pod, blocker string) {
	d.exists = true
	d.blocker = cmp.Or(d.blocker, blocker)
	if pod != nil {
		d.pods = append(d.pods, pod)
	}
}

// dependence returns what a Unit needs of a node. active are all active Units of its namespace.
func (p *Plant) dependence(u activeUnit, active []activeUnit, node string) dependence {
	var d dependence
	for _, pod := range u.runtimes {
		switch {
		case pod.Spec.NodeName != node:
			continue
		case u.isActiveRuntime(pod):
			d.add(pod, p.runtimeBlocker(u, pod))
		default:
			// A standby runtime is about to take over here, or a previous runtime has not ended yet.
			d.add(pod, noBlocker)
		}
	}
	for _, module := range u.modules {
		p.addProbeDependence(&d, u, active, module, node)
	}
	return d
}

// addProbeDependence records in d whether a Unit needs a node for the probe of one device.
// The cases are, in this order:
//   - The probe cannot move, and the Unit can run without it. The node is not needed.
//   - The probe is pinned to the node of a Controller. Taking that node down needs a hold.
//   - The probe runs on the node. The node is needed until the probe has moved.
//   - The probe seems to have just left the node. The node is needed until the move is complete.
func (p *Plant) addProbeDependence(d *dependence, u activeUnit, active []activeUnit, module *v1alpha1.IOModule, node string) {
	var noPodToProtect *corev1.Pod
	probe := p.Probes.Get(u.Namespace, module.Status.ProbePodName)
	if p.probeHasNoOtherNode(node, module, probe) && u.canRunWithoutProbe(module) {
		return // while the probe is down, the runtime monitors the device
	}
	if ref := module.Spec.ControllerRef; ref != nil {
		if networkprobe.NodeOf(p.Controllers.Get(u.Namespace, ref.Name)) == node {
			d.add(noPodToProtect,
				fmt.Sprintf("IOModule %s belongs to Controller %s, and its probe runs only on this node", module.Name, ref.Name))
		}
		return
	}
	if probe != nil && probe.Spec.NodeName == node {
		d.add(probe, cmp.Or(p.probeBlocker(u, module, probe), p.reachBlocker(u, active, module, probe)))
		return
	}
	if p.healthOf(node).Drain != "" && p.probeSeemsToMove(module, probe) {
		// The probe may have just left this node. Keep the node in use until the new probe reports.
		d.add(noPodToProtect, noBlocker)
	}
}

// probeHasNoOtherNode reports whether the probe of an IOModule is pinned to the node of a Controller, or no other node would take it. Only
// such a probe may simply go down with its node. Any other would restart on an untested node, and report a false Fault if that node does
// not reach the device. probe may be nil.
func (p *Plant) probeHasNoOtherNode(node string, module *v1alpha1.IOModule, probe *corev1.Pod) bool {
	if module.Spec.ControllerRef != nil {
		return true
	}
	there := probe != nil && probe.Spec.NodeName == node
	return there && !hostpods.HasDestination(p.Nodes, probe)
}

// canRunWithoutProbe reports whether the Unit can keep running while the probe of a device is down, however long that takes.
func (u activeUnit) canRunWithoutProbe(module *v1alpha1.IOModule) bool {
	needsProbe := u.sharesProbeConnection(module) || u.runsOnOverride(module)
	return !needsProbe && u.supervisionProblem() == nil
}

// runsOnOverride reports whether the Unit runs only because a user has overridden a problem of the device. Without its probe, the IOModule
// becomes Unknown. That change ends the override, and the problem would then hold the Unit.
func (u activeUnit) runsOnOverride(module *v1alpha1.IOModule) bool {
	overrides := func(o v1alpha1.OverriddenObject) bool { return o.Name == module.Name }
	return u.Status.State != v1alpha1.UnitHeld && slices.ContainsFunc(u.Status.Overridden, overrides)
}

// probesMustStay reports whether the probes of a Unit must wait before they move. While a probe is unavailable, only the runtime supervises
// the devices, so that runtime must be healthy and not moving itself. A moving runtime may also need the probe's connections.
func (p *Plant) probesMustStay(u activeUnit) bool {
	if u.Status.State == v1alpha1.UnitHeld {
		return false // the Unit is already stopped
	}
	if len(u.runtimes) != 1 || !u.isActiveRuntime(u.runtimes[0]) {
		return true // the runtime is missing or is being replaced
	}
	runtimeWillMove := hostpods.Draining(p.Nodes, u.runtimes[0]) && hostpods.HasDestination(p.Nodes, u.runtimes[0])
	return runtimeWillMove || u.supervisionProblem() != nil
}

// supervisionProblem returns the condition which shows that the runtime is not ready or has lost a device, or nil. It returns nil for a
// Held Unit, because that Unit is already stopped.
func (u activeUnit) supervisionProblem() *metav1.Condition {
	ready := meta.FindStatusCondition(u.Status.Conditions, v1alpha1.ConditionRuntimeReady)
	healthy := meta.FindStatusCondition(u.Status.Conditions, v1alpha1.ConditionEquipmentHealthy)
	switch {
	case u.Status.State == v1alpha1.UnitHeld:
		return nil
	case ready != nil && ready.Status != metav1.ConditionTrue:
		return ready
	case healthy != nil && healthy.Reason == v1alpha1.ReasonDeviceLost:
		return healthy
	default:
		return nil
	}
}

// probeSeemsToMove reports whether the probe of a device seems to be in the middle of a move. No object records the previous node of a
// probe, so this is inferred: the IOModule has recently become Unknown, or the probe's pod is missing or pending.
func (p *Plant) probeSeemsToMove(module *v1alpha1.IOModule, probe *corev1.Pod) bool {
	if module.Status.State != v1alpha1.ModuleUnknown {
		// The state is not Unknown yet, but it may be the last report of the previous probe. So look at the pod.
		return probe == nil || probe.Status.Phase == corev1.PodPending
	}
	since := module.Status.LastTransitionTime
	return since != nil && !p.hasElapsed(*since, stuckAfter)
}

func (p *Plant) healthOf(name string) hostpods.NodeHealth {
	if node := p.Nodes.Get(metav1.NamespaceNone, name); node != nil {
		return hostpods.HealthOf(node)
	}
	return hostpods.NodeHealth{Lost: true}
}

func (p *Plant) hasElapsed(since metav1.Time, limit time.Duration) bool {
	return p.Clock.Since(since.Time) >= limit
}
