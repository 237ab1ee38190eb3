package v1alpha1

import (
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
)

// NoFingerprint is a value of spec.acceptedFingerprint that no certificate has. It approves a machine that already runs: the server
// neither installs nor bootstraps it.
const NoFingerprint = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="

// ConditionsForApprovers returns the conditions of an approved machine that only another approval solves.
func ConditionsForApprovers() []string {
	return []string{
		ConditionFingerprintRequired, ConditionFingerprintMismatch, ConditionInstallDiskNotFound, ConditionInstallDiskChanged,
		ConditionSharedHardwareNotAccepted, ConditionDuplicateValue,
	}
}

// AwaitsApproval reports whether the machine needs an approver, for its first approval or for another one.
func (m *TalosMachine) AwaitsApproval() bool {
	isTrue := func(condition string) bool { return meta.IsStatusConditionTrue(m.Status.Conditions, condition) }
	switch approved := m.Spec.Approved != nil && *m.Spec.Approved; {
	case isTrue(ConditionBackInMaintenance):
		return approved || m.Spec.Rejected == nil
	case approved:
		return slices.ContainsFunc(ConditionsForApprovers(), isTrue)
	default:
		return m.Spec.Rejected == nil && m.Status.Phase == MachinePending
	}
}

// IsApproved reports whether the server may configure a machine.
func IsApproved(machine *TalosMachine) bool {
	return machine.Spec.Approved != nil && *machine.Spec.Approved
}

// ChangedAcceptance returns the paths of the changed fields in which an approver accepts a risk: fingerprint, shared hardware and drift.
func ChangedAcceptance(stored, spec *TalosMachineSpec) []string {
	return slices.Concat(
		ifChanged("spec.acceptedFingerprint", stored.AcceptedFingerprint, spec.AcceptedFingerprint),
		ifChanged("spec.acceptUnverifiedFingerprint", stored.AcceptUnverifiedFingerprint, spec.AcceptUnverifiedFingerprint),
		ifChanged("spec.acceptSharedHardware", stored.AcceptSharedHardware, spec.AcceptSharedHardware),
		ifChanged("spec.acceptedDrift", stored.AcceptedDrift, spec.AcceptedDrift),
	)
}

// ChangedApproval returns the paths of the changed fields that an approval covers. Changing them needs the verb approve.
// They include the accepted fingerprint, because it proves to which machine the cluster's keys are sent. They do not
// include labels and taints.
func ChangedApproval(stored, spec *TalosMachineSpec) []string {
	return slices.Concat(
		ifChanged("spec.role", stored.Role, spec.Role),
		ifChanged("spec.install", stored.Install, spec.Install),
		ifChanged("spec.diskRoles", stored.DiskRoles, spec.DiskRoles),
		ifChanged("spec.network", stored.Network, spec.Network),
		ifChanged("spec.configPatches", stored.ConfigPatches, spec.ConfigPatches),
		ChangedAcceptance(stored, spec),
	)
}

func ifChanged(path string, stored, updated any) []string {
	if equality.Semantic.DeepEqual(stored, updated) {
		return nil
	}
	return []string{path}
}
