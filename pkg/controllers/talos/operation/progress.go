package operation

import (
	"context"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
)

func progressOf(cluster *v1alpha1.TalosCluster) *v1alpha1.UpgradeProgress {
	if cluster.Status.Upgrade == nil {
		return nil
	}
	return cluster.Status.Upgrade.Talos
}

// unresumedFailure returns the stored progress if the current attempt has failed, or nil. It outlasts the removal of the failed machine.
func unresumedFailure(cluster *v1alpha1.TalosCluster) *v1alpha1.UpgradeProgress {
	policy := cluster.Spec.Upgrade
	progress := progressOf(cluster)
	if progress == nil || progress.Phase != v1alpha1.UpgradeFailed || progress.Version != policy.TalosVersion ||
		progress.Attempt != policy.Attempt {
		return nil
	}
	return progress
}

// report stores the progress of the upgrade of Talos.
func (r run) report(ctx context.Context) error {
	progress := v1alpha1.UpgradeProgress{Version: r.cluster.Spec.Upgrade.TalosVersion, Attempt: r.cluster.Spec.Upgrade.Attempt}
	for _, m := range r.members {
		if !m.managed() {
			continue
		}
		progress.Total++
		if op := m.Status.Operation; m.version() == progress.Version && (op == nil || op.Type != v1alpha1.OperationUpgrade) {
			progress.Done++
		}
	}
	r.describe(&progress)
	return r.storeProgress(ctx, r.cluster, progress)
}

// describe sets the phase of an upgrade, and the machine that decides it.
func (r run) describe(progress *v1alpha1.UpgradeProgress) {
	show := func(phase v1alpha1.UpgradePhase, m *member) {
		op := m.Status.Operation
		progress.Phase = phase
		progress.MachineName = m.Name
		progress.Step = string(op.Step)
		progress.StepStartedAt = op.StepStartedAt
		progress.Message = op.Message
		if len(op.Blockers) > 0 && phase != v1alpha1.UpgradeFailed {
			progress.Blocker = op.Blockers[0].DeepCopy()
		}
	}
	failed := r.firstUpgrade(hasFailed)
	active := r.firstUpgrade((*v1alpha1.MachineOperation).Underway)
	waiting := r.firstUpgrade(func(*v1alpha1.MachineOperation) bool { return true })
	former := unresumedFailure(r.cluster)
	switch {
	// An obsolete failure only waits for the release of its Node. It must not count for the next attempt.
	case failed != nil && !r.isObsolete(failed, failed.Status.Operation):
		show(v1alpha1.UpgradeFailed, failed)
		// The machine may start the new version later, although its installer has failed.
		if running := failed.observed.TalosVersion; running != "" {
			progress.Message = fmt.Sprintf("the machine runs Talos %s now, and its upgrade has failed: %s", running, progress.Message)
		}
	case former != nil && progress.Done < progress.Total:
		progress.Phase = v1alpha1.UpgradeFailed
		progress.MachineName = former.MachineName
		progress.Step = former.Step
		progress.StepStartedAt = former.StepStartedAt
		progress.Message = former.Message
	case active != nil && active.blocked:
		show(v1alpha1.UpgradeWaiting, active)
	case active != nil:
		show(v1alpha1.UpgradeRunning, active)
	case waiting != nil && r.cluster.Spec.Upgrade.PauseBeforeNextMachine:
		show(v1alpha1.UpgradePaused, waiting)
	case waiting != nil:
		show(v1alpha1.UpgradeWaiting, waiting)
	case progress.Done < progress.Total:
		progress.Phase = v1alpha1.UpgradeWaiting
		progress.Message = "the remaining machines are being installed, rebooted or removed"
		progress.Blocker = new(newBlocker(v1alpha1.ReasonWaitingForLock, nil, progress.Message))
	default:
		progress.Phase = v1alpha1.UpgradeComplete
		progress.Message = "all machines run Talos " + progress.Version
	}
}

// reportStandstill stores why the server does not ask the machines of a cluster.
func (o Options) reportStandstill(
	ctx context.Context, cluster *v1alpha1.TalosCluster, phase v1alpha1.UpgradePhase, blocker v1alpha1.Blocker,
) error {
	progress := v1alpha1.UpgradeProgress{Version: cluster.Spec.Upgrade.TalosVersion}
	if former := progressOf(cluster); former != nil && former.Version == progress.Version {
		if former.Phase == v1alpha1.UpgradeComplete || former.Phase == v1alpha1.UpgradeFailed {
			return nil
		}
		progress = *former
	}
	progress.Phase = phase
	progress.Message = blocker.Message
	progress.Blocker = &blocker
	return o.storeProgress(ctx, cluster, progress)
}

// storeProgress adds the times of start and end, and stores the progress. Without a version it removes the progress.
func (o Options) storeProgress(ctx context.Context, cluster *v1alpha1.TalosCluster, progress v1alpha1.UpgradeProgress) error {
	now := metav1.NewTime(o.Clock.Now()).Rfc3339Copy()
	// The stored version is read again, because one reconcile can report several times.
	latest, err := o.LiveCluster(ctx, cluster.Namespace, cluster.Name)
	if latest == nil {
		return err
	}
	_, err = machines.UpdateStatus(ctx, o.Client.TalosV1alpha1().TalosClusters(cluster.Namespace), fieldManager, latest,
		func(latest *v1alpha1.TalosCluster) (bool, error) {
			former := progressOf(latest)
			nothingToStore := progress.Version == "" && former == nil
			switch {
			case latest.UID != cluster.UID || latest.Generation != cluster.Generation || nothingToStore:
				return false, nil
			case progress.Version == "":
				latest.Status.Upgrade.Talos = nil
				return true, nil
			case latest.Status.Upgrade == nil:
				latest.Status.Upgrade = &v1alpha1.ClusterUpgradeStatus{}
			}
			latest.Status.Upgrade.Talos = withTimes(progress, former, now)
			return true, nil
		})
	return err
}

func withTimes(progress v1alpha1.UpgradeProgress, former *v1alpha1.UpgradeProgress, now metav1.Time) *v1alpha1.UpgradeProgress {
	complete := progress.Phase == v1alpha1.UpgradeComplete
	progress.StartedAt = &now
	progress.CompletedAt = nil
	if complete {
		progress.CompletedAt = &now
	}
	switch {
	case former == nil || former.Version != progress.Version:
	case former.CompletedAt == nil:
		progress.StartedAt = former.StartedAt
	case complete:
		progress.StartedAt = former.StartedAt
		progress.CompletedAt = former.CompletedAt
	}
	return &progress
}
