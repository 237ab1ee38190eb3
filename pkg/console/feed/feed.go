// Package feed keeps one copy of each site up to date, and gives each user a snapshot of the part that the user may read.
package feed

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// feed keeps one copy of the objects of a site up to date, like a set of informers. It has no credentials of its own: it lists and watches
// with those of its readers, who are the users that look at the site.
type feed struct {
	frontend.Timers
	namespace string
	site      *snapshot.Source
	// stop ends the feed, and waits for that.
	stop func()
	// delay is the time that the last lookup of permissions has taken, in nanoseconds.
	delay atomic.Int64

	mu sync.Mutex
	// readers are in the order in which the feed tries their credentials.
	readers []*Reader
	// untilReadersChange is cancelled by signalReadersChanged, and then replaced, when the feed gets or loses the credentials of a reader.
	// A failed watch waits on it, so that it can retry at once with other credentials.
	untilReadersChange   context.Context
	signalReadersChanged context.CancelFunc
	// changed is closed and replaced at each change.
	changed chan struct{}
}

// errNoReader means that the feed has no credentials with which it could read a kind. In the text, "it" is the cluster.
var errNoReader = errors.New("it has not confirmed the permissions of any user")

func newFeed(namespace string, kinds []Kind, timers frontend.Timers) *feed {
	f := &feed{Timers: timers, namespace: namespace, site: snapshot.NewSource(namespace), changed: make(chan struct{})}
	f.untilReadersChange, f.signalReadersChanged = context.WithCancel(context.Background())
	for _, kind := range kinds {
		f.site.SetProblem(kind.resource, snapshot.ErrNotReadYet, f.Clock.Now())
	}
	return f
}

// Denied reports whether the user may not read a kind, or the cluster does not have it.
func Denied(err error) bool { return apierrors.IsForbidden(err) || apierrors.IsNotFound(err) }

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
	if f.site.SetProblem(resource, problem, f.Clock.Now()) {
		f.wakeUp()
	}
}

// wakeUp wakes all sessions that wait for a change. The caller has the lock.
func (f *feed) wakeUp() {
	close(f.changed)
	f.changed = make(chan struct{})
}
