package physical

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// unitParts describes the kind Unit to the generic strategies, which prepare and validate each write.
func unitParts() object.SpecStatus[*physical.Unit, physical.UnitSpec, physical.UnitStatus] {
	return object.SpecStatus[*physical.Unit, physical.UnitSpec, physical.UnitStatus]{
		Spec:       func(unit *physical.Unit) *physical.UnitSpec { return &unit.Spec },
		Status:     func(unit *physical.Unit) *physical.UnitStatus { return &unit.Status },
		Conditions: func(status *physical.UnitStatus) *[]metav1.Condition { return &status.Conditions },
		InitialStatus: func(*physical.Unit) physical.UnitStatus {
			return physical.UnitStatus{State: physical.UnitIdle}
		},
		Record:         endChangedBypasses,
		ValidateUpdate: physicalrules.ValidateUnitUpdate,
		ValidateStatus: physicalrules.ValidateUnitStatusUpdate,
	}
}

// unitFields returns the values for field selectors.
func unitFields(unit *physical.Unit) fields.Set {
	return fields.Set{
		physical.UnitStateField: string(unit.Status.State),
	}
}
