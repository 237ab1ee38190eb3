package work

import (
	"context"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
)

// Source is an informer and the handler of its events, or a subscription to an Index.
type Source struct {
	Informer cache.SharedIndexInformer
	Handler  cache.ResourceEventHandler

	subscribe func() (stop func(), synced cache.InformerSynced)
}

// Index is derived from informers, and reports changes of type T.
type Index[T any] interface {
	Subscribe(changed func(T)) (stop func())
	HasSynced() bool
}

// OnIndex returns a source that calls changed for each later change of an index. The controller waits until the index is complete.
func OnIndex[T any](index Index[T], changed func(T)) Source {
	return Source{subscribe: func() (func(), cache.InformerSynced) { return index.Subscribe(changed), index.HasSynced }}
}

// Follow handles the events of the sources until stop is called. It returns when the handlers have seen all existing objects. If ctx ends
// earlier, synced is false. Stop is never nil.
func Follow(ctx context.Context, sources ...Source) (stop func(), synced bool, err error) {
	var undo []func()
	stop = func() {
		for _, remove := range undo {
			remove()
		}
	}
	var syncChecks []cache.InformerSynced
	for _, s := range sources {
		if s.subscribe != nil {
			unsubscribe, hasSynced := s.subscribe()
			undo = append(undo, unsubscribe)
			syncChecks = append(syncChecks, hasSynced)
			continue
		}
		handler := newGuarded(ctx, s.Handler)
		registration, err := s.Informer.AddEventHandler(handler)
		if err != nil {
			stop()
			return func() {}, false, fmt.Errorf("add an event handler: %w", err)
		}
		// Ignore the error: RemoveEventHandler fails only for the registration of another informer.
		undo = append(undo, func() { _ = s.Informer.RemoveEventHandler(registration) }, handler.stop)
		syncChecks = append(syncChecks, registration.HasSynced)
	}
	return stop, cache.WaitForCacheSync(ctx.Done(), syncChecks...), nil
}

// Synced returns a source that ignores events. The controller only waits until the informer has all objects.
func Synced(informer cache.SharedIndexInformer) Source {
	return Source{Informer: informer, Handler: cache.ResourceEventHandlerFuncs{}}
}

// OnChange returns a source that calls changed for each event, with the object before and after it. Before is nil if the object is new,
// and after is nil if it is gone. They are never both nil.
func OnChange[T metav1.Object](informer cache.SharedIndexInformer, changed func(before, after T)) Source {
	var none T
	return Source{Informer: informer, Handler: cache.ResourceEventHandlerFuncs{
		AddFunc: func(o any) {
			if after, ok := o.(T); ok {
				changed(none, after)
			}
		},
		UpdateFunc: func(from, to any) {
			before, _ := from.(T)
			if after, ok := to.(T); ok {
				changed(before, after)
			}
		},
		DeleteFunc: func(o any) {
			if tombstone, ok := o.(cache.DeletedFinalStateUnknown); ok {
				o = tombstone.Obj
			}
			if before, ok := o.(T); ok {
				changed(before, none)
			}
		},
	}}
}

// pointer is a pointer to an API object.
type pointer interface {
	comparable
	metav1.Object
}

// SameObject reports whether an event is an update: the object is neither new, nor gone, nor replaced by one with the same name.
func SameObject[T pointer](before, after T) bool {
	var none T
	if before == none || after == none {
		return false
	}
	return before.GetUID() == after.GetUID()
}

// SameSpec reports whether an update changed only the status or the metadata. It returns false for a resync, and if a deletion begins.
func SameSpec[T pointer](before, after T) bool {
	if !SameObject(before, after) || before.GetGeneration() != after.GetGeneration() {
		return false
	}
	resync := before.GetResourceVersion() == after.GetResourceVersion()
	deletionBegins := (before.GetDeletionTimestamp() == nil) != (after.GetDeletionTimestamp() == nil)
	return !resync && !deletionBegins
}
