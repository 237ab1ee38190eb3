package plantconfig

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// Two signals supervise a device. Its program keeps changing a heartbeat, which shows the runtime that the program runs. The runtime
// keeps changing a watchdog, which shows the device that the runtime runs.

// heartbeat returns a tag that reads the heartbeat of the IOModule, or nil if it has none.
func (c Channels) heartbeat() *v1alpha1.Tag {
	if c.module == nil || c.module.Heartbeat == nil {
		return nil
	}
	declared := c.module.Heartbeat
	return &v1alpha1.Tag{Address: declared.Address, Channel: declared.Channel, DataType: declared.DataType, Access: v1alpha1.AccessRead}
}

// ForHeartbeat returns a copy of c that resolves tags without requiring a data type or a word order. A heartbeat needs neither, because it
// only matters whether its value changes.
func (c Channels) ForHeartbeat() Channels {
	c.changesOnly = true
	return c
}

// CheckHeartbeat returns why the heartbeat of the IOModule cannot be read. It returns nothing while the profile is missing.
func (c Channels) CheckHeartbeat(path *field.Path) field.ErrorList {
	heartbeat := c.heartbeat()
	// Merging a profile clears ProfileRef, so a remaining ProfileRef means that the profile is missing.
	if heartbeat == nil || c.module.ProfileRef != nil {
		return nil
	}
	tag := tagOf(anyControlModule, heartbeat)
	if r, _ := c.Resolve(&tag); r.Declared != nil && r.Declared.Access == v1alpha1.AccessWrite {
		fieldName, text := tag.reference()
		return field.ErrorList{field.Invalid(path.Child(fieldName), text, "is write-only: use a value that the device keeps changing")}
	}
	return c.ForHeartbeat().Check(heartbeat, path)
}

// WritesHeartbeat reports whether a tag writes the heartbeat of the IOModule. That would hide a stopped program.
func (c Channels) WritesHeartbeat(tag *v1alpha1.Tag) bool {
	heartbeat := c.heartbeat()
	if heartbeat == nil || !writes(tag) {
		return false
	}
	c = c.ForHeartbeat()
	return overlap(outputsAt(new(tagOf(anyControlModule, heartbeat)), c), outputsAt(new(tagOf(anyControlModule, tag)), c))
}

// SupervisionWarnings returns two warnings about the device of an IOModule. Each may be empty.
//
//	sharedWatchdogs   several Units have a watchdog at the device
//	noHeartbeat       the device gets Commands, but nothing shows whether its program runs
//
// module must be merged with its profile. If edited is not nil, it replaces the stored version of that ControlModule, and only its tags
// cause warnings.
func (x *Index) SupervisionWarnings(module *v1alpha1.IOModule, edited *v1alpha1.ControlModule) (sharedWatchdogs, noHeartbeat string) {
	concerned := []*v1alpha1.ControlModule{edited}
	if edited == nil {
		concerned = x.Users(keyOf(module))
	}
	hasRole := func(role v1alpha1.TagRole) bool {
		return len(unitsWithRole(concerned, sets.New(module.Name), role)) > 0
	}
	if hasRole(v1alpha1.TagRoleWatchdog) {
		if units := x.unitsWithWatchdogs(module, edited); len(units) > 1 {
			const maxListed = 3
			sharedWatchdogs = fmt.Sprintf(
				"Units %s have watchdogs at the device of IOModule %q. Make sure that each stops only the equipment of its own Unit",
				shortlist.Join(units, maxListed), module.Name)
		}
	}
	// A device shows a halted program by its mode (RUN or STOP) or by its heartbeat. A simulation, which has no Network, needs neither.
	reportsProgramState := module.Status.ReportsMode || module.Spec.Heartbeat != nil
	mayHaltUnnoticed := protocol.Of(&module.Spec).Network != nil && !reportsProgramState
	if mayHaltUnnoticed && hasRole(v1alpha1.TagRoleCommand) {
		noHeartbeat = fmt.Sprintf(
			"IOModule %q gets Commands, but has not reported whether its program runs. If it is a PLC, set its spec.heartbeat. "+
				"A drive without a program needs none", module.Name)
	}
	return sharedWatchdogs, noHeartbeat
}

// unitsWithWatchdogs returns the Units that have a watchdog at the device of an IOModule, also through another IOModule.
func (x *Index) unitsWithWatchdogs(module *v1alpha1.IOModule, edited *v1alpha1.ControlModule) []string {
	sameDevice := sets.New(module.Name)
	// Only IOModules with the same host and port (the same line) can be the same device.
	candidates := x.onLinesOf([]*v1alpha1.IOModule{module})
	if edited != nil {
		// Add the IOModules of the edited ControlModule, because onLinesOf omits those that no stored ControlModule uses yet.
		for _, tag := range edited.Spec.Tags {
			candidates[tag.IOModuleRef.Name] = true
		}
	}
	for name := range candidates {
		if other := x.modulesIn(module.Namespace)(name); other != nil && deviceOf(other) == deviceOf(module) {
			sameDevice.Insert(name)
		}
	}
	users := x.UsersOf(module.Namespace, sameDevice.UnsortedList()...)
	if edited != nil {
		users = append(slices.DeleteFunc(users, func(user *v1alpha1.ControlModule) bool { return user.Name == edited.Name }), edited)
	}
	return unitsWithRole(users, sameDevice, v1alpha1.TagRoleWatchdog)
}

// unitsWithRole returns the sorted Units of the ControlModules that have a tag with the role at one of the IOModules.
func unitsWithRole(controlModules []*v1alpha1.ControlModule, modules sets.Set[string], role v1alpha1.TagRole) []string {
	units := sets.New[string]()
	for _, c := range controlModules {
		if slices.ContainsFunc(c.Spec.Tags, func(tag v1alpha1.Tag) bool { return tag.Role == role && modules.Has(tag.IOModuleRef.Name) }) {
			units.Insert(c.Spec.UnitRef.Name)
		}
	}
	return sets.List(units)
}
