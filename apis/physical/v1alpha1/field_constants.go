package v1alpha1

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/runtime"
)

// Field selectors that lists and watches support besides metadata.name and metadata.namespace.
const (
	// IOModuleProtocol selects IOModules by protocol.
	IOModuleProtocol = "spec.protocol"
	// IOModuleControllerRef selects IOModules by their Controller.
	IOModuleControllerRef = "spec.controllerRef.name"
	// IOModuleState selects IOModules by state.
	IOModuleState = "status.state"
	// ControllerPhaseField selects Controllers by phase.
	ControllerPhaseField = "status.phase"
	// ControlModuleUnitRef selects ControlModules by their Unit.
	ControlModuleUnitRef = "spec.unitRef.name"
	// UnitStateField selects Units by state.
	UnitStateField = "status.state"
	// AlarmKindField and AlarmNameField select Alarms by the affected object.
	AlarmKindField = "spec.kind"
	AlarmNameField = "spec.name"
	// AlarmStateField selects Alarms by state.
	AlarmStateField = "status.state"
)

// SelectableFields returns the field selectors of each kind, besides the metadata.
func SelectableFields() map[string][]string {
	return map[string][]string{
		"IOModule":      {IOModuleProtocol, IOModuleControllerRef, IOModuleState},
		"Controller":    {ControllerPhaseField},
		"ControlModule": {ControlModuleUnitRef},
		"Unit":          {UnitStateField},
		"Alarm":         {AlarmKindField, AlarmNameField, AlarmStateField},
		"JournalRecord": {
			RecordTypeField, RecordUnitField, RecordRunField, RecordActorField, RecordKindField, RecordNameField,
			RecordSinceField, RecordBeforeField, RecordOrderField,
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
