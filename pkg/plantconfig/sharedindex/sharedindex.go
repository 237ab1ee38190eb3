// Package sharedindex fills the server's only plantconfig.Index from informers, and reports its changes to admission and controllers.
package sharedindex

import (
	"fmt"
	"slices"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// Index is a plantconfig.Index with subscribers.
type Index struct {
	*plantconfig.Index
	registrations []cache.ResourceEventHandlerRegistration

	mu          sync.RWMutex
	subscribers []*subscriber
}

type subscriber struct{ changed func(*plantconfig.Change) }

// New returns an index that follows the informers of a factory. The caller starts them.
func New(factory informers.SharedInformerFactory) (*Index, error) {
	x := &Index{Index: plantconfig.NewIndex()}
	handler := cache.ResourceEventHandlerFuncs{
		AddFunc:    func(object any) { x.Update(nil, objectOf(object)) },
		UpdateFunc: func(before, after any) { x.Update(objectOf(before), objectOf(after)) },
		DeleteFunc: func(object any) { x.Update(objectOf(object), nil) },
	}
	physical := factory.Physical().V1alpha1()
	for _, informer := range []cache.SharedIndexInformer{
		physical.ControlModules().Informer(), physical.IOModules().Informer(), physical.DeviceProfiles().Informer(),
	} {
		registration, err := informer.AddEventHandler(handler)
		if err != nil {
			return nil, fmt.Errorf("index of IOModules: %w", err)
		}
		x.registrations = append(x.registrations, registration)
	}
	return x, nil
}

// objectOf returns the object of an informer's event.
func objectOf(event any) metav1.Object {
	if tombstone, ok := event.(cache.DeletedFinalStateUnknown); ok {
		event = tombstone.Obj
	}
	object, _ := event.(metav1.Object)
	return object
}

// HasSynced reports whether the index has all objects that existed when the informers started.
func (x *Index) HasSynced() bool {
	return !slices.ContainsFunc(x.registrations, func(r cache.ResourceEventHandlerRegistration) bool { return !r.HasSynced() })
}

// Subscribe calls changed for each later change, when the index has it. Calls can be concurrent, and must not block. Stop returns after
// the last call.
func (x *Index) Subscribe(changed func(*plantconfig.Change)) (stop func()) {
	added := &subscriber{changed}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.subscribers = append(x.subscribers, added)
	return func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.subscribers = slices.DeleteFunc(x.subscribers, func(s *subscriber) bool { return s == added })
	}
}

// Update passes an event to the index, and then the change to the subscribers.
func (x *Index) Update(before, after metav1.Object) {
	change := x.Index.Update(before, after)
	if change == nil {
		return
	}
	logPanic(change, change.Err)
	x.mu.RLock()
	defer x.mu.RUnlock()
	for _, s := range x.subscribers {
		logPanic(change, panics.Try(func() { s.changed(change) }))
	}
}

func logPanic(change *plantconfig.Change, err error) {
	if err != nil {
		klog.ErrorS(err, "The index of IOModules cannot handle an object", "object", klog.KObj(change.Object), "stack", panics.Stack(err))
	}
}
