package plantconfig

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// This file finds tags that write the same output of a device, such as one coil or one bit of a register. The Index has a table of all
// written outputs. An edit is tried on a copy of the affected part of that table.

// Writer is a tag that writes an output.
type Writer struct {
	runtimeapi.TagKey
	// Unit is the name of the tag's Unit.
	Unit string
}

// Conflict means that two tags write the same output. Which hold value the output gets would be random.
type Conflict struct {
	// Newer belongs to the ControlModule that was created later, or comes later in the same one.
	Newer, Older Writer
	// Address (or channel name) and IOModule of the newer tag.
	Address, IOModule string
	// Neighbours is true if one tag writes the output as a part of a block or register.
	Neighbours bool
	// Watchdog is true if one of the tags is a watchdog. A watchdog is written in every state, so it would keep switching the output.
	Watchdog bool
}

// String returns a message that names both tags.
func (c Conflict) String() string {
	text := fmt.Sprintf("tag %s/%s writes the same output as tag %s/%s: %s of IOModule %s",
		c.Newer.ControlModule, c.Newer.Name, c.Older.ControlModule, c.Older.Name, c.Address, c.IOModule)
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

// location is a location in a device. Devices of different namespaces never conflict.
type location struct{ namespace, device, name string }

// output is an output that one tag writes.
type output struct {
	location
	driver.Output
	controlModule *v1alpha1.ControlModule
	// tag is the index of the tag in the ControlModule.
	tag int
	// rewrittenBy is empty for the tag's own value. With writeBlocks or bitWrite, a write also rewrites the block or register around the
	// value. For the outputs of that block or register, rewrittenBy is the name of the tag's IOModule.
	rewrittenBy string
	watchdog    bool
}

// conflictsWith reports whether two outputs must not both be written. Two tags must never write the same value. They may have different
// values in one block that is written as a whole, but only with the same Unit and IOModule. One runtime then sends their writes one after
// the other, so that neither undoes the other.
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

func (o *output) sameTag(other *output) bool {
	return o.controlModule == other.controlModule && o.tag == other.tag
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

// Conflicts returns the conflicts that a ControlModule, or the users of an IOModule or DeviceProfile, would have if the object were stored.
func (x *Index) Conflicts(object metav1.Object) []Conflict {
	modules := x.modulesIn(object.GetNamespace())
	var users []*v1alpha1.ControlModule
	switch object := object.(type) {
	case *v1alpha1.ControlModule:
		users = []*v1alpha1.ControlModule{object}
	case *v1alpha1.IOModule, *v1alpha1.DeviceProfile:
		edited := x.editedModules(object, object)
		modules = modules.with(edited)
		users = x.UsersOf(object.GetNamespace(), slices.Collect(maps.Keys(edited))...)
	}
	resolver := newResolver(modules)
	proposed := map[types.NamespacedName][]*output{}
	for _, user := range users {
		proposed[keyOf(user)] = resolver.writtenBy(user)
	}
	table := x.excerpt(proposed)
	for key, outputs := range proposed {
		table.set(key, outputs)
	}
	return table.conflicts(slices.SortedFunc(maps.Keys(proposed), byName))
}

// excerpt copies the part of the table that proposed outputs touch. So requests of users hold no lock while they compare outputs.
func (x *Index) excerpt(proposed map[types.NamespacedName][]*output) outputTable {
	x.outputsMu.Lock()
	defer x.outputsMu.Unlock()
	table := newOutputTable()
	for key, outputs := range proposed {
		table.written[key] = x.outputs.written[key]
		for _, o := range outputs {
			if table.writers[o.location] == nil {
				table.writers[o.location] = slices.Clone(x.outputs.writers[o.location])
			}
		}
	}
	return table
}

// outputTable has the outputs that tags write.
type outputTable struct {
	// written are the outputs of each ControlModule. writers are the outputs at each location, oldest first.
	written map[types.NamespacedName][]*output
	writers map[location][]*output
}

func newOutputTable() outputTable {
	return outputTable{written: map[types.NamespacedName][]*output{}, writers: map[location][]*output{}}
}

// set replaces the outputs of a ControlModule.
func (t outputTable) set(key types.NamespacedName, outputs []*output) {
	for _, previous := range t.written[key] {
		at := t.writers[previous.location]
		if i, ok := slices.BinarySearchFunc(at, previous, byAgeAndPart); ok {
			at = slices.Delete(at, i, i+1)
		}
		setList(t.writers, previous.location, at)
	}
	delete(t.written, key)
	// Count the tags of each output, and keep only the first maxConflicts.
	tags := map[output]int{}
	for _, written := range outputs {
		// Clear the index of the tag in a copy, so that all tags that write this output have the same map key.
		untagged := *written
		untagged.tag = 0
		tags[untagged]++
		if tags[untagged] > maxConflicts {
			continue
		}
		at := t.writers[written.location]
		if i, duplicate := slices.BinarySearchFunc(at, written, byAgeAndPart); !duplicate {
			t.writers[written.location] = slices.Insert(at, i, written)
			t.written[key] = append(t.written[key], written)
		}
	}
}

// conflicts returns the conflicts of ControlModules with each other and with all others.
func (t outputTable) conflicts(keys []types.NamespacedName) []Conflict {
	// maxConflicts applies to each group. Watchdogs have their own group, so that other conflicts cannot use up their limit.
	type group struct {
		controlModule *v1alpha1.ControlModule
		watchdog      bool
	}
	var conflicts []Conflict
	// reported has the pairs of tags that are in the result. A pair is found from both sides if keys has both of its ControlModules.
	reported := map[[2]Writer]bool{}
	for _, key := range keys {
		counts := map[group]int{}
		// counted has the pairs that this ControlModule has added to counts. Two tags count once, even if they share many outputs, such as
		// the bits of a byte.
		counted := map[[2]Writer]bool{}
		for _, output := range t.written[key] {
			foreignWriters := 0
			for _, other := range t.writers[output.location] {
				if output.sameTag(other) || !output.conflictsWith(other) {
					continue
				}
				// Only tags of other ControlModules count towards maxWriters, so that own tags cannot use up that limit.
				if other.controlModule != output.controlModule {
					foreignWriters++
				}
				if foreignWriters > maxWriters {
					break
				}
				pairGroup := group{other.controlModule, output.watchdog || other.watchdog}
				if counts[pairGroup] >= maxConflicts {
					continue
				}
				older := other
				newer := output
				if byAge(output, other) < 0 {
					older = output
					newer = other
				}
				pair := [2]Writer{newer.writer(), older.writer()}
				if !counted[pair] {
					counted[pair] = true
					counts[pairGroup]++
				}
				if reported[pair] {
					continue
				}
				reported[pair] = true
				conflicts = append(conflicts, conflictBetween(newer, older))
			}
		}
	}
	return conflicts
}

// conflictBetween describes the conflict of two outputs.
func conflictBetween(newer, older *output) Conflict {
	tag := &newer.controlModule.Spec.Tags[newer.tag]
	return Conflict{
		Newer:      newer.writer(),
		Older:      older.writer(),
		Address:    cmp.Or(tag.Address, tag.Channel),
		IOModule:   tag.IOModuleRef.Name,
		Neighbours: newer.rewrittenBy != "" || older.rewrittenBy != "",
		Watchdog:   newer.watchdog || older.watchdog,
	}
}

// writtenBy returns the outputs that the tags of a ControlModule write. Invalid tags have no outputs.
func (r resolver) writtenBy(controlModule *v1alpha1.ControlModule) []*output {
	var all []*output
	for i := range controlModule.Spec.Tags {
		tag := tagOf(controlModule.Name, &controlModule.Spec.Tags[i])
		if !tag.writes() {
			continue
		}
		// channelsOf also fills r.devices, if the IOModule exists.
		channels := r.channelsOf(tag.IOModule)
		device, exists := r.devices[tag.IOModule]
		if !exists {
			continue
		}
		add := func(outputs []driver.Output, rewrittenBy string) {
			for _, written := range outputs {
				all = append(all, &output{
					location:      location{controlModule.Namespace, device, written.Location},
					Output:        written,
					controlModule: controlModule,
					tag:           i,
					rewrittenBy:   rewrittenBy,
					watchdog:      tag.Role == v1alpha1.TagRoleWatchdog,
				})
			}
		}
		if outputs := outputsAt(&tag, channels); len(outputs) > 0 {
			add(outputs, "")
			add(rewrittenAt(&tag, channels), tag.IOModule)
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

// overlap reports whether two values in one device share an output.
func overlap(a, b []driver.Output) bool {
	return slices.ContainsFunc(a, func(output driver.Output) bool { return slices.ContainsFunc(b, output.Overlaps) })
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
