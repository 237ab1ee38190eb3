package physical

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/physical/validation"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

func unitParts(clock clock.PassiveClock) object.SpecStatus[*physical.Unit, physical.UnitSpec, physical.UnitStatus] {
	return object.SpecStatus[*physical.Unit, physical.UnitSpec, physical.UnitStatus]{
		Spec:       func(unit *physical.Unit) *physical.UnitSpec { return &unit.Spec },
		Status:     func(unit *physical.Unit) *physical.UnitStatus { return &unit.Status },
		Conditions: func(status *physical.UnitStatus) *[]metav1.Condition { return &status.Conditions },
		InitialStatus: func(*physical.Unit) physical.UnitStatus {
			return physical.UnitStatus{State: physical.UnitIdle}
		},
		Validate: func(unit *physical.Unit) field.ErrorList {
			return append(validation.ValidateUnit(unit), validation.ValidateBypasses(unit, nil, clock.Now())...)
		},
		ValidateUpdate: func(unit, stored *physical.Unit) field.ErrorList {
			return append(validation.ValidateUnitUpdate(unit, stored), validation.ValidateBypasses(unit, stored, clock.Now())...)
		},
		ValidateStatus: validation.ValidateUnitStatusUpdate,
		// Enough for all records of holds, commands and writes with the longest names and texts.
		MaxStatusBytes: 1 << 20,
	}
}

// unitFields returns the values for field selectors.
func unitFields(unit *physical.Unit) fields.Set {
	return fields.Set{
		physical.UnitStateField: string(unit.Status.State),
	}
}
