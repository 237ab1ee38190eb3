package sqlstore

import (
	"context"
	"database/sql"
	"time"
)

// A scope is the row that ties records to the name and UID of their namespace. After a restore, scopes are marked as adoptable. The first
// namespace that uses the name then claims the scope, and so gets its records.

// Adopt gives the records of each namespace from before a restore to the next namespace that uses the name. In a rebuilt host cluster
// all namespaces have new UIDs. A second call with the same time does nothing.
func (s *Store) Adopt(ctx context.Context, restoredAt time.Time) error {
	return s.write(ctx, func(tx *sql.Tx, state *state) error {
		if state.adopted == restoredAt.UnixMicro() {
			return nil
		}
		state.adopted = restoredAt.UnixMicro()
		// The journal may have been replaced by an old copy too. Begin a new era, because backups of an earlier era are not overwritten.
		state.era = nextHead(state.era, restoredAt)
		return offerScopes(ctx, tx, state.adopted, state.head)
	})
}

// offerScopes marks the scopes that existed at the time created as adoptable. A namespace that was deleted and created again has several
// UIDs. Then only one is offered: the one with the newest record, not counting numbers above head.
func offerScopes(ctx context.Context, tx *sql.Tx, created, head int64) error {
	_, err := tx.ExecContext(ctx, `UPDATE journal_scopes SET adoptable = TRUE WHERE uid = (
		SELECT uid FROM journal_scopes other WHERE other.name = journal_scopes.name AND created <= $1 AND uid <> ''
		ORDER BY (SELECT COALESCE(MAX(number), 0) FROM journal_records WHERE scope = other.id AND number <= $2) DESC, id DESC LIMIT 1)`,
		created, head)
	return err
}

// claimScopes gives a namespace the adoptable scopes that have its name.
func claimScopes(ctx context.Context, tx *sql.Tx, owner namespace) error {
	if owner.uid == "" {
		return nil
	}
	_, err := tx.ExecContext(ctx, `UPDATE journal_scopes SET uid = $1, adoptable = FALSE WHERE name = $2 AND adoptable`,
		string(owner.uid), owner.name)
	return err
}
