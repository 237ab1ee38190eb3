// Package caches reads objects from the caches of informers. Unlike a lister, it returns no errors: a read from memory cannot fail.
package caches

import (
	"github.com/siderolabs/gen/xslices"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// The caches that controllers read.
type (
	// Budgets is the cache of PodDisruptionBudget objects.
	Budgets = Cache[*policyv1.PodDisruptionBudget]
	// ConfigMaps is the cache of ConfigMap objects.
	ConfigMaps = Cache[*corev1.ConfigMap]
	// Namespaces is the cache of Namespace objects.
	Namespaces = Cache[*corev1.Namespace]
	// Nodes is the cache of Node objects.
	Nodes = Cache[*corev1.Node]
	// Pods is the cache of Pod objects.
	Pods = Cache[*corev1.Pod]
	// Alarms is the cache of Alarm objects.
	Alarms = Cache[*physical.Alarm]
	// Controllers is the cache of Controller objects.
	Controllers = Cache[*physical.Controller]
	// ControlModules is the cache of ControlModule objects.
	ControlModules = Cache[*physical.ControlModule]
	// DeviceProfiles is the cache of DeviceProfile objects.
	DeviceProfiles = Cache[*physical.DeviceProfile]
	// DeviceScans is the cache of DeviceScan objects.
	DeviceScans = Cache[*physical.DeviceScan]
	// IOModules is the cache of IOModule objects.
	IOModules = Cache[*physical.IOModule]
	// Units is the cache of Unit objects.
	Units = Cache[*physical.Unit]
	// TalosClusters is the cache of TalosCluster objects.
	TalosClusters = Cache[*talos.TalosCluster]
	// TalosMachines is the cache of TalosMachine objects.
	TalosMachines = Cache[*talos.TalosMachine]
)

// Cache is the informer of one kind. All controllers share its objects, so copy an object before you change it.
type Cache[T any] struct{ cache.SharedIndexInformer }

type lister[T any] interface {
	List(labels.Selector) ([]T, error)
}

type informer[L any] interface {
	Informer() cache.SharedIndexInformer
	Lister() L
}

// Of returns the cache of a generated informer, whose lister determines T. The caller starts the informer.
func Of[T any, L lister[T]](source informer[L]) Cache[T] { return Cache[T]{source.Informer()} }

// Get returns an object, or nil. The namespace is empty for kinds without namespaces.
func (c Cache[T]) Get(namespace, name string) T {
	item, _, _ := c.GetIndexer().GetByKey(cache.NewObjectName(namespace, name).String())
	object, _ := item.(T)
	return object
}

// ByKey returns the object of a key, or nil.
func (c Cache[T]) ByKey(key types.NamespacedName) T { return c.Get(key.Namespace, key.Name) }

// In returns a new slice with the objects of a namespace.
func (c Cache[T]) In(namespace string) []T {
	var objects []T
	_ = cache.ListAllByNamespace(c.GetIndexer(), namespace, labels.Everything(), func(item any) { objects = append(objects, item.(T)) })
	return objects
}

// All returns a new slice with all objects.
func (c Cache[T]) All() []T { return c.In(corev1.NamespaceAll) }

// Index returns a function that returns a new slice with the objects that have a key, without a search. keyOf must not panic.
// All callers with the same name share one index, so they must pass the same keyOf.
func (c Cache[T]) Index(name string, keyOf func(T) types.NamespacedName) func(types.NamespacedName) []T {
	lookup := c.MultiIndex(name, func(object T) []string { return []string{keyOf(object).String()} })
	return func(key types.NamespacedName) []T { return lookup(key.String()) }
}

// MultiIndex is Index with any number of keys for each object.
func (c Cache[T]) MultiIndex(name string, keysOf func(T) []string) func(string) []T {
	// It fails only if the index exists.
	_ = c.GetIndexer().AddIndexers(cache.Indexers{name: func(item any) ([]string, error) { return keysOf(item.(T)), nil }})
	return func(key string) []T {
		items, _ := c.GetIndexer().ByIndex(name, key)
		return xslices.Map(items, func(item any) T { return item.(T) })
	}
}
