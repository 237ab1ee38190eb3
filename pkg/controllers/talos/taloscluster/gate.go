package taloscluster

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// The health gate lets an operation disturb a machine only while the rest of the cluster is healthy. It separates two problems:
//
//   - A fault is a problem that the server sees. It blocks operations on other machines, and no consent overrides it.
//   - A part is unseen if the server cannot observe it. That blocks operations until a user gives consent.
//
// An operation on a machine that has a fault is a repair. Repairs are exempt from some checks, because the cluster could otherwise never
// recover.
//
// target is the machine of the operation. s.nodesProblem is set while the Kubernetes API does not list the Nodes.

// needsRepair reports whether a machine is broken, so that an operation on it counts as a repair.
//
// That is usually a machine with a fault. But a cluster's only control plane can be broken without showing one, because Talos goes on
// reporting the previous pod of its API server as ready. So that machine also counts as broken if the Kubernetes API does not list the
// Nodes, and another running machine has a fault.
func (s *observedState) needsRepair(m *member) bool {
	if s.fault(m) != "" {
		return true
	}
	isOnlyControlPlane := m.controlPlane() && len(s.controlPlanes()) == 1
	if !isOnlyControlPlane || s.nodesProblem == "" {
		return false
	}
	return s.first(func(other *member) bool { return other.isUp() && s.fault(other) != "" }) != nil
}

// mayRestoreAPI reports whether the Kubernetes API is down, and the machine's new configuration restarts an API server. Such a change may
// be the remedy even if the machine has no fault, because Talos does not always show that an API server has crashed. The change must not
// wait for broken workers, because workers can neither recover nor be replaced without the Kubernetes API.
func (s *observedState) mayRestoreAPI(m *member) bool {
	apiIsDown := s.bootstrapped() && s.nodesProblem != ""
	return apiIsDown && m.change.effect.RestartsAPIServer
}

// unknownHealth returns an unseen part of the cluster that blocks an operation on target, or "". A user can override this blocker by
// consent, because the operation may be what makes the cluster visible again. Two operations are exempt: a removal, which needs only the
// quorum of etcd, and the repair of a control plane.
func (s *observedState) unknownHealth(target *member, kind v1alpha1.OperationType) string {
	removes := kind == v1alpha1.OperationReset || kind == v1alpha1.OperationReplace
	switch {
	case removes || s.mayRepairControlPlane(target, kind):
		return ""
	case s.bootstrapped() && len(s.controlPlanes()) == 0:
		return "the cluster has no approved control plane that has run"
	}
	for _, m := range s.managed() {
		if !m.hasRun() {
			continue
		}
		if m != target && isUnderway(m) {
			continue // The machine's own operation checks it.
		}
		if m == target && kind == v1alpha1.OperationReboot {
			continue // The reboot may bring back the missing pods.
		}
		// Leave out machines with a fault, because healthBlocker decides about those.
		if missing := s.unseen(m); missing != "" && s.fault(m) == "" {
			return missing
		}
	}
	return ""
}

// mayRepairControlPlane reports whether an operation may bring back a broken control plane, or the Kubernetes API.
func (s *observedState) mayRepairControlPlane(target *member, kind v1alpha1.OperationType) bool {
	if kind == v1alpha1.OperationUpgrade {
		return false
	}
	if kind == v1alpha1.OperationConfigure && s.mayRestoreAPI(target) {
		return true
	}
	return target.controlPlane() && s.needsRepair(target)
}

// healthBlocker is the health gate. It returns the fault that prevents an operation on the machine target, or nil. A fault of the target
// itself does not count, because the operation may repair it. What must be healthy depends on the operation:
//
//	operation                                   other control planes  other workers  etcd
//	repair of a control plane                   ignored               ignored        checked
//	repair of a worker                          checked               ignored        checked
//	change that may restore the Kubernetes API  checked               ignored        checked
//	any other                                   checked               checked        checked
func (s *observedState) healthBlocker(target *member, kind v1alpha1.OperationType) *v1alpha1.Blocker {
	const waits = "waits until the cluster is healthy: "
	etcdRuns := s.bootstrapped() || s.first(func(m *member) bool { return len(m.etcdMembers) > 0 }) != nil
	if !etcdRuns {
		return nil // There is no service to protect.
	}
	if s.mayRestartEtcd(target, kind) {
		return nil
	}
	for _, m := range s.mustBeHealthy(target, kind) {
		if cause := s.fault(m); cause != "" {
			return new(newBlocker(v1alpha1.ReasonWaitingForHealth, m.BlockerObject(), waits+cause))
		}
	}
	// The target's own etcd need not be healthy, unless the operation waits for the target's installation.
	var exempt *member
	if !awaitsInstallation(target, kind) {
		exempt = target
	}
	if cause := s.etcdProblem(exempt); cause != "" {
		return new(newBlocker(v1alpha1.ReasonWaitingForHealth, s.cluster.BlockerObject(), waits+cause))
	}
	return nil
}

// mayRestartEtcd reports whether an operation restarts etcd on a broken control plane while etcd is down. The gate allows that. Without a
// quorum no member responds, so each control plane would otherwise wait for the others.
func (s *observedState) mayRestartEtcd(target *member, kind v1alpha1.OperationType) bool {
	restarts := kind == v1alpha1.OperationReboot || kind == v1alpha1.OperationConfigure && target.change.effect.RestartsEtcd
	if !restarts || !target.controlPlane() {
		return false
	}
	return s.needsRepair(target) && s.etcdIsDown()
}

// awaitsInstallation reports whether an operation is the upgrade of a machine that is still being installed. Only then must the target
// itself be healthy.
func awaitsInstallation(target *member, kind v1alpha1.OperationType) bool {
	return kind == v1alpha1.OperationUpgrade && !target.hasRun()
}

// mustBeHealthy returns the machines whose faults block an operation on target, as in the table at healthBlocker. A repair does not wait
// for machines that may have the same fault, or may need the target to recover.
func (s *observedState) mustBeHealthy(target *member, kind v1alpha1.OperationType) []*member {
	checked := xslices.Filter(s.managed(), func(m *member) bool {
		if m == target {
			return awaitsInstallation(target, kind)
		}
		return m.hasRun() // A machine that is still being installed serves nothing yet.
	})
	switch {
	// An upgrade never counts as a repair, because the server has chosen its machine, and not a user.
	case kind == v1alpha1.OperationUpgrade:
		return checked
	case s.needsRepair(target) && target.controlPlane():
		return nil
	case s.needsRepair(target) || s.mayRestoreAPI(target):
		return xslices.Filter(checked, (*member).controlPlane)
	}
	return checked
}

// etcdIsDown reports whether all control planes are up, and etcd responds on none of them.
func (s *observedState) etcdIsDown() bool {
	downOrEtcdResponds := func(m *member) bool { return !m.isUp() || len(m.etcdMembers) > 0 }
	return !slices.ContainsFunc(s.controlPlanes(), downOrEtcdResponds)
}

// etcdProblem returns why etcd is not healthy, or "". All control planes must respond, vote, and report the same members. exempt is a
// machine to which these rules do not apply, or nil.
func (s *observedState) etcdProblem(exempt *member) string {
	all := s.controlPlanes()
	others := slices.DeleteFunc(slices.Clone(all), func(m *member) bool { return m == exempt })
	for _, m := range others {
		members := m.etcdMembers
		var exemptMember machine.EtcdMember
		if exempt != nil {
			exemptMember, _ = s.etcdMemberOf(exempt, members)
		}
		isLearner := func(candidate machine.EtcdMember) bool { return candidate.Learner && candidate.ID != exemptMember.ID }
		switch {
		case len(members) == 0:
			return "etcd of TalosMachine " + m.title() + " does not respond"
		case slices.ContainsFunc(members, isLearner):
			return "an etcd member cannot vote yet, reports TalosMachine " + m.title()
		// The exempt machine may or may not be a member. So with three control planes, one of them exempt, two or three members are
		// right.
		case len(members) < len(others) || len(members) > len(all):
			// No surplus member is known if a control plane is still starting, or has the name or the address of a dead one.
			advice := cmp.Or(s.surplusMember(m), "if that lasts, compare them with talosctl -n "+m.address.String()+" etcd members. "+
				"Remove a member that is permanently gone with etcd remove-member")
			return fmt.Sprintf("TalosMachine %s reports that etcd has %s, but the cluster runs %s; %s",
				m.title(), prose.Count(len(members), "member"), prose.Count(len(all), "control plane"), advice)
		case !slices.Equal(sortedIDs(members), sortedIDs(others[0].etcdMembers)):
			return "TalosMachines " + others[0].title() + " and " + m.title() + " report different etcd members"
		}
	}
	return ""
}

func sortedIDs(members []machine.EtcdMember) []uint64 {
	ids := xslices.Map(members, func(candidate machine.EtcdMember) uint64 { return candidate.ID })
	slices.Sort(ids)
	return ids
}

// workerBlocker makes the change of a healthy control plane wait until the workers have their changes, so that a bad change reaches a
// worker first. Workers whose change depends on a user do not count, because they could delay the control plane forever.
func (s *observedState) workerBlocker(target *member) *v1alpha1.Blocker {
	if !target.controlPlane() || s.mayRepairControlPlane(target, v1alpha1.OperationConfigure) {
		return nil
	}
	worker := s.first(func(m *member) bool {
		runningWorker := !m.controlPlane() && m.hasRun()
		changesByItself := m.change.proceedsWithoutUser() && !m.operation().Requested()
		return runningWorker && changesByItself
	})
	if worker == nil {
		return nil
	}
	return new(newBlocker(v1alpha1.ReasonWaitingForLock, worker.BlockerObject(),
		"control planes are changed last: TalosMachine "+worker.title()+" comes first"))
}
