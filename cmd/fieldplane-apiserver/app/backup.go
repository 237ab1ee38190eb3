package app

import (
	"context"
	"fmt"
	"io"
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
		"Directory for backups whose Secret has the target 'volume'. It must exist, and should be on separate storage from the store.")
	flags.StringVar(&o.Secret, "store-backup-secret", o.Secret,
		"Secret in the server's namespace with the target and recipients for store backups. If empty, store backups are disabled.")
	flags.StringVar(&o.Schedule, "store-backup-schedule", o.Schedule, "Store backup schedule in cron format, in UTC.")
	flags.IntVar(&o.Keep, "store-backup-keep", o.Keep, "Number of store backups to keep.")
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

// settings returns the settings of the backup controllers, with the functions that copy the store (etcd) and the journal (SQL).
//
// Each function also returns an origin: an ID that changes when data was lost or restored. After such a change, the earlier backups are
// never deleted, because they may be the only ones with the lost data.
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
		// Call Head only to check that the database responds. Head has a time limit, whereas a dump that hangs would delay the next backup
		// of the store.
		if _, err := records.Head(ctx); err != nil {
			return backup.Origin{}, err
		}
		if err := backup.WithChecksum(database.Dump)(ctx, w); err != nil {
			return backup.Origin{}, err
		}
		// Verify the journal, because undetected damage could have left records out of the dump. The era is a number that changes with
		// each loss and each restore, so it serves as the origin.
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
