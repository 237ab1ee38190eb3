package operation

import (
	"strings"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
)

// obstacle is the reason why an operation waits. The zero value means that there is none.
type obstacle struct {
	message string
	// needsUser is true if the obstacle may last until a user acts.
	needsUser bool
}

// obstacleOf returns why a machine must not leave service now. It applies until the moment of the reboot or the removal.
func (s *survey) obstacleOf(m *member, op *v1alpha1.MachineOperation) obstacle {
	if op.Removes() {
		if refusals := s.refusals(m, op.Type, *op.Impact); len(refusals) > 0 {
			return obstacle{strings.Join(refusals, "; "), true}
		}
	} else if problem := s.unhealthy(m, op.Type); problem != "" {
		return obstacle{message: "waits until the cluster is healthy: " + problem}
	}
	if op.Type != v1alpha1.OperationRestart && s.strandsServer(m) {
		return obstacle{"the server would not start again on its cordoned Node: kubectl uncordon " + m.hostNode, true}
	}
	effects := unaccepted(*op.Impact, op.Consent)
	if effects == "" || op.Type == v1alpha1.OperationReplace {
		return obstacle{}
	}
	advice := "To accept that: "
	if !op.Impact.QuorumLoss && op.Impact.DrainProblem == "" {
		advice = "Bring the Units to rest, or accept that: "
	}
	return obstacle{"waits for consent: " + effects + ". " + advice + s.command("consent machine "+m.Name), true}
}

// strandsServer reports whether the only server is on a Node with a cordon that it cannot undo.
func (s *survey) strandsServer(m *member) bool {
	if !s.hasOnlyServer(m) {
		return false
	}
	if m.node != nil {
		return hasForeignCordon(m.node)
	}
	node := s.HostNodes.Get("", m.hostNode)
	return node != nil && node.Spec.Unschedulable
}

// unhealthy returns why the cluster is not healthy enough for the reboot of a machine, or "".
func (s *survey) unhealthy(m *member, kind v1alpha1.OperationType) string {
	// A new configuration may repair a machine. If it is a control plane, the other machines may depend on that.
	repair := kind != v1alpha1.OperationUpgrade && s.unready(m) != ""
	for _, other := range s.members {
		exempt := repair && (other == m || m.controlPlane())
		if problem := s.unready(other); other.managed() && problem != "" && !exempt {
			return problem
		}
	}
	var views []machines.EtcdView
	for _, other := range s.controlPlanes() {
		view := other.etcd
		view.Exempt = other == m && repair && view.Problem != ""
		views = append(views, view)
	}
	_, problem := machines.CheckEtcd(views, s.bootstrapped())
	return problem
}

// refusals returns why a machine must not be removed from its cluster now.
func (s *survey) refusals(m *member, kind v1alpha1.OperationType, impact v1alpha1.RebootImpact) []string {
	var out []string
	switch {
	case kind == v1alpha1.OperationReset && m.silence != "":
		out = append(out, "the machine does not answer. If it is gone for good: "+s.command("replace machine "+m.Name))
	case kind == v1alpha1.OperationReset && len(impact.Namespaces) > 0:
		out = append(out, refusalForUnits(impact))
	case kind == v1alpha1.OperationReset:
	case m.silence == "":
		out = append(out, "the machine still answers. Erase it first: "+s.command("reset machine "+m.Name))
	case m.nodeProblem != "":
		out = append(out, "the server cannot check that the machine is off: "+m.nodeProblem)
	case m.nodeReady():
		out = append(out, "Node "+m.node.Name+" is still ready. Switch the machine off, and wait a minute")
	}
	if s.hasOnlyServer(m) {
		out = append(out, "fieldplane's server and its store are on this machine. Restore a backup of the store on another one first")
	}
	if problem := s.etcdRefusal(m); problem != "" {
		out = append(out, problem)
	}
	return out
}

func refusalForUnits(impact v1alpha1.RebootImpact) string {
	return strings.Join(effectsOnUnits(impact), "; ") + ". Bring the Units to rest"
}
