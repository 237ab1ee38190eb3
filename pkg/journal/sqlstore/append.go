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

// This file numbers and inserts records. The head is the highest record number so far. A scope has the records of one namespace. A span
// is a block of consecutive numbers with its range of times. A gap is a record that marks missing records.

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
			err := rows.append(ctx, entry)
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

// nextHead returns the number at which a journal continues after a loss. known is the highest number that is known to be used.
//
// The lost records may have had higher numbers, which must not be used again. Numbering starts at the clock, in microseconds since 1970,
// and a journal stores less than one record in a microsecond. So the current clock is normally above all used numbers.
func nextHead(known int64, now time.Time) int64 {
	if clock := now.UnixMicro(); clock > known {
		return clock
	}
	// The clock is behind the known numbers, so jump far ahead instead. Add a part of the clock, so that two restores of one backup
	// continue at different numbers.
	const distance = 1_000_000_000
	return known + distance + max(0, now.UnixMicro())%distance
}

// inserter adds records in one transaction, and keeps the sums of their scopes and spans.
type inserter struct {
	tx    *sql.Tx
	state *state
	now   time.Time
	// restoring is true for records that already have a number.
	restoring bool
	// statement is prepared for the first record. It ends with the transaction.
	statement *sql.Stmt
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

// noteLoss compares the head of the database with batch.KnownHead, the highest number that the servers have seen. If the head is lower, the
// database has lost records. noteLoss then skips the lost numbers and records a gap. In a new database, it sets the first number.
func (in *inserter) noteLoss(ctx context.Context, batch journal.Batch) error {
	switch {
	case in.state.head == 0 && batch.KnownHead == 0:
		// The database is empty, and no server has seen a record. This is the first start, so there is no gap.
		return in.jump(ctx, 0, nil)
	case in.state.head == 0:
		return in.recordLoss(ctx, batch.KnownHead, batch.Began, "The database of the journal was damaged, deleted or replaced.")
	case in.state.head < batch.KnownHead:
		return in.recordLoss(ctx, batch.KnownHead, missingSince(in.state.appended), "The journal has gone back to an earlier state.")
	}
	return nil
}

// recordLoss records that records may be missing since a time.
func (in *inserter) recordLoss(ctx context.Context, known int64, since time.Time, message string) error {
	in.state.lost = in.now.UnixMicro()
	return in.jump(ctx, known, journal.NewGap(v1alpha1.ActionLost, since, in.now, message))
}

// missingSince returns the start of the gap for a database that has gone back to an earlier state. appended is the time of the last append
// that the database still has, in microseconds since 1970.
func missingSince(appended int64) time.Time {
	// Begin the gap earlier, because records of earlier events may still have been in a server's queue during that append.
	const queueDelay = 10 * time.Second
	return time.UnixMicro(appended).Add(-queueDelay)
}

// jump moves the head beyond all numbers that may be used, and appends a gap unless it is nil.
func (in *inserter) jump(ctx context.Context, known int64, gap *v1alpha1.JournalRecord) error {
	previous := in.state.head
	in.state.head = nextHead(max(known, previous), in.now)
	// The era is a number that must change with each loss, so that backups from before the loss are not overwritten.
	in.state.era = in.state.head
	in.state.appended = in.now.UnixMicro()
	_, err := in.tx.ExecContext(ctx, `INSERT INTO journal_jumps VALUES ($1, $2)
		ON CONFLICT (former_head) DO UPDATE SET next_head = excluded.next_head`, previous, in.state.head)
	if err != nil || gap == nil {
		return err
	}
	return in.append(ctx, journal.Entry{JournalRecord: gap})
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
	if in.statement == nil {
		// For a new record, ignore only a duplicate ID: a duplicate number must fail, or the record would be lost silently. In a restore,
		// ignore both, so that the restore continues.
		conflict := "(id)"
		if in.restoring {
			conflict = ""
		}
		in.statement, err = in.tx.PrepareContext(ctx, `INSERT INTO journal_records
			VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13) ON CONFLICT `+conflict+` DO NOTHING`)
		if err != nil {
			return false, err
		}
	}
	record := entry.JournalRecord
	number := journal.Number(record)
	result, err := in.statement.ExecContext(ctx, slices.Concat([]any{number, scopeID}, columnsOf(record), []any{body})...)
	if err != nil {
		return false, err
	}
	if count, err := result.RowsAffected(); count == 0 {
		return false, err
	}

	if in.added[scopeID] == nil {
		in.added[scopeID] = &scopeSum{oldest: record.RecordedAt.UnixMicro()}
	}
	in.added[scopeID].bytes += int64(len(body)) + rowOverhead
	times := timeRange{earliest: record.OccurredAt.UnixMicro(), latest: journal.End(record).UnixMicro()}
	if span := in.spans[number/spanNumbers]; span != nil {
		times = times.with(*span)
	}
	in.spans[number/spanNumbers] = &times
	return true, nil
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
