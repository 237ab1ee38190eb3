package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
)

// endIdleTransaction frees the locks of a server whose node is lost during a transaction.
const endIdleTransaction = `SET LOCAL idle_in_transaction_session_timeout = '10s'; `

type postgresEngine struct {
	config   *pgx.ConnConfig
	maxBytes int64
}

func newPostgres(address string, maxBytes int64) (*postgresEngine, error) {
	config, err := pgx.ParseConfig(address)
	if err != nil {
		// Do not wrap the error, because it may contain the password.
		return nil, errors.New("the URL of the journal is invalid or names an unreadable file: use postgres://USER:PASSWORD@HOST/NAME")
	}
	// Avoid prepared statements: the best query plan depends on the values, and a connection pooler may not support them.
	config.DefaultQueryExecMode = pgx.QueryExecModeExec
	return &postgresEngine{config: config, maxBytes: maxBytes}, nil
}

func (e *postgresEngine) connect(context.Context) (*connections, error) {
	return newConnections(stdlib.OpenDB(*e.config), stdlib.OpenDB(*e.config)), nil
}

func (e *postgresEngine) classify(err error) failure {
	// SQLSTATE codes. The first two characters of a code are its class.
	const (
		undefinedTable = "42P01"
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
