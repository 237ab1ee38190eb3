package unit

import (
	"maps"
	"slices"
	"sync"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/unit/decision"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// This file tracks the tags that a Unit skips when it is stopped from Idle. decision/stopfromidle.go explains why it skips them.

// stopPendingInIdle reports whether the Unit is about to leave Idle by STOP or ABORT.
func stopPendingInIdle(unit *v1alpha1.Unit) bool {
	c := decision.PendingCommand(&unit.Status)
	if decision.StateOf(unit) != isa88.Idle || c == nil {
		return false
	}
	return c.Command == v1alpha1.CommandStop || c.Command == v1alpha1.CommandAbort
}

// wasStarted reports whether the Unit has left Idle by START. The Unit may be nil.
func wasStarted(unit *v1alpha1.Unit) bool {
	if unit == nil {
		return false
	}
	return decision.StateOf(unit) != isa88.Idle && !plantconfig.StoppedFromIdle(unit)
}

// updateSkipped returns the tags that a pending or executed stop from Idle must skip, and remembers them. For other Units, it returns nil.
func (c *Controller) updateSkipped(unit *v1alpha1.Unit) []runtimeapi.TagKey {
	key := work.Key(unit)
	if !plantconfig.StoppedFromIdle(unit) && !stopPendingInIdle(unit) {
		c.skipped.forget(key)
		return nil
	}
	// Register the Unit before asking the index. If the index changes right after its response, recheckSkipped then finds the Unit and
	// queues it again.
	c.skipped.add(key, nil)
	taken := c.Index.TakenOutputs(key, func(name string) bool {
		other := c.Units.Get(key.Namespace, name)
		return other != nil && wasStarted(c.cache.newestUnits.latest(other))
	})
	return c.skipped.add(key, taken)
}

// recheckSkipped queues the Units of a namespace that may have to skip more tags.
func (c *Controller) recheckSkipped(namespace string) {
	for _, unit := range c.skipped.unitsIn(namespace) {
		c.queue.Add(unit)
	}
}

// skippedTags has the skipped tags of each Unit that was stopped from Idle. The set only grows until RESET. A user may correct the address
// of a tag, but the runtime keeps the wrong address until it has loaded the edit, and would write there if the tag were no longer skipped.
type skippedTags struct {
	mu    sync.Mutex
	units map[types.NamespacedName]sets.Set[runtimeapi.TagKey]
}

// add adds tags, and returns all tags of the Unit, sorted.
func (s *skippedTags) add(unit types.NamespacedName, tags []runtimeapi.TagKey) []runtimeapi.TagKey {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.units[unit] == nil {
		s.units[unit] = sets.New[runtimeapi.TagKey]()
	}
	s.units[unit].Insert(tags...)
	return slices.SortedFunc(maps.Keys(s.units[unit]), runtimeapi.TagKey.Compare)
}

func (s *skippedTags) forget(unit types.NamespacedName) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.units, unit)
}

func (s *skippedTags) unitsIn(namespace string) []types.NamespacedName {
	s.mu.Lock()
	defer s.mu.Unlock()
	var units []types.NamespacedName
	for unit := range s.units {
		if unit.Namespace == namespace {
			units = append(units, unit)
		}
	}
	return units
}
