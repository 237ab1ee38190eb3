package console

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"sync"

	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// feeds has the feed of each site that a user looks at. Several users can share a feed. It has no credentials of its own: it lists and
// watches each kind as one of these users, who are called its readers.
type feeds struct {
	mu    sync.Mutex
	sites map[string]*feed
}

// reader is one user of a feed. The cache may have kinds that were read as other users, so a reader sees only those kinds for which the
// cluster has recently confirmed this user's own permission.
//
// A reader is in one of two states:
//   - Frozen: its permissions are not known. It keeps its last snapshot, and the feed does not use its credentials. A new reader
//     begins in this state, and freeze returns to it.
//   - Confirmed, after permit: it gets each change, and the feed may use its credentials.
type reader struct {
	feed *feed
	// kinds has the functions that list and watch each resource with the credentials of this user.
	kinds []kind
	// stop makes the reader leave.
	stop context.CancelFunc

	// The lock of the feed guards the rest.
	access
	// shown is the last snapshot of the reader. While its permissions are not confirmed, the reader is frozen and gets no new one.
	shown  *snapshot
	frozen bool
	// requestCtx is the context of the requests that the feed sends as this reader. cancelRequests cancels it when the reader is frozen,
	// when its readable kinds change, or when it leaves.
	requestCtx     context.Context
	cancelRequests context.CancelFunc
}

// newReader adds a reader without permissions to a feed.
func (f *feed) newReader(kinds []kind) *reader {
	f.mu.Lock()
	defer f.mu.Unlock()
	r := &reader{feed: f, kinds: kinds, frozen: true, cancelRequests: func() {}}
	// Show an empty site, without objects and without permissions, until the permissions are confirmed.
	r.shown = snapshot{site: f.namespace, dependencies: newDependencies(nil, nil, nil)}.withPermissions(nil)
	f.readers = append(f.readers, r)
	return r
}

// join returns a new reader of a site. The first one starts the feed.
func (all *feeds) join(namespace string, kinds []kind, timers frontend.Timers) *reader {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.sites == nil {
		all.sites = map[string]*feed{}
	}
	if all.sites[namespace] == nil {
		all.sites[namespace] = newFeed(namespace, kinds, timers)
		all.sites[namespace].start(kinds)
	}
	return all.sites[namespace].newReader(kinds)
}

// leave removes a reader. The last one stops the feed.
func (all *feeds) leave(r *reader) {
	f := r.feed
	all.mu.Lock()
	f.mu.Lock()
	r.interruptRequests()
	r.frozen = true
	f.readers = slices.DeleteFunc(f.readers, func(other *reader) bool { return other == r })
	wasLastReader := len(f.readers) == 0
	if wasLastReader {
		delete(all.sites, f.namespace)
	}
	f.mu.Unlock()
	all.mu.Unlock()
	if wasLastReader {
		f.stop()
	}
}

// interruptRequests cancels the requests that the feed sends as this reader. The feed then chooses again whose credentials it uses. The
// caller holds the feed's lock.
func (r *reader) interruptRequests() {
	r.cancelRequests()
	// Watches that wait for a retry also wait for the end of the context untilReadersChange. Cancel it to wake them, and create a new one
	// for their next wait.
	r.feed.signalReadersChanged()
	r.feed.untilReadersChange, r.feed.signalReadersChanged = context.WithCancel(context.Background())
}

// permit gives a reader the permissions that the cluster has confirmed.
func (r *reader) permit(granted access) {
	r.feed.mu.Lock()
	defer r.feed.mu.Unlock()
	if !r.frozen && reflect.DeepEqual(r.access, granted) {
		return
	}
	// Restart the requests of the feed only if this reader can now serve other kinds than before. A new permission for an action, such as
	// START, changes only the buttons.
	if r.frozen || !slices.Equal(r.readable, granted.readable) {
		r.interruptRequests()
		r.requestCtx, r.cancelRequests = context.WithCancel(context.Background())
	}
	r.access = granted
	r.frozen = false
	r.feed.wakeUp()
}

// freeze keeps a reader at its last snapshot, because its permissions are not known.
func (r *reader) freeze(cause error) {
	r.feed.mu.Lock()
	defer r.feed.mu.Unlock()
	// Mark a copy of the snapshot as out of date, because other readers may share the original.
	outdated := *r.shown
	// A reader that is already frozen keeps its first reason. A new reader is frozen without a reason, so it gets one below.
	if r.frozen && outdated.lostReason != "" {
		return
	}
	outdated.lostAt = cmp.Or(outdated.lostAt, r.feed.Clock.Now())
	outdated.lostReason = explainError(cause)
	outdated.alarmsProblem = cmp.Or(outdated.alarmsProblem, outdated.lostReason)
	r.shown = &outdated
	r.frozen = true
	r.interruptRequests()
	r.feed.wakeUp()
}

// snapshot returns what the reader may see now, and a channel that is closed at the next change. It also stores the snapshot in r.shown,
// so that the reader can keep showing it if it is frozen later.
func (r *reader) snapshot() (*snapshot, <-chan struct{}) {
	r.feed.mu.Lock()
	defer r.feed.mu.Unlock()
	if !r.frozen {
		r.shown = r.feed.snapshotFor(r.access)
	}
	return r.shown, r.feed.changed
}

// credentials let a feed list and watch one kind as one reader, until requestCtx is canceled.
type credentials struct {
	reader     *reader
	kind       *kind
	requestCtx context.Context
}

// credentialsFor returns the credentials of the readers that may read a kind now.
func (f *feed) credentialsFor(resource string) []credentials {
	f.mu.Lock()
	defer f.mu.Unlock()
	var all []credentials
	for _, r := range f.readers {
		if !r.frozen && r.reads(resource) {
			i := slices.IndexFunc(r.kinds, func(k kind) bool { return k.resource == resource })
			all = append(all, credentials{r, &r.kinds[i], r.requestCtx})
		}
	}
	return all
}

// moveToEnd makes the feed prefer the credentials of all other readers.
func (r *reader) moveToEnd() {
	f := r.feed
	f.mu.Lock()
	defer f.mu.Unlock()
	if i := slices.Index(f.readers, r); i >= 0 {
		f.readers = append(slices.Delete(f.readers, i, i+1), r)
	}
}
