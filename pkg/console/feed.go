package console

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// kind is a kind of objects that a feed follows.
type kind struct {
	group, resource string
	list            cache.ListWithContextFunc
	watch           cache.WatchFuncWithContext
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

func kindOf[L runtime.Object](group, resource string, objects lister[L]) kind {
	return kind{group, resource, func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		return objects.List(ctx, options)
	}, objects.Watch}
}

func kindsOf(server versioned.Interface, namespace string) []kind {
	plant := server.PhysicalV1alpha1()
	machines := server.TalosV1alpha1()
	return []kind{
		kindOf(physical.GroupName, resourceUnits, plant.Units(namespace)),
		kindOf(physical.GroupName, resourceModules, plant.IOModules(namespace)),
		kindOf(physical.GroupName, resourceControlModules, plant.ControlModules(namespace)),
		kindOf(physical.GroupName, resourceControllers, plant.Controllers(namespace)),
		kindOf(physical.GroupName, resourceProfiles, plant.DeviceProfiles(namespace)),
		kindOf(physical.GroupName, resourceScans, plant.DeviceScans(namespace)),
		kindOf(talos.GroupName, resourceMachines, machines.TalosMachines(namespace)),
		kindOf(talos.GroupName, resourceClusters, machines.TalosClusters(namespace)),
		kindOf(physical.GroupName, resourceAlarms, plant.Alarms(namespace)),
	}
}

// feed keeps one copy of the objects of a site (a namespace) up to date, like a set of informers. It has no credentials of its own: it
// lists and watches with those of its readers, who are the users that look at the site.
type feed struct {
	frontend.Timers
	namespace string
	// stop ends the feed, and waits for that.
	stop func()

	mu sync.Mutex
	// readers are in the order in which the feed tries their credentials.
	readers []*reader
	// sameReaders is cancelled and replaced when the feed gets or loses the credentials of a reader. That wakes the followers (one for
	// each kind) that wait to retry. changeReaders cancels it.
	sameReaders   context.Context
	changeReaders context.CancelFunc
	// objects is indexed by resource, and then by name.
	objects map[string]map[string]metav1.Object
	// problems has the kinds that are not up to date, with the reason. At first these are all.
	problems map[string]error
	// lostAt has the time at which each of them became out of date.
	lostAt map[string]time.Time
	// latest caches the current snapshots, one for each set of permissions. Each change of an object empties it.
	latest []*snapshot
	// dependencies caches which devices and tags each Unit has. It is emptied when a spec changes from which it is computed.
	dependencies map[string]*dependencies
	// changed is closed and replaced at each change.
	changed chan struct{}
}

var (
	errNotReadYet = errors.New("not read yet")
	errNoReader   = errors.New("it has not confirmed the permissions of any user")
)

func newFeed(namespace string, kinds []kind, timers frontend.Timers) *feed {
	f := &feed{
		Timers:       timers,
		namespace:    namespace,
		objects:      map[string]map[string]metav1.Object{},
		problems:     map[string]error{},
		lostAt:       map[string]time.Time{},
		dependencies: map[string]*dependencies{},
		changed:      make(chan struct{}),
	}
	f.sameReaders, f.changeReaders = context.WithCancel(context.Background())
	for _, kind := range kinds {
		f.problems[kind.resource] = errNotReadYet
	}
	return f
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
	// Keep the cached dependencies if only the status has changed, because they are computed from specs.
	if before == nil || !sameSpec(before, object) {
		s.forgetDependencies()
	}
	s.objects[s.resource][object.GetName()] = object
	s.announce()
	return nil
}

func sameSpec(a, b metav1.Object) bool {
	return a.GetUID() == b.GetUID() && a.GetGeneration() == b.GetGeneration()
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
	sources := []string{resourceControlModules, resourceModules, resourceProfiles}
	if slices.Contains(sources, s.resource) {
		clear(s.dependencies)
	}
}

// Resync implements cache.ReflectorStore.
func (store) Resync() error { return nil }

// denied reports whether the user may not read a kind, or the cluster does not have it.
func denied(err error) bool { return apierrors.IsForbidden(err) || apierrors.IsNotFound(err) }

// kindState shows whether pages can use the objects of a kind.
type kindState int

const (
	kindCurrent kindState = iota
	kindNotReadYet
	kindDenied
	kindOutOfDate
)

func kindStateOf(problem error) kindState {
	switch {
	case problem == nil:
		return kindCurrent
	case problem == errNotReadYet:
		return kindNotReadYet
	case denied(problem):
		return kindDenied
	default:
		return kindOutOfDate
	}
}

// report records why a kind is not up to date. A nil problem means that it is up to date.
func (f *feed) report(resource string, problem error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if problem == errNoReader {
		// The follower has found no credentials to use. What that means depends on the readers that the feed has now. If all permitted
		// readers are frozen (their permissions cannot be confirmed), the problem stays, and the kind is out of date.
		permitted := func(r *reader) bool { return r.reads(resource) }
		usable := func(r *reader) bool { return permitted(r) && !r.frozen }
		switch {
		case !slices.ContainsFunc(f.readers, permitted):
			// No user may read the kind. Return to the initial state, in which the feed has none of its objects.
			problem = errNotReadYet
		case slices.ContainsFunc(f.readers, usable):
			// Ignore the problem, because a reader with confirmed permissions has joined since the attempt.
			return
		}
	}
	before := f.problems[resource]
	if problem == nil {
		delete(f.problems, resource)
	} else {
		f.problems[resource] = problem
	}
	// Drop the cached objects of a kind that no user may read any longer, so that pages stop showing them.
	unreadable := apierrors.IsForbidden(problem) || problem == errNotReadYet
	revoked := unreadable && len(f.objects[resource]) > 0
	if revoked {
		clear(f.objects[resource])
		clear(f.dependencies)
	}
	state := kindStateOf(problem)
	if revoked || state != kindStateOf(before) {
		f.announce()
	}
	// Keep the time of the first failure, because pages show since when their content is out of date.
	if state != kindOutOfDate {
		delete(f.lostAt, resource)
	} else if f.lostAt[resource].IsZero() {
		f.lostAt[resource] = f.Clock.Now()
	}
}

// announce reports a change of the objects.
func (f *feed) announce() {
	f.latest = nil
	f.wakeUp()
}

// wakeUp wakes all sessions that wait for a change.
func (f *feed) wakeUp() {
	close(f.changed)
	f.changed = make(chan struct{})
}

// snapshotFor returns the objects that a user may read, as they are now. The caller has the lock.
func (f *feed) snapshotFor(user access) *snapshot {
	i := slices.IndexFunc(f.latest, func(s *snapshot) bool { return reflect.DeepEqual(s.access, user) })
	if i < 0 {
		i = len(f.latest)
		f.latest = append(f.latest, newSnapshot(f, user))
	}
	return f.latest[i]
}
