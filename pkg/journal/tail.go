package journal

import (
	"context"
	"errors"
	"slices"
	"sort"
	"sync/atomic"
	"time"

	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const (
	// pollInterval is the delay until followers see the records of other processes.
	pollInterval = 250 * time.Millisecond
	tailBytes    = 1 << 20
)

// tail caches the newest records of all namespaces. All callers of Follow (followers) read it, so that more followers do not cause more
// queries of the database.
type tail struct{ current atomic.Pointer[recentRecords] }

// recentRecords has all records with after < number <= head. It never changes.
type recentRecords struct {
	// generation is 0 before the first read of the database. It rises each time that the cache starts again empty, for example after a
	// restore. A follower that sees a new generation may have missed records, and so reads the database.
	generation  int
	after, head int64
	entries     []Entry
	bytes       int
	// changed is closed when there are newer recentRecords.
	changed chan struct{}
}

func newTail() *tail {
	t := &tail{}
	t.current.Store(&recentRecords{changed: make(chan struct{})})
	return t
}

func (t *tail) snapshot() *recentRecords { return t.current.Load() }

func (t *tail) replace(next recentRecords) {
	next.changed = make(chan struct{})
	close(t.current.Swap(&next).changed)
}

// extended returns the records with newer ones up to head, and without the oldest ones that no longer fit.
func (r recentRecords) extended(entries []Entry, head int64) recentRecords {
	r.head = head
	r.entries = slices.Concat(r.entries, entries)
	for _, entry := range entries {
		r.bytes += entry.Size() + recordOverhead
	}
	for r.bytes > tailBytes {
		r.bytes -= r.entries[0].Size() + recordOverhead
		r.after = Number(r.entries[0].JournalRecord)
		r.entries = r.entries[1:]
	}
	return r
}

// matching returns copies of the records after the cursor that a query selects.
func (r recentRecords) matching(query Query) []Entry {
	first := sort.Search(len(r.entries), func(i int) bool { return Number(r.entries[i].JournalRecord) > query.After })
	var selected []Entry
	for _, entry := range r.entries[first:] {
		if query.Matches(entry) {
			selected = append(selected, Entry{JournalRecord: entry.DeepCopy(), NamespaceUID: entry.NamespaceUID})
		}
	}
	return selected
}

// keepTail updates the tail after each append of this process, and polls for the records of other processes.
func (j *Journal) keepTail(ctx context.Context) {
	interval := pollInterval
	if j.options.Exclusive {
		// No other process writes records, so polling can be slow.
		interval = checkInterval
	}
	for wakeup.Wait(ctx, clock.RealClock{}, interval, j.appended) {
		j.readTail(ctx)
		// During a burst, one query covers several appends.
		wakeup.Sleep(ctx, gatherDelay)
	}
}

// readTail adds the new records of the database to the tail. It ignores failures, because the writer already reports them.
func (j *Journal) readTail(ctx context.Context) {
	recent := j.tail.snapshot()
	if recent.generation > 0 {
		_, err := j.catchUp(ctx, Query{After: recent.head}, func(entries []Entry, cursor int64) error {
			if previous := j.tail.snapshot(); cursor > previous.head {
				j.tail.replace(previous.extended(entries, cursor))
			}
			return nil
		})
		if !errors.Is(err, ErrExpired) {
			return
		}
	}
	// This is the first read, or the tail's position has expired. Start an empty tail at the newest record number.
	if head, err := j.Head(ctx); err == nil {
		j.tail.replace(recentRecords{generation: recent.generation + 1, after: head, head: head})
	}
}
