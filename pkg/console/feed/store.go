package feed

import (
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
)

// store lets a client-go reflector write the objects of one resource into a feed. After each change, it discards what the feed has computed
// from the old objects, and wakes the open pages.
type store struct {
	*feed
	resource string
}

// Replace implements cache.ReflectorStore.
func (s store) Replace(all []any, _ string) error {
	objects := make(map[string]metav1.Object, len(all))
	for _, item := range all {
		object, err := meta.Accessor(item)
		if err != nil {
			return err
		}
		object.SetManagedFields(nil)
		objects[object.GetName()] = object
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Objects[s.resource] = objects
	s.forgetDependencies()
	s.invalidateSnapshots()
	return nil
}

// Add implements cache.ReflectorStore.
func (s store) Add(item any) error { return s.Update(item) }

// Update implements cache.ReflectorStore.
func (s store) Update(item any) error {
	object, err := meta.Accessor(item)
	if err != nil {
		return err
	}
	object.SetManagedFields(nil)
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.Objects[s.resource][object.GetName()]
	// Keep the cached dependencies if only the status has changed, because they are computed from specs.
	if before == nil || !sameSpec(before, object) {
		s.forgetDependencies()
	}
	s.Objects[s.resource][object.GetName()] = object
	s.invalidateSnapshots()
	return nil
}

func sameSpec(a, b metav1.Object) bool {
	return a.GetUID() == b.GetUID() && a.GetGeneration() == b.GetGeneration()
}

// Delete implements cache.ReflectorStore.
func (s store) Delete(item any) error {
	object, err := meta.Accessor(item)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.Objects[s.resource], object.GetName())
	s.forgetDependencies()
	s.invalidateSnapshots()
	return nil
}

// forgetDependencies discards the feed's index of the devices and tags of each Unit, if that index is computed from this resource. The
// next snapshot builds it again. The caller has the lock.
func (s store) forgetDependencies() {
	sources := []string{snapshot.ResourceControlModules, snapshot.ResourceModules, snapshot.ResourceProfiles}
	if slices.Contains(sources, s.resource) {
		clear(s.Dependencies)
	}
}

// Resync implements cache.ReflectorStore.
func (store) Resync() error { return nil }
