package talos

import (
	"context"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/talos/installdisk"
	"github.com/fieldplane/fieldplane/pkg/util/difference"
)

// A user approves a machine by setting spec.approved, which allows the server to install and configure it. In the same write, the server
// stores in status.approval who has approved what, such as the identity and the install disk. This file keeps that record, and the rest of
// the status, in line with the user's decision.

// installationConditions returns the conditions that become invalid when Talos is installed again.
func installationConditions() []string {
	return []string{
		v1alpha1.ConditionBackInMaintenance, v1alpha1.ConditionReady, v1alpha1.ConditionUpToDate, v1alpha1.ConditionDrifted,
		v1alpha1.ConditionRebootRequired, v1alpha1.ConditionPaused,
	}
}

// recordApproval updates status.approval and the phase after a write. A user who changes a field that the approval covers
// becomes the approver. Admission checks whether the user may approve.
func recordApproval(ctx context.Context, clock clock.PassiveClock, machine, stored *v1alpha1.TalosMachine) {
	wasApproved := v1alpha1.IsApproved(stored)
	isApproved := v1alpha1.IsApproved(machine)
	switch {
	case !isApproved:
		machine.Status.Approval = nil
		if wasApproved {
			recordWithdrawal(machine)
		}
	case !wasApproved:
		recordNewApproval(ctx, clock, machine)
	case changesApproval(stored, machine):
		machine.Status.Approval = approvalOf(ctx, clock, machine)
		// approvalOf has taken the boot medium that the machine reports now. Put the previous one back, because an edit of another field
		// must not approve a different image as a side effect.
		machine.Status.Approval.BootMedium = ptr.Deref(stored.Status.Approval, v1alpha1.MachineApproval{}).BootMedium.DeepCopy()
	}
	// ApprovalLapsed means that an earlier approval came from a restored snapshot and is void. A rejection resolves that, as does a new
	// approval.
	if machine.Spec.Rejected != nil {
		meta.RemoveStatusCondition(&machine.Status.Conditions, v1alpha1.ConditionApprovalLapsed)
	}
	// Set the phase only until the configuration is sent. From then on, the controller shows the machine's progress in it.
	if !v1alpha1.IsConfigured(machine) {
		setApprovalPhase(machine, stored)
	}
}

// recordNewApproval updates the status of a machine that was not approved before.
func recordNewApproval(ctx context.Context, clock clock.PassiveClock, machine *v1alpha1.TalosMachine) {
	machine.Status.Approval = approvalOf(ctx, clock, machine)
	meta.RemoveStatusCondition(&machine.Status.Conditions, v1alpha1.ConditionApprovalLapsed)
	// BackInMaintenance means that a configured machine was wiped or has a new disk, so this approval begins a new installation.
	if meta.IsStatusConditionTrue(machine.Status.Conditions, v1alpha1.ConditionBackInMaintenance) {
		resetConfiguration(&machine.Status)
	}
}

// recordWithdrawal cleans up the status of a machine that has just lost its approval.
func recordWithdrawal(machine *v1alpha1.TalosMachine) {
	removeWatchedConditions(&machine.Status)
	// Drop an operation that still waits. Otherwise a later approval would start it, and erase or reboot the machine. An operation
	// that has begun stays, and the controller ends it.
	if operation := machine.Status.Operation; operation != nil && operation.Step == v1alpha1.StepWaiting {
		machine.Status.Operation = nil
	}
}

// setApprovalPhase shows the approver's decision in the phase of a machine that has no configuration yet.
func setApprovalPhase(machine, stored *v1alpha1.TalosMachine) {
	wasDecided := v1alpha1.IsApproved(stored) || stored.Spec.Rejected != nil
	switch {
	case v1alpha1.IsApproved(machine):
		if !v1alpha1.IsApproved(stored) {
			machine.Status.Phase = v1alpha1.MachineApproved
		}
	case machine.Spec.Rejected != nil:
		machine.Status.Phase = v1alpha1.MachineRejected
	case wasDecided || machine.Status.Phase == "":
		machine.Status.Phase = v1alpha1.MachinePending
	}
}

// changesApproval reports whether an edit of an approved machine counts as a new approval. Every change of the spec does, except for the
// endpoint and the labels and taints of the Node.
func changesApproval(stored, machine *v1alpha1.TalosMachine) bool {
	return len(difference.Fields(stored.Spec, machine.Spec, "endpoint", "nodeLabels", "nodeTaints")) > 0
}

func approvalOf(ctx context.Context, clock clock.PassiveClock, machine *v1alpha1.TalosMachine) *v1alpha1.MachineApproval {
	return &v1alpha1.MachineApproval{
		ApprovedAt:     metav1.NewTime(clock.Now()),
		Identity:       *machine.Spec.Identity.DeepCopy(),
		Trust:          machine.Spec.Trust.DeepCopy(),
		Role:           machine.Spec.Role,
		InstallDisk:    installDisk(machine),
		BootMedium:     hardwareOf(machine).BootMedium.DeepCopy(),
		SharedHardware: machine.Spec.AcceptSharedHardware,
		User:           object.UserName(ctx),
	}
}

// resetConfiguration removes the status of the configuration that a machine received before it came back in maintenance
// mode. The new approval leads to a new configuration.
func resetConfiguration(status *v1alpha1.TalosMachineStatus) {
	status.Configuration = nil
	status.ConfigHash = ""
	status.Trial = nil
	status.Rollback = nil
	status.PendingConfigHash = ""
	status.Blockers = nil
	status.Warnings = nil
	status.NodeName = ""
	status.Operation = nil
	status.Components = nil
	status.SourceHash = ""
	status.Drift = ""
	status.ClusterNetwork = nil
	status.KubernetesVersion = ""
	for _, condition := range installationConditions() {
		meta.RemoveStatusCondition(&status.Conditions, condition)
	}
}

// removeWatchedConditions removes the conditions and findings that are valid only while a controller monitors the machine.
func removeWatchedConditions(status *v1alpha1.TalosMachineStatus) {
	status.Drift = ""
	status.PendingConfigHash = ""
	status.Blockers = nil
	for _, condition := range []string{
		v1alpha1.ConditionUpToDate, v1alpha1.ConditionDrifted, v1alpha1.ConditionRebootRequired, v1alpha1.ConditionPaused,
		v1alpha1.ConditionTaintsApplied,
	} {
		meta.RemoveStatusCondition(&status.Conditions, condition)
	}
}

// setDerived completes the status of a machine that is not approved, because no controller processes it. It removes the condition Ready
// on purpose: GitOps tools then consider the machine applied and do not hang, while kubectl wait for Ready still waits.
func setDerived(machine *v1alpha1.TalosMachine) {
	if v1alpha1.IsApproved(machine) {
		return
	}
	machine.Status.ObservedGeneration = machine.Generation
	meta.RemoveStatusCondition(&machine.Status.Conditions, v1alpha1.ConditionReady)
}

// installDisk returns the reported disk that spec.install selects. It returns nil if no disk or several disks match.
func installDisk(machine *v1alpha1.TalosMachine) *v1alpha1.MachineDisk {
	return installdisk.Only(machine.Spec.Install, hardwareOf(machine).Disks).DeepCopy()
}
