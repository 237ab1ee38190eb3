package plantconfig

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// This file finds tags that write the same output of a device, such as one coil or one bit of a register. Such tags would undo each other's
// writes. The Index keeps all written outputs in an outputTable. To learn whether an edit would cause a conflict, Conflicts copies the
// affected part of that table, applies the edit to the copy, and searches the copy.

// Writer is a tag that writes an output.
type Writer struct {
	runtimeapi.TagKey
	// Unit is the name of the tag's Unit.
	Unit string
}

// Conflict means that two tags write the same output. Which safe value the output gets would be random.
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
	// maxWriters limits how many conflicting writers from other ControlModules are examined for one output, oldest first.
	maxWriters = 64
	// maxConflicts limits how many conflicts of a ControlModule with one other ControlModule are reported. A thousand tags at one address
	// would otherwise give half a million pairs, although one conflict is enough to refuse the output.
	maxConflicts = 8
)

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

// excerpt copies the part of the table that the proposed outputs touch. The caller can then change and search the copy without a lock.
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

// conflicts returns the conflicts of ControlModules with each other and with all others.
func (t outputTable) conflicts(keys []types.NamespacedName) []Conflict {
	var conflicts []Conflict
	// If keys has the ControlModules of both tags, their conflict is found from both sides. Report it only once.
	reported := map[tagPair]bool{}
	for _, key := range keys {
		for _, conflict := range t.conflictsOf(key) {
			if pair := (tagPair{conflict.Newer, conflict.Older}); !reported[pair] {
				reported[pair] = true
				conflicts = append(conflicts, conflict)
			}
		}
	}
	return conflicts
}

// tagPair identifies a conflict by its two tags.
type tagPair struct{ newer, older Writer }

// conflictsOf returns the conflicts of one ControlModule. Two tags have only one conflict, even if they share many outputs, such as the
// bits of a byte.
func (t outputTable) conflictsOf(key types.NamespacedName) []Conflict {
	// maxConflicts applies to each group. Conflicts with a watchdog have their own group, so that other conflicts cannot hide them.
	type group struct {
		controlModule *v1alpha1.ControlModule
		watchdog      bool
	}
	var conflicts []Conflict
	counts := map[group]int{}
	found := map[tagPair]bool{}
	for _, own := range t.written[key] {
		for other := range t.conflictingWith(own) {
			pairGroup := group{other.controlModule, own.watchdog || other.watchdog}
			if counts[pairGroup] >= maxConflicts {
				continue
			}
			newer, older := newerFirst(own, other)
			if pair := (tagPair{newer.writer(), older.writer()}); !found[pair] {
				found[pair] = true
				counts[pairGroup]++
				conflicts = append(conflicts, conflictBetween(newer, older))
			}
		}
	}
	return conflicts
}

// conflictingWith returns the outputs of other tags that conflict with an output, oldest first.
func (t outputTable) conflictingWith(own *output) iter.Seq[*output] {
	return func(yield func(*output) bool) {
		otherWriters := 0
		for _, other := range t.writers[own.location] {
			if own.sameTag(other) || !own.conflictsWith(other) {
				continue
			}
			// Count only the tags of other ControlModules, so that conflicts within one ControlModule cannot use up the limit.
			if other.controlModule != own.controlModule {
				otherWriters++
			}
			if otherWriters > maxWriters || !yield(other) {
				return
			}
		}
	}
}

func newerFirst(a, b *output) (newer, older *output) {
	if byAge(a, b) < 0 {
		return b, a
	}
	return a, b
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
