package nodeusage

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/networkprobe"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// stuckAfter is the time after which a step of a move counts as stuck.
const stuckAfter = 2 * time.Minute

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

// add records one reason why the Unit needs the node. pod is the pod to protect from eviction, or nil. blocker is "" if the need will end
// by itself, because the pod can move.
func (d *dependence) add(pod *corev1.Pod, blocker string) {
	d.exists = true
	d.blocker = cmp.Or(d.blocker, blocker)
	if pod != nil {
		d.pods = append(d.pods, pod)
	}
}

// dependence returns what a Unit needs of a node. active are all active Units of its namespace.
func (p *Plant) dependence(u activeUnit, active []activeUnit, name string) dependence {
	var d dependence
	for _, pod := range u.runtimes {
		switch {
		case pod.Spec.NodeName != name:
			continue
		case u.isActiveRuntime(pod):
			d.add(pod, p.runtimeBlocker(u, pod))
		default:
			// A standby runtime is about to take over here, or a previous runtime has not ended yet.
			d.add(pod, "")
		}
	}
	for _, module := range u.modules {
		probe := p.Probes.Get(u.Namespace, module.Status.ProbePodName)
		switch ref := module.Spec.ControllerRef; {
		case p.cannotLeave(name, module, probe) && u.runsWithoutProbe(module):
			// The probe goes down with its node, and the runtime supervises the device meanwhile.
		case ref != nil:
			if networkprobe.NodeOf(p.Controllers.Get(u.Namespace, ref.Name)) == name {
				d.add(nil, fmt.Sprintf("IOModule %s belongs to Controller %s, and its probe runs only on this node", module.Name, ref.Name))
			}
		case probe != nil && probe.Spec.NodeName == name:
			d.add(probe, cmp.Or(p.probeBlocker(u, module, probe), p.reachBlocker(u, active, module, probe)))
		case p.healthOf(name).Drain != "" && p.awaitsProbe(module, probe):
			// The probe may have just left this node. Keep the node in use until the new probe reports.
			d.add(nil, "")
		}
	}
	return d
}

// cannotLeave reports whether the probe of an IOModule has no other node to go to. Then there is no risk that it reports a false Fault
// from a node that does not reach the device. The pod may be nil.
func (p *Plant) cannotLeave(node string, module *v1alpha1.IOModule, probe *corev1.Pod) bool {
	if module.Spec.ControllerRef != nil {
		return true
	}
	there := probe != nil && probe.Spec.NodeName == node
	return there && !hostpods.HasDestination(p.Nodes, probe)
}

// runsWithoutProbe reports whether the Unit's runtime has shown that it can supervise a device for any time.
func (u activeUnit) runsWithoutProbe(module *v1alpha1.IOModule) bool {
	needsProbe := u.usesProbe(module) || u.runsOnOverride(module)
	return !needsProbe && u.supervisionProblem() == nil
}

// runtimeBlocker returns why the active runtime of a Unit cannot switch over to a runtime on another node, or "".
func (p *Plant) runtimeBlocker(u activeUnit, activeRuntime *corev1.Pod) string {
	elsewhere := func(pod *corev1.Pod) bool {
		onOtherNode := pod.Spec.NodeName != "" && pod.Spec.NodeName != activeRuntime.Spec.NodeName
		return onOtherNode && pod.DeletionTimestamp == nil
	}
	if !slices.ContainsFunc(u.runtimes, elsewhere) && !hostpods.HasDestination(p.Nodes, activeRuntime) {
		return "its runtime " + noDestination(activeRuntime)
	}
	// If a device has no connection left for the standby runtime, that runtime takes over through the probe. It finds out only afterwards
	// whether its own node reaches the device.
	for _, module := range u.modules {
		allConnectionsInUse := u.lacksConnections(module.Name, oneMoreClient) && !u.lacksConnections(module.Name, presentClients)
		if allConnectionsInUse && len(u.Spec.NodeSelector) == 0 {
			return module.Name + " has no free connection to test another node. Select nodes that reach it in spec.nodeSelector"
		}
	}
	return p.switchoverBlocker(u)
}

// switchoverBlocker returns why the move of a runtime is stuck, or "".
func (p *Plant) switchoverBlocker(u activeUnit) string {
	// Report an unschedulable standby runtime only after a delay, because it first gets another try with a smaller size.
	deployed := meta.FindStatusCondition(u.Status.Conditions, v1alpha1.ConditionRuntimeDeployed)
	unschedulable := deployed != nil && deployed.Reason == v1alpha1.ReasonRuntimeUnschedulable
	if unschedulable && p.lasts(deployed.LastTransitionTime, hostpods.RecreateInterval) {
		return "its next runtime cannot start: " + deployed.Message
	}
	i := slices.IndexFunc(u.runtimes, func(pod *corev1.Pod) bool { return !u.isActiveRuntime(pod) && pod.DeletionTimestamp == nil })
	standbyOverdue := i >= 0 && p.lasts(u.runtimes[i].CreationTimestamp, stuckAfter)
	// The move is not stuck while a sequence runs, because a switchover waits for its end.
	if !standbyOverdue || runsSequence(u.Unit) {
		return ""
	}
	if standby := u.runtimes[i]; standby.Status.Phase == corev1.PodRunning {
		return fmt.Sprintf("its next runtime %s does not reach all devices from node %s", standby.Name, standby.Spec.NodeName)
	}
	return fmt.Sprintf("its next runtime %s does not start", u.runtimes[i].Name)
}

// probeBlocker returns why a Unit must be held before a shared probe leaves its node, or "". A probe that stays because of another Unit
// is no blocker: it moves when that Unit is held.
func (p *Plant) probeBlocker(u activeUnit, module *v1alpha1.IOModule, probe *corev1.Pod) string {
	if !hostpods.HasDestination(p.Nodes, probe) {
		return fmt.Sprintf("probe %s %s", probe.Name, noDestination(probe))
	}
	if problem := probe.Annotations[networkprobe.MoveProblemAnnotation]; problem != "" {
		return fmt.Sprintf("probe %s cannot move: %s", probe.Name, notice.Printable(problem, notice.Max))
	}
	if u.runsOnOverride(module) {
		return fmt.Sprintf("probe %s cannot move: the override of %s would end", probe.Name, module.Name)
	}
	if c := u.supervisionProblem(); c != nil && p.lasts(c.LastTransitionTime, stuckAfter) {
		return fmt.Sprintf("probe %s cannot move while %s", probe.Name, c.Message)
	}
	if blocker := p.switchoverBlocker(u); blocker != "" && p.needsProbeForNow(u) {
		return fmt.Sprintf("probe %s cannot move while %s", probe.Name, blocker)
	}
	// Before a probe moves, a helper pod pulls its image on the next node. The move is stuck if that takes too long.
	image := p.Probes.Get(probe.Namespace, networkprobe.ImagePodName(probe.Name))
	if image == nil || !hostpods.Draining(p.Nodes, probe) {
		return ""
	}
	if !networkprobe.HasImage(image) && p.lasts(image.CreationTimestamp, stuckAfter) {
		return fmt.Sprintf("probe %s cannot move: no other node starts its image. See pod %s", probe.Name, image.Name)
	}
	return ""
}

func noDestination(pod *corev1.Pod) string {
	if len(pod.Spec.NodeSelector) == 0 {
		return "cannot move: no other node is ready and takes it"
	}
	return fmt.Sprintf("cannot move: no other node with %s is ready and takes it", labels.Set(pod.Spec.NodeSelector))
}

// runsOnOverride reports whether the Unit runs only because a user has overridden a problem of the device. Without its probe, the IOModule
// becomes Unknown. That change ends the override, and the problem would then hold the Unit.
func (u activeUnit) runsOnOverride(module *v1alpha1.IOModule) bool {
	overrides := func(o v1alpha1.OverriddenObject) bool { return o.Name == module.Name }
	return u.Status.State != v1alpha1.UnitHeld && slices.ContainsFunc(u.Status.Overridden, overrides)
}

// needsProbeForNow reports whether the probes of a Unit must wait before they move. While a probe is away, only the runtime supervises the
// devices, so that runtime must be healthy and not moving itself. A moving runtime may also need the probe's connections.
func (p *Plant) needsProbeForNow(u activeUnit) bool {
	if u.Status.State == v1alpha1.UnitHeld {
		return false
	}
	if len(u.runtimes) != 1 || !u.isActiveRuntime(u.runtimes[0]) {
		return true
	}
	leaves := hostpods.Draining(p.Nodes, u.runtimes[0]) && hostpods.HasDestination(p.Nodes, u.runtimes[0])
	return leaves || u.supervisionProblem() != nil
}

// supervisionProblem returns the condition which shows that the runtime does not supervise the devices of a Unit that is not Held, or nil.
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

// awaitsProbe reports whether the probe of a device seems to be in the middle of a move. No object records the previous node of a probe,
// so this is inferred: the IOModule has recently become Unknown, or the probe's pod is missing or pending.
func (p *Plant) awaitsProbe(module *v1alpha1.IOModule, probe *corev1.Pod) bool {
	if module.Status.State != v1alpha1.ModuleUnknown {
		// The status may still be that of the previous probe.
		return probe == nil || probe.Status.Phase == corev1.PodPending
	}
	since := module.Status.LastTransitionTime
	return since != nil && !p.lasts(*since, stuckAfter)
}

func (p *Plant) healthOf(name string) hostpods.NodeHealth {
	if node := p.Nodes.Get("", name); node != nil {
		return hostpods.HealthOf(node)
	}
	return hostpods.NodeHealth{Lost: true}
}

func (p *Plant) lasts(since metav1.Time, limit time.Duration) bool {
	return p.Clock.Since(since.Time) >= limit
}

func runsSequence(unit *v1alpha1.Unit) bool {
	sequence := unit.Status.Sequence
	running := sequence != nil && sequence.Phase == v1alpha1.SequenceRunning
	return running && isa88.Transient(isa88.State(unit.Status.State))
}
