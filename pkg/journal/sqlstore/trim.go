package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
)

// This file deletes old records, by age and by size.

const (
	// One transaction deletes at most this much. That is twice a batch of the journal, so trimming keeps up with appending.
	trimRecords = 256
	trimBytes   = 512 << 10
	// A scope of at most minScopeBytes is not trimmed for size, because the gap record that replaces its records needs space too.
	minScopeBytes = 2 << 10
	// Records are normally deleted as soon as they reach the age limit. If they exceed the limit by more than maxOverdue, the clock may
	// have jumped ahead, and they may in fact be young. Their deletion is then recorded as a gap.
	maxOverdue = 30 * 24 * time.Hour
)

// trimStep is the plan for one call of Trim.
type trimStep struct {
	// space is the size of the database, and scopes are all scopes that have records.
	space  space
	scopes []scope
	// chosen is the scope whose oldest records are deleted next. Its ID is 0 if nothing has to be deleted.
	chosen scope
	// bySize is true if the reason for the deletion is the size of the database, and false if it is the age of the records.
	bySize bool
}

// deletes reports whether the step has chosen a scope.
func (step trimStep) deletes() bool { return step.chosen.ID != 0 }

// Trim implements journal.Store. Each call does at most one step: it shrinks a file that is too large and has free pages, or it deletes one
// batch of records (see planTrim). The result describes the database before that step.
func (s *Store) Trim(ctx context.Context, now time.Time, byAge bool) (journal.Usage, error) {
	// Records that were stored before cutoff, in microseconds, are too old. Without byAge, no record is.
	cutoff := int64(math.MinInt64)
	if byAge {
		cutoff = now.Add(-s.maxAge).UnixMicro()
	}
	var step trimStep
	var current state
	// Plan without the write lock first, because usually there is nothing to delete.
	err := s.use(ctx, func(c *connections) (err error) {
		if current, err = readState(ctx, c.writer); err != nil {
			return err
		}
		step, err = s.planTrim(ctx, c.writer, cutoff)
		return err
	})
	needed := step.deletes() || step.space.oversized
	if err == nil && needed {
		err = s.write(ctx, func(tx *sql.Tx, state *state) (err error) {
			// Plan again under the lock, because another process may have trimmed in the meantime.
			if step, err = s.planTrim(ctx, tx, cutoff); err != nil {
				return err
			}
			if step.space.oversized {
				return s.engine.shrink(ctx, tx)
			}
			return newInserter(tx, state, now).deleteOldest(ctx, step, cutoff)
		})
	}
	if err != nil {
		return journal.Usage{}, err
	}
	usage := journal.Usage{Bytes: step.space.used, LimitBytes: step.space.limit, LostAt: time.UnixMicro(current.lost), Unfinished: needed}
	for _, scope := range step.scopes {
		share := journal.Share{Namespace: scope.Name, Bytes: scope.bytes, TrimmedAt: time.UnixMicro(scope.trimmedEarly)}
		usage.Shares = append(usage.Shares, share)
	}
	return usage, nil
}

// planTrim chooses the largest scope that has records from before cutoff. If there is none and the database is too large, it chooses the
// largest scope of all.
func (s *Store) planTrim(ctx context.Context, db querier, cutoff int64) (step trimStep, err error) {
	if step.space, err = s.engine.space(ctx, db); err != nil {
		return step, err
	}
	step.scopes, err = readScopes(ctx, db, `bytes > 0`)
	step.chosen = largestScope(step.scopes, func(candidate scope) bool { return candidate.oldest < cutoff })
	if !step.deletes() && step.space.used > step.space.limit {
		step.chosen = largestScope(step.scopes, func(candidate scope) bool { return candidate.bytes > minScopeBytes })
		step.bySize = true
	}
	return step, err
}

// largestScope returns the largest eligible scope, or the zero value if there is none.
func largestScope(scopes []scope, eligible func(scope) bool) scope {
	var largest scope
	for _, candidate := range scopes {
		if eligible(candidate) && candidate.bytes > largest.bytes {
			largest = candidate
		}
	}
	return largest
}

// deleteOldest deletes one batch of the oldest records of the chosen scope. It records a gap if the deletion may be early, which means
// before the records have reached the age limit.
func (in *inserter) deleteOldest(ctx context.Context, step trimStep, cutoff int64) error {
	// Read one row more than a batch can have, to learn the time of the oldest record that remains.
	rows, err := selectAll(ctx, in.tx, func(r *oldRow) []any { return []any{&r.number, &r.recorded, &r.occurred, &r.ended, &r.bytes} },
		`SELECT number, recorded, occurred, COALESCE(ended, occurred), LENGTH(body) FROM journal_records
		WHERE scope = $1 ORDER BY number LIMIT $2`, step.chosen.ID, trimRecords+1)
	if err != nil {
		return err
	}
	count, bytes, times := step.chooseBatch(rows, cutoff)
	if err := in.reduceScope(ctx, step.chosen.ID, bytes, rows[count:]); err != nil {
		return err
	}
	if count == 0 {
		return nil
	}
	if err := in.deleteRange(ctx, step.chosen.ID, rows[0].number, rows[count-1].number); err != nil {
		return err
	}
	switch {
	case step.bySize:
		return in.noteTrimmed(ctx, step.chosen, times, "Records were deleted early, because the journal is full.")
	case rows[0].recorded < cutoff-maxOverdue.Microseconds():
		// The clock may be wrong (see maxOverdue), so the backups must keep these records. Backups are only overwritten by backups with the
		// same era, so change the era. The head serves as the new value, because deleteRange has just raised it.
		in.state.era = in.state.head
		return in.noteTrimmed(ctx, step.chosen, times, "Records were deleted after a jump of the clock, or a change of the age limit.")
	}
	return nil
}

// reduceScope updates the size and the oldest time of a scope that loses a batch. remaining are the rows that follow the batch.
func (in *inserter) reduceScope(ctx context.Context, scopeID, deletedBytes int64, remaining []oldRow) error {
	if len(remaining) == 0 {
		_, err := in.tx.ExecContext(ctx, `UPDATE journal_scopes SET bytes = 0 WHERE id = $1`, scopeID)
		return err
	}
	_, err := in.tx.ExecContext(ctx, `UPDATE journal_scopes SET bytes = bytes - $1, oldest = $2 WHERE id = $3`,
		deletedBytes, remaining[0].recorded, scopeID)
	return err
}

// oldRow describes a record that may be deleted. Its times are in microseconds since 1970.
type oldRow struct{ number, recorded, occurred, ended, bytes int64 }

// chooseBatch chooses rows[:count] for deletion, and returns the size and the range of times of these rows.
func (step trimStep) chooseBatch(rows []oldRow, cutoff int64) (count int, bytes int64, times timeRange) {
	// Begin with an empty range of times.
	times = timeRange{earliest: math.MaxInt64, latest: math.MinInt64}
	for count < min(len(rows), trimRecords) && bytes < trimBytes {
		if !step.bySize && rows[count].recorded >= cutoff {
			break
		}
		bytes += rows[count].bytes + rowOverhead
		times = times.with(timeRange{rows[count].occurred, rows[count].ended})
		count++
	}
	return count, bytes, times
}

// deleteRange deletes the oldest records of a scope, which have the numbers from first to last.
func (in *inserter) deleteRange(ctx context.Context, scopeID, first, last int64) error {
	// Use up one record number for the deletion, and store it as trimmed_head. That number is above every head that a reader has seen so
	// far, so checkTrimmed can detect a deletion between two pages of a list.
	in.state.head++
	_, err := in.tx.ExecContext(ctx, `UPDATE journal_scopes SET trimmed = $1, trimmed_head = $2 WHERE id = $3`,
		last, in.state.head, scopeID)
	if err != nil {
		return err
	}
	if _, err := in.tx.ExecContext(ctx, `DELETE FROM journal_records WHERE scope = $1 AND number <= $2`, scopeID, last); err != nil {
		return err
	}
	// Delete the spans that have lost their last record.
	_, err = in.tx.ExecContext(ctx, `DELETE FROM journal_spans WHERE span BETWEEN $1 AND $2
		AND NOT EXISTS (SELECT 1 FROM journal_records WHERE number >= span * $3 AND number < (span + 1) * $3)`,
		first/spanNumbers, last/spanNumbers, spanNumbers)
	return err
}

// noteTrimmed records an early deletion. The new gap includes and replaces the previous one, so a namespace has only one.
func (in *inserter) noteTrimmed(ctx context.Context, owner scope, times timeRange, message string) error {
	// The gap of a scope always has the same UID. Delete the previous gap by that UID, and keep its times and its size.
	gapMeta := metav1.ObjectMeta{Namespace: owner.Name, UID: types.UID(fmt.Sprintf("trimmed-%d-%s", owner.ID, owner.UID))}
	// If there is no previous gap, Scan leaves these two values unchanged.
	previous := times
	var bytes int64
	err := in.tx.QueryRowContext(ctx, `DELETE FROM journal_records WHERE id = $1 AND scope = $2
		RETURNING occurred, ended, LENGTH(body) + $3`, idOf(gapMeta), owner.ID, rowOverhead).
		Scan(&previous.earliest, &previous.latest, &bytes)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return err
	}
	_, err = in.tx.ExecContext(ctx, `UPDATE journal_scopes SET bytes = bytes - $1, trimmed_early = $2 WHERE id = $3`,
		bytes, in.now.UnixMicro(), owner.ID)
	if err != nil {
		return err
	}
	times = times.with(previous)
	gap := journal.NewGap(v1alpha1.ActionTrimmed, time.UnixMicro(times.earliest), time.UnixMicro(times.latest), message)
	gap.ObjectMeta = gapMeta
	// Fill the cache of scope IDs, so that append puts the gap into this very scope and does not look one up.
	in.scopeIDs[namespace{owner.Name, owner.UID}] = owner.ID
	if err := in.append(ctx, journal.Entry{JournalRecord: gap, NamespaceUID: owner.UID}); err != nil {
		return err
	}
	return in.finish(ctx)
}
