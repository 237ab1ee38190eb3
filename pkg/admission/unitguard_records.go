package admission

import (
	"context"
	"maps"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/admission"
)

// Admit implements admission.MutationInterface. It keeps the records of an object on which a Unit in use depends, unless the user has
// the verb.
func (g *UnitGuard) Admit(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	if a.GetOperation() != admission.Update || a.GetSubresource() != "" || g.server.Is(a.GetUserInfo()) {
		return nil
	}
	e, err := editOf(a)
	if e == nil || err != nil {
		return err
	}
	if e.after == nil || !changesApplyRecords(e.before, e.after) {
		return nil
	}
	if !g.WaitForReady() {
		return notReady()
	}
	// A later apply can remove any field, so it can affect the same Units as a deletion.
	dependent, err := g.affectedUnits(ctx, e, slices.Sorted(maps.Keys(g.index.EffectsOf(e.before, nil))))
	if err != nil {
		return err
	}
	var active []unit
	for _, u := range dependent {
		if inUse(u) {
			active = append(active, unitOf(u))
		}
	}
	if len(active) == 0 {
		return nil
	}
	if err := g.require(ctx, a, e, active); !apierrors.IsForbidden(err) {
		return err
	}
	keepApplyRecords(ctx, e.before, e.after, nil, overrideVerb)
	return nil
}
