// Package sqlstore keeps the journal in SQLite or PostgreSQL (requirement R-04).
//
// Every write locks the only row of journal_state, so numbers commit in their order. Records never change, so a reader needs no
// transaction: it reads the head first, and ignores higher numbers. A scope has the records of one namespace. A span is a block of
// consecutive record numbers with its time range.
package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fieldplane/fieldplane/pkg/journal"
)

const (
	// DefaultMaxAge is a year, and a month for its audit.
	DefaultMaxAge = 400 * 24 * time.Hour
	// DefaultMaxBytes is enough for about a million records.
	DefaultMaxBytes = 1 << 30
	// MinBytes is the lowest limit for the size of the journal.
	MinBytes = 16 << 20

	maxReaders = 8
)

// Options are the settings of a Store. Set either File or URL.
type Options struct {
	// File is the path of a SQLite database. Its directory is created if needed. Several processes on one machine may share it.
	File string
	// URL is the address of a PostgreSQL database. If it comes from URLFile, each new connection reads that file again.
	URL, URLFile string
	// MaxAge limits the time since a record was stored. The default is DefaultMaxAge.
	MaxAge time.Duration
	// MaxBytes limits all files of SQLite together. For PostgreSQL it limits an estimate. The default is DefaultMaxBytes.
	MaxBytes int64
	// SpareBytes returns how much of the free space beside File the journal may take. Without spare space the files do not grow beyond
	// MinBytes or their present size, and new records replace old ones. It may be nil.
	SpareBytes func() int64
}

// Store implements journal.Store.
type Store struct {
	maxAge time.Duration
	engine engine
	// connecting is the lock for connections and closed. It is a channel, so that a caller can stop waiting when its context ends.
	connecting chan struct{}
	// connections is nil until an operation has connected.
	connections *connections
	closed      bool
	// verifying admits one Verify at a time. reading is true during its long read. Writes then skip boundLog, because SQLite cannot empty
	// its write-ahead log during a read.
	verifying sync.Mutex
	reading   atomic.Bool
}

var _ journal.Store = (*Store)(nil)

// engine has all that differs between the databases.
type engine interface {
	// connect returns connections to a database that may have no tables.
	connect(ctx context.Context) (*connections, error)
	// replaced reports whether the connections belong to a database that no longer exists.
	replaced() bool
	// classify returns the kind of an error.
	classify(err error) failure
	// verify reads the whole database, and returns errDamaged if it finds damage.
	verify(ctx context.Context, db *sql.DB) error
	// setAside moves a damaged database out of the way.
	setAside() error
	// schema adapts the statements that create the tables.
	schema(statement string) string
	// lockSchema keeps other processes from creating the tables during a transaction.
	lockSchema(ctx context.Context, tx *sql.Tx) error
	// lock keeps other processes from writing during a transaction.
	lock(ctx context.Context, tx *sql.Tx) error
	// boundLog runs before each write. It fails if the write would make the database's log too large.
	boundLog(ctx context.Context, db *sql.DB) error
	// boundSize keeps a transaction within the size limit plus extra bytes.
	boundSize(ctx context.Context, tx *sql.Tx, extra int64) error
	// space measures the database.
	space(ctx context.Context, db querier) (space, error)
	// shrink gives some unused space back to the file system.
	shrink(ctx context.Context, tx *sql.Tx) error
}

// failure is a kind of error.
type failure int

const (
	otherFailure failure = iota
	noTables
	damaged
	// demoted means that a connection leads to a server that is no longer the primary.
	demoted
	badRecord
)

// space is the size of a database in bytes.
type space struct {
	// used is what the records take. Above limit they are trimmed.
	used, limit int64
	// oversized is true if the file should shrink, and can.
	oversized bool
}

// connections has a separate pool for writes, so that readers cannot take all connections.
type connections struct{ writer, readers *sql.DB }

func newConnections(writer, readers *sql.DB) *connections {
	writer.SetMaxOpenConns(1)
	readers.SetMaxOpenConns(maxReaders)
	return &connections{writer: writer, readers: readers}
}

// querier is a *sql.DB or a *sql.Tx.
type querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// Open checks the options. It does not connect: each operation does that if it is necessary.
func Open(options Options) (*Store, error) {
	maxBytes := cmp.Or(options.MaxBytes, DefaultMaxBytes)
	s := &Store{maxAge: cmp.Or(options.MaxAge, DefaultMaxAge), connecting: make(chan struct{}, 1)}
	var err error
	switch {
	case maxBytes < MinBytes:
		err = fmt.Errorf("the size limit of the journal is %d bytes: use at least %d MiB", maxBytes, MinBytes>>20)
	case s.maxAge < 0:
		err = fmt.Errorf("the age limit of the journal is %s: use a positive time", s.maxAge)
	case (options.File == "") == (options.URL == ""):
		err = errors.New("the journal needs either a file for SQLite or the URL of PostgreSQL")
	case options.File != "":
		s.engine, err = newSQLite(options.File, maxBytes, options.SpareBytes)
	default:
		s.engine, err = newPostgres(options, maxBytes)
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

// Close closes the connections. Later operations fail.
func (s *Store) Close() error {
	s.connecting <- struct{}{}
	defer func() { <-s.connecting }()
	s.closed = true
	return s.disconnect()
}

func (s *Store) disconnect() error {
	previous := s.connections
	if previous == nil {
		return nil
	}
	s.connections = nil
	return errors.Join(previous.readers.Close(), previous.writer.Close())
}

// connect returns the connections, and opens them if necessary. broken is nil, or the connections on which the caller has found damage. If
// those are still the current ones, connect sets the database aside and opens a new one.
func (s *Store) connect(ctx context.Context, broken *connections) (*connections, error) {
	select {
	case s.connecting <- struct{}{}:
		defer func() { <-s.connecting }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	switch {
	case s.closed:
		return nil, errors.New("the journal is closed")
	case s.connections == nil:
	case s.engine.replaced():
		_ = s.disconnect()
	case s.connections == broken:
		_ = s.disconnect()
		// Move the damaged database away, so that the connect below creates a new one.
		if err := s.engine.setAside(); err != nil {
			return nil, err
		}
	default:
		return s.connections, nil
	}
	var err error
	s.connections, err = s.engine.connect(ctx)
	return s.connections, err
}

// use runs an operation on the database, and repairs failures: it replaces a damaged database by an empty one, leaves a demoted server,
// and creates missing tables. After a repair, use runs the operation a second time.
func (s *Store) use(ctx context.Context, operation func(*connections) error) error {
	c, err := s.connect(ctx, nil)
	if err != nil {
		return err
	}
	err = operation(c)
	switch s.engine.classify(err) {
	case damaged, demoted:
		if c, err = s.connect(ctx, c); err != nil {
			return err
		}
	case noTables:
	default:
		return err
	}
	if err := s.createTables(ctx, c.writer); err != nil {
		return fmt.Errorf("create the tables of the journal: %w", err)
	}
	return operation(c)
}

// write calls change in a transaction that excludes all other writes. It stores the state if change has changed it.
func (s *Store) write(ctx context.Context, change func(*sql.Tx, *state) error) error {
	return s.use(ctx, func(c *connections) error {
		if !s.reading.Load() {
			if err := s.engine.boundLog(ctx, c.writer); err != nil {
				return err
			}
		}
		return transact(ctx, c.writer, func(tx *sql.Tx) error {
			if err := s.engine.lock(ctx, tx); err != nil {
				return err
			}
			previous, err := readState(ctx, tx)
			if err != nil {
				return err
			}
			// Allow some extra space, so that deletions work in a full database. Append lowers the limit again for new records.
			if err := s.engine.boundSize(ctx, tx, maintenanceBytes); err != nil {
				return err
			}
			next := previous
			if err := change(tx, &next); err != nil || next == previous {
				return err
			}
			return next.write(ctx, tx)
		})
	})
}

func transact(ctx context.Context, db *sql.DB, change func(*sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	if err := change(tx); err != nil {
		return err
	}
	return tx.Commit()
}

// selectAll returns all rows of a query. fields returns the destinations of the columns.
func selectAll[T any](ctx context.Context, db querier, fields func(*T) []any, query string, args ...any) ([]T, error) {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var all []T
	for rows.Next() {
		var row T
		if err := rows.Scan(fields(&row)...); err != nil {
			return nil, err
		}
		all = append(all, row)
	}
	return all, rows.Err()
}
