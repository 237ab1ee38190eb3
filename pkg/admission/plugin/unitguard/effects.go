package unitguard

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// An edit of one object can have effects on several Units. For example, a new address in an IOModule changes where all Units that use the
// device send their stop. This file finds these Units, and checks that the user may affect each of them. Depending on the state of a Unit,
// the user needs one of these:
//   - nothing, if the effects are harmless in that state
//   - the RBAC verb override, for some effects on a Unit whose equipment has stopped
//   - an unlock, for example while the Unit runs.

// effectsOf returns the effects of an edit by Unit. The deletion of a TalosMachine is like that of its Controllers, which lose their Node.
func (g *Plugin) effectsOf(ctx context.Context, e *edit) (map[string]*plantconfig.Effects, error) {
	machine, ok := e.before.(*talos.TalosMachine)
	if !ok {
		return g.index.EffectsOf(e.before, e.after), nil
	}
	controllers, err := g.client.PhysicalV1alpha1().Controllers(e.key.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, readError(e, err)
	}
	effects := map[string]*plantconfig.Effects{}
	for _, controller := range controllers.Items {
		if ref := controller.Spec.MachineRef; ref != nil && ref.Name == machine.Name {
			maps.Copy(effects, g.index.EffectsOf(&controller, nil))
		}
	}
	return effects, nil
}

// validateEffects requires an unlock or the override verb for each Unit that the edit affects in its current state.
func (g *Plugin) validateEffects(ctx context.Context, a admission.Attributes, e *edit, effects map[string]*plantconfig.Effects) error {
	// Effects.Active lists what the edit would do to a running Unit, which is the most sensitive state. If that list is empty, the Unit
	// does not need to be read.
	maps.DeleteFunc(effects, func(_ string, unitEffects *plantconfig.Effects) bool { return len(unitEffects.Active) == 0 })
	if len(effects) == 0 {
		return nil
	}
	// pendingRestoreID is not empty while the server cleans up after a restore of its store from a snapshot. The server first ends the
	// unlocks of all Units, and then clears this ID. So read the ID before the Units. In the other order, this request could read a Unit
	// with an old unlock, then find the ID cleared, and accept that unlock.
	pendingRestoreID, err := g.pendingRestore(ctx)
	if err != nil {
		return readError(e, err)
	}
	affected, err := g.affectedUnits(ctx, e, slices.Sorted(maps.Keys(effects)))
	if err != nil {
		return err
	}
	locked, needVerb := e.groupAndWarn(affected, effects, pendingRestoreID)
	refusal := e.refuseLocked(a, locked)
	if refusal == nil {
		refusal = g.requireOverrideVerb(ctx, a, e, needVerb)
	}
	isDeletion := e.after == nil
	if refusal != nil && isDeletion {
		return g.refuseUnlessTerminating(ctx, a, refusal)
	}
	return refusal
}

// groupAndWarn groups the Units by what the user still needs for the edit: an unlock (locked), or the override verb (needVerb). A Unit is
// in neither list if the edit is harmless in its state, or if the user has unlocked it. groupAndWarn also adds warnings to e, which the
// user sees if the edit is admitted.
func (e *edit) groupAndWarn(
	affected []*v1alpha1.Unit, effects map[string]*plantconfig.Effects, pendingRestoreID string,
) (locked, needVerb []affectedUnit) {
	for _, u := range affected {
		current := newAffectedUnit(u)
		current.effects = effectsOnPendingStops(u, e, effects[u.Name])
		current.losesStop = len(current.effects) > 0
		if !current.losesStop || inUse(u) {
			current.effects = append(current.effects, guardedEffects(u, e, effects[u.Name])...)
		}
		if len(current.effects) == 0 {
			// The edit needs no protection in this state. Only warn if the runtime stops writing the safe value of an output.
			if leaving := effects[u.Name].Leaving; len(leaving) > 0 && !plantconfig.SendsNoStop(u) {
				e.warn("%s: it loses the safe value of tag %s", current, shortlist.JoinWith(leaving, 3, ", "))
			}
			continue
		}
		// Do not warn about an Idle Unit. A new watchdog tag counts as an effect in every state, so even the first apply of a correct
		// manifest would print a warning.
		if current.state != v1alpha1.UnitIdle || current.losesStop {
			e.warn("%s: %s", current, shortlist.JoinWith(current.effects, 3, "; "))
		}
		// After a restore of the store, a Unit has the unlocks of the snapshot until the server has processed it and set status.restoreID.
		// These unlocks do not count, because a user may have ended them after the snapshot was taken.
		fromSnapshot := pendingRestoreID != "" && u.Status.RestoreID != pendingRestoreID
		switch {
		case u.UnlockAt(e.user, time.Now()) != nil && !fromSnapshot:
			// The user has an unlock.
		case current.losesStop || needsUnlock(u, effects[u.Name]):
			locked = append(locked, current)
		default:
			needVerb = append(needVerb, current)
		}
	}
	return locked, needVerb
}

// affectedUnits returns the Units with the sorted names. It does not read the edited Unit again.
func (g *Plugin) affectedUnits(ctx context.Context, e *edit, names []string) ([]*v1alpha1.Unit, error) {
	if stored, ok := e.before.(*v1alpha1.Unit); ok {
		return []*v1alpha1.Unit{stored}, nil
	}
	units, err := g.readUnits(ctx, e.key.Namespace, names)
	if err != nil {
		return nil, readError(e, err)
	}
	return units, nil
}

// requireOverrideVerb checks that the user has the override verb on each Unit. For several Units, it first asks whether the user has the
// verb in the whole namespace, which usually saves one access review for each Unit.
func (g *Plugin) requireOverrideVerb(ctx context.Context, a admission.Attributes, e *edit, units []affectedUnit) error {
	required := request.Permission{Verb: request.OverrideVerb, Resource: unitsResource, Subresource: commandSubresource, Object: e.key.Name}
	if len(units) > 1 {
		required.To = e.action(units)
		if err := request.RequirePermission(ctx, g.authorizer, a, required); !apierrors.IsForbidden(err) {
			return err
		}
	}
	for _, u := range units {
		required.Name = u.name
		required.To = e.action([]affectedUnit{u})
		if err := request.RequirePermission(ctx, g.authorizer, a, required); err != nil {
			return err
		}
	}
	return nil
}

// refuseUnlessTerminating returns the refusal of a deletion, or nil if the namespace is terminating. Such a deletion must pass, because
// Kubernetes cannot remove a namespace that still has objects.
func (g *Plugin) refuseUnlessTerminating(ctx context.Context, a admission.Attributes, refusal error) error {
	terminating, err := g.IsTerminating(ctx, a.GetNamespace())
	switch {
	case terminating:
		return nil
	case err != nil:
		return apierrors.NewServiceUnavailable(
			fmt.Sprintf("%v; could not read whether namespace %q is terminating, try again: %v", refusal, a.GetNamespace(), err))
	}
	return refusal
}
