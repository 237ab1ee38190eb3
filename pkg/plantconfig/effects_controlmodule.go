package plantconfig

import (
	"fmt"
	"maps"
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// This file computes the Effects of an edit of a ControlModule, from which admission decides whether to allow the edit. A ControlModule has
// "listed" tags, which are in spec.tags, and "sourced" tags, which spec.tagsFrom generates from the channels of an IOModule.
//
// Fewer changes matter while a Unit is at rest, but the runtime can still write some tags, such as those with a safe value.

// controlModuleEffects compares two versions of a ControlModule in one Unit. A version that does not exist is empty, not nil.
func (x *Index) controlModuleEffects(before, after *v1alpha1.ControlModule) *Effects {
	subject := "ControlModule " + after.Name
	modules := x.modulesIn(after.Namespace)
	count := countTags(after, modules)
	// The field names are those that the comparison ignores. Both ignore spec.tags, which addTagChanges compares tag by tag.
	e := &Effects{
		Active: describe(subject, objectChanges(before, after, "tags"), "the tags of the Unit"),
		AtRest: describe(subject, objectChanges(before, after, "tags", "tagsFrom", "monitorOnly"), "the tags of the Unit"),
		Growth: count - countTags(before, modules),
	}
	// Sourced tags are not compared one by one. Each change outside spec.tags counts as a change of all sourced tags.
	sourcedChanges := slices.Clone(e.Active)
	if count >= MaxTags && len(after.Spec.Tags) > len(before.Spec.Tags) {
		sourcedChanges = append(sourcedChanges, subject+" is full, so a new tag displaces one of tagsFrom")
	}
	resolver := newResolver(modules)
	e.compareOutputs(resolver.destinationsOf(before), resolver.destinationsOf(after))

	listedChanges := e.addTagChanges(before, after)
	e.tagChangeLookups = append(e.tagChangeLookups, func(key runtimeapi.TagKey) []string {
		if key.ControlModule != after.Name {
			return nil
		}
		if changes, listed := listedChanges[key.Name]; listed {
			return changes
		}
		return sourcedChanges
	})
	return e
}

// addTagChanges adds the new, changed and removed entries of spec.tags to e.Active and e.AtRest. The result has an entry for each tag name
// of either version, with the changes that matter if the Unit uses that tag at rest.
func (e *Effects) addTagChanges(before, after *v1alpha1.ControlModule) map[string][]string {
	listedChanges := map[string][]string{}
	// remaining starts with the old position of every tag. The loop deletes the tags that still exist, which leaves the removed tags.
	remaining := map[string]int{}
	for i, tag := range before.Spec.Tags {
		remaining[tag.Name] = i
	}
	// Safe values are written in the order of the tags, so a new order is a change. The order is the same as long as the old positions
	// keep rising: 0, 2, 5 is the same order, and 0, 5, 2 is not. Only tags with a safe value count.
	lastOldPosition := -1
	for _, tag := range after.Spec.Tags {
		var changes, atRest []string
		effect := "what the Unit reads, shows or writes"
		if i, existed := remaining[tag.Name]; existed {
			delete(remaining, tag.Name)
			previous := before.Spec.Tags[i]
			changes = tagChanges(previous, tag)
			atRest = tagChanges(previous, tag, "alarm") // A changed alarm is harmless at rest.
			if previous.SafeValue != nil && tag.SafeValue != nil {
				if i < lastOldPosition {
					changes = append(changes, "another order in tags")
					atRest = changes
				}
				lastOldPosition = i
			}
		} else {
			changes = []string{"new"}
			atRest = changes
		}
		if tag.SafeValue != nil {
			effect = "how safe values are written"
		}
		name := "tag " + after.Name + "/" + tag.Name
		e.Active = append(e.Active, describe(name, changes, effect)...)
		listedChanges[tag.Name] = describe(name, atRest, effect)
		if writtenAtRest(tag) {
			e.AtRest = append(e.AtRest, describe(name, atRest, effect)...)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(remaining)) {
		listedChanges[name] = []string{fmt.Sprintf("tag %s/%s is removed", before.Name, name)}
		e.Active = append(e.Active, listedChanges[name]...)
	}
	return listedChanges
}
