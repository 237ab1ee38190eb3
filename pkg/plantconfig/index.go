package plantconfig

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/siderolabs/gen/xslices"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// Index serves queries about the relations between objects, such as "which Units use this IOModule?". A ControlModule links the two. It
// is a "member" of its Unit, and a "user" of each IOModule that its tags refer to:
//
//	Unit <-- ControlModule --> IOModule --> DeviceProfile
//
// The Index also knows which IOModules share a line, and which tags write each output of a device. Informers pass their
// events to Update, whose result tells controllers what to reconcile.
//
// Do not change the objects that the Index returns. Their status may be old.
type Index struct {
	// outputsMu protects outputs. Update locks it before mu, and keeps it for the whole change. So code that has locked outputsMu sees
	// outputs that match the maps below.
	outputsMu sync.Mutex
	outputs   outputTable

	// mu protects the maps below. It is never locked during the slow resolving of tags, because the lookups that are needed to stop a
	// Unit must not wait for that.
	mu             sync.RWMutex
	controlModules map[types.NamespacedName]*member
	// members are the ControlModules of each Unit, and users those of each IOModule.
	members, users map[types.NamespacedName][]*member
	// modules are the IOModules by namespace and name.
	modules  map[string]map[string]storedModule
	profiles map[types.NamespacedName]*v1alpha1.DeviceProfile
	lines    map[line][]lineMember
}

// member is a ControlModule of a Unit.
type member struct {
	*v1alpha1.ControlModule
	// modules are the sorted names of the IOModules that it uses.
	modules []string
	// tagCount counts its tags at the first call. The caller must not hold mu.
	tagCount func() int
}

// storedModule is an IOModule without its profile.
type storedModule struct {
	object *v1alpha1.IOModule
	// hostPort is that of its line, or "".
	hostPort string
}

// Change is the creation, edit or deletion of a ControlModule, IOModule or DeviceProfile, with the objects that it affects.
type Change struct {
	// Object is the last version of the object.
	Object  metav1.Object
	Deleted bool
	// Units use the object, or used it before. Some of them might not exist.
	Units []types.NamespacedName
	// ModulesChanged is true if these Units might require other IOModules than before.
	ModulesChanged bool
	// Sharers are the Units for which SharesConnection may have changed.
	Sharers []types.NamespacedName
	// ControlModules are those whose IOModules or conflicts may have changed.
	ControlModules []types.NamespacedName
	// WatchdogOwners are the Units for which ConflictingWatchdogs may have changed.
	WatchdogOwners []types.NamespacedName
	// Err has the recovered panics of driver code that parses settings and addresses. After a panic, the Index may lack some outputs, but
	// still knows which IOModules each Unit requires. Conflicts does not hide the problem, because it runs the same code and panics too.
	Err error
}

// NewIndex returns an empty index.
func NewIndex() *Index {
	return &Index{
		outputs:        newOutputTable(),
		controlModules: map[types.NamespacedName]*member{},
		members:        map[types.NamespacedName][]*member{},
		users:          map[types.NamespacedName][]*member{},
		modules:        map[string]map[string]storedModule{},
		profiles:       map[types.NamespacedName]*v1alpha1.DeviceProfile{},
		lines:          map[line][]lineMember{},
	}
}

// Update handles an informer's event for a ControlModule, IOModule or DeviceProfile. before is nil for a new object, after for a deleted
// one. It returns nil if only the status or the metadata changed.
func (x *Index) Update(before, after metav1.Object) *Change {
	if sameSpec(before, after) {
		if module, ok := after.(*v1alpha1.IOModule); ok {
			x.releasePreviousVersion(module)
		}
		return nil
	}
	x.outputsMu.Lock()
	defer x.outputsMu.Unlock()
	change := &Change{Object: cmp.Or(after, before), Deleted: after == nil}
	key := keyOf(change.Object)
	switch change.Object.(type) {
	case *v1alpha1.ControlModule:
		controlModule, _ := after.(*v1alpha1.ControlModule)
		x.updateControlModule(change, key, controlModule)
	case *v1alpha1.IOModule:
		module, _ := after.(*v1alpha1.IOModule)
		x.updateModules(change, map[string]*v1alpha1.IOModule{key.Name: module})
	case *v1alpha1.DeviceProfile:
		profile, _ := after.(*v1alpha1.DeviceProfile)
		x.setProfile(key, profile)
		x.updateModules(change, x.modulesWhere(key.Namespace, hasProfile(key.Name)))
	}
	return change
}

// sameSpec reports whether an update changed only the status or the metadata. An informer's resync, which repeats the same resource
// version, counts as a change.
func sameSpec(before, after metav1.Object) bool {
	if before == nil || after == nil {
		return false
	}
	resync := before.GetResourceVersion() == after.GetResourceVersion()
	sameGeneration := before.GetUID() == after.GetUID() && before.GetGeneration() == after.GetGeneration()
	return !resync && sameGeneration
}

// updateControlModule replaces a ControlModule; nil removes it.
func (x *Index) updateControlModule(change *Change, key types.NamespacedName, controlModule *v1alpha1.ControlModule) {
	var added *member
	if controlModule != nil {
		added = &member{controlModule, ModulesOf(controlModule), x.tagCounter(controlModule)}
	}
	removed := x.setMember(key, added)
	var units, modules []string
	for _, version := range []*member{removed, added} {
		if version != nil {
			units = append(units, version.Spec.UnitRef.Name)
			modules = append(modules, version.modules...)
		}
	}
	change.Units = keysIn(key.Namespace, units)
	replaced := removed != nil && added != nil
	sameModules := replaced && slices.Equal(removed.modules, added.modules)
	movedToOtherUnit := len(change.Units) > 1
	change.ModulesChanged = !sameModules || movedToOtherUnit
	if change.ModulesChanged {
		change.Sharers = keysIn(key.Namespace, x.sharersOf(key.Namespace, modules))
	}
	affected := x.updateOutputs(change, map[types.NamespacedName]*v1alpha1.ControlModule{key: controlModule})
	if controlModule != nil {
		affected = append(affected, key.Name)
	}
	change.ControlModules = keysIn(key.Namespace, affected)
}

// updateModules replaces IOModules by name; nil removes one.
func (x *Index) updateModules(change *Change, modules map[string]*v1alpha1.IOModule) {
	namespace := change.Object.GetNamespace()
	names := slices.Collect(maps.Keys(modules))
	// An IOModule can move to another line, which affects the Units on both lines. So collect them before and after the change.
	previousSharers := x.sharersOf(namespace, names)
	for name, module := range modules {
		// After a panic both stay zero, so the IOModule is stored without a line.
		var membership lineMember
		var newLine line
		change.Err = errors.Join(change.Err, panics.Try(func() { newLine, membership = lineMembership(x.withProfile(module)) }))
		x.setModule(types.NamespacedName{Namespace: namespace, Name: name}, storedModule{module, newLine.hostPort}, membership)
	}
	change.Sharers = keysIn(namespace, slices.Concat(previousSharers, x.sharersOf(namespace, names)))
	x.updateUsers(change, modules)
}

// updateUsers updates the outputs of the ControlModules that use the changed IOModules, and adds the affected objects to change.
func (x *Index) updateUsers(change *Change, modules map[string]*v1alpha1.IOModule) {
	namespace := change.Object.GetNamespace()
	names := slices.Collect(maps.Keys(modules))
	writesToModules := func(tag v1alpha1.Tag) bool {
		_, changed := modules[tag.IOModuleRef.Name]
		return changed && writes(&tag)
	}
	var units, users []string
	writers := map[types.NamespacedName]*v1alpha1.ControlModule{}
	for _, user := range x.UsersOf(namespace, names...) {
		units = append(units, user.Spec.UnitRef.Name)
		users = append(users, user.Name)
		// Resolve the outputs again only if the ControlModule writes to a changed IOModule, because it may have thousands of tags.
		if slices.ContainsFunc(user.Spec.Tags, writesToModules) {
			writers[keyOf(user)] = user
		}
	}
	change.Units = keysIn(namespace, units)
	change.ControlModules = keysIn(namespace, slices.Concat(users, x.updateOutputs(change, writers)))
}

// updateOutputs resolves the outputs of ControlModules again; nil removes them. It returns the names of all ControlModules that write at
// the previous or the new locations.
func (x *Index) updateOutputs(change *Change, controlModules map[types.NamespacedName]*v1alpha1.ControlModule) []string {
	resolver := newResolver(x.modulesIn(change.Object.GetNamespace()))
	touched := sets.New[location]()
	for key, controlModule := range controlModules {
		var outputs []*output
		if controlModule != nil {
			change.Err = errors.Join(change.Err, panics.Try(func() { outputs = resolver.writtenBy(controlModule) }))
		}
		for _, o := range slices.Concat(x.outputs.written[key], outputs) {
			touched.Insert(o.location)
		}
		x.outputs.set(key, outputs)
	}
	names := sets.New[string]()
	for at := range touched {
		for _, o := range x.outputs.writers[at] {
			names.Insert(o.controlModule.Name)
			if o.watchdog {
				change.WatchdogOwners = append(change.WatchdogOwners, unitOf(o.controlModule))
			}
		}
	}
	return names.UnsortedList()
}

// keysIn returns the sorted keys for names in a namespace, without duplicates.
func keysIn(namespace string, names []string) []types.NamespacedName {
	unique := slices.Compact(slices.Sorted(slices.Values(names)))
	return xslices.Map(unique, func(name string) types.NamespacedName { return types.NamespacedName{Namespace: namespace, Name: name} })
}

func unitOf(controlModule *v1alpha1.ControlModule) types.NamespacedName {
	return types.NamespacedName{Namespace: controlModule.Namespace, Name: controlModule.Spec.UnitRef.Name}
}

func byName(a, b types.NamespacedName) int { return strings.Compare(a.Name, b.Name) }

func keyOf(object metav1.Object) types.NamespacedName {
	return types.NamespacedName{Namespace: object.GetNamespace(), Name: object.GetName()}
}
