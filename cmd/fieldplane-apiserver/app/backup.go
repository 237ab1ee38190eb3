package app

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"

	"github.com/spf13/pflag"
	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/backup/schedule"
	"github.com/fieldplane/fieldplane/pkg/controllers"
	"github.com/fieldplane/fieldplane/pkg/controllers/storebackup"
	"github.com/fieldplane/fieldplane/pkg/etcd"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/journal/sqlstore"
)

const (
	// The defaults keep the hourly backups of one week.
	defaultBackupSchedule = "17 * * * *"
	defaultBackupKeep     = 168
)

// BackupOptions are the server's flags for backups.
type BackupOptions struct {
	// Volume is the directory for the backups of the store and of clusters whose Secret selects the volume.
	Volume string
	// Secret, Schedule and Keep define the backups of the store.
	Secret, Schedule string
	Keep             int
}

func (o *BackupOptions) addFlags(flags *pflag.FlagSet) {
	flags.StringVar(&o.Volume, "backup-volume", o.Volume,
		"Directory for backups whose Secret has the target 'volume'. It must exist, and should be on other storage than the store.")
	flags.StringVar(&o.Secret, "store-backup-secret", o.Secret,
		"Secret in the server's namespace with the target and the recipients of the store's backups. Without it, the server takes none.")
	flags.StringVar(&o.Schedule, "store-backup-schedule", o.Schedule, "Times of the store's backups in cron format, in UTC.")
	flags.IntVar(&o.Keep, "store-backup-keep", o.Keep, "Number of the store's backups to keep.")
}

// validate returns all errors. dataDir is the directory of the embedded etcd, or "".
func (o *BackupOptions) validate(dataDir string) []error {
	var errs []error
	if o.Secret != "" && len(validation.IsDNS1123Subdomain(o.Secret)) > 0 {
		errs = append(errs, fmt.Errorf("--store-backup-secret %q must be the name of a Secret", o.Secret))
	}
	if _, err := schedule.Parse(o.Schedule); err != nil {
		errs = append(errs, fmt.Errorf("--store-backup-schedule %q %w", o.Schedule, err))
	}
	if o.Keep < 1 {
		errs = append(errs, fmt.Errorf("--store-backup-keep is %d; it must be at least 1", o.Keep))
	}
	usesBothDirectories := o.Volume != "" && dataDir != ""
	if usesBothDirectories && overlap(dataDir, o.Volume) {
		errs = append(errs, fmt.Errorf("--backup-volume %q and --data-dir %q overlap: mount another volume for backups", o.Volume, dataDir))
	}
	return errs
}

// overlap reports whether one of two directories contains the other.
func overlap(a, b string) bool { return contains(a, b) || contains(b, a) }

// contains reports whether path is the directory itself or is below it.
func contains(directory, path string) bool {
	// Abs fails only without a working directory.
	directory, _ = filepath.Abs(directory)
	path, _ = filepath.Abs(path)
	relative, err := filepath.Rel(directory, path)
	return err == nil && filepath.IsLocal(relative)
}

// settings returns the settings of the backup controllers, with the functions that copy the store and the journal.
func (o *BackupOptions) settings(
	store *connectedStore, database *sqlstore.Store, records *journal.Journal,
) (controllers.BackupSettings, error) {
	snapshot := func(ctx context.Context, w io.Writer) (origin backup.Origin, err error) {
		// Require an etcd leader, because a member that is cut off from the others would return old data.
		if err = etcd.StreamFrom(store.client)(clientv3.WithRequireLeader(ctx), w); err == nil {
			// The origin is the ID of the store's last restore.
			origin.ID, err = store.marks.LastID(ctx)
		}
		return origin, err
	}
	dump := func(ctx context.Context, w io.Writer) (backup.Origin, error) {
		// First check that the database responds. Head has a time limit, so a database that hangs does not delay the next backup of the
		// store.
		if _, err := records.Head(ctx); err != nil {
			return backup.Origin{}, err
		}
		if err := backup.WithChecksum(database.Dump)(ctx, w); err != nil {
			return backup.Origin{}, err
		}
		// Verify the journal, because undetected damage could have left records out of the dump. If Verify finds damage, it returns a new
		// era number. Backups of one era never replace those of another, so the complete backups from before the damage are kept.
		era, err := records.Verify(ctx)
		return backup.Origin{ID: strconv.FormatInt(era, 10)}, err
	}
	times, err := schedule.Parse(o.Schedule)
	return controllers.BackupSettings{
		Volume: o.Volume,
		Store: storebackup.Settings{
			Secret: o.Secret, Schedule: times, Keep: o.Keep, Snapshot: snapshot, JournalSnapshot: dump, Journal: records,
		},
	}, err
}

// backupFlags select a backup for a restore.
type backupFlags struct{ settings, volume, identity string }

func (f *backupFlags) add(flags *pflag.FlagSet) {
	flags.StringVar(&f.settings, "settings", "", "Directory with a file for each key of the Secret, for a backup in S3.")
	flags.StringVar(&f.volume, "volume", "", "Directory of the volume, for a backup on it.")
	flags.StringVar(&f.identity, "identity", "", "File with a private key of age, for a backup.")
}

// selected reports whether the flags select a backup instead of a file.
func (f *backupFlags) selected() bool { return *f != backupFlags{} }

// journalOf returns the files or backups with the journal that belongs to ofStore, which names a snapshot or a backup of the store.
func (f *backupFlags) journalOf(ctx context.Context, ofStore string) ([]string, error) {
	if !f.selected() {
		if !exists(ofStore + journalSuffix) {
			return nil, nil
		}
		return []string{ofStore + journalSuffix}, nil
	}
	target, err := backup.Open(f.settings, f.volume)
	if err != nil {
		return nil, err
	}
	return backup.OfJournal(ctx, target, ofStore)
}

// snapshotFile returns the file with a snapshot. If the flags select a backup, it decrypts that into a temporary file, which remove
// deletes.
func (f *backupFlags) snapshotFile(ctx context.Context, name string, out io.Writer) (file string, remove func(), err error) {
	if !f.selected() {
		return name, func() {}, nil
	}
	target, err := backup.Open(f.settings, f.volume)
	if err != nil {
		return "", nil, err
	}
	identities, err := backup.ReadIdentities(f.identity)
	if err != nil {
		return "", nil, fmt.Errorf("--identity: %w", err)
	}
	plain, err := os.CreateTemp("", "fieldplane-*.db")
	if err != nil {
		return "", nil, fmt.Errorf("the decrypted snapshot needs a temporary directory: %w", err)
	}
	defer plain.Close()
	remove = func() { os.Remove(plain.Name()) }
	checksum, err := backup.Fetch(ctx, target, name, identities, plain)
	if err != nil {
		remove()
		return "", nil, err
	}
	fmt.Fprintf(out, "Fetched %s with the SHA-256 %s\n", name, checksum)
	return plain.Name(), remove, nil
}
