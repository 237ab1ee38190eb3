package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"modernc.org/sqlite"
	codes "modernc.org/sqlite/lib"
)

// SQLite first appends each transaction to a write-ahead log, and later moves it into the main file. Both files share the size limit:
//
//	|<-------------------------- maxBytes -------------------------->|
//	|<---- largest capacity of the main file ---->|<--- logBytes --->|
//	| records                     | headroomBytes |
//
// The capacity is smaller if the disk is nearly full. Old records are trimmed when the records reach into the headroom.

const (
	pageBytes = 4096
	// logBytes is the part of the size limit for the write-ahead log. No write begins with a log above maxLogBytes. The rest is enough
	// for the largest transaction, and for maintenanceBytes.
	logBytes    = 12 << 20
	maxLogBytes = 4 << 20
	// maintenanceBytes is how far writes that add no records may exceed the capacity.
	maintenanceBytes = 256 << 10
	// headroomBytes stay free in the file for the next batches.
	headroomBytes = 1 << 20
	// shrinkPages is how many free pages one call of shrink returns to the file system.
	shrinkPages = 128
	// logAge is how long records stay in the write-ahead log before they move to the main file. It is short, because after a crash SQLite
	// silently discards everything in the log after a damaged byte.
	logAge = 5 * time.Second
)

// sqliteEngine implements engine for a SQLite file. It keeps the file and its write-ahead log within the size limit.
type sqliteEngine struct {
	file       string
	maxBytes   int64
	spareBytes func() int64
	// opened identifies the file of the connections.
	opened fs.FileInfo
	// emptied is when the log was last emptied.
	emptied atomic.Pointer[time.Time]
}

func newSQLite(file string, maxBytes int64, spareBytes func() int64) (*sqliteEngine, error) {
	file, err := filepath.Abs(file)
	if spareBytes == nil {
		spareBytes = func() int64 { return maxBytes }
	}
	return &sqliteEngine{file: file, maxBytes: maxBytes, spareBytes: spareBytes}, err
}

func (e *sqliteEngine) connect(context.Context) (*connections, error) {
	if err := e.createFile(); err != nil {
		return nil, err
	}
	var err error
	if e.opened, err = os.Stat(e.file); err != nil {
		return nil, err
	}
	const shared = "_pragma=busy_timeout(5000)&_pragma=temp_store(memory)"
	readers, err := sql.Open("sqlite", address(e.file, shared))
	if err != nil {
		return nil, err
	}
	// The driver applies pragmas in alphabetical order. auto_vacuum works only before journal_mode has created the database. With
	// synchronous, a confirmed record survives a power failure.
	writer, err := sql.Open("sqlite", address(e.file, shared+"&_txlock=immediate&_pragma=auto_vacuum(incremental)"+
		fmt.Sprintf("&_pragma=journal_mode(wal)&_pragma=synchronous(full)&_pragma=wal_autocheckpoint(%d)&_pragma=journal_size_limit(%d)",
			maxLogBytes/2/pageBytes, maxLogBytes)))
	if err != nil {
		return nil, errors.Join(err, readers.Close())
	}
	return newConnections(writer, readers), nil
}

func address(file, parameters string) string {
	return (&url.URL{Scheme: "file", Path: file, RawQuery: parameters}).String()
}

// createFile creates the file if it is missing, so that only its owner can read it.
func (e *sqliteEngine) createFile() error {
	if _, err := os.Stat(e.file); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(e.file), 0o700); err != nil {
		return err
	}
	file, err := os.OpenFile(e.file, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return file.Close()
}

func (e *sqliteEngine) replaced() bool {
	current, err := os.Stat(e.file)
	otherFile := err == nil && !os.SameFile(current, e.opened)
	return errors.Is(err, fs.ErrNotExist) || otherFile
}

func (e *sqliteEngine) classify(err error) failure {
	const mayWrite = 2 // W_OK of access(2).
	cause, ok := errors.AsType[*sqlite.Error](err)
	switch {
	case errors.Is(err, errDamaged):
		return damaged
	case !ok:
		return otherFailure
	case cause.Code() == codes.SQLITE_READONLY && syscall.Access(e.file, mayWrite) == nil:
		// The file is writable, so SQLite refuses the write because of a damaged byte in the file's header.
		return damaged
	}
	// The low byte is SQLite's primary result code.
	switch cause.Code() & 0xff {
	case codes.SQLITE_CORRUPT, codes.SQLITE_NOTADB:
		return damaged
	case codes.SQLITE_ERROR:
		// A missing table has no code of its own. Creating the tables does no harm after other errors.
		return noTables
	case codes.SQLITE_TOOBIG:
		return badRecord
	}
	return otherFailure
}

// SetAside adds a suffix to the name of a SQLite database, if it exists.
func SetAside(file, suffix string) error {
	// Rename the main file last. Otherwise a new database could be created beside the write-ahead log of the old one.
	for _, part := range []string{"-wal", "-shm", ""} {
		if err := os.Rename(file+part, file+suffix+part); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func (e *sqliteEngine) schema(statement string) string {
	// Leave "number" out of the indexes, because SQLite appends the primary key to each index by itself.
	return strings.NewReplacer("{key}", "INTEGER PRIMARY KEY", "{bytes}", "BLOB", "{, number}", "").Replace(statement)
}

// lockSchema and lock do nothing, because each transaction of the writer already locks the whole file.
func (e *sqliteEngine) lockSchema(context.Context, *sql.Tx) error { return nil }
func (e *sqliteEngine) lock(context.Context, *sql.Tx) error       { return nil }

// boundLog moves the write-ahead log into the main file if it is too large or older than logAge.
func (e *sqliteEngine) boundLog(ctx context.Context, db *sql.DB) error {
	log, err := os.Stat(e.file + "-wal")
	if err != nil || log.Size() == 0 {
		return nil
	}
	full := log.Size() > maxLogBytes
	last := e.emptied.Load()
	recentlyEmptied := last != nil && time.Since(*last) < logAge
	if !full && recentlyEmptied {
		return nil
	}
	defer func() { e.emptied.Store(new(time.Now())) }()
	var busy, frames, moved int
	if err := db.QueryRowContext(ctx, `PRAGMA wal_checkpoint(TRUNCATE)`).Scan(&busy, &frames, &moved); err != nil {
		return err
	}
	if busy != 0 && full {
		return fmt.Errorf("%s-wal is full, because a program keeps reading the database: end that program", e.file)
	}
	return nil
}

// boundSize makes SQLite refuse a write that would grow the main file beyond its capacity plus extra bytes.
func (e *sqliteEngine) boundSize(ctx context.Context, tx *sql.Tx, extra int64) error {
	size, err := pragmaBytes(ctx, tx, "page_count")
	if err != nil {
		return err
	}
	limit := capacity(size, e.maxBytes, e.spareBytes())
	if size > limit+maintenanceBytes {
		// The limit was lowered after the file had grown. Allow the current size until trimming shrinks the file.
		limit = size
	}
	_, err = pragmaBytes(ctx, tx, fmt.Sprintf("max_page_count = %d", (limit+extra)/pageBytes))
	return err
}

// capacity returns the size to which the database file may grow: its current size plus the spare disk space, but between MinBytes and
// maxBytes. Each of these limits reserves space for the write-ahead log.
func capacity(size, maxBytes, spareBytes int64) int64 {
	spareForMainFile := max(0, min(spareBytes, maxBytes)-logBytes)
	const smallest = MinBytes - logBytes
	largest := maxBytes - logBytes
	return min(max(size+spareForMainFile, smallest), largest)
}

func (e *sqliteEngine) space(ctx context.Context, db querier) (space, error) {
	var pages, free int64
	err := db.QueryRowContext(ctx, `SELECT page_count, freelist_count FROM pragma_page_count, pragma_freelist_count`).Scan(&pages, &free)
	size := pages * pageBytes
	limit := capacity(size, e.maxBytes, e.spareBytes())
	return space{
		used:      size - free*pageBytes,
		limit:     limit - headroomBytes,
		oversized: size > limit+maintenanceBytes && free*pageBytes > headroomBytes,
	}, err
}

func (e *sqliteEngine) shrink(ctx context.Context, tx *sql.Tx) error {
	// Read all result rows, because the pragma frees one page for each row that is read.
	_, err := selectAll(ctx, tx, func(*struct{}) []any { return nil }, fmt.Sprintf(`PRAGMA incremental_vacuum(%d)`, shrinkPages))
	return err
}

// pragmaBytes runs a pragma that returns a number of pages.
func pragmaBytes(ctx context.Context, db querier, pragma string) (int64, error) {
	var pages int64
	err := db.QueryRowContext(ctx, "PRAGMA "+pragma).Scan(&pages)
	return pages * pageBytes, err
}
