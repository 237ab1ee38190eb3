package fast

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/pkg/journal"
)

// commitLatency is the time before and after a commit. It is long, so that servers often end in it.
const commitLatency = 100 * time.Millisecond

// database replaces the journal's database, and the marks in etcd. It never deletes a record.
type database struct {
	mu      sync.Mutex
	entries []journal.Entry
	marks   map[string]journal.Mark
}

func (s *server) startJournal() {
	s.journal = journal.New(journal.Options{
		Store: session{s}, Marks: markSession{session{s}}, Exclusive: true,
		NamespaceUID: func(name string) types.UID { return types.UID(name) },
	})
	// Only the end of the test makes it fail.
	_ = s.journal.Start(s.ctx)
	s.journalStopped = make(chan struct{})
	s.cluster.running.Go(func() {
		<-s.ctx.Done()
		_ = s.journal.Stop()
		close(s.journalStopped)
	})
}

// end ends the server. Only a graceful end stores the queued records.
func (s *server) end(graceful bool) {
	s.flushes.Store(graceful)
	s.kill()
	if graceful {
		<-s.journalStopped
	}
}

// session is the connection of one server to the database. It implements journal.Store.
type session struct{ server *server }

// do waits while the server is frozen, and fails if it was killed.
func (s session) do(access func(*database)) error {
	s.server.awaitThaw()
	if s.server.ctx.Err() != nil && !s.server.flushes.Load() {
		return net.ErrClosed
	}
	d := &s.server.cluster.database
	d.mu.Lock()
	defer d.mu.Unlock()
	access(d)
	return nil
}

func (s session) Append(_ context.Context, batch journal.Batch) (head int64, err error) {
	time.Sleep(commitLatency)
	err = s.do(func(d *database) {
		for _, entry := range batch.Entries {
			if !slices.ContainsFunc(d.entries, func(e journal.Entry) bool { return e.UID == entry.UID && e.Namespace == entry.Namespace }) {
				entry.JournalRecord = entry.DeepCopy()
				entry.Name = fmt.Sprint(len(d.entries) + 1)
				entry.ResourceVersion = entry.Name
				d.entries = append(d.entries, entry)
			}
		}
		head = int64(len(d.entries))
	})
	time.Sleep(commitLatency)
	return head, err
}

func (s session) List(_ context.Context, query journal.Query) (page journal.Page, err error) {
	err = s.do(func(d *database) {
		page.Head = int64(len(d.entries))
		for _, entry := range d.entries[query.After:cmp.Or(query.Through, page.Head)] {
			if query.Matches(entry) {
				page.Entries = append(page.Entries, entry)
			}
		}
	})
	if query.NewestFirst {
		slices.Reverse(page.Entries)
	}
	if limit := cmp.Or(query.Limit, journal.DefaultLimit); len(page.Entries) > limit {
		page.Entries = page.Entries[:limit]
		page.More = true
	}
	return page, err
}

func (session) Trim(context.Context, time.Time, bool) (journal.Usage, error) {
	return journal.Usage{LimitBytes: 1 << 30}, nil
}

func (session) Verify(context.Context, journal.Batch) (era int64, err error) { return 0, nil }

// markSession implements journal.Marks.
type markSession struct{ session }

func (s markSession) List(context.Context) (marks []journal.Mark, err error) {
	err = s.do(func(d *database) { marks = slices.Collect(maps.Values(d.marks)) })
	return marks, err
}

func (s markSession) Put(_ context.Context, mark journal.Mark) error {
	return s.do(func(d *database) { d.marks[mark.ID] = mark })
}

func (s markSession) Delete(_ context.Context, id string) error {
	return s.do(func(d *database) { delete(d.marks, id) })
}
