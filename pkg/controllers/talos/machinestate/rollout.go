package machinestate

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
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
	etcd []machines.EtcdView
}

// mayUpdate reports whether this machine may take the lock: no other machine has it, workers come first, all other machines are ready, and
// etcd is healthy. A requested reboot does not wait for workers, but for the drain of its Node.
func (d *decision) mayUpdate(askedFor bool) bool {
	if d.lockProblem != nil {
		d.set(d.lockProblem.reason, d.lockProblem.message)
		return false
	}
	switch {
	case askedFor && !d.clearedFor(v1alpha1.OperationReboot):
		d.set(v1alpha1.ReasonWaitingForDrain, "the reboot waits until the Node is drained. See status.operation")
		return false
	case !askedFor && d.status.Operation.Underway() && !d.clearedFor(v1alpha1.OperationRestartAPIServer):
		d.set(v1alpha1.ReasonWaitingForLock, "the update waits for the end of the machine's operation")
		return false
	}
	if holder := lockHolder(d.peers); holder != "" {
		d.set(v1alpha1.ReasonWaitingForLock, lockTaken(holder))
		return false
	}

	controlPlane := d.machine.Spec.Role == v1alpha1.RoleControlPlane
	// If one mistake has broken several machines, they must not wait for each other. Workers cannot recover before the control planes.
	repair := !d.observed.healthy() && (controlPlane || !askedFor)
	needed := func(p peer) bool {
		return !repair || (!controlPlane && p.machine.Spec.Role == v1alpha1.RoleControlPlane)
	}
	// Without etcd no machine is ready, and there is no service to protect.
	if machines.Bootstrapped(d.cluster) {
		if first := unreadyPeer(d.peers, needed); first != "" {
			d.set(v1alpha1.ReasonWaitingForHealth,
				"the update waits until all machines of the cluster are ready: TalosMachine "+first+" is not")
			return false
		}
	}
	if controlPlane && !askedFor && !(repair && machines.Bootstrapped(d.cluster)) {
		if first := waitingWorker(d.peers); first != "" {
			d.set(v1alpha1.ReasonWaitingForLock, "control planes are updated last: TalosMachine "+first+" comes first")
			return false
		}
	}

	if d.peerHealth == nil {
		d.step = stepAskPeers
		return false
	}
	running, problem := machines.CheckEtcd(d.peerHealth.etcd, machines.Bootstrapped(d.cluster))
	if problem == "" && running && !repair && d.peerHealth.unready != "" {
		problem = d.peerHealth.unready
	}

	if problem != "" {
		d.set(v1alpha1.ReasonWaitingForHealth, "the update waits until all machines of the cluster are ready: "+problem)
		return false
	}
	if askedFor && d.clearanceExpired() {
		d.set(v1alpha1.ReasonWaitingForDrain, "the reboot waits for a new check of the Units. See status.operation")
		return false
	}
	if !askedFor && d.stopsHostAPI() && (!d.clearedFor(v1alpha1.OperationRestartAPIServer) || d.clearanceExpired()) {
		d.set(v1alpha1.ReasonWaitingForUnits,
			"the restart of the only API server waits until all Units are at rest, or for consent: "+d.command("consent"))
		return false
	}
	return true
}

// clearedFor reports whether package operation has checked that the plant allows an operation of this machine now.
func (d *decision) clearedFor(kind v1alpha1.OperationType) bool {
	op := d.status.Operation
	return op != nil && op.Type == kind && op.Step == v1alpha1.StepRebooting
}

// clearanceExpired reports whether the check of the plant is too old to begin an update, for example after a pause. It needs an operation.
func (d *decision) clearanceExpired() bool {
	checked := d.status.Operation.StepStartedAt
	return !underway(d.status.Update) && checked != nil && d.now.Sub(checked.Time) >= machines.ClearanceTime
}

// stopsHostAPI reports whether the update restarts the only Kubernetes API server of the host cluster. No user can send HOLD meanwhile.
func (d *decision) stopsHostAPI() bool {
	isControlPlane := func(p peer) bool { return p.machine.Spec.Role == v1alpha1.RoleControlPlane }
	if d.status.NodeName == "" || d.machine.Spec.Role != v1alpha1.RoleControlPlane || slices.ContainsFunc(d.peers, isControlPlane) {
		return false
	}
	paths, err := setting.ChangedPaths(d.desired.config, d.observed.config)
	return err != nil || slices.ContainsFunc(paths, func(path string) bool { return strings.HasPrefix(path, "cluster.apiServer") })
}

func lockTaken(holder string) string {
	return "the update waits for the cluster's lock: TalosMachine " + holder + " is being updated"
}

func lockHolder(peers []peer) string {
	for _, p := range peers {
		if machines.HoldsLock(p.machine) {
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
		case v1alpha1.ReasonAnswersElsewhere, v1alpha1.ReasonBundleRotated, v1alpha1.ReasonDriftNotAccepted, v1alpha1.ReasonNetworkChanged,
			v1alpha1.ReasonWaitingForUpgrade:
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
