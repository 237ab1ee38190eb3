package apiserver

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"

	"github.com/fieldplane/fieldplane/pkg/admission"
)

// LiveMemory returns the bytes that were in use after the last garbage collection.
func LiveMemory() uint64 {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	return live[0].Value.Uint64()
}

// freeMemory returns the bytes that are left for objects. A quarter of the garbage collector's limit is for requests and garbage.
func freeMemory() int64 { return max(debug.SetMemoryLimit(-1)/4*3-int64(LiveMemory()), 0) }

// chargeFunc adds bytes to the memory and to the history of a namespace.
type chargeFunc func(namespace string, memory, history int64)

// ledger charges the objects of one watch cache to their namespaces. So each replica counts all stored writes, and no others.
type ledger struct {
	charge chargeFunc

	mu      sync.Mutex
	current map[types.UID]metav1.Object
	// history has the bytes of the replaced versions that are still in memory.
	history *atomic.Int64
}

// reset releases all objects, before the watch cache reads them again.
func (l *ledger) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, object := range l.current {
		l.charge(object.GetNamespace(), -admission.MemoryOf(object), 0)
	}
	l.current = map[types.UID]metav1.Object{}
	l.history = &atomic.Int64{}
}

// count charges a change, and returns the bytes of the history.
func (l *ledger) count(change watch.EventType, object metav1.Object) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	previous := l.current[object.GetUID()]
	l.current[object.GetUID()] = object
	if change == watch.Deleted {
		delete(l.current, object.GetUID())
	}
	replaced := admission.MemoryOf(previous)
	growth := admission.MemoryOf(l.current[object.GetUID()]) - replaced
	if previous != nil {
		// Versions share an equal spec.
		if change != watch.Deleted && object.GetGeneration() == previous.GetGeneration() {
			replaced /= admission.DecodedFactor
		}
		history := l.history
		history.Add(replaced)
		meta := previous.(metav1.ObjectMetaAccessor).GetObjectMeta().(*metav1.ObjectMeta)
		runtime.AddCleanup(meta, func(bytes int64) { history.Add(-bytes) }, replaced)
	}
	l.charge(object.GetNamespace(), growth, replaced)
	return l.history.Load()
}

// chargeConfigs charges the ConfigMaps of probes and runtimes. Each has a copy of the profiles that it uses, so they can be much larger
// than the objects of their namespace.
func chargeConfigs(charge chargeFunc) cache.ResourceEventHandler {
	count := func(object any, sign int64) {
		if tombstone, ok := object.(cache.DeletedFinalStateUnknown); ok {
			object = tombstone.Obj
		}
		if config, ok := object.(*corev1.ConfigMap); ok {
			content := corev1.ConfigMap{Data: config.Data, BinaryData: config.BinaryData}
			charge(config.Namespace, sign*int64(content.Size()), 0)
		}
	}
	return cache.ResourceEventHandlerFuncs{
		AddFunc: func(object any) { count(object, 1) },
		UpdateFunc: func(before, after any) {
			count(after, 1)
			count(before, -1)
		},
		DeleteFunc: func(object any) { count(object, -1) },
	}
}
