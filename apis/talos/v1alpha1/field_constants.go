package v1alpha1

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/runtime"
)

// Field selectors that lists and watches support besides metadata.name and metadata.namespace.
const (
	// MachineClusterRefField selects machines by cluster.
	MachineClusterRefField = "spec.clusterRef.name"
	// MachineApprovedField selects machines by approval: true or false.
	MachineApprovedField = "spec.approved"
	// MachineRoleField selects machines by role.
	MachineRoleField = "spec.role"
	// MachineHostnameField selects machines by host name.
	MachineHostnameField = "spec.network.hostname"
	// MachineSerialField selects machines by serial number.
	MachineSerialField = "spec.identity.serial"
	// MachinePhaseField selects machines by phase.
	MachinePhaseField = "status.phase"
)

// SelectableFields returns the field selectors of each kind, besides the metadata.
func SelectableFields() map[string][]string {
	return map[string][]string{
		"TalosCluster": nil,
		"TalosMachine": {
			MachineClusterRefField, MachineApprovedField, MachineRoleField, MachineHostnameField, MachineSerialField, MachinePhaseField,
		},
	}
}

func addFieldLabelConversions(scheme *runtime.Scheme) error {
	for kind, fields := range SelectableFields() {
		selectable := append([]string{"metadata.name", "metadata.namespace"}, fields...)
		err := scheme.AddFieldLabelConversionFunc(SchemeGroupVersion.WithKind(kind), func(label, value string) (string, string, error) {
			if !slices.Contains(selectable, label) {
				return "", "", fmt.Errorf("field label not supported for %s: %q; use one of metadata.name, metadata.namespace, %v",
					kind, label, fields)
			}
			return label, value, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
