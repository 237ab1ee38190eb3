package admission

import (
	"context"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// affectedUnit is a Unit that an edit affects in its current state.
//
// This file uses these terms:
//   - A Unit is at rest in Idle, Stopped, Aborted and Complete. In the other states it is active.
//   - A hold value is the safe value of an output. The Unit's runtime enforces it in Held, Stopped, Aborted and Complete.
//   - spec.safeWhen has conditions on measured values, which confirm that the equipment has really stopped.
//   - An unlock allows one user to edit for a limited time. The RBAC verb override is a weaker protection, because it is permanent.
type affectedUnit struct {
	name    string
	state   v1alpha1.UnitState
	notSafe bool
	// owedStops are the devices that have not received the Unit's stop yet.
	owedStops []string
	effects   []string
}

func unitOf(u *v1alpha1.Unit) affectedUnit {
	return affectedUnit{name: u.Name, state: u.Status.State, notSafe: plantconfig.NotSafe(u), owedStops: u.Status.OwedStops()}
}

// String returns the Unit and its state.
func (u affectedUnit) String() string {
	if u.notSafe {
		return fmt.Sprintf("Unit %q is %s and not safe", u.name, u.state)
	}
	if len(u.owedStops) > 0 {
		return fmt.Sprintf("Unit %q is %s and owes a stop to %s", u.name, u.state, shortlist.JoinWith(u.owedStops, 3, ", "))
	}
	return fmt.Sprintf("Unit %q is %s", u.name, u.state)
}

// fewUnits is the maximum number of Units to read one by one. For more, the plugin lists all Units of the namespace.
const fewUnits = 16

// readUnits returns the Units with the given sorted names, in the same order. A Unit that does not exist is returned as Idle, as it will
// be after its creation. It reads the Units live, because an informer may lack a recent START or unlock. A START can still arrive between
// this read and the storing of the edit. That needs no lock: the edit counts as made before the START.
func (g *UnitGuard) readUnits(ctx context.Context, namespace string, names []string) ([]*v1alpha1.Unit, error) {
	client := g.client.PhysicalV1alpha1().Units(namespace)
	units := make([]*v1alpha1.Unit, len(names))
	for i, name := range names {
		units[i] = &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: name}, Status: v1alpha1.UnitStatus{State: v1alpha1.UnitIdle}}
	}
	if len(names) > fewUnits {
		all, err := client.List(ctx, metav1.ListOptions{})
		if err != nil {
			return nil, err
		}
		for i := range all.Items {
			if position, named := slices.BinarySearch(names, all.Items[i].Name); named {
				units[position] = &all.Items[i]
			}
		}
		return units, nil
	}
	for i, name := range names {
		u, err := client.Get(ctx, name, metav1.GetOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return nil, err
		}
		if err == nil {
			units[i] = u
		}
	}
	return units, nil
}

// inUse reports whether a Unit is active, or at rest but not safe.
// A Unit that is being deleted does not count: its runtime gets no new configuration, and its ControlModules are deleted with it.
func inUse(u *v1alpha1.Unit) bool {
	mayMove := isa88.Active(isa88.State(u.Status.State)) || plantconfig.NotSafe(u)
	return mayMove && u.DeletionTimestamp == nil
}

// mayStillRun reports whether a Unit is in use, or its conditions safeWhen have not confirmed yet that the equipment has stopped.
func mayStillRun(u *v1alpha1.Unit) bool {
	if inUse(u) {
		return true
	}
	return u.DeletionTimestamp == nil && plantconfig.AwaitsSafeWhen(u)
}

// needsUnlock reports whether a guarded edit needs an unlock, and not only the verb override. That applies while equipment may still run,
// and if the edit makes the runtime write to an output. The verb is not enough then, because a GitOps tool has it and retries a refused
// edit. As soon as the operator sent STOP, the edit would pass, and could switch an output on or hide a failed stop.
func needsUnlock(u *v1alpha1.Unit, effects *plantconfig.Effects) bool {
	return mayStillRun(u) || len(effects.Rewrites(u)) > 0
}

// guardedEffects describes the effects that need an unlock or the verb override in the Unit's current state. If it returns none, the edit
// needs neither. The texts become part of the refusal or the warning, and only the first case that applies is described.
func guardedEffects(u *v1alpha1.Unit, e *edit, effects *plantconfig.Effects) []string {
	active := isa88.Active(isa88.State(u.Status.State))
	deletedAtRest := e.deletesUnit() && !active
	if deletedAtRest && mayStillRun(u) {
		return []string{"its equipment may still run, and the deletion ends the hold values, the stop commands and the alarm"}
	}
	if inUse(u) {
		// Each change that is not known to be harmless counts. effects.Leaving has the tags whose output loses its hold value.
		var held []string
		if active && len(effects.Leaving) > 0 {
			held = []string{"the Unit is held first, because it loses the output of tag " + shortlist.JoinWith(effects.Leaving, 3, ", ")}
		}
		return slices.Concat(held, effects.Active)
	}
	return effectsOnUnusedUnit(u, e, effects)
}

// effectsOnUnusedUnit is the part of guardedEffects for a Unit that is not in use. Most edits of such a Unit are harmless. The exceptions
// exist mainly because its runtime can still write to devices.
func effectsOnUnusedUnit(u *v1alpha1.Unit, e *edit, effects *plantconfig.Effects) []string {
	if rewrites := effects.Rewrites(u); len(rewrites) > 0 {
		effect := "without a command, its runtime writes another value or address for tag " + shortlist.JoinWith(rewrites, 3, ", ")
		return append([]string{effect}, effects.Active...)
	}
	if len(effects.Watchdogs) > 0 {
		return []string{"in every state, its runtime writes watchdog " + shortlist.JoinWith(effects.Watchdogs, 3, ", ")}
	}
	if len(effects.Owners) > 0 {
		return append([]string{"the deletion of an owner aborts the Unit in every state"}, effects.Owners...)
	}
	// The remaining effects concern how a Unit at rest keeps its equipment stopped. Skip them if its runtime sends no stop in this state,
	// or if the object is deleted together with the Unit.
	deletedWithUnit := u.DeletionTimestamp != nil && e.after == nil
	if plantconfig.SendsNoStop(u) || deletedWithUnit {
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
