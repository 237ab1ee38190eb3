package taloscluster

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Two operations remove a machine from its cluster. Reset erases a machine that still responds. Replace removes one that is dead.
//
// A removal has the cluster's lock, and passes through the steps Removing and, for a reset, Erasing. An erased machine boots into
// maintenance mode. m.responds is false then, because the machine cannot prove its identity.

const (
	removing = "the machine leaves the cluster"
	erasing  = "the machine erases its data and reboots into maintenance mode"
)

// leavesCluster reports whether an operation has begun to take its machine out of the cluster.
func leavesCluster(op *v1alpha1.MachineOperation) bool {
	return op.In(v1alpha1.StepRemoving, v1alpha1.StepErasing)
}

// remove continues a removal, unless something has happened that must interrupt it.
func (d *decision) remove(m *member) {
	op := m.operation()
	effects := d.effectsOf(m, op.Type)
	alive := m.responds() || m.nodeReady()
	// The outage is the entry in the lock that keeps Units from starting on this machine. A long pause of the cluster removes the entry.
	lostOutage := d.cluster.Outage() == nil && d.outageOf(m, op.Type) != nil
	stuck := len(op.Blockers) > 0 && d.stepHasLasted(m, returnTimeout)
	switch {
	case op.Type == v1alpha1.OperationReplace && alive:
		d.fail(m, "the machine runs again. Switch it off and replace it again, or erase it: "+d.command("machine erase "+m.title()))
	case m.isUp() && lostOutage:
		// Go back to the drain, because Units may have started while the outage was missing.
		d.step(m, v1alpha1.StepDraining, draining)
	case m.isUp() && len(effects.FinalBlockers()) > 0:
		// Wait, because a Unit needs the machine again. That is possible after the drain: the outage refuses only START, but the commands
		// HOLD and STOP also make a Unit active.
		d.waitToErase(m, effects.FinalBlockers()...)
	case !m.responds() && stuck:
		// The removal has been blocked for a long time, for example by a broken etcd or Kubernetes API. Fail it, because a repair of those
		// needs the cluster's lock.
		d.fail(m, fmt.Sprintf("the removal has not ended after %s: %s", returnTimeout, op.Message))
	default:
		d.continueRemoval(m)
	}
}

// continueRemoval takes a machine out of etcd, erases it if it is reset, deletes its Node and ends its approval, in this order.
// Each reconcile does the first part that is still missing.
func (d *decision) continueRemoval(m *member) {
	op := m.operation()
	// An erased machine boots into maintenance mode. Either this observation has seen that, or discovery has reported it.
	foundByDiscovery := !m.responds() && v1alpha1.IsWiped(m.TalosMachine)
	// The approval lapses only after the erasure. From then on, the server no longer queries the machine.
	erased := m.inMaintenance() || foundByDiscovery || v1alpha1.HasLapsed(m.TalosMachine)
	switch {
	case d.mayBeInEtcd(m):
		d.leaveEtcd(m)
	case op.Type == v1alpha1.OperationReset && !erased:
		d.erase(m)
	case m.nodeProblem != "" && !skipsDrain(op):
		d.wait(m, requestFailed("waits to delete the Node: "+m.nodeProblem))
	case m.hasNode():
		d.request(disturbing(callDeleteNode, m), "the server deletes the Node")
	case v1alpha1.SpecApproves(m.TalosMachine):
		d.voidApproval(m, op)
		d.request(disturbing(callUnapprove, m), "the server withdraws the approval")
	default:
		d.forget(m)
	}
}

func (m *member) hasNode() bool { return m.node != nil && m.node.DeletionTimestamp == nil }

// waitToErase shows what delays the removal. It puts a running machine back into the step Removing. The step Erasing then begins again
// later, so that the wait for etcd or for Units does not use up its time limit.
func (d *decision) waitToErase(m *member, blockers ...v1alpha1.Blocker) {
	if m.isUp() {
		m.operation().Step = v1alpha1.StepRemoving
	}
	d.wait(m, blockers...)
}

// mayBeInEtcd reports whether a machine is an etcd member, or no other control plane can be asked about that.
func (s *observedState) mayBeInEtcd(m *member) bool {
	if !m.controlPlane() || !s.bootstrapped() {
		return false
	}
	return s.etcdPeer(m) == nil || s.isInEtcd(m)
}

// isInEtcd reports whether another control plane lists the member of a machine.
func (s *observedState) isInEtcd(m *member) bool {
	peer := s.etcdPeer(m)
	if peer == nil || !m.controlPlane() {
		return false
	}
	_, found := s.etcdMemberOf(m, peer.etcdMembers)
	return found
}

// hasLeft reports whether a machine is unresponsive, and has no Node and no member of etcd.
func (s *observedState) hasLeft(m *member) bool {
	inCluster := m.hasNode() || s.isInEtcd(m)
	return !m.responds() && !inCluster
}

// leaveEtcd asks another control plane to remove the machine's member from etcd, because the machine's own etcd may be broken. It does not
// do that while the removal is unsafe, for example because etcd would lose its quorum.
func (d *decision) leaveEtcd(m *member) {
	refusal := d.etcdRefusal(m)
	switch {
	case refusal != "" && d.isInEtcd(m):
		// Go back to Waiting, which frees the cluster's lock for the repair of etcd. That is safe, because nothing is removed yet.
		d.step(m, v1alpha1.StepWaiting, refusal)
	// No other control plane can be asked, so the member may already be removed. Keep the lock, and wait.
	case refusal != "":
		d.waitToErase(m, newBlocker(v1alpha1.ReasonOperationUnsafe, m.BlockerObject(), refusal))
	default:
		planned := disturbing(callRemoveMember, m)
		planned.peer = d.etcdPeer(m)
		own, _ := d.etcdMemberOf(m, planned.peer.etcdMembers)
		planned.memberID = own.ID
		d.request(planned, "etcd has not removed the machine's member yet")
	}
}

// erase asks the machine to erase itself, and repeats the request for as long as the machine responds with the boot ID that it had at the
// end of the drain (op.BootID). The caller notices the success.
func (d *decision) erase(m *member) {
	op := m.operation()
	if op.Step != v1alpha1.StepErasing && m.isUp() {
		d.step(m, v1alpha1.StepErasing, erasing)
	}
	planned := disturbing(callReset, m)
	switch last := d.keepCall(planned.callKey); {
	case d.stepHasLasted(m, returnTimeout):
		d.fail(m, fmt.Sprintf("the machine is not in maintenance mode after %s. Read its console. If it is permanently gone: %s",
			returnTimeout, d.command("machine replace "+m.title())))
	// The boot ID is empty while the machine does not respond with its configuration, which is expected during the reset.
	case m.bootID == "":
		d.show(m, "waits until the machine is in maintenance mode")
	case m.bootID != op.BootID:
		d.fail(m, "the machine has rebooted, but still has its configuration. Read its console")
	case isRefusal(last.class):
		d.fail(m, "the machine refuses the reset: "+last.failure)
	default:
		d.request(planned, erasing)
	}
}

// voidApproval sets the condition ApprovalLapsed. A withdrawal is not enough, because a manifest would approve the machine again.
func (d *decision) voidApproval(m *member, op *v1alpha1.MachineOperation) {
	reason, outcome := outcomeOf(op)
	d.setCondition(m, v1alpha1.ConditionApprovalLapsed, yes, reason, outcome+". "+v1alpha1.HowToRenew)
}

// outcomeOf returns the reason and the message for a completed removal.
func outcomeOf(op *v1alpha1.MachineOperation) (reason, message string) {
	if op.Type == v1alpha1.OperationReplace {
		return v1alpha1.ReasonReplaced, fmt.Sprintf(
			"the machine was removed from its cluster, as %s requested. Erase its disk before you switch it on again", op.RequestedBy)
	}
	return v1alpha1.ReasonErased, fmt.Sprintf("the machine was erased, as %s requested", op.RequestedBy)
}

// forget completes a removal. It resets the status to that of a newly discovered machine, which also removes the operation. Only the
// condition ApprovalLapsed shows the machine's past.
func (d *decision) forget(m *member) {
	op := m.operation()
	m.Status = v1alpha1.TalosMachineStatus{
		ObservedGeneration: m.Generation, Phase: v1alpha1.MachinePending,
		ObservedEndpoint: m.Status.ObservedEndpoint, Hardware: m.Status.Hardware.DeepCopy(),
	}
	// Forget the boot medium, because the machine now boots another Talos than before its installation. Discovery reads it again.
	if m.Status.Hardware != nil {
		m.Status.Hardware.BootMedium = nil
	}
	d.voidApproval(m, op)
	_, outcome := outcomeOf(op)
	m.report(corev1.EventTypeNormal, v1alpha1.ReasonOperationCompleted, outcome)
}
