package fast

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/registry/generic"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/storagebackend"
	"k8s.io/apiserver/pkg/storage/storagebackend/factory"
	"k8s.io/client-go/tools/cache"
)

// storeLatency is the time of a write, and the delay of a watch. Without it, requests could not race and no cache would be outdated.
const storeLatency = 2 * time.Millisecond

// store replaces etcd. It has only the methods of storage.Interface that the registry calls.
type store struct {
	storage.Interface
	codec runtime.Codec

	mu      sync.Mutex
	current map[string]revision
	log     []revision
	// changed is closed and replaced with each write.
	changed chan struct{}
}

// revision is one write. Its number is the length of the log after it.
type revision struct {
	number uint64
	event  watch.EventType
	key    string
	data   []byte
}

func newStore(codec runtime.Codec) *store {
	// The log is not empty, because the resourceVersion 0 is reserved.
	return &store{codec: codec, current: map[string]revision{}, log: []revision{{number: 1}}, changed: make(chan struct{})}
}

func (s *store) GetRESTOptions(resource schema.GroupResource, _ runtime.Object) (generic.RESTOptions, error) {
	open := func(*storagebackend.ConfigForResource, string, generic.CacheKeyFunc, storage.ReverseKeyFunc, func() runtime.Object,
		func() runtime.Object, storage.AttrFunc, storage.IndexerFuncs, *cache.Indexers,
	) (storage.Interface, factory.DestroyFunc, error) {
		return s, func() {}, nil
	}
	config := &storagebackend.Config{Codec: s.codec}
	return generic.RESTOptions{StorageConfig: config.ForResource(resource), Decorator: open, ResourcePrefix: resource.Resource}, nil
}

func (*store) Versioner() storage.Versioner { return storage.APIObjectVersioner{} }

func (s *store) Get(_ context.Context, key string, _ storage.GetOptions, out runtime.Object) error {
	_, err := s.read(key, out)
	return err
}

func (s *store) GetList(_ context.Context, key string, options storage.ListOptions, list runtime.Object) error {
	revisions, number := s.snapshot()
	var items []runtime.Object
	for _, stored := range revisions {
		if item := s.selected(stored, key, options); item != nil {
			items = append(items, item)
		}
	}
	if err := meta.SetList(list, items); err != nil {
		return err
	}
	return s.Versioner().UpdateList(list, number, "", nil)
}

func (s *store) Create(_ context.Context, key string, object, out runtime.Object, _ uint64) error {
	stored, ok := s.commit(revision{event: watch.Added, key: key, data: s.encode(object)}, 0)
	if !ok {
		return storage.NewKeyExistsError(key, 0)
	}
	s.decode(stored, out)
	return nil
}

func (s *store) GuaranteedUpdate(_ context.Context, key string, out runtime.Object, mayCreate bool, preconditions *storage.Preconditions,
	update storage.UpdateFunc, _ runtime.Object,
) error {
	for {
		event := watch.Modified
		before, err := s.read(key, out)
		if err != nil && mayCreate {
			event = watch.Added
			err = runtime.SetZeroValue(out)
		}
		if err != nil {
			return err
		}
		if err := preconditions.Check(key, out); err != nil {
			return err
		}
		object, _, err := update(out.DeepCopyObject(), storage.ResponseMeta{ResourceVersion: before.number})
		if err != nil {
			return err
		}
		data := s.encode(object)
		if bytes.Equal(data, before.data) {
			return nil
		}
		if stored, ok := s.commit(revision{event: event, key: key, data: data}, before.number); ok {
			s.decode(stored, out)
			return nil
		}
	}
}

func (s *store) Delete(ctx context.Context, key string, out runtime.Object, preconditions *storage.Preconditions,
	validate storage.ValidateObjectFunc, _ runtime.Object, _ storage.DeleteOptions,
) error {
	for {
		before, err := s.read(key, out)
		if err != nil {
			return err
		}
		if err := preconditions.Check(key, out); err != nil {
			return err
		}
		if err := validate(ctx, out); err != nil {
			return err
		}
		if _, ok := s.commit(revision{event: watch.Deleted, key: key, data: before.data}, before.number); ok {
			return nil
		}
	}
}

// Watch sends events until ctx ends.
func (s *store) Watch(ctx context.Context, key string, options storage.ListOptions) (watch.Interface, error) {
	sent, err := s.Versioner().ParseResourceVersion(options.ResourceVersion)
	if err != nil {
		return nil, err
	}
	var pending []revision
	if sent == 0 {
		pending, sent = s.snapshot()
	}
	events := make(chan watch.Event)
	go func() {
		defer close(events)
		for ctx.Err() == nil {
			for _, stored := range pending {
				if object := s.selected(stored, key, options); object != nil {
					select {
					case events <- watch.Event{Type: stored.event, Object: object}:
					case <-ctx.Done():
					}
				}
			}
			pending = s.await(ctx, sent)
			sent += uint64(len(pending))
			time.Sleep(storeLatency)
		}
	}()
	return watch.NewProxyWatcher(events), nil
}

// await returns the revisions after a number as soon as there is one.
func (s *store) await(ctx context.Context, number uint64) []revision {
	for {
		s.mu.Lock()
		later := s.log[number:]
		changed := s.changed
		s.mu.Unlock()
		if len(later) > 0 {
			return later
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

func (s *store) snapshot() (revisions []revision, number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(s.current)) {
		revisions = append(revisions, s.current[key])
	}
	return revisions, uint64(len(s.log))
}

func (s *store) read(key string, out runtime.Object) (revision, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	stored, found := s.current[key]
	if !found {
		return stored, storage.NewKeyNotFoundError(key, 0)
	}
	s.decode(stored, out)
	return stored, nil
}

// commit stores a revision if its key still has the expected one.
func (s *store) commit(next revision, expected uint64) (revision, bool) {
	time.Sleep(storeLatency)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current[next.key].number != expected {
		return next, false
	}
	next.number = uint64(len(s.log) + 1)
	s.log = append(s.log, next)
	s.current[next.key] = next
	if next.event == watch.Deleted {
		delete(s.current, next.key)
	}
	close(s.changed)
	s.changed = make(chan struct{})
	return next, true
}

// selected returns the object of a revision if a list or watch selects it, otherwise nil.
func (s *store) selected(stored revision, key string, options storage.ListOptions) runtime.Object {
	if !strings.HasPrefix(stored.key+"/", strings.TrimSuffix(key, "/")+"/") {
		return nil
	}
	object := s.decode(stored, nil)
	if !must(options.Predicate.Matches(object)) {
		return nil
	}
	return object
}

func (s *store) encode(object runtime.Object) []byte {
	check(s.Versioner().PrepareObjectForStorage(object))
	return must(runtime.Encode(s.codec, object))
}

func (s *store) decode(stored revision, into runtime.Object) runtime.Object {
	object, _, err := s.codec.Decode(stored.data, nil, into)
	check(err)
	check(s.Versioner().UpdateObject(object, stored.number))
	return object
}
