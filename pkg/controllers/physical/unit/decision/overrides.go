package decision

import (
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// A failed device refuses the start of a Unit, and holds a Unit that runs. A user can override the problem in the command that starts the
// Unit. status.overridden then records the device with its state at that time. This file decides how long such an entry protects the Unit
// from a hold.

// newOverrides returns status.overridden for a command that has passed its checks. Each device that still has a problem at this point
// was overridden by the user. The list keeps these problems from holding the Unit right after its start.
func (b *statusBuilder) newOverrides() []v1alpha1.OverriddenObject {
	var all []v1alpha1.OverriddenObject
	for _, m := range b.Modules {
		if m.ready() || b.outOfService(m) {
			continue
		}
		o := v1alpha1.OverriddenObject{Name: m.Name, UID: m.UID, State: m.state, LastTransitionTime: storedTime(m.since)}
		if m.state == v1alpha1.ModuleOnline && m.connection.failed() {
			// The problem is in the runtime's connection, so the state of the IOModule will not show its end. Mark this case by leaving out
			// the time. overrideApplies then ends the override when the connection works.
			o.LastTransitionTime = nil
		}
		all = append(all, o)
	}
	return all
}

// overridden reports whether an override covers the device in its current state.
func (b *statusBuilder) overridden(m Module) bool {
	return slices.ContainsFunc(b.status.Overridden, func(o v1alpha1.OverriddenObject) bool {
		return o.Name == m.Name && overrideApplies(o, m)
	})
}

// overrideApplies reports whether an override still covers a device. A user overrides one particular problem, so the override ends when
// the IOModule changes its state, or when the failed connection works again. The next problem then holds the Unit.
func overrideApplies(o v1alpha1.OverriddenObject, m Module) bool {
	// The IOModule stays Unknown while it has no probe. The problem is over nevertheless if the runtime finds that the device works.
	if m.measuredByRuntime() && m.connection.usable() {
		return false
	}
	if o.UID != m.UID || o.State != m.state {
		return false
	}
	if o.State == v1alpha1.ModuleUnknown && o.LastTransitionTime == nil {
		// Do not compare the times: a new IOModule gets its time with its first status, although it stays Unknown.
		return true
	}
	if isForFailedConnection(o) {
		return !m.connection.usable()
	}
	return storedTime(o.LastTransitionTime).Equal(storedTime(m.since))
}

// isForFailedConnection reports whether an override was given while the IOModule was Online, but the runtime could not use the device. The
// API has no field for this case, so newOverrides marks it by storing the state Online without a time.
func isForFailedConnection(o v1alpha1.OverriddenObject) bool {
	return o.State == v1alpha1.ModuleOnline && o.LastTransitionTime == nil
}

// dropOverridden removes the overrides that no longer apply, so that they cannot cover a later problem of the same device.
func (b *statusBuilder) dropOverridden() {
	b.status.Overridden = slices.DeleteFunc(slices.Clone(b.status.Overridden), func(o v1alpha1.OverriddenObject) bool {
		i := slices.IndexFunc(b.Modules, func(m Module) bool { return o.Name == m.Name })
		if i < 0 {
			return false
		}
		if m := b.Modules[i]; m.found || b.Live {
			return !overrideApplies(o, m)
		}
		// Keep the override until the store confirms the absence, because the cache may lack a new IOModule.
		return false
	})
	if len(b.status.Overridden) == 0 {
		b.status.Overridden = nil
	}
}
