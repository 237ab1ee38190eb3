package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"os"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
)

const (
	// endIdleTransaction frees the locks of a server whose node is lost during a transaction.
	endIdleTransaction = `SET LOCAL idle_in_transaction_session_timeout = '10s'; `
	// defaultConnectTimeout applies to each host of a URL, so that a silent host leaves time for the next one.
	defaultConnectTimeout = 4 * time.Second
)

type postgresEngine struct {
	url, urlFile string
	maxBytes     int64
}

func newPostgres(options Options, maxBytes int64) (*postgresEngine, error) {
	e := &postgresEngine{url: options.URL, urlFile: options.URLFile, maxBytes: maxBytes}
	return e, e.configure(context.Background(), &pgx.ConnConfig{})
}

// configure sets the settings of a new connection. It reads all files again, so that a rotated password or certificate applies.
func (e *postgresEngine) configure(_ context.Context, config *pgx.ConnConfig) error {
	address := e.url
	if e.urlFile != "" {
		content, err := os.ReadFile(e.urlFile)
		if err != nil {
			return err
		}
		address = strings.TrimSpace(string(content))
	}
	parsed, err := parseURL(address)
	if err != nil {
		return err
	}
	*config = *parsed
	// Avoid prepared statements: the best query plan depends on the values, and a connection pooler may not support them.
	config.DefaultQueryExecMode = pgx.QueryExecModeExec
	config.ConnectTimeout = cmp.Or(config.ConnectTimeout, defaultConnectTimeout)
	return nil
}

// open returns a pool. It checks each new connection, unless the URL has its own target_session_attrs.
func (e *postgresEngine) open(check pgconn.ValidateConnectFunc) *sql.DB {
	return stdlib.OpenDB(pgx.ConnConfig{}, stdlib.OptionBeforeConnect(func(ctx context.Context, config *pgx.ConnConfig) error {
		err := e.configure(ctx, config)
		if config.ValidateConnect == nil {
			config.ValidateConnect = check
		}
		return err
	}))
}

// connect avoids a standby, to which the name of the database may lead during a failover. A read-only primary can still be read.
func (e *postgresEngine) connect(context.Context) (*connections, error) {
	writer := e.open(pgconn.ValidateConnectTargetSessionAttrsReadWrite)
	return newConnections(writer, e.open(pgconn.ValidateConnectTargetSessionAttrsPrimary)), nil
}

func (e *postgresEngine) classify(err error) failure {
	// SQLSTATE codes. The first two characters of a code are its class.
	const (
		undefinedTable = "42P01"
		readOnlyAccess = "25006"
		dataException  = "22"
		programLimit   = "54"
	)
	cause, ok := errors.AsType[*pgconn.PgError](err)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		// The only row of journal_state is missing, so the tables were emptied. Creating the tables inserts it again.
		return noTables
	case !ok:
		return otherFailure
	case cause.Code == undefinedTable:
		return noTables
	case cause.Code == readOnlyAccess:
		return demoted
	case strings.HasPrefix(cause.Code, dataException), strings.HasPrefix(cause.Code, programLimit):
		return badRecord
	}
	return otherFailure
}

func (e *postgresEngine) schema(statement string) string {
	return strings.NewReplacer("{key}", "BIGINT PRIMARY KEY", "{bytes}", "BYTEA", "{, number}", ", number").Replace(statement)
}

func (e *postgresEngine) lockSchema(ctx context.Context, tx *sql.Tx) error {
	_, err := tx.ExecContext(ctx, endIdleTransaction+`SELECT pg_advisory_xact_lock(hashtext('fieldplane journal'))`)
	return err
}

func (e *postgresEngine) lock(ctx context.Context, tx *sql.Tx) error {
	_, err := tx.ExecContext(ctx, endIdleTransaction+`SELECT 1 FROM journal_state FOR UPDATE`)
	return err
}

// space returns an estimate, because PostgreSQL frees the space of deleted rows only later.
func (e *postgresEngine) space(ctx context.Context, db querier) (space, error) {
	measured := space{limit: e.maxBytes}
	err := db.QueryRowContext(ctx, `SELECT CAST(COALESCE(SUM(bytes), 0) AS BIGINT) FROM journal_scopes`).Scan(&measured.used)
	return measured, err
}

// The remaining methods manage database files. They do nothing, because PostgreSQL manages its own.
func (e *postgresEngine) replaced() bool                                  { return false }
func (e *postgresEngine) verify(context.Context, *sql.DB) error           { return nil }
func (e *postgresEngine) setAside() error                                 { return nil }
func (e *postgresEngine) boundLog(context.Context, *sql.DB) error         { return nil }
func (e *postgresEngine) boundSize(context.Context, *sql.Tx, int64) error { return nil }
func (e *postgresEngine) shrink(context.Context, *sql.Tx) error           { return nil }
