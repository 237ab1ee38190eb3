package talos

import (
	"cmp"
	"context"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/talos/diskplan"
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
	status := &machine.Status
	reviewed := isReviewed(ctx, machine, stored)
	if reviewed {
		beginInstallation(machine)
	}
	renews := reviewed && !v1alpha1.KeepsConfiguration(stored)
	switch {
	case !v1alpha1.IsApproved(machine):
		status.PreviousApproval = cmp.Or(status.Approval, status.PreviousApproval)
		status.Approval = nil
	case !v1alpha1.IsApproved(stored) || changesApproval(stored, machine) || renews:
		status.Approval = approvalOf(ctx, clock, machine)
		keepUnchosen(status, stored.DeepCopy(), renews)
	}
	if v1alpha1.SpecApproves(stored) && !v1alpha1.SpecApproves(machine) {
		recordWithdrawal(machine)
	}
	// Set the phase only until the configuration is sent. From then on, the controller shows the machine's progress in it.
	if !v1alpha1.IsConfigured(machine) {
		setApprovalPhase(machine, stored)
	}
}

// keepUnchosen puts the facts of earlier approvals into status.approval, unless the approver has chosen others. That new approval has the
// disk and the boot medium that the machine reports now, but the machine may have restarted with others. reviewed is true if the approver
// has seen both, in the review of an installation.
func keepUnchosen(status *v1alpha1.TalosMachineStatus, stored *v1alpha1.TalosMachine, reviewed bool) {
	approval := status.Approval
	previous := stored.Status.PreviousApproval
	last := cmp.Or(stored.Status.Approval, previous)
	if last == nil {
		return // The first approval accepts what the machine reports.
	}
	if !reviewed {
		approval.BootMedium = last.BootMedium
	}
	sameChoice := v1alpha1.SameDiskChoice(approval.Install, last.Install)
	switch {
	case reviewed && approval.InstallDisk != nil: // The approver has seen the disk.
	// If the choice differs only from the last approval, an editor has changed it while the approval was withdrawn.
	case sameChoice || v1alpha1.SameDiskChoice(approval.Install, stored.Spec.Install):
		approval.InstallDisk = last.InstallDisk
	// A manifest reverts a choice that an approver has corrected by hand.
	case previous != nil && v1alpha1.SameDiskChoice(approval.Install, previous.Install):
		approval.InstallDisk = previous.InstallDisk
	}
	if !sameChoice {
		status.PreviousApproval = last
	}
}

// beginInstallation removes the conditions that keep an approved machine from being installed again.
func beginInstallation(machine *v1alpha1.TalosMachine) {
	meta.RemoveStatusCondition(&machine.Status.Conditions, v1alpha1.ConditionApprovalLapsed)
	if v1alpha1.IsWiped(machine) {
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
	// The server withdraws a lapsed approval, and so becomes the field manager of spec.approved. Remove that record. Otherwise the next
	// server-side apply of the machine's manifest would fail with a conflict.
	if v1alpha1.HasLapsed(machine) {
		machine.ManagedFields = slices.DeleteFunc(machine.ManagedFields, func(entry metav1.ManagedFieldsEntry) bool {
			return entry.Subresource == "approval"
		})
	}
}

// setApprovalPhase shows the approver's decision in the phase of a machine that has no configuration yet.
func setApprovalPhase(machine, stored *v1alpha1.TalosMachine) {
	wasDecided := v1alpha1.SpecApproves(stored) || stored.Spec.Rejected != nil
	switch {
	case v1alpha1.IsApproved(machine):
		if !v1alpha1.IsApproved(stored) || v1alpha1.IsConfigured(stored) {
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
		Install:        machine.Spec.Install.DeepCopy(),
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

// setDerived completes the status after each write.
func setDerived(machine *v1alpha1.TalosMachine) {
	status := &machine.Status
	switch {
	case !v1alpha1.IsApproved(machine):
		// No controller processes this machine. Without the condition Ready, GitOps tools consider it applied and do not hang, while
		// kubectl wait for Ready still waits.
		status.ObservedGeneration = machine.Generation
		meta.RemoveStatusCondition(&status.Conditions, v1alpha1.ConditionReady)
	case status.Approval != nil && status.Approval.InstallDisk == nil:
		// The machine was approved before it reported a matching disk. Record the first match, so that no later one replaces it.
		status.Approval.InstallDisk = installDisk(machine)
	}
}

// installDisk returns the reported disk that spec.install selects. It returns nil if no disk or several disks match.
func installDisk(machine *v1alpha1.TalosMachine) *v1alpha1.MachineDisk {
	return diskplan.Only(machine.Spec.Install, hardwareOf(machine).Disks).DeepCopy()
}
