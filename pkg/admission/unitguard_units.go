package admission

import (
	"context"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// unit is a Unit that an edit affects in its current state.
type unit struct {
	name    string
	state   v1alpha1.UnitState
	notSafe bool
	effects []string
}

func unitOf(u *v1alpha1.Unit) unit {
	return unit{name: u.Name, state: u.Status.State, notSafe: effective.NotSafe(u)}
}

// String returns the Unit and its state.
func (u unit) String() string {
	if u.notSafe {
		return fmt.Sprintf("Unit %q is %s and not safe", u.name, u.state)
	}
	return fmt.Sprintf("Unit %q is %s", u.name, u.state)
}

// fewUnits is the maximum number of Units to read one by one. For more, the plugin lists all Units of the namespace.
const fewUnits = 16

// readUnits returns the existing Units with the given names, in the same order. It reads them live, because an informer may lack a recent
// START.
// An edit that is admitted at rest and stored during a START counts as an edit before it, so no lock orders the two.
func (g *UnitGuard) readUnits(ctx context.Context, namespace string, names []string) ([]*v1alpha1.Unit, error) {
	client := g.client.PhysicalV1alpha1().Units(namespace)
	var units []*v1alpha1.Unit
	if len(names) > fewUnits {
		all, err := client.List(ctx, metav1.ListOptions{})
		if err != nil {
			return nil, err
		}
		for i := range all.Items {
			if _, named := slices.BinarySearch(names, all.Items[i].Name); named {
				units = append(units, &all.Items[i])
			}
		}
		return units, nil
	}
	for _, name := range names {
		u, err := client.Get(ctx, name, metav1.GetOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return nil, err
		}
		if err == nil {
			units = append(units, u)
		}
	}
	return units, nil
}

// inUse reports whether a Unit is active, or at rest but not safe.
// A Unit that is being deleted does not count: it was not in use, or the user who deleted it had the verb.
// Its ControlModules are deleted with it.
func inUse(u *v1alpha1.Unit) bool {
	return u.DeletionTimestamp == nil && (isa88.Active(isa88.State(u.Status.State)) || effective.NotSafe(u))
}

// guardedEffects returns the effects that need the verb in the Unit's current state.
func guardedEffects(u *v1alpha1.Unit, e *edit, effects *effective.Effects) []string {
	_, isUnit := e.before.(*v1alpha1.Unit)
	active := isa88.Active(isa88.State(u.Status.State))
	deletedAtRest := isUnit && e.after == nil && u.DeletionTimestamp == nil && !active
	if deletedAtRest && (effective.NotSafe(u) || awaitsSafeWhen(u)) {
		return []string{"its equipment may still run, and the deletion ends the hold values, the stop commands and the alarm"}
	}
	if inUse(u) {
		var held []string
		if active && len(effects.Leaving) > 0 {
			held = []string{"the Unit is held first, because it loses the output of tag " + shortlist.JoinWith(effects.Leaving, 3, ", ")}
		}
		return slices.Concat(held, effects.Active)
	}
	if refreshed := effects.OnRefresh(u.Status.Writes); len(refreshed) > 0 {
		return append([]string{"its runtime writes the last value of a Setpoint again in every state"}, refreshed...)
	}
	removedAfterAbort := u.DeletionTimestamp != nil && e.after == nil
	if u.Status.State == v1alpha1.UnitIdle || removedAfterAbort {
		return nil
	}
	if len(effects.AtRest) > 0 {
		return append([]string{"its runtime writes hold values and applies the edit at once"}, effects.AtRest...)
	}
	if onLogic := effects.OnLogicAtRest(&u.Spec); len(onLogic) > 0 {
		return append([]string{"until it is Idle or deleted, its runtime watches safeWhen and can send commands"}, onLogic...)
	}
	return nil
}

// awaitsSafeWhen reports whether a Unit has safeWhen and is not known to be safe. Devices that are not supervised do not count.
func awaitsSafeWhen(u *v1alpha1.Unit) bool {
	safe := apimeta.FindStatusCondition(u.Status.Conditions, v1alpha1.ConditionSafeState)
	return len(u.Spec.SafeWhen) > 0 && safe != nil && safe.Status != metav1.ConditionTrue && safe.Reason != v1alpha1.ReasonNotSupervised
}

// moveToFront returns the list with u as its first element.
func moveToFront(u unit, units []unit) []unit {
	return append([]unit{u}, slices.DeleteFunc(slices.Clone(units), func(other unit) bool { return other.name == u.name })...)
}
