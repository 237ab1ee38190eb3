package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"math"
	"time"

	"github.com/fieldplane/fieldplane/pkg/journal"
)

// One transaction deletes at most this much. That is twice a batch of the journal, so trimming keeps up with appending.
const (
	trimRecords = 256
	trimBytes   = 512 << 10
)

// trimStep is the next step of the retention.
type trimStep struct {
	space space
	// scope is 0 if no records have to go.
	scope int64
	// early is true if they go because of the size.
	early bool
}

// Trim implements journal.Store. For the size, it deletes the oldest records of the namespace that uses most.
func (s *Store) Trim(ctx context.Context, now time.Time, byAge bool) (journal.Usage, error) {
	cutoff := int64(math.MinInt64)
	if byAge {
		cutoff = now.Add(-s.maxAge).UnixMicro()
	}
	var step trimStep
	var current state
	// Mostly there is nothing to do, and that needs no lock.
	err := s.use(ctx, func(c *connections) (err error) {
		if current, err = readState(ctx, c.writer); err != nil {
			return err
		}
		step, err = s.planTrim(ctx, c.writer, cutoff)
		return err
	})
	needed := step.scope != 0 || step.space.oversized
	if err == nil && needed {
		err = s.write(ctx, func(tx *sql.Tx, state *state) (err error) {
			// Another process may have trimmed in the meantime.
			if step, err = s.planTrim(ctx, tx, cutoff); err != nil {
				return err
			}
			if step.space.oversized {
				return s.engine.shrink(ctx, tx)
			}
			if step.early {
				state.trimmedEarly = now.UnixMicro()
			}
			current = *state
			return deleteOldest(ctx, tx, state, step, cutoff)
		})
	}
	if err != nil {
		return journal.Usage{}, err
	}
	usage := journal.Usage{Bytes: step.space.used, LimitBytes: step.space.limit, Unfinished: needed}
	if current.trimmedEarly != 0 {
		usage.TrimmedEarlyAt = time.UnixMicro(current.trimmedEarly)
	}
	return usage, nil
}

func (s *Store) planTrim(ctx context.Context, db querier, cutoff int64) (step trimStep, err error) {
	if step.space, err = s.engine.space(ctx, db); err != nil {
		return step, err
	}
	err = db.QueryRowContext(ctx, `SELECT id FROM journal_scopes WHERE bytes > 0 AND oldest < $1 ORDER BY bytes DESC LIMIT 1`, cutoff).
		Scan(&step.scope)
	if errors.Is(err, sql.ErrNoRows) && step.space.used > step.space.limit {
		err = db.QueryRowContext(ctx, `SELECT id FROM journal_scopes WHERE bytes > 0 ORDER BY bytes DESC LIMIT 1`).Scan(&step.scope)
		step.early = err == nil
	}
	if errors.Is(err, sql.ErrNoRows) {
		return step, nil
	}
	return step, err
}

func deleteOldest(ctx context.Context, tx *sql.Tx, state *state, step trimStep, cutoff int64) error {
	type row struct{ number, recorded, bytes int64 }
	rows, err := selectAll(ctx, tx, func(r *row) []any { return []any{&r.number, &r.recorded, &r.bytes} },
		`SELECT number, recorded, LENGTH(body) FROM journal_records WHERE scope = $1 ORDER BY number LIMIT $2`, step.scope, trimRecords+1)
	if err != nil {
		return err
	}
	var count int
	var bytes int64
	for count < min(len(rows), trimRecords) && bytes < trimBytes && (step.early || rows[count].recorded < cutoff) {
		bytes += rows[count].bytes + rowOverhead
		count++
	}
	if count < len(rows) {
		_, err = tx.ExecContext(ctx, `UPDATE journal_scopes SET bytes = bytes - $1, oldest = $2 WHERE id = $3`,
			bytes, rows[count].recorded, step.scope)
	} else {
		_, err = tx.ExecContext(ctx, `UPDATE journal_scopes SET bytes = 0 WHERE id = $1`, step.scope)
	}
	if err != nil || count == 0 {
		return err
	}

	first, last := rows[0].number, rows[count-1].number
	// A deletion uses up a number. So a list can tell deletions before its first page from later ones.
	if state.head != 0 {
		state.head++
	}
	_, err = tx.ExecContext(ctx, `UPDATE journal_scopes SET trimmed = $1, trimmed_head = $2 WHERE id = $3`, last, state.head, step.scope)
	if err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, `DELETE FROM journal_records WHERE scope = $1 AND number <= $2`, step.scope, last); err != nil {
		return err
	}
	_, err = tx.ExecContext(ctx, `DELETE FROM journal_spans WHERE span BETWEEN $1 AND $2
		AND NOT EXISTS (SELECT 1 FROM journal_records WHERE number >= span * $3 AND number < (span + 1) * $3)`,
		first/spanNumbers, last/spanNumbers, spanNumbers)
	return err
}
