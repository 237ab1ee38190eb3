package unit

import (
	"reflect"
	"strconv"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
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

// configErrorCache has the result of decision.ConfigErrors for each Unit until an edit concerns it. The search reads all tags, so a
// fault of a device must not repeat it for a thousand Units.
type configErrorCache struct {
	mu      sync.Mutex
	results map[types.NamespacedName]*configErrorResult
}

type configErrorResult struct {
	uid        types.UID
	generation int64
	// find searches on its first call, and returns the same result on later calls.
	find func() []v1alpha1.UnitBlocker
}

// isFor reports whether the result belongs to this version of the Unit's spec.
func (r *configErrorResult) isFor(unit *v1alpha1.Unit) bool {
	return r.uid == unit.UID && r.generation == unit.Generation
}

// get returns the cached result for a Unit, or calls find. It stores the entry before find runs, so that a forget during the search
// removes the result, which may be stale.
func (c *configErrorCache) get(unit *v1alpha1.Unit, find func() []v1alpha1.UnitBlocker) []v1alpha1.UnitBlocker {
	c.mu.Lock()
	result := c.results[work.Key(unit)]
	if result == nil || !result.isFor(unit) {
		result = &configErrorResult{uid: unit.UID, generation: unit.Generation, find: sync.OnceValue(find)}
		c.results[work.Key(unit)] = result
	}
	c.mu.Unlock()
	return result.find()
}

func (c *configErrorCache) forget(unit types.NamespacedName) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.results, unit)
}

// desiredStates has the last desired state of each Unit.
type desiredStates struct {
	mu   sync.Mutex
	last map[types.NamespacedName]runtimeapi.DesiredState
}

// next returns the desired state to send, and remembers it. accepted is the desired state that the runtime has, perhaps from another
// leader, or nil.
//
// Each write of the Unit, even of a label, gives a new revision. If nothing else has changed, next keeps the last revision. A state such as
// Holding ends only when the runtime has applied the current revision, so it might otherwise never end in a Unit that is edited all the
// time.
func (s *desiredStates) next(
	unit types.NamespacedName, desired runtimeapi.DesiredState, accepted *runtimeapi.DesiredState,
) runtimeapi.DesiredState {
	s.mu.Lock()
	defer s.mu.Unlock()
	last := s.last[unit]
	withLastRevision := desired
	withLastRevision.Revision = last.Revision
	// The last revision cannot be kept if the runtime already has a higher one, because the runtime would regard it as outdated.
	runtimeIsAhead := accepted != nil && accepted.Revision > last.Revision
	if reflect.DeepEqual(withLastRevision, last) && !runtimeIsAhead {
		return withLastRevision
	}
	s.last[unit] = desired
	return desired
}

func (s *desiredStates) forget(unit types.NamespacedName) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.last, unit)
}
