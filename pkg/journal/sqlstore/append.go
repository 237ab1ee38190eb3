package sqlstore

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
)

// Append implements journal.Store.
func (s *Store) Append(ctx context.Context, batch journal.Batch) (head int64, err error) {
	err = s.write(ctx, func(tx *sql.Tx, state *state) error {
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
// Higher numbers may be used too, but none above the clock in microseconds: numbers begin at the clock, and then grow more slowly.
func nextHead(known int64, now time.Time) int64 {
	if clock := now.UnixMicro(); clock > known {
		return clock
	}
	// The clock is behind. It still makes two restores of one backup differ.
	const distance = 1_000_000_000
	return known + distance + max(0, now.UnixMicro())%distance
}

// inserter adds records in one transaction, and keeps the sums of their scopes and spans.
type inserter struct {
	tx    *sql.Tx
	state *state
	now   time.Time
	// statement is prepared for the first record. It ends with the transaction.
	statement *sql.Stmt
	scopeIDs  map[namespace]int64
	added     map[int64]*scopeSum
	spans     map[int64]*timeRange
}

type namespace struct {
	name string
	uid  types.UID
}

type scopeSum struct{ bytes, oldest int64 }

type timeRange struct{ earliest, latest int64 }

func newInserter(tx *sql.Tx, state *state, now time.Time) *inserter {
	return &inserter{
		tx: tx, state: state, now: now,
		scopeIDs: map[namespace]int64{}, added: map[int64]*scopeSum{}, spans: map[int64]*timeRange{},
	}
}

// noteLoss begins the numbers of a new database. If the database has lost records, it skips their numbers and records a gap.
func (in *inserter) noteLoss(ctx context.Context, batch journal.Batch) error {
	switch {
	case in.state.head == 0 && batch.KnownHead == 0:
		return in.jump(ctx, 0, nil)
	case in.state.head == 0:
		const message = "The database of the journal was damaged, deleted or replaced. It has no earlier records."
		return in.jump(ctx, batch.KnownHead, journal.NewGap(v1alpha1.ActionLost, batch.Began, in.now, message))
	case in.state.head < batch.KnownHead:
		const message = "The database of the journal has gone back to an earlier state."
		return in.jump(ctx, batch.KnownHead, journal.NewGap(v1alpha1.ActionLost, in.lastAppend(), in.now, message))
	}
	return nil
}

// lastAppend returns the time from which records are missing if the database has gone back to this state.
func (in *inserter) lastAppend() time.Time {
	// Records that waited in a queue at that time had occurred earlier.
	const queueDelay = 10 * time.Second
	return time.UnixMicro(in.state.appended).Add(-queueDelay)
}

// jump moves the head beyond all numbers that may be used, and appends a gap unless it is nil.
func (in *inserter) jump(ctx context.Context, known int64, gap *v1alpha1.JournalRecord) error {
	skipped := jump{PreviousHead: in.state.head, NextHead: nextHead(known, in.now)}
	in.state.head = skipped.NextHead
	in.state.appended = in.now.UnixMicro()
	if err := skipped.insert(ctx, in.tx); err != nil || gap == nil {
		return err
	}
	return in.append(ctx, journal.Entry{JournalRecord: gap})
}

// append gives the next number to a record, unless it is already stored.
func (in *inserter) append(ctx context.Context, entry journal.Entry) error {
	scopeID, err := in.scopeID(ctx, namespace{entry.Namespace, entry.NamespaceUID})
	if err != nil {
		return err
	}
	record := *entry.JournalRecord
	record.RecordedAt = metav1.NewMicroTime(in.now)
	inserted, err := in.insert(ctx, in.state.head+1, scopeID, &record)
	if inserted {
		in.state.head++
		in.state.appended = in.now.UnixMicro()
	}
	return err
}

// scopeID returns the scope for new records of a namespace. It creates or adopts one if that is necessary.
func (in *inserter) scopeID(ctx context.Context, owner namespace) (int64, error) {
	if id, ok := in.scopeIDs[owner]; ok {
		return id, nil
	}
	if err := claimScopes(ctx, in.tx, owner); err != nil {
		return 0, err
	}
	scopes, err := readScopes(ctx, in.tx, `name = $1 AND uid = $2`, owner.name, string(owner.uid))
	if err != nil {
		return 0, err
	}
	if len(scopes) == 0 {
		created := scope{Name: owner.name, UID: owner.uid, Created: in.now.UnixMicro()}
		if err := in.tx.QueryRowContext(ctx, `SELECT COALESCE(MAX(id), 0) + 1 FROM journal_scopes`).Scan(&created.ID); err != nil {
			return 0, err
		}
		if err := created.insert(ctx, in.tx); err != nil {
			return 0, err
		}
		scopes = append(scopes, created)
	}
	in.scopeIDs[owner] = scopes[len(scopes)-1].ID
	return in.scopeIDs[owner], nil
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

// insert stores a record, and reports whether it is new.
func (in *inserter) insert(ctx context.Context, number, scopeID int64, record *v1alpha1.JournalRecord) (bool, error) {
	body, err := record.Marshal()
	if err != nil {
		return false, err
	}
	if in.statement == nil {
		in.statement, err = in.tx.PrepareContext(ctx,
			`INSERT INTO journal_records VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13) ON CONFLICT (id) DO NOTHING`)
		if err != nil {
			return false, err
		}
	}
	id := sha256.Sum256([]byte(record.Namespace + "/" + string(record.UID)))
	times := timeRange{earliest: record.OccurredAt.UnixMicro(), latest: journal.End(record).UnixMicro()}
	ended := sql.NullInt64{Int64: times.latest, Valid: record.Type == v1alpha1.RecordGap}
	values := []any{number, scopeID, id[:16], record.RecordedAt.UnixMicro(), times.earliest, ended}
	for _, selector := range selectors() {
		value, _ := journal.FieldValue(record, selector.field)
		values = append(values, sql.NullString{String: value, Valid: value != ""})
	}
	result, err := in.statement.ExecContext(ctx, append(values, body)...)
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
	if span := in.spans[number/spanNumbers]; span != nil {
		times = timeRange{earliest: min(span.earliest, times.earliest), latest: max(span.latest, times.latest)}
	}
	in.spans[number/spanNumbers] = &times
	return true, nil
}

// finish stores the sums.
func (in *inserter) finish(ctx context.Context) error {
	for id, sum := range in.added {
		_, err := in.tx.ExecContext(ctx,
			`UPDATE journal_scopes SET oldest = CASE WHEN bytes = 0 THEN $1 ELSE oldest END, bytes = bytes + $2 WHERE id = $3`,
			sum.oldest, sum.bytes, id)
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
