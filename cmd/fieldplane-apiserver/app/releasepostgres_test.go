//go:build extended

package app

import (
	"path/filepath"
	"testing"

	"github.com/fieldplane/fieldplane/pkg/journal/postgrestest"
	"github.com/fieldplane/fieldplane/pkg/journal/sqlstore"
)

// Req: I-14
func TestPostgreSQLOfAllReleasesIsRead(t *testing.T) { forEachRelease(t, release.checkPostgreSQL) }

func (r release) checkPostgreSQL(t *testing.T) {
	postgres := postgrestest.Start(t)
	statements := filepath.Join(t.TempDir(), "journal.sql")
	r.unpack(t, "journal.sql.gz", statements)
	r.checkJournal(t, openDatabase(t, sqlstore.Options{URL: postgres.Load(t, readFile(t, statements))}))
	r.checkJournalBackup(t, sqlstore.Options{URL: postgres.NewDatabase(t)})
}
