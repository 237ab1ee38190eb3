package feed

import (
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// store lets a client-go reflector write the objects of one resource into a feed. After each change, it wakes the open pages.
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
	s.site.Replace(s.resource, objects)
	s.announce()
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
	s.site.Update(s.resource, object)
	s.announce()
	return nil
}

// Delete implements cache.ReflectorStore.
func (s store) Delete(item any) error {
	object, err := meta.Accessor(item)
	if err != nil {
		return err
	}
	s.site.Delete(s.resource, object.GetName())
	s.announce()
	return nil
}

// announce wakes the open pages. Call it after the change, so that no page keeps an older snapshot.
func (s store) announce() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wakeUp()
}

// Resync implements cache.ReflectorStore.
func (store) Resync() error { return nil }
