package operation

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
)

const removing = "the machine leaves the cluster"

// leavesCluster reports whether an operation has begun to take its machine out of the cluster.
func leavesCluster(op *v1alpha1.MachineOperation) bool {
	return op.Step == v1alpha1.StepRemoving || op.Step == v1alpha1.StepErasing
}

// remove takes a machine out of etcd, erases it if it is reset, deletes its Node and withdraws its approval, in this order.
func (r run) remove(ctx context.Context, m *member, op *v1alpha1.MachineOperation) error {
	if current, err := r.isCurrent(ctx, m); !current {
		return err
	}
	if op.Type == v1alpha1.OperationReplace && (m.silence == "" || m.nodeReady()) {
		reset := r.command("reset machine " + m.Name)
		return r.fail(ctx, m, op, "the machine runs again. Switch it off and replace it again, or erase it: "+reset)
	}
	// A Unit may have started since the drain.
	effects := r.effectsOf(m, op.Type, r.usageOf(m))
	if blockers := effects.FinalBlockers(); m.observed.IsUp() && len(blockers) > 0 {
		return r.waitToErase(ctx, m, op, blockers...)
	}
	if m.controlPlane() && r.bootstrapped() {
		peer := r.etcdPeer(m)
		if peer == nil {
			return r.waitToErase(ctx, m, op,
				newBlocker(v1alpha1.ReasonEtcdNeedsMachine, m.BlockerObject(), "waits for the etcd of another control plane"))
		}
		if own, found := r.etcdMemberOf(m, peer.etcd.Members); found {
			return r.leaveEtcd(ctx, m, op, peer, own.ID)
		}
	}
	lastSeenInMaintenance := m.silence != "" && meta.IsStatusConditionTrue(m.Status.Conditions, v1alpha1.ConditionBackInMaintenance)
	erased := m.inMaintenance || lastSeenInMaintenance
	if op.Type == v1alpha1.OperationReset && !erased {
		return r.erase(ctx, m, op)
	}
	if m.nodeProblem != "" && !skipsDrain(op) {
		return r.wait(ctx, m, op, requestFailed("waits to delete the Node: "+m.nodeProblem))
	}
	if err := r.deleteNode(ctx, m); err != nil {
		return r.wait(ctx, m, op, requestFailed(err.Error()))
	}
	return r.forget(ctx, m, op)
}

// waitToErase keeps a running machine in the step Removing, because the time limit of Erasing does not include the wait for etcd and Units.
func (r run) waitToErase(ctx context.Context, m *member, op *v1alpha1.MachineOperation, blockers ...v1alpha1.Blocker) error {
	if m.observed.IsUp() {
		op.Step = v1alpha1.StepRemoving
	}
	return r.wait(ctx, m, op, blockers...)
}

// hasLeft reports whether a machine is silent, and has no Node and no member of etcd.
func (s *observedState) hasLeft(m *member) bool {
	if peer := s.etcdPeer(m); peer != nil && m.controlPlane() {
		if _, found := s.etcdMemberOf(m, peer.etcd.Members); found {
			return false
		}
	}
	return m.silence != "" && m.node == nil
}

// leaveEtcd removes a member through a peer, because the machine's own etcd may be broken.
func (r run) leaveEtcd(ctx context.Context, m *member, op *v1alpha1.MachineOperation, peer *member, id uint64) error {
	if problem := r.etcdRefusal(m); problem != "" {
		return r.waitToErase(ctx, m, op, newBlocker(v1alpha1.ReasonEtcdNeedsMachine, m.BlockerObject(), problem))
	}
	err := r.call(ctx, peer, machine.RoleAdmin, func(session machine.Client) error { return session.RemoveEtcdMember(ctx, id) })
	if err != nil {
		return r.waitToErase(ctx, m, op, requestFailed("etcd has not removed the machine's member yet: "+machines.Explain(err, r.bundle)))
	}
	return r.show(ctx, m, op, "the machine leaves etcd")
}

// erase requests the reset until the machine shows that it got the request.
func (r run) erase(ctx context.Context, m *member, op *v1alpha1.MachineOperation) error {
	if op.Step != v1alpha1.StepErasing && m.observed.IsUp() {
		if err := r.step(ctx, m, op, v1alpha1.StepErasing, "the machine erases its data and reboots into maintenance mode"); err != nil {
			return err
		}
	}
	if r.stepLasts(op, returnTime) {
		return r.fail(ctx, m, op, fmt.Sprintf(
			"the machine is not in maintenance mode after %s. Read its console. If it is gone for good: %s",
			returnTime, r.command("replace machine "+m.Name)))
	}
	if !m.observed.IsUp() {
		return r.show(ctx, m, op, "waits until the machine is in maintenance mode")
	}
	rebooted := false
	err := r.call(ctx, m, machine.RoleAdmin, func(session machine.Client) error {
		boot, err := session.BootID(ctx)
		if rebooted = err == nil && boot != op.BootID; err != nil || rebooted {
			return err
		}
		return session.Reset(ctx)
	})
	switch {
	case rebooted:
		return r.fail(ctx, m, op, "the machine has rebooted, but still has its configuration. Read its console")
	case isRefusal(err):
		return r.fail(ctx, m, op, "the machine refuses the reset: "+machines.Explain(err, r.bundle))
	}
	return nil // The next observation shows the result.
}

// forget makes a machine like one that was just discovered. It withdraws the approval first, or the server would install it again.
func (r run) forget(ctx context.Context, m *member, op *v1alpha1.MachineOperation) error {
	if machines.Approved(m.TalosMachine) {
		client := r.Client.TalosV1alpha1().TalosMachines(m.Namespace)
		desired := m.DeepCopy()
		desired.Spec.Approved = new(false)
		stored, err := client.UpdateApproval(ctx, m.Name, desired, metav1.UpdateOptions{FieldManager: fieldManager})
		if err != nil {
			return fmt.Errorf("approval of TalosMachine %s/%s: %w", m.Namespace, m.Name, err)
		}
		m.TalosMachine = stored
	}
	err := r.storeStatus(ctx, m, func(status *v1alpha1.TalosMachineStatus) {
		*status = v1alpha1.TalosMachineStatus{
			ObservedGeneration: m.Generation, Phase: v1alpha1.MachinePending,
			ObservedEndpoint: status.ObservedEndpoint, Hardware: status.Hardware,
		}
	})
	if err != nil {
		return err
	}
	result := "The machine was erased, and waits for a new approval"
	if op.Type == v1alpha1.OperationReplace {
		result = "The machine was removed from its cluster. Erase its disk before you switch it on again"
	}
	r.event(m, corev1.EventTypeNormal, v1alpha1.ReasonOperationCompleted, fmt.Sprintf("%s. %s requested that", result, op.RequestedBy))
	return nil
}
