package sqlstore

import (
	"context"
	"database/sql"
	"time"
)

// Adopt gives the records of each namespace from before a restore to the next namespace that uses the name. In a rebuilt host cluster
// all namespaces have new UIDs. A second call with the same time does nothing.
func (s *Store) Adopt(ctx context.Context, restoredAt time.Time) error {
	return s.write(ctx, func(tx *sql.Tx, state *state) error { return offerScopes(ctx, tx, state, restoredAt) })
}

func offerScopes(ctx context.Context, tx *sql.Tx, state *state, restoredAt time.Time) error {
	if state.adopted == restoredAt.UnixMicro() {
		return nil
	}
	state.adopted = restoredAt.UnixMicro()
	// Of several namespaces with one name, only the last one is restored.
	_, err := tx.ExecContext(ctx, `UPDATE journal_scopes SET adoptable = TRUE WHERE uid IN (
		SELECT uid FROM journal_scopes WHERE id IN (SELECT MAX(id) FROM journal_scopes WHERE created <= $1 AND uid <> '' GROUP BY name))`,
		state.adopted)
	return err
}

func claimScopes(ctx context.Context, tx *sql.Tx, owner namespace) error {
	if owner.uid == "" {
		return nil
	}
	_, err := tx.ExecContext(ctx, `UPDATE journal_scopes SET uid = $1, adoptable = FALSE WHERE name = $2 AND adoptable`,
		string(owner.uid), owner.name)
	return err
}
