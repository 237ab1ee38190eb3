package app

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"
	clocktesting "k8s.io/utils/clock/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/apiserver"
	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/backup/backuptest"
	"github.com/fieldplane/fieldplane/pkg/etcd"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/journal/sqlstore"
)

// Req: R-04
func TestJournalPasswordStaysSecret(t *testing.T) {
	for address, validInFile := range map[string]bool{
		"postgres://ada:hunter2@db/journal":           true,
		"postgresql://db/journal?password=hunter2":    true,
		"postgres://ada:hunter2@db:port/journal":      false,
		"postgres://ada:hunter2@db/journal?sslmode=x": false,
		"host=db password=hunter2":                    false,

		"postgres://ada:hunter2@db-1:5433,db-2/journal":        true,
		"postgres://[::1]:5432,[::2]/journal?password=hunter2": true,
		"postgres://ada:x@hunter2@db/journal":                  false,
	} {
		_, err := (&JournalOptions{URL: address}).open("")
		require.ErrorContains(t, err, "--journal-url", address)
		assert.NotContains(t, err.Error(), "hunter2")

		file := filepath.Join(t.TempDir(), "url")
		require.NoError(t, os.WriteFile(file, []byte(address+"\n"), 0o600))
		database, err := (&JournalOptions{URLFile: file}).open("")
		if validInFile {
			require.NoError(t, err, address)
			assert.NoError(t, database.Close())
			settings, _ := (&JournalOptions{URLFile: file}).database("")
			assert.Equal(t, settings.URL != "", settings.URLFile == file, "PostgreSQL reads the file again: %s", address)
			continue
		}
		require.Error(t, err, address)
		assert.NotContains(t, err.Error(), "hunter2")
	}
}

func TestJournalAcceptsSeveralHosts(t *testing.T) {
	for _, hosts := range []string{"db-1:5433,db-2", "db-1,db-2:5433", "[::1]:5432,[::2]:5432", "%2Frun%2Fpostgresql,db"} {
		database, err := (&JournalOptions{URL: "postgres://ada@" + hosts + "/journal"}).open("")
		require.NoError(t, err, hosts)
		assert.NoError(t, database.Close())
	}
	_, err := (&JournalOptions{URL: "postgres://ada@db-1:port,db-2/journal"}).database("")
	assert.ErrorContains(t, err, "--journal-url")
}

// lateStore does not respond at first, and counts the marks that it takes.
type lateStore struct {
	journal.Marks

	answers atomic.Bool
	taken   atomic.Int64
}

func (s *lateStore) List(context.Context) ([]journal.Mark, error) {
	if !s.answers.Load() {
		return nil, errors.New("connection refused")
	}
	return nil, nil
}

func (s *lateStore) Put(context.Context, journal.Mark) error {
	s.taken.Add(1)
	return nil
}

// Req
func TestJournalStartsWhenStoreResponds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		database, err := new(JournalOptions).open(t.TempDir())
		require.NoError(t, err)
		defer database.Close()
		marks := &lateStore{}
		stop := startJournal(t.Context(), journal.New(journal.Options{Store: database, Marks: marks}))
		defer stop()
		marks.answers.Store(true)
		time.Sleep(journalStartTimeout + time.Second)
		assert.NotZero(t, marks.taken.Load())
	})
}

// journalOf uses the default journal of a data directory.
func journalOf(t *testing.T, dataDir string, use func(*sqlstore.Store) error) {
	t.Helper()
	settings, err := new(JournalOptions).database(dataDir)
	require.NoError(t, err)
	require.NoError(t, useJournal(settings, use))
}

// addRecords stores a record for each subject, as a server does. Without subjects, it only begins the journal.
func addRecords(t *testing.T, dataDir string, subjects ...string) {
	t.Helper()
	batch := journal.Batch{Now: time.Now()}
	for _, subject := range subjects {
		batch.Entries = append(batch.Entries, journal.Entry{JournalRecord: &physical.JournalRecord{
			ObjectMeta: metav1.ObjectMeta{UID: uuid.NewUUID()}, OccurredAt: metav1.NowMicro(), Type: physical.RecordEdit, Subject: subject,
		}})
	}
	journalOf(t, dataDir, func(database *sqlstore.Store) error {
		_, err := database.Append(t.Context(), batch)
		return err
	})
}

// recordsIn returns the subjects of the records, and "Gap" for each gap.
func recordsIn(t *testing.T, dataDir string) (subjects []string) {
	t.Helper()
	journalOf(t, dataDir, func(database *sqlstore.Store) error {
		page, err := database.List(t.Context(), journal.Query{})
		for _, entry := range page.Entries {
			subjects = append(subjects, strings.TrimPrefix(string(entry.Type), string(physical.RecordEdit))+entry.Subject)
		}
		return err
	})
	return subjects
}

// Req: R-04, L-07
func TestRestoreBringsBackOnlyLostJournal(t *testing.T) {
	clock := clocktesting.NewFakeClock(time.Now())
	run := func(args ...string) error {
		// Renamed files have the time in their names.
		clock.Step(time.Second)
		command := newSnapshotCommand(clock)
		command.SetOut(io.Discard)
		command.SetErr(io.Discard)
		command.SetArgs(args)
		return command.ExecuteContext(t.Context())
	}
	dataDir := filepath.Join(t.TempDir(), "store")
	store, err := etcd.Start(t.Context(), etcd.Options{DataDir: dataDir})
	require.NoError(t, err)
	volume := backuptest.NewVolume(t)
	ofStore, err := backup.Save(t.Context(), volume.Settings(), backup.StoreDir("1"), time.Now(), backuptest.Source(store.Snapshot))
	require.NoError(t, err)
	addRecords(t, dataDir, "saved")
	file := filepath.Join(t.TempDir(), "snapshot.db")
	require.NoError(t, run("save", file, "--data-dir", dataDir))
	require.NoError(t, store.Close(t.Context()))
	addRecords(t, dataDir, "later")
	journalOf(t, dataDir, func(database *sqlstore.Store) error {
		dump := backuptest.Source(backup.WithChecksum(database.Dump))
		_, err := backup.Save(t.Context(), volume.Settings(), backup.JournalDir("1"), time.Now(), dump)
		return err
	})

	require.NoError(t, run("restore", file, "--data-dir", dataDir, "--set-aside"))
	assert.Equal(t, []string{"saved", "later"}, recordsIn(t, dataDir), "a newer journal stays")

	require.NoError(t, run("restore-journal", file+journalSuffix, "--data-dir", dataDir))
	assert.Equal(t, []string{"saved", "later", "Gap"}, recordsIn(t, dataDir), "newer records stay")
	require.NoError(t, run("restore-journal", file+journalSuffix, "--data-dir", dataDir, "--set-aside"))
	assert.Equal(t, []string{"saved", "Gap"}, recordsIn(t, dataDir))

	// A server has already started on the new volume.
	newDir := filepath.Join(t.TempDir(), "store")
	addRecords(t, newDir)
	key := filepath.Join(t.TempDir(), "key.txt")
	require.NoError(t, os.WriteFile(key, []byte(volume.Identity.String()), 0o600))
	require.NoError(t, run("restore", ofStore.Name, "--volume", volume.Directory, "--identity", key, "--data-dir", newDir))
	assert.Equal(t, []string{"saved", "later", "Gap"}, recordsIn(t, newDir))

	require.NoError(t, run("check", file))
	require.NoError(t, os.Truncate(file+journalSuffix, 100))
	assert.ErrorIs(t, run("check", file), backup.ErrIncomplete)
}

// serveJournal runs the store and the journal of a data directory, calls a function, and ends with a crash or a clean stop.
func serveJournal(t *testing.T, dataDir string, now time.Time, crash bool, during func()) {
	t.Helper()
	store, err := etcd.Start(t.Context(), etcd.Options{DataDir: dataDir})
	require.NoError(t, err)
	client, err := etcd.Endpoints{Servers: []string{store.Endpoint()}}.Dial()
	require.NoError(t, err)
	journalOf(t, dataDir, func(database *sqlstore.Store) error {
		marks := newJournalMarks(client, apiserver.EtcdPrefix)
		records := journal.New(journal.Options{Store: database, Marks: marks, Exclusive: true, Now: func() time.Time { return now }})
		require.NoError(t, records.Start(t.Context()))
		records.Record(&physical.JournalRecord{Type: physical.RecordEdit, Subject: "served"})
		during()
		if crash {
			client.Close()
		}
		assert.Equal(t, crash, records.Stop() != nil, "only a crash loses the last mark")
		return nil
	})
	client.Close()
	require.NoError(t, store.Close(t.Context()))
}

// Req
func TestRestoreLeavesOnlyOneGap(t *testing.T) {
	run := func(t *testing.T, args ...string) {
		command := newSnapshotCommand(clocktesting.NewFakeClock(time.Now()))
		command.SetOut(io.Discard)
		command.SetArgs(args)
		require.NoError(t, command.ExecuteContext(t.Context()))
	}
	gapsIn := func(t *testing.T, dataDir string) (gaps []journal.Entry) {
		journalOf(t, dataDir, func(database *sqlstore.Store) error {
			page, err := database.List(t.Context(), journal.Query{Conditions: []journal.Condition{{Field: "type", Value: "Gap"}}})
			gaps = page.Entries
			return err
		})
		return gaps
	}
	const crash, cleanStop = true, false
	for name, c := range map[string]struct {
		sameDir, noBackup bool
		action, message   string
		// age is how long ago the gap begins, at most.
		age time.Duration
	}{
		"journal is restored": {action: physical.ActionRestored, message: "The journal was restored", age: 2 * time.Hour},
		"journal is kept":     {sameDir: true, action: physical.ActionRestored, message: "The store was restored", age: time.Minute},
		"journal is lost":     {noBackup: true, action: physical.ActionLost, message: "The database", age: 2 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dataDir := filepath.Join(t.TempDir(), "store")
			file := filepath.Join(t.TempDir(), "snapshot.db")
			hourAgo := time.Now().Add(-time.Hour)
			// The first server leaves the number of a record in its mark.
			serveJournal(t, dataDir, hourAgo, cleanStop, func() {})
			addRecords(t, dataDir, "saved")
			serveJournal(t, dataDir, hourAgo, cleanStop, func() { run(t, "save", file, "--data-dir", dataDir) })
			addRecords(t, dataDir, "later")
			if !c.sameDir {
				dataDir = filepath.Join(t.TempDir(), "store")
			}
			if c.noBackup {
				require.NoError(t, os.Remove(file+journalSuffix))
			}
			run(t, "restore", file, "--data-dir", dataDir, "--set-aside")

			serveJournal(t, dataDir, time.Now(), crash, func() {})
			gaps := gapsIn(t, dataDir)
			require.Len(t, gaps, 1)
			assert.Equal(t, c.action, gaps[0].Action)
			assert.Contains(t, gaps[0].Message, c.message)
			assert.WithinDuration(t, time.Now(), gaps[0].OccurredAt.Time, c.age)

			serveJournal(t, dataDir, time.Now(), cleanStop, func() {})
			gaps = gapsIn(t, dataDir)
			require.Len(t, gaps, 2, "a crash after the restore has its own gap")
			assert.Equal(t, physical.ActionInterrupted, gaps[1].Action)
		})
	}
}

// Req: R-04, I-05
func TestRepeatedMigrationAddsOnlyNewRecords(t *testing.T) {
	target := t.TempDir()
	flags := storeFlags{dataDir: t.TempDir(), journal: JournalOptions{URL: filepath.Join(target, etcd.JournalDir, "journal.db")}}
	addRecords(t, flags.dataDir, "copied")
	for range 2 {
		require.NoError(t, flags.migrateJournal(t.Context(), time.Now()))
		assert.Equal(t, []string{"copied", "Gap"}, recordsIn(t, target))
	}
	addRecords(t, flags.dataDir, "later")
	require.NoError(t, flags.migrateJournal(t.Context(), time.Now()))
	assert.Equal(t, []string{"copied", "later", "Gap", "Gap"}, recordsIn(t, target))
}
