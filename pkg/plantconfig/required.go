package plantconfig

import (
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// A Unit uses the devices of all its tags. It requires a device unless only ControlModules with monitorOnly use it. Only a required device
// holds the Unit or blocks its start.

// IsMonitorOnly reports whether a Unit only monitors the tags of its ControlModule. It ignores spec.monitorOnly if a condition or step
// uses one of the tags. That use is an error, but an edit can add it during a run, and the devices must then stay required.
func IsMonitorOnly(unit *v1alpha1.Unit, controlModule *v1alpha1.ControlModule) bool {
	namesIt := func(r Reference) bool { return r.Tag.ControlModule == controlModule.Name }
	return controlModule.Spec.MonitorOnly && !slices.ContainsFunc(LogicOf(&unit.Spec).References(), namesIt)
}

// AllMonitorOnly reports whether a Unit has ControlModules, and only monitors each of them.
func AllMonitorOnly(unit *v1alpha1.Unit, controlModules []*v1alpha1.ControlModule) bool {
	controls := func(c *v1alpha1.ControlModule) bool { return !IsMonitorOnly(unit, c) }
	return len(controlModules) > 0 && !slices.ContainsFunc(controlModules, controls)
}

// RequiredBy returns the sorted names of the IOModules that a Unit requires with these ControlModules.
func RequiredBy(unit *v1alpha1.Unit, controlModules []*v1alpha1.ControlModule) []string {
	members := make([]member, len(controlModules))
	for i, controlModule := range controlModules {
		members[i] = member{ControlModule: controlModule, modules: ModulesOf(controlModule)}
	}
	return requiredBy(unit, members)
}

// RequiredBy returns the sorted names of the IOModules that a Unit requires. Some of them might not exist.
func (x *Index) RequiredBy(unit *v1alpha1.Unit) []string {
	return requiredBy(unit, x.membersOf(keyOf(unit)))
}

// Requires reports whether a Unit requires an IOModule.
func (x *Index) Requires(unit *v1alpha1.Unit, module string) bool {
	return slices.ContainsFunc(x.membersOf(keyOf(unit)), func(m member) bool {
		_, uses := slices.BinarySearch(m.modules, module)
		return uses && !IsMonitorOnly(unit, m.ControlModule)
	})
}

func requiredBy(unit *v1alpha1.Unit, members []member) []string {
	var names []string
	for _, m := range members {
		if !IsMonitorOnly(unit, m.ControlModule) {
			names = append(names, m.modules...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Monitoring reports whether a Unit only monitors, and is Idle. It then waits for no command.
func Monitoring(unit *v1alpha1.Unit) bool {
	return unit.Status.MonitorOnly && unit.Status.State == v1alpha1.UnitIdle
}

// DisplayState returns the state of a Unit as clients show it.
func DisplayState(unit *v1alpha1.Unit) string {
	if Monitoring(unit) {
		return "Monitoring"
	}
	return string(unit.Status.State)
}
