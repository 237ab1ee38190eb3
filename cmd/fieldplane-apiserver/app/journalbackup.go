package app

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/journal/sqlstore"
)

// This file has the journal's part of the commands snapshot and migrate. The journal is a SQL database beside the store (etcd), so each
// command copies it in a step of its own.

// journalSuffix is added to the name of a snapshot for the file with its journal.
const journalSuffix = ".journal"

func exists(file string) bool {
	_, err := os.Stat(file)
	return !errors.Is(err, fs.ErrNotExist)
}

// embeddedDir returns the directory of the embedded etcd, or "" for an external one.
func (f *storeFlags) embeddedDir() string {
	if len(f.endpoints.Servers) > 0 {
		return ""
	}
	return f.dataDir
}

// useJournal calls a function with the database of the journal.
func useJournal(settings sqlstore.Options, use func(*sqlstore.Store) error) error {
	database, err := sqlstore.Open(settings)
	if err != nil {
		return err
	}
	return errors.Join(use(database), database.Close())
}

// saveJournal writes the journal to a new file, if the flags select one.
func (f *storeFlags) saveJournal(ctx context.Context, path string, out io.Writer) error {
	if f.embeddedDir() == "" && !f.journal.hasDatabase() {
		fmt.Fprintln(out, "The journal is not saved. To save it too, add --journal-url or --journal-url-file.")
		return nil
	}
	settings, err := f.journal.database(f.embeddedDir())
	if err != nil {
		return err
	}
	if settings.File != "" && !exists(settings.File) {
		fmt.Fprintf(out, "There is no journal in %s.\n", settings.File)
		return nil
	}
	file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	err = useJournal(settings, func(database *sqlstore.Store) error { return backup.WithChecksum(database.Dump)(ctx, file) })
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	fmt.Fprintf(out, "Saved the journal in %s\n", path)
	return nil
}

// readJournalFile verifies the checksum of a file, and calls use with the dump in it.
func readJournalFile(ctx context.Context, path string, use func(dump io.Reader) error) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	size, err := verifyTrailingChecksum(ctx, file)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	withoutChecksum := io.NewSectionReader(file, 0, size-sha256.Size)
	return use(withoutChecksum)
}

// verifyTrailingChecksum reads a whole file, lets backup.Copy check the SHA-256 at its end, and returns the size of the file.
func verifyTrailingChecksum(ctx context.Context, file io.Reader) (size int64, err error) {
	readAll := func(_ context.Context, w io.Writer) (readErr error) {
		size, readErr = io.Copy(w, file)
		return readErr
	}
	err = backup.Copy(ctx, io.Discard, readAll)
	return size, err
}

// hasRecords reports whether a journal contains real history. Records of the type Gap do not count. They only note that records may be
// missing, and a server writes them even into a new journal while it waits for the restore of a lost store.
func hasRecords(ctx context.Context, settings sqlstore.Options) (found bool, err error) {
	if settings.File != "" && !exists(settings.File) {
		return false, nil
	}
	err = useJournal(settings, func(database *sqlstore.Store) error {
		page, err := database.List(ctx, journal.Query{Limit: journal.MaxLimit})
		// Only the first page is read. A journal with more than one page counts as used.
		found = page.More || slices.ContainsFunc(page.Entries, func(entry journal.Entry) bool { return entry.Type != physical.RecordGap })
		return err
	})
	return found, err
}

// adoptJournalRecords keeps the existing records visible after a restore. Records are tied to the UID of their namespace, but in a rebuilt
// host cluster all namespaces have new UIDs. So the records are given to the next namespace that uses the same name.
func adoptJournalRecords(ctx context.Context, settings sqlstore.Options, restoredAt time.Time) error {
	return useJournal(settings, func(database *sqlstore.Store) error { return database.Adopt(ctx, restoredAt) })
}

// loadJournal adds the records of a file or a backup to the journal.
func loadJournal(ctx context.Context, settings sqlstore.Options, from *backupFlags, name string, now time.Time, out io.Writer) error {
	file, remove, err := from.fetchIfBackup(ctx, name, out)
	if err != nil {
		return err
	}
	defer remove()
	err = readJournalFile(ctx, file, func(dump io.Reader) error {
		return useJournal(settings, func(database *sqlstore.Store) error { return database.Restore(ctx, dump, now) })
	})
	if err == nil {
		fmt.Fprintln(out, "Restored the journal.")
	}
	return err
}

// restoreJournal restores the journal that belongs to a snapshot or backup of the store, unless the present one has records.
func (f *storeFlags) restoreJournal(ctx context.Context, from *backupFlags, storeBackup string, now time.Time, out io.Writer) error {
	settings, err := f.journal.database(f.dataDir)
	if err != nil {
		return err
	}
	used, err := hasRecords(ctx, settings)
	if err != nil {
		return err
	}
	if used {
		fmt.Fprintln(out, "The journal keeps its records.")
		return adoptJournalRecords(ctx, settings, now)
	}
	names, err := from.findJournals(ctx, storeBackup)
	if err != nil {
		return err
	}
	if len(names) == 0 {
		fmt.Fprintln(out, "There is no backup of the journal.")
	}
	for _, name := range names {
		if err := loadJournal(ctx, settings, from, name, now, out); err != nil {
			return err
		}
	}
	return nil
}

func newRestoreJournalCommand(clock clock.PassiveClock) *cobra.Command {
	var (
		flags    storeFlags
		from     backupFlags
		setAside bool
	)
	command := &cobra.Command{
		Use:   "restore-journal FILE|NAME",
		Short: "Restore only the journal, while all servers are stopped",
		Long: "Adds the records from a snapshot save file, or from a backup whose name begins with " + backup.JournalDir("") + ". " +
			"Existing records are kept.",
		Args:         cobra.ExactArgs(1),
		SilenceUsage: true,
		RunE: func(command *cobra.Command, args []string) error {
			ctx, cancel := context.WithTimeout(command.Context(), flags.timeout)
			defer cancel()
			settings, err := flags.journal.database(flags.dataDir)
			if err != nil {
				return err
			}
			hasSQLiteFile := settings.File != "" && exists(settings.File)
			if setAside && hasSQLiteFile {
				suffix := clock.Now().UTC().Format(".20060102T150405Z")
				if err := sqlstore.SetAside(settings.File, suffix); err != nil {
					return err
				}
				fmt.Fprintf(command.OutOrStdout(), "The old journal is in %s.\n", settings.File+suffix)
			}
			return loadJournal(ctx, settings, &from, args[0], clock.Now(), command.OutOrStdout())
		},
	}
	flags.addDataDir(command.Flags())
	flags.journal.addDatabaseFlags(command.Flags())
	flags.addTimeout(command.Flags())
	from.add(command.Flags())
	command.Flags().BoolVar(&setAside, "set-aside", false, "Rename the SQLite file first, and restore into a new one.")
	return command
}

// migrateJournal copies the journal in the data directory to the database of the flags. It can be repeated.
func (f *storeFlags) migrateJournal(ctx context.Context, now time.Time) error {
	// Pass no data directory, so that the flags must name the target. It must not default to the file that is the source.
	target, err := f.journal.database("")
	if err != nil {
		return err
	}
	// Empty options select the default database, the SQLite file in the data directory.
	source, err := new(JournalOptions).database(f.dataDir)
	if err != nil {
		return err
	}
	if !exists(source.File) {
		return nil
	}
	return useJournal(source, func(from *sqlstore.Store) error {
		return useJournal(target, func(to *sqlstore.Store) error { return copyJournal(ctx, from, to, now) })
	})
}

// copyJournal streams a dump of one database into another.
func copyJournal(ctx context.Context, from, to *sqlstore.Store, now time.Time) error {
	reader, writer := io.Pipe()
	var dumping sync.WaitGroup
	defer dumping.Wait()
	// Closing the reader ends the dump if Restore returns early. It runs before the deferred Wait.
	defer reader.Close()
	dumping.Go(func() { writer.CloseWithError(from.Dump(ctx, writer)) })
	return to.Restore(ctx, reader, now)
}
