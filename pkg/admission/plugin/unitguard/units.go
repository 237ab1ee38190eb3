package unitguard

import (
	"fmt"
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// This file decides which effects of an edit need protection in the current state of a Unit. While a Unit runs, almost all of them do. A
// stopped Unit needs some protection too, because its runtime pod keeps writing to the devices so that they stay stopped. For example, a
// change of a pump's safe value from 0 to 1 would start the pump of a Stopped Unit.
//
// There are two levels of protection. The weaker one requires the RBAC verb override, which is permanent. The stronger one requires an
// unlock, which expires.

// affectedUnit describes a Unit that an edit affects, for the text of a refusal or a warning.
type affectedUnit struct {
	name    string
	state   v1alpha1.UnitState
	notSafe bool
	// pendingStops are the devices that have not received the Unit's stop yet.
	pendingStops []string
	// losesStop is true if the edit removes, changes or obstructs one of these stops.
	losesStop bool
	effects   []string
}

func newAffectedUnit(u *v1alpha1.Unit) affectedUnit {
	return affectedUnit{name: u.Name, state: u.Status.State, notSafe: plantconfig.NotSafe(u), pendingStops: u.Status.PendingStops()}
}

// String returns the Unit and its state.
func (u affectedUnit) String() string {
	if u.notSafe {
		return fmt.Sprintf("Unit %q is %s and not safe", u.name, u.state)
	}
	if len(u.pendingStops) > 0 {
		return fmt.Sprintf("Unit %q is %s and has a pending stop for %s", u.name, u.state, shortlist.JoinWith(u.pendingStops, 3, ", "))
	}
	return fmt.Sprintf("Unit %q is %s", u.name, u.state)
}

// inUse reports whether a Unit is active (not Idle, Stopped, Aborted or Complete), or has failed to reach its safe state.
// A Unit that is being deleted does not count: its runtime gets no new configuration, and its ControlModules are deleted with it.
func inUse(u *v1alpha1.Unit) bool {
	if u.DeletionTimestamp != nil {
		return false
	}
	return isa88.Active(isa88.State(u.Status.State)) || plantconfig.NotSafe(u)
}

// stopUnconfirmed reports whether the measurements in spec.safeWhen have yet to confirm that the equipment has stopped.
func stopUnconfirmed(u *v1alpha1.Unit) bool {
	return u.DeletionTimestamp == nil && plantconfig.AwaitsSafeWhen(u)
}

// needsUnlock reports whether a guarded edit needs an unlock instead of the override verb. Either of two reasons is enough: the equipment
// may still run, or the edit would make the runtime write another value or address.
//
// The verb is too weak in these cases, because GitOps tools have it, and retry refused edits. An edit that was refused during a run would
// pass as soon as the operator sent STOP. It could then switch an output on, or hide that the stop has failed.
func needsUnlock(u *v1alpha1.Unit, effects *plantconfig.Effects) bool {
	if inUse(u) {
		return true
	}
	return stopUnconfirmed(u) || len(effects.Rewrites(u)) > 0
}

// effectsOnPendingStops describes how an edit removes, changes or obstructs a pending stop. That needs an unlock in every state.
func effectsOnPendingStops(u *v1alpha1.Unit, e *edit, effects *plantconfig.Effects) []string {
	switch tags := effects.ChangedPendingStops(u); {
	case u.DeletionTimestamp != nil:
		return nil
	case e.deletesUnit() && len(u.Status.PendingStops()) > 0:
		return []string{"the deletion gives up the pending stop, and the equipment may keep running"}
	case len(tags) > 0:
		return []string{"the edit removes or changes the pending stop of tag " + shortlist.JoinWith(tags, 3, ", ")}
	default:
		return effects.ChangedAccessToPendingStops(u)
	}
}

// guardedEffects describes the effects that need an unlock or the override verb in the Unit's current state. If it returns none, the edit
// needs neither. The strings become part of the refusal or the warning, and only the first case that applies is described.
func guardedEffects(u *v1alpha1.Unit, e *edit, effects *plantconfig.Effects) []string {
	active := isa88.Active(isa88.State(u.Status.State))
	if e.deletesUnit() && !active {
		if inUse(u) || stopUnconfirmed(u) {
			return []string{"its equipment may still run, and the deletion ends the attempts to stop it, and the alarm"}
		}
	}
	if inUse(u) {
		// Report all changes that are not known to be harmless (effects.Active). If the edit takes an output away from an active Unit
		// (effects.Leaving), first tell the user that this will hold the Unit.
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
	// The remaining effects change how the runtime keeps the equipment stopped. They do not matter if the Unit is Idle and has delivered
	// all its stops (SendsNoStop), or if the object is deleted together with the Unit.
	deletedWithUnit := u.DeletionTimestamp != nil && e.after == nil
	if plantconfig.SendsNoStop(u) || deletedWithUnit {
		return nil
	}
	if len(effects.AtRest) > 0 {
		return append([]string{"its runtime keeps the equipment stopped and applies the edit at once"}, effects.AtRest...)
	}
	if onLogic := effects.OnLogicAtRest(&u.Spec); len(onLogic) > 0 {
		return append([]string{"until it is Idle or deleted, its runtime supervises the stop and can repeat it"}, onLogic...)
	}
	return nil
}
