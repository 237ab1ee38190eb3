package nodeusage

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/networkprobe"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// When a node is drained, the runtime of a Unit and the probes that monitor its devices move to other nodes while the Unit keeps running.
// The functions in this file return a blocker: a message for users that explains why such a move is impossible or stuck. A Unit with a
// blocker must be held before the node goes down.

// runtimeBlocker returns why the active runtime of a Unit cannot switch over to a runtime on another node, or "".
func (p *Plant) runtimeBlocker(u activeUnit, activeRuntime *corev1.Pod) string {
	elsewhere := func(pod *corev1.Pod) bool {
		onOtherNode := pod.Spec.NodeName != "" && pod.Spec.NodeName != activeRuntime.Spec.NodeName
		return onOtherNode && pod.DeletionTimestamp == nil
	}
	if !slices.ContainsFunc(u.runtimes, elsewhere) && !hostpods.HasDestination(p.Nodes, activeRuntime) {
		return "its runtime " + noDestination(activeRuntime)
	}
	// A new runtime normally connects to all devices before it takes over, which shows that its node reaches them. If a device has exactly
	// as many clients as it accepts, the new runtime must use the probe's connection instead, and its node stays untested. That is
	// acceptable only if the user has chosen suitable nodes with a nodeSelector.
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
	// If the standby runtime is unschedulable, wait a moment before reporting that, because the controller first tries again with smaller
	// resource requests.
	deployed := meta.FindStatusCondition(u.Status.Conditions, v1alpha1.ConditionRuntimeDeployed)
	unschedulable := deployed != nil && deployed.Reason == v1alpha1.ReasonRuntimeUnschedulable
	if unschedulable && p.hasElapsed(deployed.LastTransitionTime, hostpods.RecreateInterval) {
		return "its next runtime cannot start: " + deployed.Message
	}
	i := slices.IndexFunc(u.runtimes, func(pod *corev1.Pod) bool { return !u.isActiveRuntime(pod) && pod.DeletionTimestamp == nil })
	if i < 0 {
		return ""
	}
	standby := u.runtimes[i]
	// While the runtime executes a sequence of steps, for example in Starting, the standby runtime is meant to wait. That is no blocker.
	if !p.hasElapsed(standby.CreationTimestamp, stuckAfter) || runsSequence(u.Unit) {
		return ""
	}
	if standby.Status.Phase == corev1.PodRunning {
		return fmt.Sprintf("its next runtime %s does not reach all devices from node %s", standby.Name, standby.Spec.NodeName)
	}
	return fmt.Sprintf("its next runtime %s does not start", standby.Name)
}

// probeBlocker returns why a Unit must be held before a probe can leave its node, or "". Several Units can share the probe. An obstacle
// that another Unit causes is reported only for that Unit, because holding this Unit would not remove it.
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
	if c := u.supervisionProblem(); c != nil && p.hasElapsed(c.LastTransitionTime, stuckAfter) {
		return fmt.Sprintf("probe %s cannot move while %s", probe.Name, c.Message)
	}
	// The probe waits until the runtime has moved, so a stuck runtime blocks the probe too.
	if blocker := p.switchoverBlocker(u); blocker != "" && p.probesMustStay(u) {
		return fmt.Sprintf("probe %s cannot move while %s", probe.Name, blocker)
	}
	return p.imageBlocker(probe)
}

// imageBlocker returns a blocker if the helper pod that pulls the image of a probe on its next node takes too long, or "".
func (p *Plant) imageBlocker(probe *corev1.Pod) string {
	image := p.Probes.Get(probe.Namespace, networkprobe.ImagePodName(probe.Name))
	if image == nil || !hostpods.Draining(p.Nodes, probe) {
		return ""
	}
	if !networkprobe.HasImage(image) && p.hasElapsed(image.CreationTimestamp, stuckAfter) {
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

func runsSequence(unit *v1alpha1.Unit) bool {
	sequence := unit.Status.Sequence
	running := sequence != nil && sequence.Phase == v1alpha1.SequenceRunning
	return running && isa88.Transient(isa88.State(unit.Status.State))
}
