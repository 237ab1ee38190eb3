package taloscluster

import (
	"cmp"
	"fmt"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
)

// A Talos upgrade consists of one operation on each machine. This file summarizes these operations in status.upgrade.talos of the cluster.
// The progress also remembers a failure, so that a bad version reaches no further machine even if the failed operation is removed:
//
//	Phase        Step     meaning
//	Failed       Failed   a machine has failed, and the upgrade is stopped
//	any other    Failed   a user has just run "cluster resume", and the controller has not reacted yet

// talosProgress returns the stored progress of the upgrade to the Talos version of the spec, or nil.
func talosProgress(cluster *v1alpha1.TalosCluster) *v1alpha1.UpgradeProgress {
	progress := ptr.Deref(cluster.Status.Upgrade, v1alpha1.ClusterUpgradeStatus{}).Talos
	if progress == nil || progress.Version != cluster.Spec.Upgrade.TalosVersion {
		return nil
	}
	return progress
}

// failedUpgrade returns the stored progress if the Talos upgrade has failed, and otherwise nil.
func failedUpgrade(cluster *v1alpha1.TalosCluster) *v1alpha1.UpgradeProgress {
	if progress := talosProgress(cluster); progress != nil && progress.Phase == v1alpha1.UpgradeFailed {
		return progress
	}
	return nil
}

// isResumed reports whether a user has just resumed a failed upgrade of Talos. See the table above.
func isResumed(cluster *v1alpha1.TalosCluster) bool {
	progress := talosProgress(cluster)
	hasFailed := progress != nil && progress.Step == string(v1alpha1.StepFailed)
	return hasFailed && progress.Phase != v1alpha1.UpgradeFailed
}

func hasFailedUpgrade(m *member) bool {
	return m.operation().Is(v1alpha1.OperationUpgrade) && m.operation().In(v1alpha1.StepFailed)
}

// failedUpgradeBlocker stops a Talos upgrade after a machine has failed, until a user resumes it.
func (s *observedState) failedUpgradeBlocker() *v1alpha1.Blocker {
	name := ptr.Deref(failedUpgrade(s.cluster), v1alpha1.UpgradeProgress{}).MachineName
	if failed := s.first(hasFailedUpgrade); failed != nil {
		name = failed.Name
	}
	if name == "" {
		return nil
	}
	object := &v1alpha1.BlockerObject{Kind: "TalosMachine", Namespace: s.cluster.Namespace, Name: name}
	message := "the upgrade has stopped, because TalosMachine " + s.titleOf(name) + " has failed"
	return new(newBlocker(v1alpha1.ReasonUpgradeFailed, object, message))
}

// setTalosProgress derives the progress of the Talos upgrade from the operations.
func (d *decision) setTalosProgress() {
	progress := v1alpha1.UpgradeProgress{Version: d.cluster.Spec.Upgrade.TalosVersion}
	for _, m := range d.managed() {
		progress.Total++
		if m.version() == progress.Version && !m.operation().Is(v1alpha1.OperationUpgrade) {
			progress.Done++
		}
	}
	failed := d.first(hasFailedUpgrade)
	earlierFailure := cmp.Or(failedUpgrade(d.cluster), d.abandonedUpgrade())
	next := d.nextUpgrade()
	switch {
	case failed != nil:
		showOperation(&progress, v1alpha1.UpgradeFailed, failed)
		// Name the running version, because the machine may have started the new one although its installer has failed.
		if running := failed.reported.TalosVersion; running != "" {
			progress.Message = notice.Bounded(
				fmt.Sprintf("the machine runs Talos %s now, and its upgrade has failed: %s", running, progress.Message))
		}
	// Keep showing a failure after its operation is gone, until a user resumes the upgrade.
	case earlierFailure != nil && progress.Done < progress.Total:
		progress.Phase = v1alpha1.UpgradeFailed
		progress.MachineName = earlierFailure.MachineName
		progress.Step = earlierFailure.Step
		progress.StepStartedAt = earlierFailure.StepStartedAt
		progress.Message = earlierFailure.Message
	case next != nil:
		showOperation(&progress, d.phaseOf(next.operation()), next)
	// Some machines lack the version, but have no operation for the upgrade yet.
	case progress.Done < progress.Total:
		progress.Phase = v1alpha1.UpgradeWaiting
		progress.Message = "the remaining machines are being installed, changed, rebooted or removed"
		progress.Blocker = problem(v1alpha1.ReasonWaitingForLock, progress.Message)
	default:
		progress.Phase = v1alpha1.UpgradeComplete
		progress.Message = "all machines run Talos " + progress.Version
	}
	d.storeTalosProgress(progress)
}

// abandonedUpgrade returns a failure if a user removes a machine that has not returned from the reboot of its upgrade, and otherwise nil.
// The new version may have broken that machine.
func (d *decision) abandonedUpgrade() *v1alpha1.UpgradeProgress {
	stored := talosProgress(d.cluster)
	if stored == nil || stored.Step != string(v1alpha1.StepRebooting) {
		return nil
	}
	if d.first(func(m *member) bool { return m.Name == stored.MachineName && m.operation().Removes() }) == nil {
		return nil
	}
	return &v1alpha1.UpgradeProgress{
		MachineName:   stored.MachineName,
		Step:          string(v1alpha1.StepFailed),
		StepStartedAt: new(d.stamp()),
		Message:       "the machine was removed before it was healthy with the new version. To continue, " + d.howToResume(),
	}
}

// nextUpgrade returns the machine whose upgrade is underway or comes next, or nil.
func (d *decision) nextUpgrade() *member {
	upgrades := d.sortByQueue(d.where(func(m *member) bool { return m.operation().Is(v1alpha1.OperationUpgrade) }))
	if len(upgrades) == 0 {
		return nil
	}
	isUpgrading := func(m *member) bool { return isUnderway(m) && m.operation().Is(v1alpha1.OperationUpgrade) }
	if underway := d.first(isUpgrading); underway != nil {
		return underway
	}
	return upgrades[0]
}

func (d *decision) phaseOf(op *v1alpha1.MachineOperation) v1alpha1.UpgradePhase {
	switch {
	case op.Underway() && len(op.Blockers) == 0:
		return v1alpha1.UpgradeRunning
	case !op.Underway() && d.cluster.Spec.Upgrade.PauseBeforeNextMachine:
		return v1alpha1.UpgradePaused
	}
	return v1alpha1.UpgradeWaiting
}

func showOperation(progress *v1alpha1.UpgradeProgress, phase v1alpha1.UpgradePhase, m *member) {
	op := m.operation()
	progress.Phase = phase
	progress.MachineName = m.Name
	progress.Step = string(op.Step)
	progress.StepStartedAt = op.StepStartedAt
	progress.Message = op.Message
	if len(op.Blockers) > 0 {
		progress.Blocker = op.Blockers[0].DeepCopy()
	}
}

// suspendTalosProgress shows in an unfinished upgrade that all work on the cluster is stopped, and why (d.pausedBy).
func (d *decision) suspendTalosProgress() {
	progress := ptr.Deref(talosProgress(d.cluster), v1alpha1.UpgradeProgress{Version: d.cluster.Spec.Upgrade.TalosVersion})
	if progress.Phase == v1alpha1.UpgradeComplete || progress.Phase == v1alpha1.UpgradeFailed {
		return
	}
	progress.Phase = v1alpha1.UpgradeWaiting
	if d.cluster.Spec.Paused {
		progress.Phase = v1alpha1.UpgradePaused
	}
	progress.Message = d.pausedBy.Message
	progress.Blocker = d.pausedBy
	d.storeTalosProgress(progress)
}

// storeTalosProgress puts the progress into the planned status of the cluster, with the times at which the upgrade started and ended. If
// the spec asks for no Talos version, it removes the progress.
func (d *decision) storeTalosProgress(progress v1alpha1.UpgradeProgress) {
	status := &d.cluster.Status
	if progress.Version == "" {
		if status.Upgrade != nil {
			status.Upgrade.Talos = nil
		}
		return
	}
	previous := ptr.Deref(talosProgress(d.cluster), v1alpha1.UpgradeProgress{})
	progress.StartedAt = cmp.Or(previous.StartedAt, new(d.stamp()))
	switch {
	case progress.Phase == v1alpha1.UpgradeComplete:
		progress.CompletedAt = cmp.Or(previous.CompletedAt, new(d.stamp()))
	// The upgrade was complete, but a machine needs it again, for example a new machine. Count that as a new start.
	case previous.CompletedAt != nil:
		progress.StartedAt = new(d.stamp())
	}
	status.Upgrade = cmp.Or(status.Upgrade, &v1alpha1.ClusterUpgradeStatus{})
	status.Upgrade.Talos = &progress
}
