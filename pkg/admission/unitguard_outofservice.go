package admission

import (
	"context"
	"fmt"
	"maps"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/admission"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// validateOutOfService requires the verb to take a device out of service or to extend the time.
// The failure of the device then holds no Unit, not even one that starts later.
// Therefore the verb is required on each Unit that uses the IOModule, in every state.
// If no Unit uses it, the verb is required on all Units of the namespace, because a Unit may use the IOModule later.
func (g *UnitGuard) validateOutOfService(ctx context.Context, a admission.Attributes, e *edit) error {
	module, ok := a.GetObject().(*physical.IOModule)
	if !ok || a.GetOperation() == admission.Delete {
		return nil
	}
	var previous *physical.OutOfService
	if stored, ok := a.GetOldObject().(*physical.IOModule); ok {
		previous = stored.Spec.OutOfService
	}
	if !extends((*suspension)(previous), (*suspension)(module.Spec.OutOfService)) {
		return nil
	}
	e.warn("IOModule %q is out of service: its failure holds no Unit", module.Name)
	required := permission{
		Verb: overrideVerb, Resource: unitsResource, Subresource: commandSubresource, Object: module.Name,
		To: fmt.Sprintf("take IOModule %q out of service", module.Name),
	}
	refusal := requirePermission(ctx, g.authorizer, a, required)
	if refusal == nil || !apierrors.IsForbidden(refusal) {
		return refusal
	}
	units := map[string]bool{}
	for _, user := range g.index.Users(types.NamespacedName{Namespace: a.GetNamespace(), Name: module.Name}) {
		units[user.Spec.UnitRef.Name] = true
	}
	if len(units) == 0 {
		return refusal
	}
	for _, unit := range slices.Sorted(maps.Keys(units)) {
		required.Name = unit
		required.To = fmt.Sprintf("take IOModule %q out of service, which Unit %q requires", module.Name, unit)
		if err := requirePermission(ctx, g.authorizer, a, required); err != nil {
			return err
		}
	}
	return nil
}

// suspension is a time without a protection: outOfService, or the bypass of an interlock.
type suspension struct {
	Reason string
	Until  metav1.Time
}

// extends reports whether a write begins a suspension, extends its time, or changes its reason. Both arguments may be nil.
// An earlier end is guarded like any other edit.
func extends(before, after *suspension) bool {
	return after != nil && (before == nil || before.Reason != after.Reason || before.Until.Before(&after.Until))
}
