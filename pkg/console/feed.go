package console

import (
	"context"
	"errors"
	"reflect"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/client"
)

const (
	// listTimeout is the longest time to read a page of a list.
	listTimeout = 30 * time.Second
	// retryEvery is the time between two attempts to follow a kind. A kind that the user may not read is tried again after deniedRetry.
	retryEvery  = time.Second
	deniedRetry = 10 * time.Second
)

// kind is a kind of objects that a feed follows.
type kind struct {
	resource string
	list     cache.ListWithContextFunc
	watch    cache.WatchFuncWithContext
}

// The resources of a feed.
const (
	resourceUnits          = "units"
	resourceModules        = "iomodules"
	resourceControlModules = "controlmodules"
	resourceControllers    = "controllers"
	resourceProfiles       = "deviceprofiles"
	resourceScans          = "devicescans"
	resourceAlarms         = "alarms"
	resourceMachines       = "talosmachines"
	resourceClusters       = "talosclusters"
)

// lister is the part of a generated client that a feed needs.
type lister[L runtime.Object] interface {
	List(context.Context, metav1.ListOptions) (L, error)
	Watch(context.Context, metav1.ListOptions) (watch.Interface, error)
}

func kindOf[L runtime.Object](resource string, client lister[L]) kind {
	return kind{resource, func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		return client.List(ctx, options)
	}, client.Watch}
}

func kindsOf(client versioned.Interface, namespace string) []kind {
	physical := client.PhysicalV1alpha1()
	talos := client.TalosV1alpha1()
	return []kind{
		kindOf(resourceUnits, physical.Units(namespace)), kindOf(resourceModules, physical.IOModules(namespace)),
		kindOf(resourceControlModules, physical.ControlModules(namespace)), kindOf(resourceControllers, physical.Controllers(namespace)),
		kindOf(resourceProfiles, physical.DeviceProfiles(namespace)), kindOf(resourceScans, physical.DeviceScans(namespace)),
		kindOf(resourceMachines, talos.TalosMachines(namespace)), kindOf(resourceClusters, talos.TalosClusters(namespace)),
		kindOf(resourceAlarms, physical.Alarms(namespace)),
	}
}

// feed keeps the objects of a site, and the user's permissions there, up to date.
type feed struct {
	client.Timers
	namespace string
	stop      context.CancelFunc

	mu          sync.Mutex
	objects     map[string]map[string]metav1.Object
	permissions permissions
	// problems has the kinds that are not up to date, with the reason. At first these are all.
	problems map[string]error
	// lostAt is the time at which the first of several kinds was lost, or zero.
	lostAt time.Time
	// latest and dependencies are nil after a change of the objects that they are made of.
	latest       *snapshot
	dependencies *dependencies
	changed      chan struct{}
}

var errNotReadYet = errors.New("not read yet")

func newFeed(namespace string, kinds []kind, timers client.Timers) *feed {
	f := &feed{
		Timers:    timers,
		namespace: namespace,
		objects:   map[string]map[string]metav1.Object{},
		problems:  map[string]error{},
		changed:   make(chan struct{}),
	}
	for _, kind := range kinds {
		f.problems[kind.resource] = errNotReadYet
	}
	return f
}

// run follows all kinds until the context ends.
func (f *feed) run(ctx context.Context, kinds []kind) {
	// The user's terminal is no place for the messages of the reflectors.
	ctx = klog.NewContext(ctx, klog.Logger{})
	var all sync.WaitGroup
	for _, kind := range kinds {
		all.Go(func() { f.follow(ctx, kind) })
	}
	all.Wait()
}

// follow keeps the objects of a kind up to date. The reflector's own loop would wait up to a minute after an outage.
func (f *feed) follow(ctx context.Context, kind kind) {
	options := cache.ReflectorOptions{Logger: &klog.Logger{}, Name: kind.resource, Backoff: &wait.Backoff{Duration: retryEvery}}
	reflector := cache.NewReflectorWithOptions(f.source(kind), nil, store{f, kind.resource}, options)
	for ctx.Err() == nil {
		began := f.Clock.Now()
		err := reflector.ListAndWatchWithContext(ctx)
		pause := retryEvery - f.Clock.Now().Sub(began)
		if denied(err) {
			pause = deniedRetry
		}
		_ = f.Pause(ctx, pause)
	}
}

// source reports each failed request to the feed, because a reflector tries some of them again by itself.
type source struct{ *cache.ListWatch }

// IsWatchListSemanticsUnSupported makes the reflector begin with a list. A stream would not show when all objects were read.
func (source) IsWatchListSemanticsUnSupported() bool { return true }

func (f *feed) source(kind kind) source {
	return source{&cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
			ctx, cancel := context.WithTimeout(ctx, listTimeout)
			defer cancel()
			list, err := kind.list(ctx, options)
			if err != nil {
				f.report(kind.resource, err)
			}
			return list, err
		},
		WatchFuncWithContext: func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
			stream, err := kind.watch(ctx, options)
			f.report(kind.resource, err)
			return stream, err
		},
	}}
}

// store is the part of a feed that a reflector fills.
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
	s.objects[s.resource] = objects
	s.forgetDependencies()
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
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.objects[s.resource][object.GetName()]
	// Most changes are of a status, which decides no dependency.
	if before == nil || before.GetGeneration() != object.GetGeneration() || before.GetUID() != object.GetUID() {
		s.forgetDependencies()
	}
	s.objects[s.resource][object.GetName()] = object
	s.announce()
	return nil
}

// Delete implements cache.ReflectorStore.
func (s store) Delete(item any) error {
	object, err := meta.Accessor(item)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.objects[s.resource], object.GetName())
	s.forgetDependencies()
	s.announce()
	return nil
}

// forgetDependencies makes the next snapshot compute the dependencies again, unless they do not depend on this kind.
func (s store) forgetDependencies() {
	if s.resource == resourceControlModules || s.resource == resourceModules || s.resource == resourceProfiles {
		s.dependencies = nil
	}
}

// Resync implements cache.ReflectorStore.
func (store) Resync() error { return nil }

// denied reports whether the user may not read a kind, or the cluster does not have it.
func denied(err error) bool { return apierrors.IsForbidden(err) || apierrors.IsNotFound(err) }

// report records why a kind is not up to date, or nil.
func (f *feed) report(resource string, problem error) {
	if apierrors.IsResourceExpired(problem) || apierrors.IsGone(problem) {
		return // The server forgets old versions. The reflector lists the objects again.
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	before := f.problems[resource]
	if problem == nil {
		delete(f.problems, resource)
	} else {
		f.problems[resource] = problem
	}
	// The server ends a watch whose user has lost the right. The page must not keep the objects.
	revoked := apierrors.IsForbidden(problem) && len(f.objects[resource]) > 0
	if revoked {
		clear(f.objects[resource])
		f.dependencies = nil
	}
	if revoked || (before == nil) != (problem == nil) || denied(before) != denied(problem) || before == errNotReadYet {
		f.announce()
	}
	if !f.outdated() {
		f.lostAt = time.Time{}
	} else if f.lostAt.IsZero() {
		f.lostAt = f.Clock.Now()
	}
}

// outdated reports whether a kind that the user may read is not up to date.
func (f *feed) outdated() bool {
	for _, problem := range f.problems {
		if !denied(problem) {
			return true
		}
	}
	return false
}

// permit replaces the user's permissions.
func (f *feed) permit(now permissions) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !reflect.DeepEqual(f.permissions, now) {
		f.permissions = now
		f.announce()
	}
}

// announce wakes everyone who waits for a change.
func (f *feed) announce() {
	f.latest = nil
	close(f.changed)
	f.changed = make(chan struct{})
}

// snapshot returns the objects as they are now, and a channel that is closed at the next change.
func (f *feed) snapshot() (*snapshot, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.latest == nil {
		f.latest = newSnapshot(f)
	}
	return f.latest, f.changed
}
