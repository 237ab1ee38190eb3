package physical

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// controllerParts describes the kind Controller to the generic strategies, which prepare and validate each write.
func controllerParts() object.SpecStatus[*physical.Controller, physical.ControllerSpec, physical.ControllerStatus] {
	return object.SpecStatus[*physical.Controller, physical.ControllerSpec, physical.ControllerStatus]{
		Spec:       func(controller *physical.Controller) *physical.ControllerSpec { return &controller.Spec },
		Status:     func(controller *physical.Controller) *physical.ControllerStatus { return &controller.Status },
		Conditions: func(status *physical.ControllerStatus) *[]metav1.Condition { return &status.Conditions },

		ValidateUpdate: physicalrules.ValidateControllerUpdate,
		ValidateStatus: physicalrules.ValidateControllerStatusUpdate,
	}
}

// controllerFields returns the values for field selectors.
func controllerFields(controller *physical.Controller) fields.Set {
	return fields.Set{
		physical.ControllerPhaseField: string(controller.Status.Phase),
	}
}
