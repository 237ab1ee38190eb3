package taloscluster

import "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"

// An operation usually ends when it reaches its goal. This file has the rules for removing it earlier, and for removing one that has
// failed.
//
// A machine has only one operation at a time. So a waiting or failed operation must sometimes be removed to make way for a new
// configuration that could repair the machine.

// isObsolete reports whether an operation is no longer needed, or must yield to a change that may be a repair.
func (d *decision) isObsolete(m *member, op *v1alpha1.MachineOperation) bool {
	if m.isReinstalledSince(op) {
		return true
	}
	if op.Is(v1alpha1.OperationConfigure) && hasRolledBack(m) {
		return false // The operation shows the rollback until a user acts.
	}
	if !m.managed() && d.endsWithoutApproval(m, op) {
		return true
	}
	if d.whyExpired(m, op) != "" {
		return true
	}
	switch op.Type {
	case v1alpha1.OperationConfigure:
		return d.isChangeObsolete(m, op)
	case v1alpha1.OperationReboot:
		return d.isRebootObsolete(m, op)
	case v1alpha1.OperationUpgrade:
		return d.isUpgradeObsolete(m, op)
	case v1alpha1.OperationReplace:
		// Drop the request if the machine responds again. A replacement waits until its machine is off, so the next power failure would
		// otherwise trigger it.
		return op.In(v1alpha1.StepWaiting) && m.responds()
	}
	return false
}

// isReinstalledSince reports whether an operation belongs to a previous installation of the machine. Either the machine has no
// configuration any longer, or it was installed again after a user requested its removal. That old request must not erase the new
// installation.
func (m *member) isReinstalledSince(op *v1alpha1.MachineOperation) bool {
	if !v1alpha1.IsConfigured(m.TalosMachine) {
		return true
	}
	return op.Removes() && op.CreatedAt.Before(m.Status.Configuration.AppliedAt)
}

// isBeforeInterruption reports whether an operation has neither failed nor interrupted its machine yet.
func isBeforeInterruption(op *v1alpha1.MachineOperation) bool {
	return op.In(v1alpha1.StepWaiting, v1alpha1.StepChecking, v1alpha1.StepInstalling, v1alpha1.StepDraining)
}

// endsWithoutApproval reports whether an operation ends when its machine loses the approval.
func (d *decision) endsWithoutApproval(m *member, op *v1alpha1.MachineOperation) bool {
	if leavesCluster(op) {
		// If the machine has left the cluster, the server itself has withdrawn the approval, and the removal goes on. Before that, a user
		// has withdrawn it to cancel the removal.
		return !d.hasLeft(m)
	}
	// The step Rebooting goes on: the machine goes down anyway, so it keeps the cluster's lock until it is back.
	return isBeforeInterruption(op) || op.In(v1alpha1.StepApplying, v1alpha1.StepFailed)
}

// isChangeObsolete is isObsolete for a live change.
func (d *decision) isChangeObsolete(m *member, op *v1alpha1.MachineOperation) bool {
	if op.In(v1alpha1.StepFailed) {
		return op.Change == nil || d.isFailedChangeObsolete(m, op)
	}
	if !isBeforeInterruption(op) {
		return false // The configuration has been sent, so the operation must stay until its result is known.
	}
	if op.Change == nil {
		return true // The operation has nothing to send.
	}
	return m.wantsOtherConfig(op) || !m.change.mayBeLive()
}

// wantsOtherConfig reports whether users are known to want another configuration than the one that an operation sends.
func (m *member) wantsOtherConfig(op *v1alpha1.MachineOperation) bool {
	return m.desired.hash != "" && m.desired.hash != op.ConfigHash()
}

// isFailedChangeObsolete is isObsolete for a live change that has failed. It also records in the operation since when the machine is
// healthy.
func (d *decision) isFailedChangeObsolete(m *member, op *v1alpha1.MachineOperation) bool {
	switch {
	case m.wantsOtherConfig(op) && m.running.hash != "":
		// A user has corrected the configuration. Drop the failure only while the running configuration can be read. The operation is the
		// record that the server has sent the failed configuration. Without it, an unresponsive machine that returns with that
		// configuration would look as if a user had changed it manually.
		return true
	case m.runsOtherConfig() && d.hasShownFailure(m):
		return true // The machine has refused the change, or a user has repaired it with talosctl.
	}
	// Drop the failure if the machine has become healthy with the change after all.
	return d.trackHealth(m)
}

// isRebootObsolete is isObsolete for a reboot that a user has requested. Once the machine is rebooting, the operation stays until its
// result is known.
func (d *decision) isRebootObsolete(m *member, op *v1alpha1.MachineOperation) bool {
	if op.In(v1alpha1.StepFailed) {
		// A machine has only one operation. So remove a failed reboot when the machine has recovered, or when a live change is ready.
		recovered := d.unhealthy(m) == "" && d.hasShownFailure(m)
		return recovered || m.change.isLive()
	}
	if !isBeforeInterruption(op) {
		return false
	}
	// The user has requested the reboot for the approval and the pending configuration of that time. Drop it if either has changed.
	approvedAgain := m.Status.Approval != nil && op.CreatedAt.Before(&m.Status.Approval.ApprovedAt)
	otherChangePending := op.Change != nil && op.ConfigHash() != m.Status.PendingConfigHash
	if approvedAgain || otherChangePending {
		return true
	}
	// A live change comes first if it may repair the machine, or replaces an unwanted configuration for the next boot.
	delaysChange := op.In(v1alpha1.StepWaiting) && m.change.isLive()
	changeIsUrgent := d.fault(m) != "" || m.externalStagedHash() != ""
	return delaysChange && changeIsUrgent
}

func (d *decision) isUpgradeObsolete(m *member, op *v1alpha1.MachineOperation) bool {
	target := d.cluster.Spec.Upgrade.TalosVersion
	switch {
	// The spec no longer asks for this version. Drop the upgrade, unless the machine is already rebooting for it.
	case op.Upgrade == nil || op.Upgrade.TalosVersion != target:
		return isBeforeInterruption(op) || op.In(v1alpha1.StepFailed)
	// Drop a waiting upgrade if the machine already has the version, or if a change is due, because changes come first. planOperation
	// creates the upgrade again after the change.
	case op.In(v1alpha1.StepWaiting):
		return !m.needsTalos(target) || m.change.mayBeLive()
	case op.In(v1alpha1.StepFailed):
		// Make way for a change only after the cluster's status has the failure, so that the upgrade stays stopped meanwhile.
		yieldsToChange := m.change.isLive() && failedUpgrade(d.cluster) != nil
		// If a user has resumed the upgrade, planOperation creates a new operation for the next attempt.
		return isResumed(d.cluster) || yieldsToChange
	}
	return false
}

// hasShownFailure reports whether a failed operation has stayed long enough for users to see it.
func (d *decision) hasShownFailure(m *member) bool { return d.stepHasLasted(m, refusalPause) }
