// Package feed keeps one copy of each site up to date, and gives each user a snapshot of the part that the user may read.
package feed

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/fieldplane/fieldplane/pkg/console/access"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// feed keeps one copy of the objects of a site up to date, like a set of informers. It has no credentials of its own: it lists and watches
// with those of its readers, who are the users that look at the site.
type feed struct {
	frontend.Timers
	// stop ends the feed, and waits for that.
	stop func()

	mu sync.Mutex
	// readers are in the order in which the feed tries their credentials.
	readers []*Reader
	// untilReadersChange is cancelled by signalReadersChanged, and then replaced, when the feed gets or loses the credentials of a reader.
	// A failed watch waits on it, so that it can retry at once with other credentials.
	untilReadersChange   context.Context
	signalReadersChanged context.CancelFunc
	*snapshot.Source
	// latest caches the current snapshots, one for each set of permissions. Each change of an object empties it.
	latest []*snapshot.Site
	// changed is closed and replaced at each change.
	changed chan struct{}
}

// errNoReader means that the feed has no credentials with which it could read a kind. In the text, "it" is the cluster.
var errNoReader = errors.New("it has not confirmed the permissions of any user")

func newFeed(namespace string, kinds []Kind, timers frontend.Timers) *feed {
	f := &feed{Timers: timers, Source: snapshot.NewSource(namespace), changed: make(chan struct{})}
	f.untilReadersChange, f.signalReadersChanged = context.WithCancel(context.Background())
	for _, kind := range kinds {
		f.Problems[kind.resource] = snapshot.ErrNotReadYet
	}
	return f
}

// Denied reports whether the user may not read a kind, or the cluster does not have it.
func Denied(err error) bool { return apierrors.IsForbidden(err) || apierrors.IsNotFound(err) }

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
	case problem == snapshot.ErrNotReadYet:
		return kindNotReadYet
	case Denied(problem):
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
		permitted := func(r *Reader) bool { return r.user.Reads(resource) }
		usable := func(r *Reader) bool { return permitted(r) && !r.frozen }
		switch {
		case !slices.ContainsFunc(f.readers, permitted):
			// No user may read the kind. Return to the initial state, in which the feed has none of its objects.
			problem = snapshot.ErrNotReadYet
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
	before := f.Problems[resource]
	if problem == nil {
		delete(f.Problems, resource)
	} else {
		f.Problems[resource] = problem
	}
	// Drop the cached objects of a kind that no user may read any longer, so that pages stop showing them.
	unreadable := apierrors.IsForbidden(problem) || problem == snapshot.ErrNotReadYet
	revoked := unreadable && len(f.Objects[resource]) > 0
	if revoked {
		clear(f.Objects[resource])
		clear(f.Dependencies)
	}
	state := kindStateOf(problem)
	if revoked || state != kindStateOf(before) {
		f.invalidateSnapshots()
	}
	// Keep the time of the first failure, because pages show since when their content is out of date.
	if state != kindOutOfDate {
		delete(f.LostAt, resource)
	} else if f.LostAt[resource].IsZero() {
		f.LostAt[resource] = f.Clock.Now()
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
func (f *feed) snapshotFor(user access.User) *snapshot.Site {
	i := slices.IndexFunc(f.latest, func(s *snapshot.Site) bool { return reflect.DeepEqual(s.User, user) })
	if i < 0 {
		i = len(f.latest)
		f.latest = append(f.latest, f.Snapshot(user))
	}
	return f.latest[i]
}
