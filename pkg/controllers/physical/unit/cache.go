package unit

import (
	"strconv"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// objectCache has what the controller keeps between reconciles: objects that are newer than those of the informers, and earlier results.
type objectCache struct {
	newestUnits   *newest[*v1alpha1.Unit]
	newestModules *newest[*v1alpha1.IOModule]
	invalid       *configErrorCache
	desired       *desiredStates
}

func newObjectCache() *objectCache {
	return &objectCache{
		newestUnits:   newNewest[*v1alpha1.Unit](),
		newestModules: newNewest[*v1alpha1.IOModule](),
		invalid:       &configErrorCache{results: map[types.NamespacedName]*configErrorResult{}},
		desired:       &desiredStates{last: map[types.NamespacedName]runtimeapi.DesiredState{}},
	}
}

// newest keeps the objects that the controller has read from the store or written, until the informer's cache has caught up. So no decision
// uses older facts than the decision before it. For example, RESTART finds a repaired device Online in the store. If the next decision saw
// the cached Fault, it would hold the Unit again.
type newest[T metav1.Object] struct {
	mu      sync.Mutex
	objects map[types.NamespacedName]T
}

func newNewest[T metav1.Object]() *newest[T] {
	return &newest[T]{objects: map[types.NamespacedName]T{}}
}

// remember keeps an object that was read or written.
func (n *newest[T]) remember(object T) {
	key := types.NamespacedName{Namespace: object.GetNamespace(), Name: object.GetName()}
	n.mu.Lock()
	defer n.mu.Unlock()
	if known, ok := n.objects[key]; !ok || newer(object, known) {
		n.objects[key] = object
	}
}

// latest returns the object from the informer, or a newer remembered version. It forgets the remembered version once the informer has
// caught up. There is no lookup by name, because an object that the informer lacks may have been deleted.
func (n *newest[T]) latest(cached T) T {
	key := types.NamespacedName{Namespace: cached.GetNamespace(), Name: cached.GetName()}
	n.mu.Lock()
	defer n.mu.Unlock()
	known, ok := n.objects[key]
	if ok && newer(known, cached) {
		return known
	}
	delete(n.objects, key)
	return cached
}

func (n *newest[T]) forget(key types.NamespacedName) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.objects, key)
}

// newer reports whether a has a higher resourceVersion than b.
func newer(a, b metav1.Object) bool {
	x, errX := strconv.ParseUint(a.GetResourceVersion(), 10, 64)
	y, errY := strconv.ParseUint(b.GetResourceVersion(), 10, 64)
	if errX != nil || errY != nil {
		return false
	}
	return x > y
}
