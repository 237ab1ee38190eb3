package machinestate

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// peer is another machine of the cluster.
type peer struct {
	machine *v1alpha1.TalosMachine
	// desiredHash is the hash of its rendered configuration, or "" if it cannot be rendered.
	desiredHash string
}

// peerHealth is the state of a cluster's machines.
type peerHealth struct {
	// unready is the first other machine that is not ready, with the reason, or "".
	unready string
	// etcd has the view of each control plane that ran.
	etcd []etcdView
}

// etcdView is the state of etcd according to one control plane.
type etcdView struct {
	machine string
	members []uint64
	// learners is the number of members that cannot vote yet.
	learners int
	// neverRan is true if etcd has never run there.
	neverRan bool
	// problem is set if the control plane did not answer.
	problem string
	// exempt is true if this is the machine to update, and it and its etcd have failed. An update cannot cost a vote then.
	exempt bool
}

// mayUpdate reports whether it is this machine's turn: no other machine has it, workers come first, all other machines are ready, and etcd
// is healthy. A requested reboot does not wait for workers, but needs a quorum.
func (d *decision) mayUpdate(askedFor bool) bool {
	if d.turnProblem != nil {
		d.set(d.turnProblem.reason, d.turnProblem.message)
		return false
	}
	if holder := turnHolder(d.peers); holder != "" {
		d.set(v1alpha1.ReasonWaitingForTurn, turnTaken(holder))
		return false
	}

	controlPlane := d.machine.Spec.Role == v1alpha1.RoleControlPlane
	// If one mistake has broken several machines, they must not wait for each other. Workers cannot recover before the control planes.
	repair := !d.observed.healthy() && (controlPlane || !askedFor)
	needed := func(p peer) bool { return !repair || !controlPlane && p.machine.Spec.Role == v1alpha1.RoleControlPlane }
	// Without etcd no machine is ready, and there is no service to protect.
	if bootstrapped(d.cluster) {
		if first := unreadyPeer(d.peers, needed); first != "" {
			d.set(v1alpha1.ReasonWaitingForHealth,
				"the update waits until all machines of the cluster are ready: TalosMachine "+first+" is not")
			return false
		}
	}
	if controlPlane && !askedFor && !(repair && bootstrapped(d.cluster)) {
		if first := waitingWorker(d.peers); first != "" {
			d.set(v1alpha1.ReasonWaitingForTurn, "control planes are updated last: TalosMachine "+first+" comes first")
			return false
		}
	}

	if d.peerHealth == nil {
		d.step = stepAskPeers
		return false
	}
	running, problem := checkEtcd(d.peerHealth.etcd, bootstrapped(d.cluster))
	if problem == "" && running && !repair && d.peerHealth.unready != "" {
		problem = d.peerHealth.unready
	}

	if problem != "" {
		d.set(v1alpha1.ReasonWaitingForHealth, "the update waits until all machines of the cluster are ready: "+problem)
		return false
	}
	return !askedFor || !controlPlane || !running || d.quorumKept()
}

// quorumKept reports whether etcd keeps its quorum while this control plane reboots, or the user has accepted the loss. All other members
// are healthy.
func (d *decision) quorumKept() bool {
	const minMembers = 3
	members := len(d.peerHealth.etcd)
	if members >= minMembers || d.status.Reboot.AcceptQuorumLoss {
		return true
	}
	d.set(v1alpha1.ReasonQuorumAtRisk, fmt.Sprintf(
		"the reboot waits: etcd would lose its quorum with %d of %d members, and the Kubernetes API would be down. "+
			"Request it again with --accept-quorum-loss", members-1, members))
	return false
}

func turnTaken(holder string) string {
	return "the update waits for its turn: TalosMachine " + holder + " is being updated"
}

func turnHolder(peers []peer) string {
	for _, p := range peers {
		if holdsTurn(p.machine) {
			return p.machine.Name
		}
	}
	return ""
}

// waitingWorker returns a worker whose update is still outstanding and needs no user.
func waitingWorker(peers []peer) string {
	for _, p := range peers {
		m := p.machine
		if m.Spec.Role == v1alpha1.RoleControlPlane || !hasRun(m) || p.desiredHash == "" || p.desiredHash == m.Status.ConfigHash {
			continue
		}
		switch reasonOf(&m.Status, v1alpha1.ConditionUpToDate) {
		case v1alpha1.ReasonAnswersElsewhere, v1alpha1.ReasonBundleRotated, v1alpha1.ReasonDriftNotAccepted, v1alpha1.ReasonNetworkChanged:
			continue
		case v1alpha1.ReasonRefused, v1alpha1.ReasonRebootRequired, v1alpha1.ReasonRebootFailed:
			// The reason must belong to this change.
			if u := m.Status.Update; u != nil && u.Hash == p.desiredHash {
				continue
			}
		}
		return m.Name
	}
	return ""
}

func unreadyPeer(peers []peer, needed func(peer) bool) string {
	for _, p := range peers {
		if needed(p) && hasRun(p.machine) && !meta.IsStatusConditionTrue(p.machine.Status.Conditions, v1alpha1.ConditionReady) {
			return p.machine.Name
		}
	}
	return ""
}

// checkEtcd reports whether etcd runs, and its problem. All control planes must answer and report the same members. All members must vote,
// one for each control plane.
func checkEtcd(views []etcdView, bootstrapped bool) (running bool, problem string) {
	controlPlanes := len(views)
	views = slices.DeleteFunc(slices.Clone(views), func(v etcdView) bool { return v.exempt })
	none := 0
	for _, v := range views {
		if v.problem != "" {
			return true, v.problem
		}
		if v.neverRan {
			none++
		}
	}

	if none == len(views) && !bootstrapped {
		return false, ""
	}
	for _, v := range views {
		switch {
		case v.neverRan:
			return true, "etcd does not run on TalosMachine " + v.machine
		case v.learners > 0:
			return true, "an etcd member cannot vote yet, reports TalosMachine " + v.machine
		case len(v.members) != controlPlanes:
			return true, fmt.Sprintf("etcd has %d members, reports TalosMachine %s, but %d control planes run",
				len(v.members), v.machine, controlPlanes)
		case !slices.Equal(sorted(v.members), sorted(views[0].members)):
			return true, "TalosMachines " + strings.Join([]string{views[0].machine, v.machine}, " and ") + " report different etcd members"
		}
	}
	return true, ""
}

func sorted(ids []uint64) []uint64 { return slices.Sorted(slices.Values(ids)) }
