package feed

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"sync"

	"github.com/fieldplane/fieldplane/pkg/console/access"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Feeds has the feed of each site that a user looks at. Several users can share a feed. It has no credentials of its own: it lists and
// watches each kind as one of these users, who are called its readers.
type Feeds struct {
	mu    sync.Mutex
	sites map[string]*feed
}

// Reader is one user of a feed. The cache may have kinds that were read as other users, so a reader sees only those kinds for which the
// cluster has recently confirmed this user's own permission.
//
// A reader is in one of two states:
//   - Frozen: its permissions are not known. It keeps its last snapshot, and the feed does not use its credentials. A new reader
//     begins in this state, and freeze returns to it.
//   - Confirmed, after permit: it gets each change, and the feed may use its credentials.
type Reader struct {
	feed *feed
	// kinds has the functions that list and watch each resource with the credentials of this user.
	kinds []Kind

	// The lock of the feed guards the rest.
	user access.User
	// shown is the last snapshot of the reader. While its permissions are not confirmed, the reader is frozen and gets no new one.
	shown  *snapshot.Site
	frozen bool
	// requestCtx is the context of the requests that the feed sends as this reader. cancelRequests cancels it when the reader is frozen,
	// when its readable kinds change, or when it leaves.
	requestCtx     context.Context
	cancelRequests context.CancelFunc
}

// newReader adds a reader without permissions to a feed.
func (f *feed) newReader(kinds []Kind) *Reader {
	f.mu.Lock()
	defer f.mu.Unlock()
	r := &Reader{feed: f, kinds: kinds, shown: snapshot.Empty(f.namespace), frozen: true, cancelRequests: func() {}}
	f.readers = append(f.readers, r)
	return r
}

// Join returns a new reader of a site. The first one starts the feed.
func (all *Feeds) Join(namespace string, kinds []Kind, timers frontend.Timers) *Reader {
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

// Leave removes a reader. The last one stops the feed.
func (all *Feeds) Leave(r *Reader) {
	f := r.feed
	all.mu.Lock()
	f.mu.Lock()
	r.interruptRequests()
	r.frozen = true
	f.readers = slices.DeleteFunc(f.readers, func(other *Reader) bool { return other == r })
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
func (r *Reader) interruptRequests() {
	r.cancelRequests()
	// Watches that wait for a retry also wait for the end of the context untilReadersChange. Cancel it to wake them, and create a new one
	// for their next wait.
	r.feed.signalReadersChanged()
	r.feed.untilReadersChange, r.feed.signalReadersChanged = context.WithCancel(context.Background())
}

// permit gives a reader the permissions that the cluster has confirmed.
func (r *Reader) permit(granted access.User) {
	r.feed.mu.Lock()
	defer r.feed.mu.Unlock()
	if !r.frozen && reflect.DeepEqual(r.user, granted) {
		return
	}
	// Restart the requests of the feed only if this reader can now serve other kinds than before. A new permission for an action, such as
	// START, changes only the buttons.
	if r.frozen || !slices.Equal(r.user.Readable, granted.Readable) {
		r.interruptRequests()
		r.requestCtx, r.cancelRequests = context.WithCancel(context.Background())
	}
	r.user = granted
	r.frozen = false
	r.feed.wakeUp()
}

// freeze keeps a reader at its last snapshot, because its permissions are not known.
func (r *Reader) freeze(cause error) {
	r.feed.mu.Lock()
	defer r.feed.mu.Unlock()
	// Mark a copy of the snapshot as out of date, because other readers may share the original.
	outdated := *r.shown
	// A reader that is already frozen keeps its first reason. A new reader is frozen without a reason, so it gets one below.
	if r.frozen && outdated.LostReason != "" {
		return
	}
	outdated.LostAt = cmp.Or(outdated.LostAt, r.feed.Clock.Now())
	outdated.LostReason = snapshot.ExplainError(cause)
	outdated.AlarmsProblem = cmp.Or(outdated.AlarmsProblem, outdated.LostReason)
	r.shown = &outdated
	r.frozen = true
	r.interruptRequests()
	r.feed.wakeUp()
}

// Snapshot returns what the reader may see now, and a channel that is closed at the next change. It also stores the snapshot in r.shown,
// so that the reader can keep showing it if it is frozen later.
func (r *Reader) Snapshot() (*snapshot.Site, <-chan struct{}) {
	r.feed.mu.Lock()
	defer r.feed.mu.Unlock()
	if !r.frozen {
		r.shown = r.feed.site.Snapshot(r.user)
	}
	return r.shown, r.feed.changed
}

// credentials let a feed list and watch one kind as one reader, until requestCtx is canceled.
type credentials struct {
	reader     *Reader
	kind       *Kind
	requestCtx context.Context
}

// credentialsFor returns the credentials of the readers that may read a kind now.
func (f *feed) credentialsFor(resource string) []credentials {
	f.mu.Lock()
	defer f.mu.Unlock()
	var all []credentials
	for _, r := range f.readers {
		if !r.frozen && r.user.Reads(resource) {
			i := slices.IndexFunc(r.kinds, func(k Kind) bool { return k.resource == resource })
			all = append(all, credentials{r, &r.kinds[i], r.requestCtx})
		}
	}
	return all
}

// moveToEnd makes the feed prefer the credentials of all other readers.
func (r *Reader) moveToEnd() {
	f := r.feed
	f.mu.Lock()
	defer f.mu.Unlock()
	if i := slices.Index(f.readers, r); i >= 0 {
		f.readers = append(slices.Delete(f.readers, i, i+1), r)
	}
}
