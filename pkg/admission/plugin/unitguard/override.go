package unitguard

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/admission"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
)

// validateOverride requires the override verb to begin or replace a timed override. The state of the Unit does not matter, because the
// override also applies to later runs.
func (g *Plugin) validateOverride(ctx context.Context, a admission.Attributes, spec *physical.OverrideRequestSpec) error {
	// The end of an override needs no further verb, because it restores a protection.
	if spec.End {
		return nil
	}
	required := request.Permission{
		Verb: request.OverrideVerb, Resource: unitsResource, Subresource: commandSubresource, Object: a.GetName(),
	}
	if a.GetResource().Resource == unitsResource {
		required.Name = a.GetName()
		required.To = fmt.Sprintf("unlock Unit %q", a.GetName())
		if spec.Type == physical.OverrideBypass {
			required.To = fmt.Sprintf("bypass %s of Unit %q", spec.Subject, a.GetName())
		}
		return request.RequirePermission(ctx, g.authorizer, a, required)
	}
	// The request is for an IOModule, and takes it out of service.
	if err := g.requireForDevice(ctx, a, required); err != nil {
		return err
	}
	return g.validateOutOfService(ctx, a)
}

// requireForDevice requires the verb on each Unit that uses a device. If none does, it requires it on all Units: any may use it later.
func (g *Plugin) requireForDevice(ctx context.Context, a admission.Attributes, required request.Permission) error {
	required.To = fmt.Sprintf("take IOModule %q out of service", a.GetName())
	// First ask for all Units of the namespace, which an empty required.Name selects. Continue only if that is denied.
	refusal := request.RequirePermission(ctx, g.authorizer, a, required)
	if !apierrors.IsForbidden(refusal) {
		return refusal
	}
	if !g.WaitForReady() {
		return notReady()
	}
	units := g.index.UnitsOf(types.NamespacedName{Namespace: a.GetNamespace(), Name: a.GetName()})
	if len(units) == 0 {
		return refusal
	}
	for _, unit := range units {
		required.Name = unit.Name
		required.To = fmt.Sprintf("take IOModule %q out of service, which Unit %q requires", a.GetName(), unit.Name)
		if err := request.RequirePermission(ctx, g.authorizer, a, required); err != nil {
			return err
		}
	}
	return nil
}
