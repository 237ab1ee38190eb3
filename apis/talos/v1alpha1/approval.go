package v1alpha1

import (
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

// HowToRenew is the next step for a machine that only an approval with the hash of a review installs.
const HowToRenew = "Approve it again with kubectl fieldplane machine approve, " +
	"or patch its approval subresource with the status.review.hash from a dry run"

// HowToWipe is the advice in messages for removing Talos from a disk. Neither a reset nor the API of the maintenance mode can do that.
const HowToWipe = "boot the machine once with the kernel argument talos.experimental.wipe=system"

// HowToStartOver is the advice after a failed installation. Talos does not repair or repeat a partial installation.
const HowToStartOver = "If the installer has begun, the disk may not boot. To wipe it, " + HowToWipe

// HowToMoveRole is the advice for giving a disk role another disk. Talos looks for an existing volume on all disks before it uses the
// selector. The role goes first: a machine that boots with the role, but without its disk, formats any other disk that matches.
const HowToMoveRole = "To give the role another disk, remove the role, reboot, disconnect the old disk if it has the volume, " +
	"and add the role again, with any patch that encrypts it. No data is copied"

// NewFingerprintTrust returns the trust in the certificate with a fingerprint, or nil for an empty fingerprint.
func NewFingerprintTrust(fingerprint string) *MachineTrust {
	if fingerprint == "" {
		return nil
	}
	return &MachineTrust{Mode: TrustFingerprint, Fingerprint: fingerprint}
}

// HasMode reports whether the trust is set and has the mode.
func (t *MachineTrust) HasMode(mode TrustMode) bool {
	return t != nil && t.Mode == mode
}

// SameDiskChoice reports whether two values of spec.install have the same path and the same selector. Either may be nil.
func SameDiskChoice(a, b *MachineInstall) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Disk == b.Disk && ptr.Equal(a.DiskSelector, b.DiskSelector)
}

// BlockerForApprover returns the blocker of an approved machine that only another approval solves, or nil.
func (m *TalosMachine) BlockerForApprover() *Blocker {
	if IsConfigured(m) {
		return nil // Its blockers are those of a change.
	}
	return FindBlocker(m.Status.Blockers,
		ReasonFingerprintRequired, ReasonFingerprintMismatch, ReasonInstallDiskNotFound, ReasonInstallDiskChanged, ReasonRoleDiskNotFound,
		ReasonBootMediumChanged, ReasonSharedHardwareNotAccepted, ReasonDuplicateValue)
}

// SpecApproves reports whether spec.approved is true. Use IsApproved to decide what the server may do.
func SpecApproves(machine *TalosMachine) bool {
	return machine.Spec.Approved != nil && *machine.Spec.Approved
}

// HasLapsed reports whether an erasure, a replacement or a restore has voided the last approval of a machine.
func HasLapsed(machine *TalosMachine) bool {
	return meta.IsStatusConditionTrue(machine.Status.Conditions, ConditionApprovalLapsed)
}

// IsApproved reports whether the server may configure a machine. A manifest that sets spec.approved again does not end a lapse.
func IsApproved(machine *TalosMachine) bool {
	return SpecApproves(machine) && !HasLapsed(machine)
}

// IsConfigured reports whether a machine has accepted its first configuration.
func IsConfigured(machine *TalosMachine) bool {
	return machine.Status.Configuration != nil && machine.Status.Configuration.AppliedAt != nil
}

// IsWiped reports whether a configured machine is back in maintenance mode.
func IsWiped(machine *TalosMachine) bool {
	return meta.IsStatusConditionTrue(machine.Status.Conditions, ConditionBackInMaintenance)
}

// MayLackChange reports whether the configuration of a machine may be older than its spec, by the condition UpToDate.
func MayLackChange(machine *TalosMachine) bool {
	upToDate := meta.FindStatusCondition(machine.Status.Conditions, ConditionUpToDate)
	return upToDate != nil && (upToDate.Status == metav1.ConditionFalse || upToDate.ObservedGeneration < machine.Generation)
}

// KeepsConfiguration reports whether a machine has accepted a configuration, and has not been wiped since.
func KeepsConfiguration(machine *TalosMachine) bool {
	return IsConfigured(machine) && !IsWiped(machine)
}
