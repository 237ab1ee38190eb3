package taloscluster

import (
	"fmt"
	"slices"

	"github.com/siderolabs/gen/xslices"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/evacuation"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// An operation on a machine can harm the plant: a Unit may lose its runtime, etcd its quorum, or operators the command HOLD. This file
// finds these effects. Most of them block the operation until a user gives consent.
//
// Operators send HOLD through the Kubernetes API of the host cluster to fieldplane's server, so both must be available.

const (
	// maxListed is the number of Units in a list of the status, maxNamed the number of objects in a message.
	maxListed = 64
	maxNamed  = 3
	// redundantMembers is the smallest etcd that keeps its quorum without one member.
	redundantMembers = 3
)

// hasOnlyServer reports whether fieldplane's server runs on a machine, and no other replica can take over.
func (s *observedState) hasOnlyServer(m *member) bool {
	runsOnMachine := false
	for _, pod := range s.servers {
		switch {
		case m.hostNode != "" && pod.Spec.NodeName == m.hostNode:
			runsOnMachine = runsOnMachine || !hasEnded(&pod)
		// A ready replica on another Node can take over.
		case isReady(&pod):
			return false
		}
	}
	return runsOnMachine
}

func hasEnded(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
}

func isReady(pod *corev1.Pod) bool {
	return pod.DeletionTimestamp == nil && slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// effectsOf returns the blockers and warnings for the time in which a machine is down, and the consent that would override the blockers.
func (s *observedState) effectsOf(m *member, kind v1alpha1.OperationType) v1alpha1.Assessment {
	var effects v1alpha1.Assessment
	required := s.addClusterEffects(&effects, m, kind)
	namespaces := s.addUnitEffects(&effects, m, kind)
	// A reset asks for no consent for these namespaces, because its blockers for Units cannot be overridden.
	if kind != v1alpha1.OperationReset && namespaces.Len() > 0 {
		required.Namespaces = sets.List(namespaces)
	}
	if len(effects.OverridableBlockers()) > 0 {
		effects.RequiredConsent = &required
	}
	return effects
}

// addClusterEffects adds the effects on Kubernetes and etcd, and returns the consent that accepts them.
func (s *observedState) addClusterEffects(effects *v1alpha1.Assessment, m *member, kind v1alpha1.OperationType) v1alpha1.Consent {
	var required v1alpha1.Consent
	undrainable := kind != v1alpha1.OperationConfigure && m.nodeProblem != ""
	if undrainable {
		required.SkipDrain = true
		addEffect(effects, kind, newBlocker(v1alpha1.ReasonDrainImpossible, nil, "the Node cannot be drained: "+m.nodeProblem))
	}
	// The one consent SkipDrain accepts both an impossible drain and an unknown health. So list both blockers, to show users all that they
	// accept. If the Kubernetes API does not list the Nodes, that causes both, and the first blocker is enough.
	sameCause := undrainable && s.nodesProblem != ""
	if missing := s.unknownHealth(m, kind); missing != "" && !sameCause {
		required.SkipDrain = true
		addEffect(effects, kind, newBlocker(v1alpha1.ReasonHealthUnknown, nil, "the health of the cluster is unknown: "+missing))
	}
	if s.losesQuorum(m, kind) {
		required.AcceptQuorumLoss = true
		addEffect(effects, kind, newBlocker(v1alpha1.ReasonQuorumLoss, s.cluster.BlockerObject(),
			"the cluster's etcd would lose its quorum, and the Kubernetes API would be down"))
	}
	return required
}

// addUnitEffects adds the effects on Units. It returns the namespaces of the Units at risk, because a consent must name each of them.
func (s *observedState) addUnitEffects(effects *v1alpha1.Assessment, m *member, kind v1alpha1.OperationType) sets.Set[string] {
	namespaces := sets.New[string]()
	if cause := s.whyNoHold(m, kind); cause != "" {
		for _, unit := range s.activeUnits {
			namespaces.Insert(unit.Namespace)
		}
		if namespaces.Len() > 0 {
			addEffect(effects, kind, newBlocker(v1alpha1.ReasonHoldUnavailable, nil, "active Units could get no HOLD, because "+cause))
		}
	}
	if kind == v1alpha1.OperationConfigure {
		return namespaces // A change without a reboot stops no pod of the Units on the Node.
	}
	moving, pinned := splitUnits(m.usage)
	for _, unit := range pinned {
		namespaces.Insert(unit.Namespace)
	}
	for _, effect := range blockersOfUnits(m, pinned) {
		addEffect(effects, kind, effect)
	}
	effects.Warnings = append(effects.Warnings, listUnits(v1alpha1.ReasonUnitMoves, moving, "move to other nodes without a hold",
		func(evacuation.Unit) string { return "moves to another node without a hold" })...)
	return namespaces
}

// addEffect records an effect. The type of the operation decides whether it is a warning, a final blocker, or one that consent overrides.
func addEffect(effects *v1alpha1.Assessment, kind v1alpha1.OperationType, effect v1alpha1.Blocker) {
	switch {
	case kind == v1alpha1.OperationReplace:
		// The machine is already gone, so waiting would prevent nothing. Only warn.
		effects.Warnings = append(effects.Warnings, effect)
	case kind == v1alpha1.OperationReset && effect.Reason != v1alpha1.ReasonDrainImpossible:
		// The blocker is final: even with consent, the server does not erase a machine that Units need.
		effect.Message += ". Bring the Units to rest"
		effects.Blockers = append(effects.Blockers, effect)
	default:
		effect.Overridable = true
		effects.Blockers = append(effects.Blockers, effect)
	}
}

// splitUnits returns the Units that can leave a Node without a hold, and those that cannot.
func splitUnits(usage evacuation.Usage) (moving, pinned []evacuation.Unit) {
	moving = xslices.Filter(usage.Units, func(unit evacuation.Unit) bool { return unit.Blocker == "" })
	return moving, xslices.Filter(usage.Units, func(unit evacuation.Unit) bool { return unit.Blocker != "" })
}

// blockersOfUnits returns the blockers for the Units that cannot leave a machine.
func blockersOfUnits(m *member, pinned []evacuation.Unit) []v1alpha1.Blocker {
	if m.node == nil && len(pinned) > 0 {
		// Leave out the names of the Units. Without the Node, it is not proven that the machine belongs to the host cluster, so the users
		// who can read this machine must not learn about the plant.
		return []v1alpha1.Blocker{newBlocker(v1alpha1.ReasonUnitNeedsMachine, nil, "active Units need the machine")}
	}
	return listUnits(v1alpha1.ReasonUnitNeedsMachine, pinned, "need the machine",
		func(unit evacuation.Unit) string { return "needs the machine: " + unit.Blocker })
}

// listUnits returns one entry for each of the first maxListed Units, with the text "Unit <name> <ofOne>". If there are more Units, a last
// entry has the text "<count> more Units <ofOthers>".
func listUnits(reason string, units []evacuation.Unit, ofOthers string, ofOne func(evacuation.Unit) string) []v1alpha1.Blocker {
	var entries []v1alpha1.Blocker
	for _, unit := range units[:min(len(units), maxListed)] {
		object := &v1alpha1.BlockerObject{Kind: "Unit", Namespace: unit.Namespace, Name: unit.Name}
		entries = append(entries, newBlocker(reason, object, "Unit "+unit.String()+" "+ofOne(unit)))
	}
	if others := len(units) - maxListed; others > 0 {
		entries = append(entries, newBlocker(reason, nil, fmt.Sprintf("%d more Units %s", others, ofOthers)))
	}
	return entries
}

// losesQuorum reports whether etcd has no quorum while a machine reboots, or while a change restarts its etcd.
func (s *observedState) losesQuorum(m *member, kind v1alpha1.OperationType) bool {
	reboots := kind == v1alpha1.OperationUpgrade || kind == v1alpha1.OperationReboot
	// If etcd is down anyway, the change may repair it.
	restartsEtcd := kind == v1alpha1.OperationConfigure && m.change.effect.RestartsEtcd && m.runsEtcd()
	isEtcdMember := m.controlPlane() && s.bootstrapped()
	neededForQuorum := isEtcdMember && len(s.controlPlanes()) < redundantMembers
	return (reboots || restartsEtcd) && neededForQuorum
}

// runsEtcd reports whether the etcd of a machine works. A slow one can miss a request, but Talos then still calls the machine ready.
func (m *member) runsEtcd() bool {
	return m.controlPlane() && (len(m.etcdMembers) > 0 || m.reportsReady())
}

func (m *member) runsAPIServer() bool {
	return m.runningImage(render.APIServer) != ""
}

func (m *member) hasCrashedAPIServer() bool {
	return slices.ContainsFunc(m.programs.Failures, func(failure machine.Failure) bool {
		return failure.Program == string(render.APIServer)
	})
}

// hasOtherAPIServer reports whether an API server runs on another machine than m.
func (s *observedState) hasOtherAPIServer(m *member) bool {
	return slices.ContainsFunc(s.controlPlanes(), func(other *member) bool { return other != m && other.runsAPIServer() })
}

// restartsOnlyAPIServer reports whether a change restarts the only API server. A crashed one does not count, because it is down anyway.
func (s *observedState) restartsOnlyAPIServer(m *member) bool {
	interruptsService := m.change.effect.RestartsAPIServer && !m.hasCrashedAPIServer()
	return interruptsService && !s.hasOtherAPIServer(m)
}

func (s *observedState) runsOnlyAPIServer(m *member) bool {
	return m.runsAPIServer() && !s.hasOtherAPIServer(m)
}

// whyNoHold returns why no user can send HOLD during an operation, or "".
func (s *observedState) whyNoHold(m *member, kind v1alpha1.OperationType) string {
	isHostCluster := s.first(func(other *member) bool { return other.hostNode != "" }) != nil
	isLiveChange := kind == v1alpha1.OperationConfigure
	switch {
	case !isHostCluster:
		return ""
	case isLiveChange && s.restartsOnlyAPIServer(m):
		return "the change restarts the only server of the Kubernetes API that fieldplane needs"
	case !isLiveChange && s.hasOnlyServer(m):
		return "fieldplane's server runs on this machine"
	case s.losesQuorum(m, kind):
		return "the Kubernetes API that fieldplane needs is down"
	case !isLiveChange && s.runsOnlyAPIServer(m):
		return "no other machine serves the Kubernetes API that fieldplane needs"
	}
	return ""
}

// outageOf returns what the plant lacks during an operation: a Node, the command HOLD, or both. It is nil if the plant lacks nothing.
func (s *observedState) outageOf(m *member, kind v1alpha1.OperationType) *v1alpha1.Outage {
	outage := v1alpha1.Outage{HoldUnavailable: s.whyNoHold(m, kind) != ""}
	if kind != v1alpha1.OperationConfigure {
		outage.NodeName = m.hostNode
	}
	if outage == (v1alpha1.Outage{}) {
		return nil
	}
	return &outage
}
