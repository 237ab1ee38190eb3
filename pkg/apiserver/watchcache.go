package apiserver

import (
	"context"
	"reflect"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/registry/generic"
	genericoptions "k8s.io/apiserver/pkg/server/options"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/cacher"
	"k8s.io/apiserver/pkg/storage/storagebackend"
	"k8s.io/apiserver/pkg/storage/storagebackend/factory"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/ptr"
)

const (
	// maxFieldSets is the number of different sets of managed fields that a watch remembers.
	maxFieldSets = 256
	// maxFieldSetBytes is the size above which a set of managed fields is unlikely to repeat.
	maxFieldSetBytes = 8 << 10
	// minHistoryBytes is the history that a watch cache may keep even if the memory is full.
	minHistoryBytes = 128 << 20
)

// watchCaches opens stores whose watch caches keep each spec once. Otherwise the server has an object four times: the watch cache keeps
// previous versions, the informer has its own copy, and indexes keep the copy that they saw first.
// The sharing is safe because no code changes the objects of watch caches and informers.
type watchCaches struct {
	generic.RESTOptionsGetter
	options *genericoptions.EtcdOptions
	charge  chargeFunc
	// maxHistory returns the bytes that the replaced versions of one kind may take.
	maxHistory func() int64
	// byType is complete before the informers start.
	byType map[reflect.Type]cachedVersion
}

func newWatchCaches(stores generic.RESTOptionsGetter, options *genericoptions.EtcdOptions, charge chargeFunc) *watchCaches {
	return &watchCaches{
		RESTOptionsGetter: stores, options: options, charge: charge, byType: map[reflect.Type]cachedVersion{},
		maxHistory: func() int64 { return max(freeMemory(), minHistoryBytes) },
	}
}

// cachedVersion returns a shallow copy of the object that the watch cache has, or nil. It never waits for the store.
type cachedVersion func(runtime.Object) runtime.Object

// GetRESTOptions implements generic.RESTOptionsGetter.
func (w *watchCaches) GetRESTOptions(resource schema.GroupResource, example runtime.Object) (generic.RESTOptions, error) {
	options, err := w.RESTOptionsGetter.GetRESTOptions(resource, example)
	if err != nil {
		return options, err
	}
	sizes, err := genericoptions.ParseWatchCacheSizes(w.options.WatchCacheSizes)
	if size, set := sizes[resource]; w.options.EnableWatchCache && (!set || size > 0) {
		options.Decorator = w.open
	}
	return options, err
}

// open is a generic.StorageDecorator.
func (w *watchCaches) open(config *storagebackend.ConfigForResource, prefix string, keyOf func(runtime.Object) (string, error),
	newObject, newList func() runtime.Object, attributes storage.AttrFunc, triggers storage.IndexerFuncs, indexers *cache.Indexers,
) (storage.Interface, factory.DestroyFunc, error) {
	store, closeStore, err := generic.NewRawStorage(config, newObject, newList, prefix)
	if err != nil {
		return nil, nil, err
	}
	var watchCache *cacher.Cacher
	// The cache begins to watch before its constructor returns.
	created := make(chan struct{})
	defer close(created)
	cached := func(object runtime.Object) runtime.Object {
		<-created
		found := newObject()
		key, err := keyOf(object)
		if err != nil || watchCache.Get(context.Background(), key, storage.GetOptions{ResourceVersion: "0"}, found) != nil {
			return nil
		}
		return found
	}
	sharing := sharingStore{store, cached, &ledger{charge: w.charge}, w.maxHistory}
	sharing.ledger.reset()
	watchCache, err = cacher.NewCacherFromConfig(cacher.Config{
		Storage: sharing, Versioner: store.Versioner(), Codec: config.Codec,
		GroupResource: config.GroupResource, ResourcePrefix: prefix, EventsHistoryWindow: config.EventsHistoryWindow,
		KeyFunc: keyOf, NewFunc: newObject, NewListFunc: newList, GetAttrsFunc: attributes, IndexerFuncs: triggers, Indexers: indexers,
	})
	if err != nil {
		closeStore()
		return nil, nil, err
	}
	w.byType[reflect.TypeOf(newObject())] = cached
	delegator := cacher.NewCacheDelegator(watchCache, store)
	return listFallback{delegator}, sync.OnceFunc(func() {
		delegator.Stop()
		watchCache.Stop()
		closeStore()
	}), nil
}

// forInformer is a cache.TransformFunc. It replaces an object by a shallow copy of the same version in the watch cache.
func (w *watchCaches) forInformer(item any) (any, error) {
	if object, ok := item.(runtime.Object); ok && w.byType[reflect.TypeOf(object)] != nil {
		cached, found := w.byType[reflect.TypeOf(object)](object).(metav1.Object)
		if found && cached.GetResourceVersion() == object.(metav1.Object).GetResourceVersion() {
			item = cached
		}
	}
	// No controller reads managedFields.
	if object, ok := item.(metav1.Object); ok {
		object.SetManagedFields(nil)
	}
	return item, nil
}

// sharingStore is the store as its watch cache sees it. New objects share memory with those that the cache has.
type sharingStore struct {
	storage.Interface
	cached     cachedVersion
	ledger     *ledger
	maxHistory func() int64
}

// Watch implements storage.Interface.
func (s sharingStore) Watch(ctx context.Context, key string, options storage.ListOptions) (watch.Interface, error) {
	source, err := s.Interface.Watch(ctx, key, options)
	if err != nil {
		return nil, err
	}
	if ptr.Deref(options.SendInitialEvents, false) {
		s.ledger.reset()
	}
	return relay(source, func(send func(watch.Event) bool) {
		sets := fieldSets{}
		for event := range source.ResultChan() {
			object := event.Object
			if timed, ok := object.(storage.WatchEventWithRecordTime); ok {
				object = timed.Unwrap()
			}
			if event.Type != watch.Bookmark && event.Type != watch.Error {
				s.share(object, sets)
				// The watch cache limits only the number of versions, so even slow writes can fill it. Only a new list empties it.
				if s.ledger.count(event.Type, object.(metav1.Object)) > s.maxHistory() {
					event = watch.Event{Type: watch.Error, Object: &apierrors.NewResourceExpired("the history is too large").ErrStatus}
				}
			}
			if !send(event) {
				return
			}
		}
	}), nil
}

// relay returns a watch with the events that produce sends. send returns false after the watch has stopped, which also stops source.
func relay(source watch.Interface, produce func(send func(watch.Event) bool)) watch.Interface {
	events := make(chan watch.Event)
	relayed := watch.NewProxyWatcher(events)
	go func() {
		<-relayed.StopChan()
		source.Stop()
	}()
	go func() {
		defer close(events)
		defer relayed.Stop()
		produce(func(event watch.Event) bool {
			select {
			case events <- event:
				return true
			case <-relayed.StopChan():
				return false
			}
		})
	}()
	return relayed
}

// share replaces the parts of a new object that are in memory already.
func (s sharingStore) share(object runtime.Object, sets fieldSets) {
	sets.share(object.(metav1.Object).GetManagedFields())
	previous := s.cached(object)
	if previous == nil {
		return
	}
	spec := reflect.ValueOf(object).Elem().FieldByName("Spec")
	previousSpec := reflect.ValueOf(previous).Elem().FieldByName("Spec")
	if reflect.DeepEqual(spec.Addr().Interface(), previousSpec.Addr().Interface()) {
		spec.Set(previousSpec)
	}
}

// fieldSets has the latest sets of managed fields by their text. Objects from one template have equal sets.
type fieldSets map[string]*metav1.FieldsV1

func (sets fieldSets) share(entries []metav1.ManagedFieldsEntry) {
	for i := range entries {
		text := entries[i].FieldsV1.GetRawBytes()
		if len(text) == 0 || len(text) > maxFieldSetBytes {
			continue
		}
		if known, ok := sets[string(text)]; ok {
			entries[i].FieldsV1 = known
			continue
		}
		if len(sets) == maxFieldSets {
			clear(sets)
		}
		sets[string(text)] = entries[i].FieldsV1
	}
}
