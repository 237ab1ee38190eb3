package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"reflect"

	"modernc.org/sqlite"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
)

var errDamaged = errors.New("the database of the journal is damaged")

// Verify implements journal.Store. It reads the whole database, records each loss as a gap, and saves the readable records of damaged
// files. known has no entries: it only states what the server has seen so far. era is a number that changes with each loss or restore.
func (s *Store) Verify(ctx context.Context, known journal.Batch) (era int64, err error) {
	s.verifying.Lock()
	defer s.verifying.Unlock()
	// A scope stores their total size. If the actual size differs, another program has deleted records.
	actualBytes := fmt.Sprintf(`(SELECT COALESCE(SUM(LENGTH(body) + %d), 0) FROM journal_records WHERE scope = journal_scopes.id)`,
		rowOverhead)
	var changed []scope
	err = s.use(ctx, func(c *connections) (err error) {
		s.reading.Store(true)
		defer s.reading.Store(false)
		if err = s.engine.verify(ctx, c.readers); err == nil {
			changed, err = readScopes(ctx, c.readers, `bytes <> `+actualBytes)
		}
		return err
	})
	if err != nil {
		return 0, err
	}
	// Record the losses. restoreStep is a transaction without the size limit, so this also works in a full database.
	err = s.restoreStep(ctx, known.Now, func(in *inserter) (err error) {
		err = in.noteLoss(ctx, known)
		if err == nil && len(changed) > 0 {
			// Correct the sizes, so that this loss is reported only once. It is unknown which records are missing, so the gap record
			// covers the whole time since the journal began.
			//nolint:gosec // The SQL is constant.
			_, err = in.tx.ExecContext(ctx, `UPDATE journal_scopes SET bytes = `+actualBytes)
			const noKnownHead = 0 // noteLoss has already handled known.KnownHead.
			err = errors.Join(err, in.recordLoss(ctx, noKnownHead, known.Began,
				"Records were deleted from the database of the journal."))
		}
		era = in.state.era
		return err
	})
	// s.use replaces a damaged SQLite file by an empty one. Copy the readable records of such files back.
	if engine, hasFiles := s.engine.(*sqliteEngine); hasFiles && err == nil {
		err = s.salvage(ctx, engine, known.Now)
	}
	return era, err
}

// verify reads the whole file. It reports each failure as errDamaged, except for the end of ctx, a newer format, and errors of SQLite that
// have another cause, such as a busy database.
func (e *sqliteEngine) verify(ctx context.Context, db *sql.DB) error {
	err := readEverything(ctx, db)
	if err == nil || ctx.Err() != nil {
		return err
	}
	_, ofSQLite := errors.AsType[*sqlite.Error](err)
	unrelatedToDamage := ofSQLite && e.classify(err) == otherFailure
	if errors.Is(err, errNewerFormat) || unrelatedToDamage {
		return err
	}
	return fmt.Errorf("%w: %w", errDamaged, err)
}

// readEverything checks the format, the pages, the schema and each record. A database without tables is new, and passes.
func readEverything(ctx context.Context, db *sql.DB) error {
	var tables, storedFormat int
	// shrink_memory empties SQLite's page cache, because cached pages would hide damage on the disk.
	err := db.QueryRowContext(ctx, `PRAGMA shrink_memory; SELECT COUNT(*) FROM sqlite_schema`).Scan(&tables)
	if err != nil || tables == 0 {
		return err
	}
	err = db.QueryRowContext(ctx, `SELECT format FROM journal_state`).Scan(&storedFormat)
	if err := cmp.Or(err, checkFormat(storedFormat)); err != nil {
		return err
	}
	var result string
	if err := db.QueryRowContext(ctx, `PRAGMA integrity_check(1)`).Scan(&result); err != nil || result != "ok" {
		return cmp.Or(err, errors.New(result))
	}
	// Select each column by name, without reading rows, to detect a damaged column name in the schema.
	_, err = db.ExecContext(ctx, `SELECT head, appended, lost, adopted, era, id, name, uid, created, adoptable, bytes, oldest, trimmed,
		trimmed_head, trimmed_early, span, earliest, latest, former_head, next_head
		FROM journal_state, journal_scopes, journal_spans, journal_jumps LIMIT 0`)
	if err != nil {
		return err
	}
	return compareColumns(ctx, db)
}

// compareColumns checks that the body of each record can be decoded, and that the other columns, which copy fields of the body, match it.
func compareColumns(ctx context.Context, db *sql.DB) error {
	rows, err := db.QueryContext(ctx,
		`SELECT number, body, id, recorded, occurred, ended, type, unit, run, actor, kind, name FROM journal_records`)
	if err != nil {
		return err
	}
	defer rows.Close()
	var r row
	fields := []any{&r.number, &r.body}
	columns := make([]any, len(columnsOf(&v1alpha1.JournalRecord{})))
	for i := range columns {
		fields = append(fields, &columns[i])
	}
	for rows.Next() {
		if err := rows.Scan(fields...); err != nil {
			return err
		}
		entry, intact := decode(r.body)
		hasItsNumber := intact && journal.Number(entry.JournalRecord) == r.number
		if !hasItsNumber || !reflect.DeepEqual(columns, columnsOf(entry.JournalRecord)) {
			return fmt.Errorf("record %d is changed", r.number)
		}
	}
	return rows.Err()
}
