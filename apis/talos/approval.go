package talos

import "k8s.io/apimachinery/pkg/api/equality"

// IsApproved reports whether the server may configure a machine.
func IsApproved(machine *TalosMachine) bool {
	return machine.Spec.Approved != nil && *machine.Spec.Approved
}

// ChangedAcceptance returns the paths of the changed fields in which an approver accepts a risk: fingerprint, shared hardware and drift.
func ChangedAcceptance(stored, spec *TalosMachineSpec) []string {
	return changedPaths([]comparedField{
		{"spec.acceptedFingerprint", stored.AcceptedFingerprint == spec.AcceptedFingerprint},
		{"spec.acceptUnverifiedFingerprint", stored.AcceptUnverifiedFingerprint == spec.AcceptUnverifiedFingerprint},
		{"spec.acceptSharedHardware", stored.AcceptSharedHardware == spec.AcceptSharedHardware},
		{"spec.acceptedDrift", stored.AcceptedDrift == spec.AcceptedDrift},
	})
}

// ChangedApproval returns the paths of the changed fields that an approval covers. Changing them needs the verb approve.
// They include the accepted fingerprint, because it proves to which machine the cluster's keys are sent. They do not
// include labels and taints.
func ChangedApproval(stored, spec *TalosMachineSpec) []string {
	return append(changedPaths([]comparedField{
		{"spec.role", stored.Role == spec.Role},
		{"spec.install", equality.Semantic.DeepEqual(stored.Install, spec.Install)},
		{"spec.diskRoles", equality.Semantic.DeepEqual(stored.DiskRoles, spec.DiskRoles)},
		{"spec.network", equality.Semantic.DeepEqual(stored.Network, spec.Network)},
		{"spec.configPatches", equality.Semantic.DeepEqual(stored.ConfigPatches, spec.ConfigPatches)},
	}), ChangedAcceptance(stored, spec)...)
}

type comparedField struct {
	path string
	same bool
}

func changedPaths(fields []comparedField) []string {
	var paths []string
	for _, field := range fields {
		if !field.same {
			paths = append(paths, field.path)
		}
	}
	return paths
}
