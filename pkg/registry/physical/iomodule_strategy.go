package physical

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// ioModuleParts describes the kind IOModule to the generic strategies, which prepare and validate each write.
func ioModuleParts() object.SpecStatus[*physical.IOModule, physical.IOModuleSpec, physical.IOModuleStatus] {
	return object.SpecStatus[*physical.IOModule, physical.IOModuleSpec, physical.IOModuleStatus]{
		Spec:       func(module *physical.IOModule) *physical.IOModuleSpec { return &module.Spec },
		Status:     func(module *physical.IOModule) *physical.IOModuleStatus { return &module.Status },
		Conditions: func(status *physical.IOModuleStatus) *[]metav1.Condition { return &status.Conditions },
		InitialStatus: func(*physical.IOModule) physical.IOModuleStatus {
			return physical.IOModuleStatus{State: physical.ModuleUnknown, Reason: string(driver.ReasonNotMeasured)}
		},
		Record:         recordConnectionEdit,
		ValidateUpdate: physicalrules.ValidateIOModuleUpdate,
		ValidateStatus: physicalrules.ValidateIOModuleStatusUpdate,
	}
}

// ioModuleFields returns the values for field selectors.
func ioModuleFields(module *physical.IOModule) fields.Set {
	return fields.Set{
		physical.IOModuleProtocol:      string(module.Spec.Protocol),
		physical.IOModuleControllerRef: plantconfig.ControllerOf(module),
		physical.IOModuleState:         string(module.Status.State),
	}
}
