package effective

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/field/protocol"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// Writer is a tag that writes an output.
type Writer struct {
	runtimeapi.TagKey
	// Unit is the name of the tag's Unit.
	Unit string
}

// Conflict means that two tags write the same output. Which hold value the output gets would be random.
type Conflict struct {
	// Younger belongs to the ControlModule that was created later, or comes later in the same one.
	Younger, Older Writer
	// Address (or channel name) and IOModule of the younger tag.
	Address, IOModule string
	// Neighbours is true if one tag writes the output as a part of a block or register.
	Neighbours bool
}

// String returns a message that names both tags.
func (c Conflict) String() string {
	text := fmt.Sprintf("tag %s/%s writes the same output as tag %s/%s: %s of IOModule %s",
		c.Younger.ControlModule, c.Younger.Name, c.Older.ControlModule, c.Older.Name, c.Address, c.IOModule)
	if c.Neighbours {
		text += " (with writeBlocks or bitWrite, the whole block or register belongs to one Unit and one IOModule)"
	}
	return text
}

const (
	// maxWriters is how many tags of other ControlModules a tag is compared with, oldest first.
	maxWriters = 64
	// maxConflicts limits the conflicts with each other ControlModule, and the tags of one ControlModule that write the same output. One
	// conflict is enough to refuse an output.
	maxConflicts = 8
)

// Index finds the ControlModules that use an IOModule and the tags that write an output. Informers keep it up to date.
type Index struct {
	mu             sync.Mutex
	controlModules map[types.NamespacedName]*v1alpha1.ControlModule
	profiles       map[types.NamespacedName]*v1alpha1.DeviceProfile
	// modules are the IOModules by namespace and name.
	modules map[string]map[string]*v1alpha1.IOModule
	// members are the ControlModules of each Unit.
	members map[types.NamespacedName]map[string]member
	// lines are the names of the modules on each line. Most lines have one module, for which a map would take 400 bytes.
	lines map[line][]string
	// users are the ControlModules that use an IOModule.
	users map[types.NamespacedName]map[types.NamespacedName]bool
	// written are the outputs of each ControlModule. writers are the outputs at each location, oldest first.
	written map[types.NamespacedName][]*output
	writers map[location][]*output
	// channels caches channels during one call.
	channels map[*v1alpha1.IOModule]Channels
}

// location is a location in a device. Devices of different namespaces never conflict.
type location struct{ namespace, device, name string }

// output is an output that one tag writes.
type output struct {
	location
	driver.Output
	controlModule *v1alpha1.ControlModule
	// tag is the index of the tag in the ControlModule.
	tag int
	// rewrittenBy is the tag's IOModule if this is a part of the block or register around the tag's value. Otherwise it is empty.
	rewrittenBy string
}

// conflictsWith reports whether two outputs must not both be written. Tags may share a block only if one runtime sends their writes one
// after the other.
func (o *output) conflictsWith(other *output) bool {
	if !o.Overlaps(other.Output) {
		return false
	}
	if o.rewrittenBy == "" && other.rewrittenBy == "" {
		return true
	}
	a := &o.controlModule.Spec
	b := &other.controlModule.Spec
	return a.UnitRef.Name != b.UnitRef.Name || a.Tags[o.tag].IOModuleRef.Name != b.Tags[other.tag].IOModuleRef.Name
}

// byAgeAndPart also sorts the outputs of one tag, such as the bits of a byte.
func byAgeAndPart(a, b *output) int {
	return cmp.Or(byAge(a, b), cmp.Compare(a.rewrittenBy, b.rewrittenBy), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Part, b.Part))
}

// byAge sorts outputs at one location, oldest first.
func byAge(a, b *output) int {
	return cmp.Or(a.controlModule.CreationTimestamp.Compare(b.controlModule.CreationTimestamp.Time),
		strings.Compare(a.controlModule.Name, b.controlModule.Name), cmp.Compare(a.tag, b.tag))
}

func (o *output) writer() Writer {
	spec := &o.controlModule.Spec
	return Writer{TagKey: runtimeapi.TagKey{ControlModule: o.controlModule.Name, Name: spec.Tags[o.tag].Name}, Unit: spec.UnitRef.Name}
}

// NewIndex returns an empty index.
func NewIndex() *Index {
	return &Index{
		controlModules: map[types.NamespacedName]*v1alpha1.ControlModule{},
		modules:        map[string]map[string]*v1alpha1.IOModule{},
		profiles:       map[types.NamespacedName]*v1alpha1.DeviceProfile{},
		members:        map[types.NamespacedName]map[string]member{},
		lines:          map[line][]string{},
		users:          map[types.NamespacedName]map[types.NamespacedName]bool{},
		written:        map[types.NamespacedName][]*output{},
		writers:        map[location][]*output{},
		channels:       map[*v1alpha1.IOModule]Channels{},
	}
}

// Changed handles an informer's event for a ControlModule, IOModule or DeviceProfile. before is nil for a new object, after for a deleted
// one. It returns the ControlModules whose conflicts may have changed.
func (x *Index) Changed(before, after metav1.Object) []types.NamespacedName {
	if before != nil && after != nil && before.GetUID() == after.GetUID() && before.GetGeneration() == after.GetGeneration() &&
		before.GetResourceVersion() != after.GetResourceVersion() {
		return nil // Only its status or metadata changed.
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	defer clear(x.channels)
	object := after
	if after == nil {
		object = before
	}
	affected := map[types.NamespacedName]bool{}
	touched := map[location]bool{}
	switch object.(type) {
	case *v1alpha1.ControlModule:
		current, _ := after.(*v1alpha1.ControlModule)
		x.setControlModule(keyOf(object), current, touched)
		if current != nil {
			affected[keyOf(object)] = true
		}
	case *v1alpha1.IOModule:
		current, _ := after.(*v1alpha1.IOModule)
		x.setModule(keyOf(object), current, touched)
		maps.Copy(affected, x.users[keyOf(object)])
	case *v1alpha1.DeviceProfile:
		current, _ := after.(*v1alpha1.DeviceProfile)
		for _, module := range x.setProfile(keyOf(object), current, touched) {
			maps.Copy(affected, x.users[keyOf(module)])
		}
	}
	for location := range touched {
		for _, output := range x.writers[location] {
			affected[keyOf(output.controlModule)] = true
		}
	}
	return slices.Collect(maps.Keys(affected))
}

// Conflicts returns the conflicts that a ControlModule, or the users of an IOModule, would have if the object were stored.
func (x *Index) Conflicts(object metav1.Object) []Conflict {
	x.mu.Lock()
	defer x.mu.Unlock()
	defer clear(x.channels)
	discarded := map[location]bool{}
	key := keyOf(object)
	switch object := object.(type) {
	case *v1alpha1.ControlModule:
		if previous := x.controlModules[key]; previous != object {
			x.setControlModule(key, object, discarded)
			defer x.setControlModule(key, previous, discarded)
		}
		return x.conflicts(key)
	case *v1alpha1.IOModule:
		previous := x.modules[key.Namespace][key.Name]
		x.setModule(key, object, discarded)
		defer x.setModule(key, previous, discarded)
		return x.conflicts(slices.SortedFunc(maps.Keys(x.users[key]), byName)...)
	case *v1alpha1.DeviceProfile:
		previous := x.profiles[key]
		users := map[types.NamespacedName]bool{}
		for _, module := range x.setProfile(key, object, discarded) {
			maps.Copy(users, x.users[keyOf(module)])
		}
		defer x.setProfile(key, previous, discarded)
		return x.conflicts(slices.SortedFunc(maps.Keys(users), byName)...)
	}
	return nil
}

// setProfile replaces a profile; nil removes it. It returns the modules that refer to it, without their profile, and adds the locations
// whose writers change to touched.
func (x *Index) setProfile(key types.NamespacedName, profile *v1alpha1.DeviceProfile, touched map[location]bool) []*v1alpha1.IOModule {
	delete(x.profiles, key)
	if profile != nil {
		x.profiles[key] = profile
	}
	clear(x.channels)
	modules := x.profiled(key)
	for _, module := range modules {
		x.setModule(keyOf(module), module, touched)
	}
	return modules
}

func (x *Index) profiled(key types.NamespacedName) []*v1alpha1.IOModule {
	var modules []*v1alpha1.IOModule
	for _, module := range x.modules[key.Namespace] {
		if ProfileName(&module.Spec) == key.Name {
			modules = append(modules, module)
		}
	}
	return modules
}

// Users returns the ControlModules that use an IOModule, sorted by name.
func (x *Index) Users(module types.NamespacedName) []*v1alpha1.ControlModule {
	x.mu.Lock()
	defer x.mu.Unlock()
	var users []*v1alpha1.ControlModule
	for _, key := range slices.SortedFunc(maps.Keys(x.users[module]), byName) {
		users = append(users, x.controlModules[key])
	}
	return users
}

// Module returns an IOModule with its profile, or nil.
func (x *Index) Module(key types.NamespacedName) *v1alpha1.IOModule {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.withProfile(x.modules[key.Namespace][key.Name])
}

// editedModules returns the IOModules that an edit of an IOModule, DeviceProfile or Controller changes, with their profiles.
func (x *Index) editedModules(before, after metav1.Object) (oldModules, newModules map[string]*v1alpha1.IOModule) {
	x.mu.Lock()
	defer x.mu.Unlock()
	edited := cmp.Or(after, before)
	modulesWith := func(version metav1.Object) map[string]*v1alpha1.IOModule {
		modules := map[string]*v1alpha1.IOModule{}
		switch edited.(type) {
		case *v1alpha1.IOModule:
			module, _ := version.(*v1alpha1.IOModule)
			modules[edited.GetName()] = x.withProfile(module)
		case *v1alpha1.DeviceProfile:
			profile, _ := version.(*v1alpha1.DeviceProfile)
			for _, module := range x.profiled(keyOf(edited)) {
				modules[module.Name] = WithProfile(module, profile)
			}
		case *v1alpha1.Controller:
			for name, module := range x.modules[edited.GetNamespace()] {
				if controllerOf(module) == edited.GetName() {
					modules[name] = x.withProfile(module)
				}
			}
		}
		return modules
	}
	return modulesWith(before), modulesWith(after)
}

func (x *Index) withProfile(module *v1alpha1.IOModule) *v1alpha1.IOModule {
	if module == nil || module.Spec.ProfileRef == nil {
		return module
	}
	return WithProfile(module, x.profiles[types.NamespacedName{Namespace: module.Namespace, Name: module.Spec.ProfileRef.Name}])
}

// onLinesOf returns the names of the modules, and of all others on their lines.
func (x *Index) onLinesOf(modules []*v1alpha1.IOModule) map[string]bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	names := map[string]bool{}
	lines := map[line]bool{}
	for _, module := range modules {
		if module != nil {
			names[module.Name] = true
			lines[lineOf(module)] = true
		}
	}
	for at := range lines {
		for _, name := range x.lines[at] {
			names[name] = true
		}
	}
	return names
}

// member is a ControlModule of a Unit.
type member struct {
	*v1alpha1.ControlModule
	// tagCount counts its tags at the first call. The caller must not hold the lock.
	tagCount func() int
}

// membersOf returns the ControlModules of a Unit by name.
func (x *Index) membersOf(unit types.NamespacedName) map[string]member {
	x.mu.Lock()
	defer x.mu.Unlock()
	return maps.Clone(x.members[unit])
}

// setMember adds a ControlModule to its Unit, and forgets the number of its tags.
func (x *Index) setMember(controlModule *v1alpha1.ControlModule) {
	unit := unitOf(controlModule)
	if x.members[unit] == nil {
		x.members[unit] = map[string]member{}
	}
	count := func() int { return countTags(controlModule, x.modulesIn(unit.Namespace)) }
	x.members[unit][controlModule.Name] = member{controlModule, sync.OnceValue(count)}
}

// TagCount returns the number of tags that the ControlModules of a Unit declare. It may exceed MaxUnitTags.
func (x *Index) TagCount(unit types.NamespacedName) int {
	count := 0
	for _, m := range x.membersOf(unit) {
		count += m.tagCount()
	}
	return count
}

// moduleLookup returns an IOModule with its profile, or nil.
type moduleLookup func(name string) *v1alpha1.IOModule

func (x *Index) modulesIn(namespace string) moduleLookup {
	return func(name string) *v1alpha1.IOModule {
		return x.Module(types.NamespacedName{Namespace: namespace, Name: name})
	}
}

func unitOf(controlModule *v1alpha1.ControlModule) types.NamespacedName {
	return types.NamespacedName{Namespace: controlModule.Namespace, Name: controlModule.Spec.UnitRef.Name}
}

// line is a host and port. Its modules share the connections and the time of one device or gateway.
type line struct{ namespace, hostPort string }

// lineOf returns the line of a module, or the zero line.
func lineOf(module *v1alpha1.IOModule) line {
	if module == nil {
		return line{}
	}
	hostPort := canonicalHostPort(&module.Spec)
	if hostPort == "" {
		return line{}
	}
	return line{module.Namespace, hostPort}
}

func byName(a, b types.NamespacedName) int { return strings.Compare(a.Name, b.Name) }

func keyOf(object metav1.Object) types.NamespacedName {
	return types.NamespacedName{Namespace: object.GetNamespace(), Name: object.GetName()}
}

// setModule replaces an IOModule; nil removes it. It adds the locations whose writers change to touched.
func (x *Index) setModule(key types.NamespacedName, module *v1alpha1.IOModule, touched map[location]bool) {
	if at := lineOf(x.modules[key.Namespace][key.Name]); at != (line{}) {
		x.lines[at] = slices.DeleteFunc(x.lines[at], func(name string) bool { return name == key.Name })
		if len(x.lines[at]) == 0 {
			delete(x.lines, at)
		}
	}
	if at := lineOf(module); at != (line{}) {
		x.lines[at] = append(x.lines[at], key.Name)
	}
	switch modules := x.modules[key.Namespace]; {
	case module == nil:
		if delete(modules, key.Name); len(modules) == 0 {
			delete(x.modules, key.Namespace)
		}
	case modules == nil:
		x.modules[key.Namespace] = map[string]*v1alpha1.IOModule{key.Name: module}
	default:
		modules[key.Name] = module
	}
	for _, user := range slices.Collect(maps.Keys(x.users[key])) {
		controlModule := x.controlModules[user]
		x.setMember(controlModule)
		// Check this first: most modules have only inputs, and a ControlModule may have thousands of tags.
		if slices.ContainsFunc(controlModule.Spec.Tags, func(tag v1alpha1.Tag) bool {
			return tag.IOModuleRef.Name == key.Name && writes(&tag)
		}) {
			x.setControlModule(user, controlModule, touched)
		}
	}
}

func writes(tag *v1alpha1.Tag) bool {
	t := Tag{Access: tag.Access, HoldValue: tag.HoldValue}
	return t.writes()
}

// setControlModule replaces a ControlModule; nil removes it. It adds the locations whose writers change to touched.
func (x *Index) setControlModule(key types.NamespacedName, controlModule *v1alpha1.ControlModule, touched map[location]bool) {
	for _, previous := range x.written[key] {
		at := x.writers[previous.location]
		if i, ok := slices.BinarySearchFunc(at, previous, byAgeAndPart); ok {
			at = slices.Delete(at, i, i+1)
		}
		x.writers[previous.location] = at
		if len(at) == 0 {
			delete(x.writers, previous.location)
		}
		touched[previous.location] = true
	}
	if previous := x.controlModules[key]; previous != nil {
		unit := unitOf(previous)
		if delete(x.members[unit], key.Name); len(x.members[unit]) == 0 {
			delete(x.members, unit)
		}
		for _, name := range Requires(previous) {
			module := types.NamespacedName{Namespace: key.Namespace, Name: name}
			if delete(x.users[module], key); len(x.users[module]) == 0 {
				delete(x.users, module)
			}
		}
	}
	delete(x.controlModules, key)
	delete(x.written, key)
	if controlModule == nil {
		return
	}
	x.controlModules[key] = controlModule
	x.setMember(controlModule)
	for _, name := range Requires(controlModule) {
		module := types.NamespacedName{Namespace: key.Namespace, Name: name}
		if x.users[module] == nil {
			x.users[module] = map[types.NamespacedName]bool{}
		}
		x.users[module][key] = true
	}
	tags := map[output]int{}
	for _, written := range x.outputsOf(controlModule) {
		untagged := *written
		untagged.tag = 0
		if tags[untagged]++; tags[untagged] > maxConflicts {
			continue
		}
		at := x.writers[written.location]
		i, duplicate := slices.BinarySearchFunc(at, written, byAgeAndPart)
		if !duplicate {
			x.writers[written.location] = slices.Insert(at, i, written)
			x.written[key] = append(x.written[key], written)
			touched[written.location] = true
		}
	}
}

// outputsOf returns the outputs that the tags of a ControlModule write. Invalid tags have no outputs.
func (x *Index) outputsOf(controlModule *v1alpha1.ControlModule) []*output {
	var all []*output
	for i, tag := range tagsOf(controlModule) {
		module := x.modules[controlModule.Namespace][tag.IOModule]
		if module == nil || !tag.writes() {
			continue
		}
		if _, known := x.channels[module]; !known {
			x.channels[module] = ChannelsOf(&x.withProfile(module).Spec)
		}
		device := deviceOf(module)
		add := func(outputs []driver.Output, rewrittenBy string) {
			for _, written := range outputs {
				all = append(all, &output{
					location:      location{controlModule.Namespace, device, written.Place},
					Output:        written,
					controlModule: controlModule,
					tag:           i,
					rewrittenBy:   rewrittenBy,
				})
			}
		}
		if outputs := outputsAt(&tag, x.channels[module]); len(outputs) > 0 {
			add(outputs, "")
			add(rewrittenAt(&tag, x.channels[module]), module.Name)
		}
	}
	return all
}

// rewrittenAt returns the block or register that a valid tag writes as a whole, if any.
func rewrittenAt(tag *Tag, channels Channels) []driver.Output {
	if channels.registers == nil || channels.registers.WriteSettings() == "" {
		return nil
	}
	resolved, _ := channels.Resolve(tag)
	return channels.registers.Rewritten(protocol.DriverChannel(&resolved.Channel))
}

// outputsAt returns the outputs that a tag writes, or none if its address is invalid.
func outputsAt(tag *Tag, channels Channels) []driver.Output {
	resolved, problem := channels.Resolve(tag)
	if problem != nil {
		return nil
	}
	outputs, _ := protocol.Of(channels.module).Outputs(channels.module, protocol.DriverChannel(&resolved.Channel))
	return outputs
}

// deviceOf returns the same text for two IOModules with the same device, as far as their settings show. Each simulation is a separate
// device.
func deviceOf(module *v1alpha1.IOModule) string {
	spec := &module.Spec
	hostPort := canonicalHostPort(spec)
	if hostPort == "" {
		return "IOModule " + module.Name
	}
	return hostPort + " " + protocol.NetworkOf(spec).OutputDevice(spec)
}

// conflicts returns the conflicts of ControlModules with each other and with all others.
func (x *Index) conflicts(keys ...types.NamespacedName) []Conflict {
	var conflicts []Conflict
	seen := map[[2]Writer]bool{}
	for _, key := range keys {
		counts := map[*v1alpha1.ControlModule]int{}
		// Two tags count once, also if they share many outputs.
		counted := map[[2]Writer]bool{}
		for _, output := range x.written[key] {
			others := 0
			for _, other := range x.writers[output.location] {
				if other.controlModule == output.controlModule && other.tag == output.tag || !output.conflictsWith(other) {
					continue
				}
				// Do not count own tags, so that they cannot hide those of others.
				if other.controlModule != output.controlModule {
					others++
				}
				if others > maxWriters {
					break
				}
				if counts[other.controlModule] >= maxConflicts {
					continue
				}
				older := other
				younger := output
				if byAge(output, other) < 0 {
					older = output
					younger = other
				}
				pair := [2]Writer{younger.writer(), older.writer()}
				if !counted[pair] {
					counted[pair] = true
					counts[other.controlModule]++
				}
				if seen[pair] {
					continue
				}
				seen[pair] = true
				tag := &younger.controlModule.Spec.Tags[younger.tag]
				conflicts = append(conflicts, Conflict{
					Younger: pair[0], Older: pair[1], Address: cmp.Or(tag.Address, tag.Channel), IOModule: tag.IOModuleRef.Name,
					Neighbours: output.rewrittenBy != "" || other.rewrittenBy != "",
				})
			}
		}
	}
	return conflicts
}
