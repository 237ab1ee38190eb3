package operation

import (
	"context"
	"slices"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
)

// waitsForLock does not name the other machine, so that a long rollout does not rewrite all waiting machines at each step.
func waitsForLock() v1alpha1.Blocker {
	return newBlocker(v1alpha1.ReasonWaitingForLock, nil, "waits for the cluster's lock")
}

// begin starts an operation that waits, or stores what it waits for. Later machines can pass a machine that waits for a user.
func (r run) begin(ctx context.Context, m *member) error {
	op := m.Status.Operation.DeepCopy()
	if op == nil || op.Step != v1alpha1.StepWaiting || r.isObsolete(m, op) {
		return nil
	}
	if op.Type == v1alpha1.OperationReplace && m.silence == "" {
		// Otherwise the next power cut would remove the machine.
		return r.end(ctx, m, "The replacement was cancelled, because the machine answers again")
	}
	op.Assessment = r.assessStart(m, op.Type, op.Consent)
	if len(op.Blockers) > 0 {
		return r.showBlockers(ctx, m, op)
	}
	switch op.Type {
	case v1alpha1.OperationReplace:
		return r.step(ctx, m, op, v1alpha1.StepRemoving, removing)
	case v1alpha1.OperationRestartAPIServer:
		// Package machinestate looks for other claims before it sends the change.
		return r.step(ctx, m, op, v1alpha1.StepRebooting, "the Kubernetes API server restarts")
	case v1alpha1.OperationUpgrade:
		return r.beginUpgrade(ctx, m, op)
	default:
		return r.takeLock(ctx, m, op, v1alpha1.StepDraining, draining)
	}
}

// assessStart returns whether an operation may begin now. A machine in the queue shows only that, and the effects that need consent.
func (s *observedState) assessStart(m *member, kind v1alpha1.OperationType, consent *v1alpha1.Consent) v1alpha1.Assessment {
	assessment := s.assess(m, kind, s.usageOf(m), consent)
	if blocker := s.queueBlocker(kind); blocker != nil {
		assessment.Blockers = append([]v1alpha1.Blocker{*blocker}, assessment.OverridableBlockers()...)
	}
	return assessment
}

// queueBlocker returns why an operation may not begin now, whatever the state of its machine is. Otherwise it returns nil.
func (s *observedState) queueBlocker(kind v1alpha1.OperationType) *v1alpha1.Blocker {
	if paused := s.cluster.PauseBlocker(); paused != nil {
		return paused
	}
	if kind == v1alpha1.OperationUpgrade {
		if failed := s.firstUpgrade(hasFailed); failed != nil {
			return s.stoppedBy(failed.Name)
		}
		if failure := unresumedFailure(s.cluster); failure != nil {
			return s.stoppedBy(failure.MachineName)
		}
		if blocker := s.cluster.UpgradeBlocker(s.Clock.Now()); blocker != nil {
			return blocker
		}
	}
	// A replacement takes no lock. It stops nothing that runs, and the machine with the lock may wait for it.
	otherHasLock := slices.ContainsFunc(s.members, func(other *member) bool { return machines.HoldsLock(other.TalosMachine) })
	if otherHasLock && kind != v1alpha1.OperationReplace {
		return new(waitsForLock())
	}
	return nil
}

func (s *observedState) stoppedBy(machine string) *v1alpha1.Blocker {
	object := &v1alpha1.BlockerObject{Kind: "TalosMachine", Namespace: s.cluster.Namespace, Name: machine}
	return new(newBlocker(v1alpha1.ReasonUpgradeFailed, object, "the upgrade has stopped, because TalosMachine "+machine+" has failed"))
}

func hasFailed(op *v1alpha1.MachineOperation) bool { return op.Step == v1alpha1.StepFailed }

// firstUpgrade returns the first machine with an upgrade that matches, or nil.
func (s *observedState) firstUpgrade(matches func(*v1alpha1.MachineOperation) bool) *member {
	for _, m := range s.members {
		if op := m.Status.Operation; op != nil && op.Type == v1alpha1.OperationUpgrade && matches(op) {
			return m
		}
	}
	return nil
}

// takeLock stores the first step, which claims the lock of the cluster. Then it looks for other claims, and withdraws its own if it finds
// one. Package machinestate does the same, so at most one machine continues.
func (r run) takeLock(ctx context.Context, m *member, op *v1alpha1.MachineOperation, step v1alpha1.OperationStep, message string) error {
	waiting := op.DeepCopy()
	if err := r.step(ctx, m, op, step, message); err != nil {
		return err
	}
	all, err := r.liveMachines(ctx, r.cluster)
	if err != nil || !slices.ContainsFunc(all, m.competesWith) {
		return err
	}
	return r.wait(ctx, m, waiting, waitsForLock())
}

// competesWith reports whether another operation or a change of a configuration has claimed the lock.
func (m *member) competesWith(other *v1alpha1.TalosMachine) bool {
	if other.Name == m.Name {
		return machines.SendsUpdate(other)
	}
	return machines.HoldsLock(other) && !(other.Status.Operation.Underway() && other.Status.Operation.Type == v1alpha1.OperationReplace)
}
