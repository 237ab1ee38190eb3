package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// A database can lose records, for example when it is replaced by an older copy. Clients may have seen the numbers of those records, so the
// numbers must not be used again. This file moves the head past them. It also appends a gap.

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

// appendStoreRestore appends the gap that begins at the snapshot of a restored store. If the journal was lost or restored too, it already
// ends with its own gap. Otherwise it has outlived the snapshot, and only records after its newest one can be missing.
func (in *inserter) appendStoreRestore(ctx context.Context, entry journal.Entry) error {
	var newest row
	err := in.tx.QueryRowContext(ctx, `SELECT body FROM journal_records ORDER BY number DESC LIMIT 1`).Scan(&newest.body)
	if errors.Is(err, sql.ErrNoRows) {
		return in.append(ctx, entry)
	}
	last := newest.decode("")
	hasOwnGap := last.Type == v1alpha1.RecordGap && (last.Action == v1alpha1.ActionRestored || last.Action == v1alpha1.ActionLost)
	if err != nil || hasOwnGap {
		return err
	}
	entry.JournalRecord = entry.DeepCopy()
	if since := missingSince(last.RecordedAt.UnixMicro()); since.Before(entry.Until.Time) {
		entry.OccurredAt.Time = times.Later(entry.OccurredAt.Time, since)
	}
	return in.append(ctx, entry)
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
