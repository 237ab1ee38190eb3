package physical

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// controlModuleParts describes the kind ControlModule to the generic strategies, which prepare and validate each write.
func controlModuleParts() object.SpecStatus[*physical.ControlModule, physical.ControlModuleSpec, physical.ControlModuleStatus] {
	return object.SpecStatus[*physical.ControlModule, physical.ControlModuleSpec, physical.ControlModuleStatus]{
		Spec:       func(module *physical.ControlModule) *physical.ControlModuleSpec { return &module.Spec },
		Status:     func(module *physical.ControlModule) *physical.ControlModuleStatus { return &module.Status },
		Conditions: func(status *physical.ControlModuleStatus) *[]metav1.Condition { return &status.Conditions },

		ValidateUpdate: physicalrules.ValidateControlModuleUpdate,
		ValidateStatus: physicalrules.ValidateControlModuleStatusUpdate,
	}
}

// controlModuleFields returns the values for field selectors.
func controlModuleFields(module *physical.ControlModule) fields.Set {
	return fields.Set{
		physical.ControlModuleUnitRef: module.Spec.UnitRef.Name,
	}
}
