package journal

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// readTimeout also limits how long a reader can keep SQLite from reusing its write-ahead log.
const readTimeout = 20 * time.Second

// ErrNewNamespace ends Follow if the namespace was deleted and created again. Follow must not deliver the new namespace's records, because
// its user may have no permissions there. It must not skip them silently either.
var ErrNewNamespace = errors.New("the namespace was created again")

// List returns one page, or ErrExpired. Other errors mean that the database is not available.
func (j *Journal) List(ctx context.Context, query Query) (Page, error) {
	page, err := callStore(ctx, readTimeout, func(ctx context.Context) (Page, error) {
		return j.options.Store.List(ctx, j.resolve(query))
	})
	// Remember the highest record number (the head) that the client sees. If the database later loses records, numbering continues above
	// this number. So the client's cursor, the number after which it continues to read, never points to different records.
	j.noteHead(page.Head)
	return page, err
}

// resolve adds the UID of the namespace to a query that lacks it.
func (j *Journal) resolve(query Query) Query {
	if query.Namespace != "" && query.NamespaceUID == "" {
		query.NamespaceUID = j.options.NamespaceUID(query.Namespace)
	}
	return query
}

// HasNamespace reports whether a namespace exists.
func (j *Journal) HasNamespace(name string) bool { return j.options.NamespaceUID(name) != "" }

// Get returns a record that a namespace shows, or ErrNotFound.
func (j *Journal) Get(ctx context.Context, namespace string, number int64) (*v1alpha1.JournalRecord, error) {
	if number <= 0 {
		return nil, ErrNotFound
	}
	page, err := j.List(ctx, Query{Namespace: namespace, NewestFirst: true, After: number - 1, Through: number})
	if err != nil && !errors.Is(err, ErrExpired) {
		return nil, err
	}
	if len(page.Entries) == 0 {
		return nil, ErrNotFound
	}
	return page.Entries[0].JournalRecord, nil
}

// Head returns the cursor after which all future records follow.
func (j *Journal) Head(ctx context.Context) (int64, error) {
	page, err := j.List(ctx, Query{NewestFirst: true, Limit: 1})
	return page.Head, err
}

// Follow delivers the matching records after query.After in the order of their numbers, and then each new one. After 0 begins with the
// oldest record. Follow ignores NewestFirst and Through. It ends with the error of ctx, of deliver or of List, or with
// ErrNewNamespace.
//
// deliver owns its entries, and may block. cursor is the After from which another call can resume. The first call of deliver comes as
// soon as the cursor is checked. There are also calls without entries, in which only the cursor has moved.
func (j *Journal) Follow(ctx context.Context, query Query, deliver func(entries []Entry, cursor int64) error) error {
	query.NewestFirst = false
	query.Through = 0
	// The tail is the cache of the newest records, and its generation changes when it is reset. Start with a generation that it never has,
	// so that the first round reads the database.
	generation := -1
	for {
		query = j.resolve(query)
		recent := j.tail.snapshot()
		if current := j.resolve(Query{Namespace: query.Namespace}).NamespaceUID; current != "" && current != query.NamespaceUID {
			return ErrNewNamespace
		}
		var err error
		entries := recent.matching(query)
		// A gap record reports that records of a Unit are missing. A query for one run must get only the gaps of that run's Unit. The tail
		// does not know which Unit a run belongs to, so let the database decide if there is such a gap.
		gapOfUnit := slices.ContainsFunc(entries, func(e Entry) bool { return e.Type == v1alpha1.RecordGap && e.Unit != "" })
		tailLacksRecords := recent.generation != generation || query.After < recent.after
		switch {
		case tailLacksRecords || gapOfUnit:
			generation = recent.generation
			query.After, err = j.catchUp(ctx, query, deliver)
		case query.After < recent.head:
			err = deliver(entries, recent.head)
			query.After = recent.head
		default:
			select {
			case <-recent.changed:
			case <-ctx.Done():
			}
		}
		if err != nil {
			return err
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// catchUp delivers the records that are in the database now, and returns the new cursor.
func (j *Journal) catchUp(ctx context.Context, query Query, deliver func([]Entry, int64) error) (int64, error) {
	for {
		page, err := j.List(ctx, query)
		if err != nil {
			return 0, err
		}
		// Stop at the record that was the newest at the first page, so that a steady flow of new records cannot keep this loop running.
		query.Through = cmp.Or(query.Through, page.Head)
		if !page.More {
			return query.Through, deliver(page.Entries, query.Through)
		}
		query = query.Next(page)
		if err := deliver(page.Entries, query.After); err != nil {
			return 0, err
		}
	}
}
