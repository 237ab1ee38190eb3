package operation

import (
	"slices"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/evacuation"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/shortlist"
)

// maxInMessage is the number of blockers in the message of an operation.
const maxInMessage = 5

// newBlocker returns a blocker that no consent overrides. object may be nil.
func newBlocker(reason string, object *v1alpha1.BlockerObject, message string) v1alpha1.Blocker {
	return v1alpha1.Blocker{Reason: reason, Object: object, Message: notice.Bounded(message)}
}

// requestFailed returns the blocker for a request that the server repeats.
func requestFailed(message string) v1alpha1.Blocker {
	return newBlocker(v1alpha1.ReasonRequestFailed, nil, message)
}

func nodeObject(name string) *v1alpha1.BlockerObject {
	return &v1alpha1.BlockerObject{Kind: "Node", Name: notice.Bounded(name)}
}

// assess returns whether a machine may leave service now. It applies until the moment of the reboot or the removal.
// usage is the result of usageOf, and consent may be nil.
func (s *observedState) assess(
	m *member, kind v1alpha1.OperationType, usage evacuation.Usage, consent *v1alpha1.Consent,
) v1alpha1.Assessment {
	assessment := s.effectsOf(m, kind, usage)
	assessment.Blockers = slices.Concat(s.clusterBlockers(m, kind), assessment.Blockers)
	assessment.Accept(consent)
	return assessment
}

// clusterBlockers returns the blockers that come from the state of the cluster, and not from the effects of an operation.
func (s *observedState) clusterBlockers(m *member, kind v1alpha1.OperationType) []v1alpha1.Blocker {
	if kind == v1alpha1.OperationReset || kind == v1alpha1.OperationReplace {
		return s.removalBlockers(m, kind)
	}
	var blockers []v1alpha1.Blocker
	if unhealthy := s.healthBlocker(m, kind); unhealthy != nil {
		blockers = append(blockers, *unhealthy)
	}
	if kind != v1alpha1.OperationRestartAPIServer && s.strandsServer(m) {
		blockers = append(blockers, newBlocker(v1alpha1.ReasonServerNeedsMachine, nodeObject(m.hostNode),
			"the server would not start again on its cordoned Node: kubectl uncordon "+m.hostNode))
	}
	return blockers
}

// summarize returns the message of an operation that has blockers.
func (s *observedState) summarize(m *member, op *v1alpha1.MachineOperation) string {
	if final := op.FinalBlockers(); len(final) > 0 {
		return shortlist.JoinWith(v1alpha1.Messages(final), maxInMessage, "; ")
	}
	advice := "Bring the Units to rest, or accept that: "
	if op.BlockedBy(v1alpha1.ReasonQuorumLoss) || op.BlockedBy(v1alpha1.ReasonDrainImpossible) {
		advice = "To accept that: "
	}
	effects := shortlist.JoinWith(v1alpha1.Messages(op.Blockers), maxInMessage, "; ")
	return "waits for consent: " + effects + ". " + advice + s.command("consent machine "+m.Name)
}

// needsUser reports whether an operation may wait until a user acts. Other blockers end by themselves, or a user has set them.
func needsUser(op *v1alpha1.MachineOperation) bool {
	switch op.Blockers[0].Reason {
	case v1alpha1.ReasonWaitingForLock, v1alpha1.ReasonWaitingForHealth, v1alpha1.ReasonRequestFailed,
		v1alpha1.ReasonPaused, v1alpha1.ReasonUpgradePaused, v1alpha1.ReasonWindowClosed, v1alpha1.ReasonUpgradeFailed:
		return false
	}
	// The step Rebooting has a time limit.
	return op.Step != v1alpha1.StepRebooting
}

func sameCause(a, b v1alpha1.Blocker) bool {
	return a.Reason == b.Reason && ptr.Equal(a.Object, b.Object)
}

// strandsServer reports whether the only server is on a Node with a cordon that it cannot undo.
func (s *observedState) strandsServer(m *member) bool {
	if !s.hasOnlyServer(m) {
		return false
	}
	if m.node != nil {
		return hasForeignCordon(m.node)
	}
	node := s.HostNodes.Get("", m.hostNode)
	return node != nil && node.Spec.Unschedulable
}

// healthBlocker returns why the cluster is not healthy enough for the reboot of a machine, or nil.
func (s *observedState) healthBlocker(m *member, kind v1alpha1.OperationType) *v1alpha1.Blocker {
	const waits = "waits until the cluster is healthy: "
	// A new configuration may repair a machine. If it is a control plane, the other machines may depend on that.
	repair := kind != v1alpha1.OperationUpgrade && s.unready(m) != ""
	for _, other := range s.members {
		exempt := repair && (other == m || m.controlPlane())
		if problem := s.unready(other); other.managed() && problem != "" && !exempt {
			return new(newBlocker(v1alpha1.ReasonWaitingForHealth, other.BlockerObject(), waits+problem))
		}
	}
	var views []machines.EtcdView
	for _, other := range s.controlPlanes() {
		view := other.etcd
		view.Exempt = other == m && repair && view.Problem != ""
		views = append(views, view)
	}
	if _, problem := machines.CheckEtcd(views, s.bootstrapped()); problem != "" {
		return new(newBlocker(v1alpha1.ReasonWaitingForHealth, s.cluster.BlockerObject(), waits+problem))
	}
	return nil
}

// removalBlockers returns why a machine must not be removed from its cluster now.
func (s *observedState) removalBlockers(m *member, kind v1alpha1.OperationType) []v1alpha1.Blocker {
	var blockers []v1alpha1.Blocker
	add := func(reason, message string) {
		blockers = append(blockers, newBlocker(reason, m.BlockerObject(), message))
	}
	switch {
	case kind == v1alpha1.OperationReset && m.silence != "":
		add(v1alpha1.ReasonNotAnswering, "the machine does not answer. If it is gone for good: "+s.command("replace machine "+m.Name))
	case kind == v1alpha1.OperationReset:
	case m.silence == "":
		add(v1alpha1.ReasonMachineMayRun, "the machine still answers. Erase it first: "+s.command("reset machine "+m.Name))
	case m.nodeProblem != "":
		add(v1alpha1.ReasonMachineMayRun, "the server cannot check that the machine is off: "+m.nodeProblem)
	case m.nodeReady():
		add(v1alpha1.ReasonMachineMayRun, "Node "+m.node.Name+" is still ready. Switch the machine off, and wait a minute")
	}
	if s.hasOnlyServer(m) {
		add(v1alpha1.ReasonServerNeedsMachine,
			"fieldplane's server and its store are on this machine. Restore a backup of the store on another one first")
	}
	if problem := s.etcdRefusal(m); problem != "" {
		add(v1alpha1.ReasonEtcdNeedsMachine, problem)
	}
	return blockers
}
