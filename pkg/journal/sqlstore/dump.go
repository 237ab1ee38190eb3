package sqlstore

import (
	"cmp"
	"compress/gzip"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"math"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
)

// restoreBytes is about the size of the records that a restore stores in one transaction.
const restoreBytes = 1 << 20

// dumpHeader is the first line of a dump. A dump is JSON with one value on each line, compressed by gzip.
//
// Head is the highest record number, and Appended is the time of the last append, in microseconds since 1970.
type dumpHeader struct {
	Format   int     `json:"format"`
	Head     int64   `json:"head"`
	Appended int64   `json:"appended"`
	Scopes   []scope `json:"scopes"`
}

// dumpLine is a line after the header. It has a Record and the ID of its Scope. The last line has only Scopes: they are read again at the
// end, because retention may have deleted (trimmed) records during the dump.
type dumpLine struct {
	Scope  int64                   `json:"scope,omitempty"`
	Record *v1alpha1.JournalRecord `json:"record,omitempty"`
	Scopes []scope                 `json:"scopes,omitempty"`
}

// Dump writes the records that exist at its start, in a form that Restore can load into either database. It needs no disk space, and a
// slow writer blocks nothing. Records that retention deletes in the meantime may be left out.
func (s *Store) Dump(ctx context.Context, w io.Writer) error {
	// Read only the header inside s.use, because s.use may repeat its function, and output to w cannot be taken back.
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
		header.Scopes, err = readScopes(ctx, db, allScopes)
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
	scopes, err := readScopes(ctx, db, allScopes)
	if err != nil {
		return err
	}
	if err := lines.Encode(dumpLine{Scopes: scopes}); err != nil {
		return err
	}
	return compressed.Close()
}

// dumpRecords writes one line for each record up to header.Head. It reads the database page by page.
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

// Restore loads a dump. After a failure it can be called again. It has three steps:
//
//	beginRestore      records a gap, because records since the dump may be missing
//	restoreRecords    adds the records that the journal lacks, under their original numbers
//	completeRestore   offers the records to the namespaces with the same names, whose UIDs may be new (see Adopt)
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
	finalScopes, err := s.restoreRecords(ctx, now, header, lines)
	if err != nil {
		return err
	}
	// Read to the end, because gzip verifies its checksum only there.
	if _, err := io.Copy(io.Discard, plain); err != nil { //nolint:gosec // The data is not kept, and an administrator supplies the dump.
		return unreadable(err)
	}
	return s.restoreStep(ctx, now, func(in *inserter) error { return in.completeRestore(ctx, header, finalScopes) })
}

// restoreRecords stores the records that follow the header. It returns the scopes from the last line of the dump.
func (s *Store) restoreRecords(ctx context.Context, now time.Time, header dumpHeader, lines *json.Decoder) ([]scope, error) {
	owners := map[int64]types.UID{}
	for _, scope := range header.Scopes {
		owners[scope.ID] = scope.UID
	}
	var finalScopes []scope
	entries := func(yield func(journal.Entry, error) bool) {
		for {
			var line dumpLine
			if err := lines.Decode(&line); err != nil {
				yield(journal.Entry{}, unreadable(err))
				return
			}
			if line.Record == nil {
				finalScopes = line.Scopes
				return
			}
			if !yield(journal.Entry{JournalRecord: line.Record, NamespaceUID: owners[line.Scope]}, nil) {
				return
			}
		}
	}
	err := s.restoreAll(ctx, now, entries)
	return finalScopes, err
}

func unreadable(err error) error {
	return fmt.Errorf("the dump of the journal is damaged or incomplete: %w", err)
}

// restoreStep is a transaction of a restore.
func (s *Store) restoreStep(ctx context.Context, now time.Time, step func(*inserter) error) error {
	return s.write(ctx, func(tx *sql.Tx, state *state) error {
		// Lift the size limit, because a dump may be larger. Retention deletes the excess afterwards.
		const unlimited = 1 << 42
		if err := s.engine.boundSize(ctx, tx, unlimited); err != nil {
			return err
		}
		in := newInserter(tx, state, now)
		in.restoring = true
		if err := step(in); err != nil {
			return err
		}
		return in.finish(ctx)
	})
}

// restoreAll stores records that have their numbers, in several transactions.
func (s *Store) restoreAll(ctx context.Context, now time.Time, entries iter.Seq2[journal.Entry, error]) error {
	var batch []journal.Entry
	insert := func(in *inserter) error {
		for _, entry := range batch {
			if _, err := in.insert(ctx, entry); err != nil {
				return err
			}
		}
		return nil
	}
	bytes := 0
	for entry, err := range entries {
		if err != nil {
			return err
		}
		batch = append(batch, entry)
		bytes += entry.Size() + rowOverhead
		if bytes < restoreBytes {
			continue
		}
		if err := s.restoreStep(ctx, now, insert); err != nil {
			return err
		}
		batch = nil
		bytes = 0
	}
	return s.restoreStep(ctx, now, insert)
}

// beginRestore records a gap from the time of the dump until the first later record, or until now if there is none. It also makes the
// numbering jump ahead, because the dumped journal may have used further numbers after the dump.
func (in *inserter) beginRestore(ctx context.Context, header dumpHeader) error {
	until := in.now.UnixMicro()
	err := in.tx.QueryRowContext(ctx,
		`SELECT COALESCE((SELECT recorded FROM journal_records WHERE number > $1 ORDER BY number LIMIT 1), $2)`, header.Head, until).
		Scan(&until)
	if err != nil {
		return err
	}
	const message = "The journal was restored from a backup."
	// header.Appended is 0 if the dumped journal was never written. The gap then begins just before its end.
	gap := journal.NewGap(v1alpha1.ActionRestored, missingSince(cmp.Or(header.Appended, until)), time.UnixMicro(until), message)
	// Use a fixed UID, so that a repeated restore adds no second gap.
	gap.UID = types.UID(fmt.Sprintf("restored-%d", header.Head))
	return in.jump(ctx, header.Head, gap)
}

// completeRestore restores the highest number that retention has deleted in each scope. It then lets the next namespace with the name of a
// scope take over its records.
func (in *inserter) completeRestore(ctx context.Context, header dumpHeader, scopes []scope) error {
	for _, scope := range scopes {
		_, err := in.tx.ExecContext(ctx,
			`UPDATE journal_scopes SET trimmed = $1, trimmed_head = $1 WHERE name = $2 AND uid = $3 AND trimmed < $1`,
			min(scope.Trimmed, header.Head), scope.Name, string(scope.UID))
		if err != nil {
			return err
		}
	}
	// Clear the time of the last loss, so that the journal stops reporting a loss after the restore.
	in.state.lost = 0
	const createdAtAnyTime = math.MaxInt64
	return offerScopes(ctx, in.tx, createdAtAnyTime, header.Head)
}
