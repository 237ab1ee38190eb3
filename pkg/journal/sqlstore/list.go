package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
)

// This file reads a page of records, and checks that the reader has missed none since its previous page.

// row is a stored record that is not decoded yet.
type row struct {
	number, scope, occurred int64
	body                    []byte
}

// List implements journal.Store.
func (s *Store) List(ctx context.Context, query journal.Query) (page journal.Page, err error) {
	err = s.use(ctx, func(c *connections) error {
		page, err = s.list(ctx, c.readers, query)
		return err
	})
	return page, err
}

func (s *Store) list(ctx context.Context, db querier, query journal.Query) (journal.Page, error) {
	current, err := readState(ctx, db)
	if err != nil {
		return journal.Page{}, err
	}
	if err := checkLost(ctx, db, query, current.head); err != nil {
		return journal.Page{}, err
	}
	scopes, err := s.claimAndReadScopes(ctx, db, query)
	if err != nil {
		return journal.Page{}, err
	}
	search := newSearch(query, current.head)
	if err := search.run(ctx, db, scopes); err != nil {
		return journal.Page{}, err
	}
	// This check comes last, so that it also finds deletions during the search.
	if err := checkTrimmed(ctx, db, query, scopes); err != nil {
		return journal.Page{}, err
	}
	page := journal.Page{Head: current.head, More: search.more}
	for _, row := range search.rows {
		i, found := slices.BinarySearchFunc(scopes, row.scope, func(s scope, id int64) int { return cmp.Compare(s.ID, id) })
		if !found {
			return journal.Page{}, fmt.Errorf("record %d belongs to no namespace: the database of the journal was changed", row.number)
		}
		page.Entries = append(page.Entries, journal.Entry{JournalRecord: row.decode(scopes[i].Name), NamespaceUID: scopes[i].UID})
	}
	return page, nil
}

// decode returns the record, or a gap if its body is damaged.
func (r row) decode(namespace string) *v1alpha1.JournalRecord {
	entry, intact := decode(r.body)
	record := entry.JournalRecord
	if !intact {
		at := time.UnixMicro(r.occurred)
		record = journal.NewGap(v1alpha1.ActionLost, at, at, "The record with this number is damaged.")
	}
	record.Namespace = namespace
	record.Name = strconv.FormatInt(r.number, 10)
	record.ResourceVersion = record.Name
	record.CreationTimestamp.Time = record.RecordedAt.Truncate(time.Second)
	return record
}

// claimAndReadScopes returns the scopes that a query may read: those of its namespace, and the one for records without a namespace. After a
// restore, the namespace may have a new UID. So the namespace first claims the restored scopes that have its name (adopt.go).
func (s *Store) claimAndReadScopes(ctx context.Context, db querier, query journal.Query) ([]scope, error) {
	switch {
	case query.Namespace == "":
		return readScopes(ctx, db, allScopes)
	case query.NamespaceUID == "":
		return readScopes(ctx, db, `name = ''`)
	}
	const visible = `name IN ('', $1) AND (name = '' OR uid = $2 OR adoptable)`
	scopes, err := readScopes(ctx, db, visible, query.Namespace, string(query.NamespaceUID))
	if err != nil || !slices.ContainsFunc(scopes, func(s scope) bool { return s.adoptable }) {
		return scopes, err
	}
	err = s.write(ctx, func(tx *sql.Tx, _ *state) error {
		return claimScopes(ctx, tx, namespace{query.Namespace, query.NamespaceUID})
	})
	if err != nil {
		return nil, err
	}
	return readScopes(ctx, db, visible, query.Namespace, string(query.NamespaceUID))
}

// checkLost returns ErrExpired if a cursor points into records that the database has lost. The cursors are After and Through: the record
// numbers between which the reader continues. 0 means that a cursor is not set.
func checkLost(ctx context.Context, db querier, query journal.Query, head int64) error {
	for _, cursor := range []int64{query.After, query.Through} {
		if cursor == 0 {
			continue
		}
		// journal_jumps has the ranges of numbers that were skipped after a loss. A cursor in such a range is valid only if a restore has
		// brought its record back. That record has the cursor's number, or the next one: with NewestFirst, a page that ends at record 50
		// gives the cursor 49.
		var skipped bool
		err := db.QueryRowContext(ctx, `SELECT EXISTS (SELECT 1 FROM journal_jumps WHERE former_head < $1 AND $1 < next_head)
			AND NOT EXISTS (SELECT 1 FROM journal_records WHERE number IN ($1, $1 + 1))`, cursor).Scan(&skipped)
		if err != nil {
			return err
		}
		outOfRange := cursor > head || cursor < 0
		if skipped || outOfRange {
			return fmt.Errorf("%w: the journal has no position %d, for example because it was restored", journal.ErrExpired, cursor)
		}
	}
	return nil
}

// checkTrimmed returns ErrExpired if retention has deleted records that the reader has not got yet.
func checkTrimmed(ctx context.Context, db querier, query journal.Query, visible []scope) error {
	// Retention deletes the oldest records. So it can only overtake a reader that is on its way from old records to new ones.
	if query.After == 0 || query.NewestFirst {
		return nil
	}
	// Find the scopes with a deletion that meets both conditions:
	//	trimmed > After          the highest deleted number is ahead of the reader
	//	trimmed_head > Through   the head at the deletion is above the head at the first page, so the deletion came later
	trimmed, err := readScopes(ctx, db, `trimmed > $1 AND trimmed_head > $2`, query.After, query.Through)
	for _, candidate := range trimmed {
		if slices.ContainsFunc(visible, func(s scope) bool { return s.ID == candidate.ID }) {
			return fmt.Errorf("%w: records after %d are deleted because of their age or the size limit", journal.ErrExpired, query.After)
		}
	}
	return err
}
