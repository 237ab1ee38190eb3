package effective

import (
	"fmt"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/protocol"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// heartbeat returns a tag that reads the heartbeat of the IOModule, or nil if it has none.
func (c Channels) heartbeat() *v1alpha1.Tag {
	if c.module == nil || c.module.Heartbeat == nil {
		return nil
	}
	declared := c.module.Heartbeat
	return &v1alpha1.Tag{Address: declared.Address, Channel: declared.Channel, DataType: declared.DataType, Access: v1alpha1.AccessRead}
}

// CheckHeartbeat returns why the heartbeat of the IOModule cannot be read. It returns nothing while the profile is missing.
func (c Channels) CheckHeartbeat(path *field.Path) field.ErrorList {
	heartbeat := c.heartbeat()
	if heartbeat == nil || c.module.ProfileRef != nil {
		return nil
	}
	tag := tagOf("", heartbeat)
	if r, _ := c.Resolve(&tag); r.Declared != nil && r.Declared.Access == v1alpha1.AccessWrite {
		member, text := tag.reference()
		return field.ErrorList{field.Invalid(path.Child(member), text, "is write-only: use a value that the device keeps changing")}
	}
	return c.Check(heartbeat, path)
}

// WritesHeartbeat reports whether a tag writes the heartbeat of the IOModule. It would then move although the program has stopped.
func (c Channels) WritesHeartbeat(tag *v1alpha1.Tag) bool {
	heartbeat := c.heartbeat()
	return heartbeat != nil && writes(tag) && overlap(outputsAt(new(tagOf("", heartbeat)), c), outputsAt(new(tagOf("", tag)), c))
}

// SupervisionWarnings returns the gaps in the supervision of the device of an IOModule, which has its profile. If edited is not nil, it
// replaces the stored version of that ControlModule, and the result has only the gaps that concern its tags.
func (x *Index) SupervisionWarnings(module *v1alpha1.IOModule, edited *v1alpha1.ControlModule) []string {
	sameDevice := x.onLinesOf([]*v1alpha1.IOModule{module})
	maps.DeleteFunc(sameDevice, func(name string, _ bool) bool {
		other := x.Module(types.NamespacedName{Namespace: module.Namespace, Name: name})
		return name != module.Name && (other == nil || deviceOf(other) != deviceOf(module))
	})
	users := x.usersOf(module.Namespace, slices.Collect(maps.Keys(sameDevice))...)
	concerned := users
	if edited != nil {
		users = append(slices.DeleteFunc(users, func(user *v1alpha1.ControlModule) bool { return user.Name == edited.Name }), edited)
		concerned = []*v1alpha1.ControlModule{edited}
	}
	only := map[string]bool{module.Name: true}
	var warnings []string
	watching := unitsWithRole(users, sameDevice, v1alpha1.TagRoleWatchdog)
	if len(watching) > 1 && len(unitsWithRole(concerned, only, v1alpha1.TagRoleWatchdog)) > 0 {
		warnings = append(warnings, fmt.Sprintf(
			"Units %s have watchdogs at the device of IOModule %q. Make sure that each stops only the equipment of its own Unit",
			shortlist.Join(watching, 3), module.Name))
	}
	row := protocol.Of(&module.Spec)
	hidesHalt := row.Network != nil && !row.ReportsState && module.Spec.Heartbeat == nil
	if hidesHalt && len(unitsWithRole(concerned, only, v1alpha1.TagRoleCommand)) > 0 {
		warnings = append(warnings, fmt.Sprintf(
			"IOModule %q gets Commands, and would still answer if its program stopped. Set its spec.heartbeat", module.Name))
	}
	return warnings
}

// unitsWithRole returns the sorted Units of the ControlModules that have a tag with the role at one of the IOModules.
func unitsWithRole(controlModules []*v1alpha1.ControlModule, modules map[string]bool, role v1alpha1.TagRole) []string {
	units := sets.New[string]()
	for _, c := range controlModules {
		if slices.ContainsFunc(c.Spec.Tags, func(tag v1alpha1.Tag) bool { return tag.Role == role && modules[tag.IOModuleRef.Name] }) {
			units.Insert(c.Spec.UnitRef.Name)
		}
	}
	return sets.List(units)
}
