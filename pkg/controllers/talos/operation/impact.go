package operation

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/evacuation"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/shortlist"
)

const (
	// maxListed is the number of Units in a list of the status, maxNamed the number of objects in a message.
	maxListed = 64
	maxNamed  = 3
	// redundantMembers is the smallest etcd that keeps its quorum without one member.
	redundantMembers = 3
)

// hasOnlyServer reports whether fieldplane's server runs on a machine, and no other replica can take over.
func (s *survey) hasOnlyServer(m *member) bool {
	here := false
	for _, pod := range s.servers {
		switch {
		case m.hostNode != "" && pod.Spec.NodeName == m.hostNode:
			here = here || !hasEnded(&pod)
		case isReady(&pod):
			return false
		}
	}
	return here
}

func hasEnded(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
}

func isReady(pod *corev1.Pod) bool {
	return pod.DeletionTimestamp == nil && slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// usageOf returns what a machine does for the plant.
func (s *survey) usageOf(m *member) evacuation.Usage {
	if m.hostNode == "" {
		return evacuation.Usage{}
	}
	usage := s.Plant.On(m.hostNode)
	if m.node == nil {
		for i := range usage.Units {
			usage.Units[i].Obstacle = "the Node cannot be drained"
		}
	}
	return usage
}

// impactOf returns what happens while a machine is away. usage is the result of usageOf.
func (s *survey) impactOf(m *member, kind v1alpha1.OperationType, usage evacuation.Usage) v1alpha1.RebootImpact {
	impact := v1alpha1.RebootImpact{DrainProblem: notice.Bounded(m.nodeProblem)}
	if kind == v1alpha1.OperationRestart {
		// No pod stops.
		impact.DrainProblem = ""
		usage.Units = nil
	}
	for _, unit := range usage.Units {
		if unit.Obstacle == "" {
			impact.MovingUnits = append(impact.MovingUnits, unit.String())
			continue
		}
		impact.BlockingUnits = append(impact.BlockingUnits, unit.String()+": "+unit.Obstacle)
		impact.Namespaces = append(impact.Namespaces, unit.Namespace)
	}
	impact.MovingUnits = impact.MovingUnits[:min(len(impact.MovingUnits), maxListed)]
	impact.BlockingUnits = impact.BlockingUnits[:min(len(impact.BlockingUnits), maxListed)]
	if m.node != nil {
		impact.NodeName = notice.Bounded(m.node.Name)
	} else {
		// Without the Node, it is not proven that the machine is in the host cluster. So its viewers do not get the names of Units.
		impact.BlockingUnits = nil
	}

	reboots := kind == v1alpha1.OperationUpgrade || kind == v1alpha1.OperationReboot
	impact.QuorumLoss = reboots && m.controlPlane() && s.bootstrapped() && len(s.controlPlanes()) < redundantMembers
	if outage := s.outageOf(m, kind, impact.QuorumLoss); outage != "" {
		for _, unit := range s.Plant.Active() {
			impact.Outage = outage
			impact.Namespaces = append(impact.Namespaces, unit.Namespace)
		}
	}
	slices.Sort(impact.Namespaces)
	impact.Namespaces = slices.Compact(impact.Namespaces)
	return impact
}

// outageOf returns why no HOLD can be sent while a machine is away, or "".
func (s *survey) outageOf(m *member, kind v1alpha1.OperationType, quorumLoss bool) string {
	restarts := kind == v1alpha1.OperationRestart
	switch {
	case !restarts && s.hasOnlyServer(m):
		return "fieldplane's server runs on this machine"
	case (restarts || quorumLoss) && slices.ContainsFunc(s.members, func(other *member) bool { return other.hostNode != "" }):
		return "the Kubernetes API that fieldplane needs is down"
	}
	return ""
}

// unaccepted returns the effects that a consent does not cover, or "".
func unaccepted(impact v1alpha1.RebootImpact, given *v1alpha1.Consent) string {
	consent := ptr.Deref(given, v1alpha1.Consent{})
	var effects []string
	if impact.DrainProblem != "" && !consent.SkipDrain {
		effects = append(effects, "the Node cannot be drained: "+impact.DrainProblem)
	}
	if impact.QuorumLoss && !consent.AcceptQuorumLoss {
		effects = append(effects, "etcd would lose its quorum, and the Kubernetes API would be down")
	}
	if slices.ContainsFunc(impact.Namespaces, func(namespace string) bool { return !slices.Contains(consent.Namespaces, namespace) }) {
		effects = append(effects, effectsOnUnits(impact)...)
	}
	return strings.Join(effects, "; ")
}

func effectsOnUnits(impact v1alpha1.RebootImpact) []string {
	var effects []string
	if len(impact.BlockingUnits) > 0 {
		effects = append(
			effects,
			fmt.Sprintf("active Units need the machine (%s)", shortlist.JoinWith(impact.BlockingUnits, maxNamed, "; ")),
		)
	}
	if impact.Outage != "" {
		effects = append(effects, "active Units could get no HOLD, because "+impact.Outage)
	}
	if len(effects) == 0 {
		return []string{"active Units need the machine"}
	}
	return effects
}
