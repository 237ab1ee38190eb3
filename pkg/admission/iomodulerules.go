package admission

import (
	"context"
	"fmt"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
	"github.com/fieldplane/fieldplane/pkg/field/sharedindex"
)

const ioModuleRulesName = "IOModuleRules"

// IOModuleRules refuses IOModules whose Controller, probe placement, profile or heartbeat does not fit, tags whose addresses or values do
// not fit their IOModule, and Units and parameters that use tags in a way that does not fit them. It warns about gaps in the supervision
// of a device.
type IOModuleRules struct {
	*admission.Handler
	client versioned.Interface
	// index finds the other users of a device. All other objects are read live.
	index *sharedindex.Index
}

// NewIOModuleRules returns the plugin IOModuleRules.
func NewIOModuleRules(d Dependencies) *IOModuleRules {
	return &IOModuleRules{Handler: admission.NewHandler(admission.Create, admission.Update), client: d.Client, index: d.Index}
}

// Validate implements admission.ValidationInterface.
func (r *IOModuleRules) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	switch resource := a.GetResource().GroupResource(); {
	case resource == physical.Resource(unitsResource) && a.GetSubresource() == commandSubresource:
		return r.validateParameters(ctx, a)
	case a.GetSubresource() != "":
	case resource == physical.Resource(unitsResource):
		return r.validateReferences(ctx, a)
	case resource == physical.Resource("controlmodules"):
		return r.validateControlModule(ctx, a)
	case resource == physical.Resource("iomodules"):
		return r.validateIOModule(ctx, a)
	}
	return nil
}

func (r *IOModuleRules) validateIOModule(ctx context.Context, a admission.Attributes) error {
	module, ok := a.GetObject().(*physical.IOModule)
	if !ok {
		return apierrors.NewInternalError(fmt.Errorf("%s: expected an IOModule, have %T", ioModuleRulesName, a.GetObject()))
	}
	stored, _ := a.GetOldObject().(*physical.IOModule)
	withProfile := module
	errs := validateBinding(&module.Spec)
	if ref := module.Spec.ProfileRef; ref != nil {
		// The profile may be created later.
		profile, err := r.profile(ctx, a.GetNamespace(), ref.Name)
		if err != nil {
			return err
		}
		withProfile = effective.WithProfile(module, profile)
		known := stored != nil && ptr.Equal(stored.Spec.ProfileRef, ref)
		if profile != nil && profile.DeletionTimestamp != nil && !known {
			errs = append(errs,
				field.Invalid(field.NewPath("spec", "profileRef", "name"), ref.Name, "is being deleted: use another DeviceProfile"))
		}
		if profile != nil && string(profile.Spec.Protocol) != string(module.Spec.Protocol) {
			errs = append(errs, field.Invalid(field.NewPath("spec", "profileRef", "name"), ref.Name,
				fmt.Sprintf("is for protocol %s, and this IOModule has %s", profile.Spec.Protocol, module.Spec.Protocol)))
		}
	}
	// The profile or a tag may be newer than the heartbeat. Users must still be able to remove a finalizer.
	changed := stored == nil || !equality.Semantic.DeepEqual(stored.Spec, module.Spec)
	if changed {
		errs = append(errs, r.checkHeartbeat(withProfile)...)
	}
	if len(errs) > 0 {
		return apierrors.NewInvalid(physical.Kind("IOModule"), module.Name, errs)
	}
	if changed {
		r.warnAboutSupervision(ctx, withProfile, nil)
	}
	return nil
}

// validateBinding checks that the IOModule belongs either to a Controller or to a shared probe.
func validateBinding(spec *physical.IOModuleSpec) field.ErrorList {
	var errs field.ErrorList
	path := field.NewPath("spec")

	simulation := spec.Protocol == physical.ProtocolSimulation
	if simulation && spec.ControllerRef == nil {
		errs = append(errs, field.Required(path.Child("controllerRef"),
			`protocol "simulation" needs a simulation Controller, whose heartbeat replaces the device`))
	}

	// An empty selector is the same as an absent one.
	if placement := spec.ProbePlacement; placement != nil && len(placement.NodeSelector) > 0 {
		selector := path.Child("probePlacement", "nodeSelector")
		switch {
		case simulation:
			errs = append(errs, field.Invalid(selector, placement.NodeSelector,
				`must be absent for protocol "simulation", which needs no probe`))
		case spec.ControllerRef != nil:
			errs = append(errs, field.Invalid(selector, placement.NodeSelector,
				fmt.Sprintf(
					"must be absent when spec.controllerRef is set: the probe runs on the node of Controller %q; remove one of the two",
					spec.ControllerRef.Name)))
		}
	}
	return errs
}
