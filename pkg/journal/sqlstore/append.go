package sqlstore

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"slices"
	"strconv"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
)

// This file numbers and inserts records.

// Append implements journal.Store.
func (s *Store) Append(ctx context.Context, batch journal.Batch) (head int64, err error) {
	err = s.write(ctx, func(tx *sql.Tx, state *state) error {
		// Allow 0 bytes beyond the size limit. The extra space that s.write has granted is reserved for deletions.
		if err := s.engine.boundSize(ctx, tx, 0); err != nil {
			return err
		}
		rows := newInserter(tx, state, batch.Now)
		if err := rows.noteLoss(ctx, batch); err != nil {
			return err
		}
		for i, entry := range batch.Entries {
			add := rows.append
			if entry.Type == v1alpha1.RecordGap && entry.Action == v1alpha1.ActionRestored {
				add = rows.appendStoreRestore
			}
			err := add(ctx, entry)
			if s.engine.classify(err) == badRecord {
				return &journal.RejectedError{Index: i, Cause: err}
			}
			if err != nil {
				return err
			}
		}
		head = state.head
		return rows.finish(ctx)
	})
	return head, err
}

// inserter adds records in one transaction, and keeps the sums of their scopes and spans.
type inserter struct {
	tx    *sql.Tx
	state *state
	now   time.Time
	// restoring is true for records that already have a number.
	restoring bool
	scopeIDs  map[namespace]int64
	// added has the sums of the new records by scope ID, and spans their times by span. finish stores both.
	added map[int64]*scopeSum
	spans map[int64]*timeRange
}

type namespace struct {
	name string
	uid  types.UID
}

type scopeSum struct{ bytes, oldest int64 }

type timeRange struct{ earliest, latest int64 }

func (r timeRange) with(other timeRange) timeRange {
	return timeRange{earliest: min(r.earliest, other.earliest), latest: max(r.latest, other.latest)}
}

func newInserter(tx *sql.Tx, state *state, now time.Time) *inserter {
	return &inserter{
		tx: tx, state: state, now: now,
		scopeIDs: map[namespace]int64{}, added: map[int64]*scopeSum{}, spans: map[int64]*timeRange{},
	}
}

// append gives the next number to a record, unless it is already stored.
func (in *inserter) append(ctx context.Context, entry journal.Entry) error {
	record := *entry.JournalRecord
	record.Name = strconv.FormatInt(in.state.head+1, 10)
	record.RecordedAt = metav1.NewMicroTime(in.now)
	inserted, err := in.insert(ctx, journal.Entry{JournalRecord: &record, NamespaceUID: entry.NamespaceUID})
	if inserted {
		in.state.head++
		in.state.appended = in.now.UnixMicro()
	}
	return err
}

// scopeID returns the scope for new records of a namespace, and creates the scope if necessary. After a restore, a namespace may have a new
// UID. So the namespace first claims the restored scopes that have its name (adopt.go).
func (in *inserter) scopeID(ctx context.Context, owner namespace) (int64, error) {
	if id, ok := in.scopeIDs[owner]; ok {
		return id, nil
	}
	if !in.restoring {
		if err := claimScopes(ctx, in.tx, owner); err != nil {
			return 0, err
		}
	}
	var id int64
	err := in.tx.QueryRowContext(ctx, `SELECT COALESCE(MAX(id), 0) FROM journal_scopes WHERE name = $1 AND uid = $2`,
		owner.name, string(owner.uid)).Scan(&id)
	if err == nil && id == 0 {
		err = in.tx.QueryRowContext(ctx, `INSERT INTO journal_scopes
			VALUES ((SELECT COALESCE(MAX(id), 0) + 1 FROM journal_scopes), $1, $2, $3, FALSE, 0, 0, 0, 0, 0) RETURNING id`,
			owner.name, string(owner.uid), in.now.UnixMicro()).Scan(&id)
	}
	in.scopeIDs[owner] = id
	return id, err
}

// selector is a field of records that has a column.
type selector struct{ field, column string }

// selectors returns these fields in the order of their columns.
func selectors() []selector {
	return []selector{
		{v1alpha1.RecordTypeField, "type"}, {v1alpha1.RecordUnitField, "unit"}, {v1alpha1.RecordRunField, "run"},
		{v1alpha1.RecordActorField, "actor"}, {v1alpha1.RecordKindField, "kind"}, {v1alpha1.RecordNameField, "name"},
	}
}

// columnsOf returns the columns of a record that are between its scope and its body. NULL is nil.
func columnsOf(record *v1alpha1.JournalRecord) []any {
	var ended any
	if record.Type == v1alpha1.RecordGap {
		ended = journal.End(record).UnixMicro()
	}
	columns := []any{idOf(record.ObjectMeta), record.RecordedAt.UnixMicro(), record.OccurredAt.UnixMicro(), ended}
	for _, selector := range selectors() {
		var column any
		if value, _ := journal.FieldValue(record, selector.field); value != "" {
			column = value
		}
		columns = append(columns, column)
	}
	return columns
}

// idOf returns the value of the unique column "id", with which the database detects a repeated record.
func idOf(record metav1.ObjectMeta) []byte {
	sum := sha256.Sum256([]byte(record.Namespace + "/" + string(record.UID)))
	return sum[:16]
}

// insert stores a record that has its number, and reports whether it is new.
func (in *inserter) insert(ctx context.Context, entry journal.Entry) (bool, error) {
	scopeID, err := in.scopeID(ctx, namespace{entry.Namespace, entry.NamespaceUID})
	if err != nil {
		return false, err
	}
	body, err := encode(entry)
	if err != nil {
		return false, err
	}
	record := entry.JournalRecord
	number := journal.Number(record)
	result, err := in.tx.ExecContext(ctx, in.statement(), slices.Concat([]any{number, scopeID}, columnsOf(record), []any{body})...)
	if err != nil {
		return false, err
	}
	if count, err := result.RowsAffected(); count == 0 {
		return false, err
	}
	in.addToSums(scopeID, record, len(body))
	return true, nil
}

// statement returns the SQL that inserts a record. Do not prepare it: a connection pooler may share it with other clients.
func (in *inserter) statement() string {
	// For a new record, ignore only a duplicate ID: a duplicate number must fail, or the record would be lost silently. In a restore,
	// ignore both, so that the restore continues.
	conflict := "(id)"
	if in.restoring {
		conflict = ""
	}
	return `INSERT INTO journal_records
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13) ON CONFLICT ` + conflict + ` DO NOTHING`
}

// addToSums adds an inserted record to the size of its scope, and to the times of its span.
func (in *inserter) addToSums(scopeID int64, record *v1alpha1.JournalRecord, bodyBytes int) {
	number := journal.Number(record)
	if in.added[scopeID] == nil {
		in.added[scopeID] = &scopeSum{oldest: record.RecordedAt.UnixMicro()}
	}
	in.added[scopeID].bytes += int64(bodyBytes) + rowOverhead
	times := timeRange{earliest: record.OccurredAt.UnixMicro(), latest: journal.End(record).UnixMicro()}
	if span := in.spans[number/spanNumbers]; span != nil {
		times = times.with(*span)
	}
	in.spans[number/spanNumbers] = &times
}

// finish stores the sums.
func (in *inserter) finish(ctx context.Context) error {
	for id, sum := range in.added {
		_, err := in.tx.ExecContext(ctx,
			`UPDATE journal_scopes SET oldest = CASE WHEN bytes = 0 OR oldest > $1 THEN $1 ELSE oldest END,
			bytes = bytes + $2 WHERE id = $3`, sum.oldest, sum.bytes, id)
		if err != nil {
			return err
		}
	}
	for span, times := range in.spans {
		_, err := in.tx.ExecContext(ctx, `INSERT INTO journal_spans AS stored VALUES ($1, $2, $3) ON CONFLICT (span) DO UPDATE SET
			earliest = CASE WHEN stored.earliest < excluded.earliest THEN stored.earliest ELSE excluded.earliest END,
			latest = CASE WHEN stored.latest > excluded.latest THEN stored.latest ELSE excluded.latest END`,
			span, times.earliest, times.latest)
		if err != nil {
			return err
		}
	}
	return nil
}
