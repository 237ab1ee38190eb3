package plantconfig

import (
	"maps"
	"slices"

	"github.com/siderolabs/gen/xslices"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// ModulesOf returns the sorted names of the IOModules that a Unit uses. Some of them might not exist.
func (x *Index) ModulesOf(unit types.NamespacedName) []string {
	var names []string
	for _, m := range x.membersOf(unit) {
		names = append(names, m.modules...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// UnitsOf returns the sorted Units that use an IOModule. Some of them might not exist.
func (x *Index) UnitsOf(module types.NamespacedName) []types.NamespacedName {
	x.mu.RLock()
	defer x.mu.RUnlock()
	names := xslices.Map(x.users[module], func(user *member) string { return user.Spec.UnitRef.Name })
	return keysIn(module.Namespace, names)
}

// ControlModulesOf returns the ControlModules of a Unit, sorted by name.
func (x *Index) ControlModulesOf(unit types.NamespacedName) []*v1alpha1.ControlModule {
	controlModules := xslices.Map(x.membersOf(unit), func(m member) *v1alpha1.ControlModule { return m.ControlModule })
	slices.SortFunc(controlModules, byControlModuleName)
	return controlModules
}

// ModuleOfTag returns the name of the IOModule of a tag, given as CONTROLMODULE/TAG, or "".
func (x *Index) ModuleOfTag(unit types.NamespacedName, path string) string {
	key := runtimeapi.ParseTagKey(path)
	for _, m := range x.membersOf(unit) {
		if m.Name != key.ControlModule {
			continue
		}
		if candidates := modulesOfTag(m.ControlModule, key.Name); len(candidates) == 1 {
			return candidates[0]
		}
		// Several entries of tagsFrom can provide the tag, so list their tags to find the right one.
		for tag := range sourcedTags(m.ControlModule, x.modulesIn(unit.Namespace)) {
			if tag.TagKey == key {
				return tag.IOModule
			}
		}
	}
	return ""
}

// TagCount returns the number of tags that the ControlModules of a Unit declare. It may exceed MaxUnitTags.
func (x *Index) TagCount(unit types.NamespacedName) int {
	count := 0
	for _, m := range x.membersOf(unit) {
		count += m.tagCount()
	}
	return count
}

// membersOf returns copies of the members of a Unit.
func (x *Index) membersOf(unit types.NamespacedName) []member {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return xslices.Map(x.members[unit], func(m *member) member { return *m })
}

// Users returns the ControlModules that use an IOModule, sorted by name.
func (x *Index) Users(module types.NamespacedName) []*v1alpha1.ControlModule {
	return x.UsersOf(module.Namespace, module.Name)
}

// UsersOf returns the ControlModules that use one of the IOModules, sorted by name.
func (x *Index) UsersOf(namespace string, modules ...string) []*v1alpha1.ControlModule {
	x.mu.RLock()
	defer x.mu.RUnlock()
	users := map[*v1alpha1.ControlModule]bool{}
	for _, name := range modules {
		for _, user := range x.users[types.NamespacedName{Namespace: namespace, Name: name}] {
			users[user.ControlModule] = true
		}
	}
	return slices.SortedFunc(maps.Keys(users), byControlModuleName)
}

func byControlModuleName(a, b *v1alpha1.ControlModule) int { return byName(keyOf(a), keyOf(b)) }

// Module returns an IOModule with its profile, or nil.
func (x *Index) Module(key types.NamespacedName) *v1alpha1.IOModule {
	return x.withProfile(x.storedModule(key).object)
}

func (x *Index) storedModule(key types.NamespacedName) storedModule {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.modules[key.Namespace][key.Name]
}

func (x *Index) withProfile(module *v1alpha1.IOModule) *v1alpha1.IOModule {
	if module == nil || module.Spec.ProfileRef == nil {
		return module
	}
	x.mu.RLock()
	profile := x.profiles[types.NamespacedName{Namespace: module.Namespace, Name: module.Spec.ProfileRef.Name}]
	x.mu.RUnlock()
	return WithProfile(module, profile)
}

// moduleLookup returns an IOModule with its profile, or nil.
type moduleLookup func(name string) *v1alpha1.IOModule

func (x *Index) modulesIn(namespace string) moduleLookup {
	return func(name string) *v1alpha1.IOModule {
		return x.Module(types.NamespacedName{Namespace: namespace, Name: name})
	}
}

// modulesWhere returns the matching IOModules of a namespace by name, without their profiles.
func (x *Index) modulesWhere(namespace string, matches func(*v1alpha1.IOModule) bool) map[string]*v1alpha1.IOModule {
	x.mu.RLock()
	defer x.mu.RUnlock()
	modules := map[string]*v1alpha1.IOModule{}
	for name, module := range x.modules[namespace] {
		if matches(module.object) {
			modules[name] = module.object
		}
	}
	return modules
}

func hasProfile(name string) func(*v1alpha1.IOModule) bool {
	return func(module *v1alpha1.IOModule) bool { return ProfileName(&module.Spec) == name }
}

// editedModules returns the IOModules that an edit of an IOModule, DeviceProfile or Controller affects, by name and merged with their
// profiles. edited gives the kind and name of the object. version is the content to assume instead of the stored one; nil means that the
// object does not exist.
func (x *Index) editedModules(edited, version metav1.Object) map[string]*v1alpha1.IOModule {
	modules := map[string]*v1alpha1.IOModule{}
	switch edited.(type) {
	case *v1alpha1.IOModule:
		module, _ := version.(*v1alpha1.IOModule)
		modules[edited.GetName()] = x.withProfile(module)
	case *v1alpha1.DeviceProfile:
		profile, _ := version.(*v1alpha1.DeviceProfile)
		for name, module := range x.modulesWhere(edited.GetNamespace(), hasProfile(edited.GetName())) {
			modules[name] = WithProfile(module, profile)
		}
	case *v1alpha1.Controller:
		bound := func(module *v1alpha1.IOModule) bool { return ControllerOf(module) == edited.GetName() }
		for name, module := range x.modulesWhere(edited.GetNamespace(), bound) {
			modules[name] = x.withProfile(module)
		}
	}
	return modules
}

// with returns a lookup in which some IOModules are replaced.
func (stored moduleLookup) with(edited map[string]*v1alpha1.IOModule) moduleLookup {
	return func(name string) *v1alpha1.IOModule {
		if module, ok := edited[name]; ok {
			return module
		}
		return stored(name)
	}
}
