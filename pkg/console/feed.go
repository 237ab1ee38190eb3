package console

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// feed keeps one copy of the objects of a site up to date, like a set of informers. It has no credentials of its own: it lists and watches
// with those of its readers, who are the users that look at the site.
type feed struct {
	frontend.Timers
	namespace string
	// stop ends the feed, and waits for that.
	stop func()

	mu sync.Mutex
	// readers are in the order in which the feed tries their credentials.
	readers []*reader
	// untilReadersChange is cancelled by signalReadersChanged, and then replaced, when the feed gets or loses the credentials of a reader.
	// A failed watch waits on it, so that it can retry at once with other credentials.
	untilReadersChange   context.Context
	signalReadersChanged context.CancelFunc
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
	// errNotReadYet is the initial problem of each kind.
	errNotReadYet = errors.New("not read yet")
	// errNoReader means that the feed has no credentials with which it could read a kind. In the text, "it" is the cluster.
	errNoReader = errors.New("it has not confirmed the permissions of any user")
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
	f.untilReadersChange, f.signalReadersChanged = context.WithCancel(context.Background())
	for _, kind := range kinds {
		f.problems[kind.resource] = errNotReadYet
	}
	return f
}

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

// report records why a kind is not up to date. A nil problem means that it is up to date. The caller is the follower of the kind: the
// goroutine that lists and watches it.
func (f *feed) report(resource string, problem error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if problem == errNoReader {
		// When the follower looked, no reader had usable credentials. Decide from the current readers what pages should show.
		permitted := func(r *reader) bool { return r.reads(resource) }
		usable := func(r *reader) bool { return permitted(r) && !r.frozen }
		switch {
		case !slices.ContainsFunc(f.readers, permitted):
			// No user may read the kind. Return to the initial state, in which the feed has none of its objects.
			problem = errNotReadYet
		case slices.ContainsFunc(f.readers, usable):
			// Ignore the problem, because a reader with confirmed permissions has joined since the attempt.
			return
		default:
			// Some readers were allowed to read the kind, but their permissions can no longer be confirmed (they are frozen). Keep
			// errNoReader, so that the objects stay and count as out of date.
		}
	}
	f.setProblem(resource, problem)
}

// setProblem stores or clears the problem of a kind, and wakes the pages if that changes what they show. The caller has the lock.
func (f *feed) setProblem(resource string, problem error) {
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
		f.invalidateSnapshots()
	}
	// Keep the time of the first failure, because pages show since when their content is out of date.
	if state != kindOutOfDate {
		delete(f.lostAt, resource)
	} else if f.lostAt[resource].IsZero() {
		f.lostAt[resource] = f.Clock.Now()
	}
}

// invalidateSnapshots discards the cached snapshots, and wakes the pages so that they get new ones. The caller has the lock.
func (f *feed) invalidateSnapshots() {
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
