package sqlstore

import (
	"cmp"
	"compress/gzip"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
)

// A transaction of a restore ends at one of these limits.
const (
	restoreRecords = 1000
	restoreBytes   = 1 << 20
)

// ErrNotEmpty means that Restore has found a journal that was already written.
var ErrNotEmpty = errors.New("the database already has a journal")

// dumpHeader is the first line of a dump. A dump is JSON with one value on each line, compressed by gzip.
type dumpHeader struct {
	Format   int     `json:"format"`
	Head     int64   `json:"head"`
	Appended int64   `json:"appended"`
	Jumps    []jump  `json:"jumps"`
	Scopes   []scope `json:"scopes"`
}

// dumpLine is a further line. It has a record and its scope. The last line has the scopes again, and shows what was trimmed.
type dumpLine struct {
	Scope  int64                   `json:"scope,omitempty"`
	Record *v1alpha1.JournalRecord `json:"record,omitempty"`
	Scopes []scope                 `json:"scopes,omitempty"`
}

// Dump writes the records that exist at its start, in a form that Restore can load into either database. It needs no disk space, and a
// slow writer blocks nothing. Records that retention deletes in the meantime may be left out.
func (s *Store) Dump(ctx context.Context, w io.Writer) error {
	// Only the first step may be repeated, because later ones write.
	var db *sql.DB
	header := dumpHeader{Format: format}
	err := s.use(ctx, func(c *connections) error {
		db = c.readers
		current, err := readState(ctx, db)
		if err != nil {
			return err
		}
		header.Head = current.head
		header.Appended = current.appended
		if header.Scopes, err = readScopes(ctx, db, `TRUE`); err != nil {
			return err
		}
		header.Jumps, err = readJumps(ctx, db)
		return err
	})
	if err != nil {
		return err
	}
	compressed, err := gzip.NewWriterLevel(w, gzip.BestSpeed)
	if err != nil {
		return err
	}
	lines := json.NewEncoder(compressed)
	if err := lines.Encode(header); err != nil {
		return err
	}
	if err := dumpRecords(ctx, db, lines, header); err != nil {
		return err
	}
	scopes, err := readScopes(ctx, db, `TRUE`)
	if err != nil {
		return err
	}
	if err := lines.Encode(dumpLine{Scopes: scopes}); err != nil {
		return err
	}
	return compressed.Close()
}

func dumpRecords(ctx context.Context, db querier, lines *json.Encoder, header dumpHeader) error {
	names := map[int64]string{}
	for _, scope := range header.Scopes {
		names[scope.ID] = scope.Name
	}
	for after := int64(0); ; {
		page := newSearch(journal.Query{After: after, Limit: journal.MaxLimit}, header.Head)
		if err := page.scan(ctx, db, filter{}, page.numbers); err != nil {
			return err
		}
		for _, row := range page.rows {
			if err := lines.Encode(dumpLine{Scope: row.scope, Record: row.decode(names[row.scope])}); err != nil {
				return err
			}
			after = row.number
		}
		if !page.more {
			return nil
		}
	}
}

// Restore loads a dump into a journal that was never written, or returns ErrNotEmpty. It records a gap since the dump, and does what
// Adopt does. New records get numbers that the dumped journal has not used since. After a failure it can be called again.
func (s *Store) Restore(ctx context.Context, r io.Reader, now time.Time) error {
	plain, err := gzip.NewReader(r)
	if err != nil {
		return unreadable(err)
	}
	lines := json.NewDecoder(plain)
	var header dumpHeader
	if err := lines.Decode(&header); err != nil {
		return unreadable(err)
	}
	if err := checkFormat(header.Format); err != nil {
		return err
	}
	if err := s.restoreStep(ctx, now, func(in *inserter) error { return in.beginRestore(ctx, header) }); err != nil {
		return err
	}
	for {
		records, last, err := readLines(lines)
		if err != nil {
			return unreadable(err)
		}
		if err := s.restoreStep(ctx, now, func(in *inserter) error { return in.restoreLines(ctx, records) }); err != nil {
			return err
		}
		if last == nil {
			continue
		}
		// gzip checks its sum at the end of the stream.
		if _, err := io.Copy(io.Discard, plain); err != nil {
			return unreadable(err)
		}
		return s.restoreStep(ctx, now, func(in *inserter) error { return in.completeRestore(ctx, header, last.Scopes) })
	}
}

func unreadable(err error) error {
	return fmt.Errorf("the dump of the journal is damaged or incomplete: %w", err)
}

// restoreStep is a transaction of a restore. The head stays 0 until the last one.
func (s *Store) restoreStep(ctx context.Context, now time.Time, step func(*inserter) error) error {
	return s.write(ctx, func(tx *sql.Tx, state *state) error {
		if state.head != 0 {
			return ErrNotEmpty
		}
		// A dump may be larger than the limit. Retention then decides which records go.
		const unlimited = 1 << 42
		if err := s.engine.boundSize(ctx, tx, unlimited); err != nil {
			return err
		}
		in := newInserter(tx, state, now)
		if err := step(in); err != nil {
			return err
		}
		return in.finish(ctx)
	})
}

func (in *inserter) beginRestore(ctx context.Context, header dumpHeader) error {
	// An interrupted restore may have left rows.
	for _, table := range []string{"journal_records", "journal_spans", "journal_scopes", "journal_jumps"} {
		if _, err := in.tx.ExecContext(ctx, "DELETE FROM "+table); err != nil {
			return err
		}
	}
	for _, scope := range header.Scopes {
		// Adoption must work even if the clock is behind that of the dump.
		scope.Created = min(scope.Created, in.now.UnixMicro())
		if err := scope.insert(ctx, in.tx); err != nil {
			return err
		}
	}
	return nil
}

// readLines returns the records of one transaction. If it reaches the last line, it also returns that.
func readLines(lines *json.Decoder) (records []dumpLine, last *dumpLine, err error) {
	for start := lines.InputOffset(); len(records) < restoreRecords && lines.InputOffset()-start < restoreBytes; {
		var line dumpLine
		if err := lines.Decode(&line); err != nil {
			return nil, nil, err
		}
		if line.Record == nil {
			return records, &line, nil
		}
		records = append(records, line)
	}
	return records, nil, nil
}

func (in *inserter) restoreLines(ctx context.Context, lines []dumpLine) error {
	for _, line := range lines {
		record := *line.Record
		record.ObjectMeta = metav1.ObjectMeta{Namespace: record.Namespace, UID: record.UID}
		if _, err := in.insert(ctx, journal.Number(line.Record), line.Scope, &record); err != nil {
			return err
		}
	}
	return nil
}

func (in *inserter) completeRestore(ctx context.Context, header dumpHeader, scopes []scope) error {
	for _, scope := range scopes {
		_, err := in.tx.ExecContext(ctx, `UPDATE journal_scopes SET trimmed = $1, trimmed_head = $1 WHERE id = $2`,
			min(scope.Trimmed, header.Head), scope.ID)
		if err != nil {
			return err
		}
	}
	for _, jump := range header.Jumps {
		if err := jump.insert(ctx, in.tx); err != nil {
			return err
		}
	}
	in.state.head = header.Head
	in.state.appended = cmp.Or(header.Appended, in.now.UnixMicro())
	if err := offerScopes(ctx, in.tx, in.state, in.now); err != nil {
		return err
	}
	const message = "The journal was restored from a backup."
	return in.jump(ctx, header.Head, journal.NewGap(v1alpha1.ActionRestored, in.lastAppend(), in.now, message))
}
