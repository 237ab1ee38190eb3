// Package backup keeps encrypted snapshots of an etcd or of the journal on a volume or in S3 (requirement L-07).
//
// A target has one directory for each etcd and each journal. A backup is two files in it: TIME.db.age is the snapshot, encrypted with age,
// and TIME.db.age.sha256 is the checksum of that file in the format of sha256sum. A backup exists only if both exist. While a third file
// TIME.db.age.keep exists, the server does not delete the backup.
package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"
)

const (
	timeFormat     = "20060102T150405Z"
	snapshotSuffix = ".db.age"
	checksumSuffix = ".sha256"
	keepSuffix     = ".keep"

	storePrefix   = "store-"
	journalPrefix = "journal-"
	clusterPrefix = "cluster-"
	// bundleDigits is the number of digits of the bundle's hash in the name of a directory.
	bundleDigits = 8
)

// dirPattern matches the names of directories with backups, such as "store-ID", "journal-ID" and "cluster-plant.main-1a2b3c4d".
var dirPattern = regexp.MustCompile(`^(` + storePrefix + `|` + journalPrefix + `|` + clusterPrefix + `)[0-9a-z.-]+$`)

// StoreDir returns the directory for the store of an installation. A new installation has another id, so its backups never replace those of
// a lost one.
func StoreDir(installation string) string { return storePrefix + installation }

// JournalDir returns the directory for the journal of an installation.
func JournalDir(installation string) string { return journalPrefix + installation }

// ClusterDir returns the directory for the etcd of a cluster. The hash of its Talos secrets bundle separates clusters with the same name.
func ClusterDir(namespace, name, bundleHash string) string {
	return fmt.Sprintf("%s%s.%s-%.*s", clusterPrefix, namespace, name, bundleDigits, bundleHash)
}

// RequestedDir returns the directory for the backups that users request, beside the directory of the scheduled ones. The name cannot
// collide with the directory of another cluster, because ClusterDir always ends with a hash.
func RequestedDir(dir string) string { return dir + "-requested" }

// IsOfStore reports whether a name is that of a backup of fieldplane's store.
func IsOfStore(name string) bool { return strings.HasPrefix(name, storePrefix) }

// OfJournal returns the backups of the journal to restore together with the store backup named ofStore ("store-ID/TIME.db.age"). The first
// is the newest backup of the same installation. Those with a .keep file follow, because they are from before data loss, and may have
// records that the newest backup lacks.
func OfJournal(ctx context.Context, target Target, ofStore string) (names []string, err error) {
	installation, _, _ := strings.Cut(strings.TrimPrefix(ofStore, storePrefix), "/")
	files, err := target.list(ctx, JournalDir(installation))
	for _, backup := range slices.Backward(backupsIn(files)) {
		isNewest := len(names) == 0
		if isNewest || backup.Kept {
			names = append(names, backup.Name)
		}
	}
	return names, err
}

// Backup describes one backup.
type Backup struct {
	// Name is the path of the encrypted file in the target: DIRECTORY/TIME.db.age.
	Name string
	// Time is when the snapshot began.
	Time time.Time
	// Size is the size of the encrypted file in bytes.
	Size int64
	// Checksum is its SHA-256 in hexadecimal. List does not read it.
	Checksum string
	// Kept is true if Prune never deletes it.
	Kept bool
}

func nameOf(dir string, at time.Time) string {
	return dir + "/" + at.UTC().Format(timeFormat) + snapshotSuffix
}

// timeOf returns the time in the name of a backup. It returns false for all other names.
func timeOf(name string) (time.Time, bool) {
	dir, base, _ := strings.Cut(name, "/")
	at, err := time.Parse(timeFormat, strings.TrimSuffix(base, snapshotSuffix))
	validParts := err == nil && dirPattern.MatchString(dir)
	// Build the name again to refuse names that only look similar, such as one without the suffix.
	return at, validParts && name == nameOf(dir, at)
}

// Target is a place for backups. Names have the form DIRECTORY/FILE. Errors of the volume or the S3 server have the type *TargetError.
type Target interface {
	// put creates a file. It appears only if content ends without an error.
	put(ctx context.Context, name string, content io.Reader) error
	get(ctx context.Context, name string) (io.ReadCloser, error)
	// list returns the sizes of the files in a directory by name. The empty directory means all directories.
	list(ctx context.Context, dir string) (map[string]int64, error)
	// remove deletes a file, if it exists.
	remove(ctx context.Context, name string) error
}

// TargetError is a failure of the volume or the S3 server.
type TargetError struct {
	// Summary has no value of the settings, so it is suitable for users who may not read them.
	Summary string
	Cause   error
}

func (e *TargetError) Error() string { return e.Summary + " (" + e.Cause.Error() + ")" }

func (e *TargetError) Unwrap() error { return e.Cause }

// Explain returns the text of an error without the details of a TargetError.
func Explain(err error) string {
	if failure, ok := errors.AsType[*TargetError](err); ok {
		return strings.Replace(err.Error(), failure.Error(), failure.Summary, 1)
	}
	return err.Error()
}

// List returns all backups of a target, sorted by directory and time.
func List(ctx context.Context, target Target) ([]Backup, error) {
	files, err := target.list(ctx, "")
	return backupsIn(files), err
}

func backupsIn(files map[string]int64) []Backup {
	var backups []Backup
	for name, size := range files {
		at, isBackup := timeOf(name)
		if _, hasChecksum := files[name+checksumSuffix]; isBackup && hasChecksum {
			_, kept := files[name+keepSuffix]
			backups = append(backups, Backup{Name: name, Time: at, Size: size, Kept: kept})
		}
	}
	slices.SortFunc(backups, func(a, b Backup) int { return strings.Compare(a.Name, b.Name) })
	return backups
}

// Prune deletes old backups in a directory. keep is the number of the newest backups that stay. Kept backups, backups with a time after
// now, and files with other names also stay.
func Prune(ctx context.Context, target Target, dir string, now time.Time, keep int) error {
	files, err := target.list(ctx, dir)
	if err != nil {
		return err
	}
	cutoff := retentionCutoff(backupsIn(files), now, keep)
	// Go through all files, not only complete backups, so that an old snapshot without its checksum file is removed too.
	for name := range files {
		snapshot := strings.TrimSuffix(name, checksumSuffix)
		_, kept := files[snapshot+keepSuffix]
		at, isBackup := timeOf(snapshot)
		expired := isBackup && at.Before(cutoff)
		if expired && !kept {
			if err := target.remove(ctx, name); err != nil {
				return err
			}
		}
	}
	return nil
}

// retentionCutoff returns the time of the oldest backup that Prune retains. With backups at 1:00, 2:00 and 3:00 and keep = 2, that is
// 2:00. Backups with a .keep file or a time in the future do not count towards keep. If no backup counts, the result is the zero time, so
// nothing is deleted. The backups must be sorted, oldest first.
func retentionCutoff(backups []Backup, now time.Time, keep int) time.Time {
	var oldestStaying time.Time
	for _, backup := range slices.Backward(backups) {
		counts := !backup.Kept && !backup.Time.After(now)
		if keep > 0 && counts {
			oldestStaying = backup.Time
			keep--
		}
	}
	return oldestStaying
}
