package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/etcdutl/v3/snapshot"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/pkg/util/atomicfile"
)

const (
	// DefaultRevisionBump is added to the snapshot's revision. Clients remember revisions that the lost store returned after the
	// snapshot, and the restored store must not use them again. With 1,000 writes per second, the value is enough for a snapshot
	// that is 115 days old. After 900,000 restores, the revision would exceed 2^53.
	DefaultRevisionBump = 10_000_000_000

	// stagingDir is the directory in which a restored store is built before it is renamed.
	stagingDir = ".restore"
	// asidePrefix is the beginning of the new name of a replaced store.
	asidePrefix = memberDir + "."
)

// RestoreOptions are the options of Restore.
type RestoreOptions struct {
	// Snapshot is the path of the snapshot file.
	Snapshot string
	// DataDir is created if it does not exist. It must not contain a store, unless SetAside is set.
	DataDir string
	// SetAside renames an existing store instead of returning an error.
	SetAside bool
	// RevisionBump is added to the snapshot's revision; 0 means DefaultRevisionBump.
	RevisionBump uint64
	// Prefix is the prefix of the objects.
	Prefix string
	// Mark is written into the restored store.
	Mark Mark
}

// Restored is the result of a restore.
type Restored struct {
	Snapshot SnapshotInfo
	// Revision is the first revision of the restored store. All earlier revisions are compacted, so that clients that watch from
	// one of them must read all objects again.
	Revision int64
	// SetAside is the new path of the replaced store. It is empty if there was none.
	SetAside string
}

// Restore creates a store from a snapshot and marks it as restored. If it fails, the existing store is unchanged.
func Restore(ctx context.Context, opts RestoreOptions) (restored Restored, err error) {
	opts.RevisionBump = cmp.Or(opts.RevisionBump, DefaultRevisionBump)
	info, err := CheckSnapshot(opts.Snapshot)
	if err != nil {
		return Restored{}, err
	}
	// Check the directory before it is prepared and locked, because those steps already change its mode and create a file in it.
	if err := checkNotInUse(opts.DataDir); err != nil {
		return Restored{}, err
	}
	if err := checkRestoreTarget(opts.DataDir, opts.SetAside); err != nil {
		return Restored{}, err
	}
	dir, err := prepareDataDir(opts.DataDir)
	if err != nil {
		return Restored{}, err
	}
	lock, err := lockDataDir(dir)
	if err != nil {
		return Restored{}, err
	}
	defer func() { err = errors.Join(err, unlockDataDir(lock)) }()
	// Check again, because a server could have created a store before this process got the lock.
	if err := checkRestoreTarget(dir, opts.SetAside); err != nil {
		return Restored{}, err
	}

	staging := filepath.Join(dir, stagingDir)
	if err := os.RemoveAll(staging); err != nil {
		return Restored{}, err
	}
	installed := false
	defer func() {
		if !installed {
			err = errors.Join(err, os.RemoveAll(staging))
		}
	}()
	revision, err := buildStagedStore(ctx, staging, opts, info)
	if err != nil {
		return Restored{}, fmt.Errorf("restore %s: %w", opts.Snapshot, err)
	}
	if revision <= info.Revision {
		return Restored{}, fmt.Errorf("restore %s: the store would continue at revision %d, but the snapshot has revision %d",
			opts.Snapshot, revision, info.Revision)
	}

	oldStore, err := installStagedStore(dir, staging, opts.Mark.RestoredAt)
	if err != nil {
		return Restored{}, err
	}
	installed = true
	return Restored{Snapshot: info, Revision: revision, SetAside: oldStore}, errors.Join(atomicfile.SyncDir(dir), os.RemoveAll(staging))
}

// buildStagedStore builds the store, starts it to check that it works, and writes the mark.
func buildStagedStore(ctx context.Context, staging string, opts RestoreOptions, info SnapshotInfo) (int64, error) {
	if err := os.Mkdir(staging, wantedMode); err != nil {
		return 0, err
	}
	logger := newLogger(klog.Background().WithName("etcd"), make(chan struct{}))
	if err := snapshot.NewV3(logger).Restore(snapshot.RestoreConfig{
		SnapshotPath: opts.Snapshot, OutputDataDir: staging,
		Name: memberName, PeerURLs: []string{peerURL}, InitialCluster: memberName + "=" + peerURL, InitialClusterToken: "fieldplane",
		RevisionBump: opts.RevisionBump, MarkCompacted: true,
	}); err != nil {
		return 0, err
	}
	// Raise the quota for a large snapshot, so that the store has capacity for the mark.
	store, err := Start(ctx, Options{DataDir: staging, QuotaBytes: max(DefaultQuotaBytes, 2*info.Size)})
	if err != nil {
		return 0, err
	}
	mark, err := writeMark(ctx, store, opts)
	if err := errors.Join(err, store.Close(ctx)); err != nil {
		return 0, err
	}
	return mark.Revision, nil
}

// writeMark writes the key that shows the controllers that the objects come from a snapshot.
func writeMark(ctx context.Context, store *Server, opts RestoreOptions) (Mark, error) {
	client, err := Endpoints{Servers: []string{store.Endpoint()}}.Dial()
	if err != nil {
		return Mark{}, err
	}
	defer client.Close()
	return NewMarks(client, opts.Prefix).Set(ctx, opts.Mark)
}

// installStagedStore moves the restored store into the data directory. It returns the new path of the old store, or "" if there was none.
func installStagedStore(dir, staging string, restoredAt time.Time) (string, error) {
	oldStore, err := putAside(dir, restoredAt)
	if err != nil {
		return "", err
	}
	// A crash at this point leaves no store. The next start then finds the staging directory, and refuses to create an empty store.
	if err := os.Rename(filepath.Join(staging, memberDir), filepath.Join(dir, memberDir)); err != nil {
		if oldStore != "" {
			err = errors.Join(err, os.Rename(oldStore, filepath.Join(dir, memberDir)))
		}
		return "", err
	}
	return oldStore, nil
}

// checkRestoreTarget returns an error if a directory must not be used for a restore. It changes nothing.
func checkRestoreTarget(dir string, setAside bool) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) || dir == "" {
		return nil // prepareDataDir creates it or returns an error.
	}
	if err != nil {
		return fmt.Errorf("--data-dir %q: %w", dir, err)
	}
	var store bool
	var unrelated []string
	for _, entry := range entries {
		switch name := entry.Name(); {
		case name == memberDir:
			store = true
		case slices.Contains([]string{lockFile, clientSocket, httpSocket, stagingDir, JournalDir}, name):
			// A server or an interrupted restore has left this entry.
		case strings.HasPrefix(name, asidePrefix):
			// An earlier restore has set this store aside.
		default:
			unrelated = append(unrelated, name)
		}
	}
	switch {
	case len(unrelated) > 0:
		return fmt.Errorf("--data-dir %q contains other files: %s. Choose an empty directory",
			dir, strings.Join(unrelated[:min(len(unrelated), 4)], ", "))
	case store && !setAside:
		return fmt.Errorf("--data-dir %q already contains a store: choose another directory, or rename the store with --set-aside", dir)
	}
	return nil
}

// checkNotInUse returns an error if another process uses the data directory. It holds the lock only for the moment of the check.
func checkNotInUse(dir string) error {
	lock, err := tryLock(dir, os.O_RDWR)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return lock.Unlock()
}

// putAside renames an existing store and returns its new path.
func putAside(dir string, at time.Time) (string, error) {
	from := filepath.Join(dir, memberDir)
	if _, err := os.Lstat(from); errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	to := filepath.Join(dir, asidePrefix+at.UTC().Format("20060102T150405Z"))
	if _, err := os.Lstat(to); !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("%s already exists: nothing was restored", to)
	}
	return to, os.Rename(from, to)
}

// checkNoInterruptedRestore returns an error if a restore was interrupted and there is no store. A start would create an empty one.
func checkNoInterruptedRestore(dir string) error {
	if _, err := os.Lstat(filepath.Join(dir, stagingDir)); err != nil {
		return nil
	}
	if _, err := os.Lstat(filepath.Join(dir, memberDir)); err == nil {
		return nil // The old or the new store exists.
	}
	return fmt.Errorf("--data-dir %q: a restore was interrupted: restore again, or rename a %s* in it to %s and remove %s",
		dir, asidePrefix, memberDir, stagingDir)
}
