package plantconfig

import (
	"slices"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// TakenOutputs returns the tags of a Unit that would write a safe value or a command to an output that belongs to another tag.
//
// If another tag writes the same output, that tag owns it in two cases: its ControlModule is older (or it comes earlier in the same one),
// or it is in another Unit for which inUse returns true.
func (x *Index) TakenOutputs(unit types.NamespacedName, inUse func(unit string) bool) []runtimeapi.TagKey {
	x.outputsMu.Lock()
	defer x.outputsMu.Unlock()
	return x.tagsWith(unit, func(o *output) bool {
		// Skip watchdogs and Setpoints, because they write neither a safe value nor a command.
		if tag := &o.controlModule.Spec.Tags[o.tag]; tag.Role == v1alpha1.TagRoleWatchdog || tag.Role == v1alpha1.TagRoleSetpoint {
			return false
		}
		return slices.ContainsFunc(x.outputs.writers[o.location], func(other *output) bool {
			if !o.conflictsWith(other) {
				return false
			}
			otherIsOlder := byAge(other, o) < 0
			if otherIsOlder {
				return true
			}
			owner := other.writer().Unit
			return owner != unit.Name && inUse(owner)
		})
	})
}

// ConflictingWatchdogs returns the watchdogs of a Unit that write the output of another tag.
func (x *Index) ConflictingWatchdogs(unit types.NamespacedName) sets.Set[runtimeapi.TagKey] {
	x.outputsMu.Lock()
	defer x.outputsMu.Unlock()
	tags := sets.New[runtimeapi.TagKey]()
	for _, controlModule := range x.ControlModulesOf(unit) {
		for _, o := range x.outputs.written[keyOf(controlModule)] {
			conflicts := func(other *output) bool { return !o.sameTag(other) && o.conflictsWith(other) }
			if o.watchdog && slices.ContainsFunc(x.outputs.writers[o.location], conflicts) {
				tags.Insert(o.writer().TagKey)
			}
		}
	}
	return tags
}

// WrittenElsewhere returns the tags of a Unit whose endpoint and address a tag in another namespace writes, too.
func (x *Index) WrittenElsewhere(unit types.NamespacedName) []runtimeapi.TagKey {
	x.outputsMu.Lock()
	defer x.outputsMu.Unlock()
	namespaces := sets.New[string]()
	for key := range x.outputs.written {
		if key.Namespace != unit.Namespace {
			namespaces.Insert(key.Namespace)
		}
	}
	return x.tagsWith(unit, func(o *output) bool {
		name := o.controlModule.Spec.Tags[o.tag].IOModuleRef.Name
		if x.storedModule(types.NamespacedName{Namespace: unit.Namespace, Name: name}).hostPort == "" {
			// An IOModule without a host and port is a simulation, which no other namespace can reach.
			return false
		}
		// The key of the table includes the namespace, so look up the same device and address under each other namespace.
		for namespace := range namespaces {
			at := o.location
			at.namespace = namespace
			if slices.ContainsFunc(x.outputs.writers[at], func(other *output) bool { return o.Overlaps(other.Output) }) {
				return true
			}
		}
		return false
	})
}

// tagsWith returns the tags of a Unit that have a matching output, in the order of Config.Tags.
func (x *Index) tagsWith(unit types.NamespacedName, matches func(*output) bool) []runtimeapi.TagKey {
	resolver := newResolver(x.modulesIn(unit.Namespace))
	var tags []runtimeapi.TagKey
	for _, controlModule := range x.ControlModulesOf(unit) {
		// Resolve the tags again instead of reading x.outputs, because that table keeps at most maxConflicts tags of a ControlModule for
		// each output.
		for _, o := range resolver.writtenBy(controlModule) {
			if matches(o) {
				tags = append(tags, o.writer().TagKey)
			}
		}
	}
	return slices.Compact(tags)
}
