package etcd

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"go.etcd.io/etcd/server/v3/storage/datadir"
)

// creatingFile is in the member directory until a new store is ready for the first time. It distinguishes an interrupted
// creation, which etcd cannot always continue, from a store that has lost files.
const creatingFile = "creating"

// prepareStore checks the store in a locked data directory. If there is no store yet, it prepares the creation.
func prepareStore(dir string) error {
	member := filepath.Join(dir, memberDir)
	entries, err := os.ReadDir(member)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(entries) > 0 && !creationInterrupted(dir) {
		return checkStore(dir)
	}
	// Mark the creation as begun, and then remove what an interrupted one has left.
	if err := os.MkdirAll(member, wantedMode); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(member, creatingFile), nil, 0o600); err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(datadir.ToWALDir(dir)), os.RemoveAll(datadir.ToSnapDir(dir)), syncDir(member), syncDir(dir))
}

// creationInterrupted reports whether the store was never ready, so that its files have no objects.
func creationInterrupted(dir string) bool {
	if _, err := os.Lstat(filepath.Join(dir, memberDir, creatingFile)); err != nil {
		return false
	}
	// Do not trust creatingFile by itself, because the caller deletes the files and a user may have copied a real store here. Require that
	// the database has no data. If a system error prevents reading it, assume that it has some.
	database, err := readDatabase(datadir.ToBackendFileName(dir))
	var errno syscall.Errno
	unreadable := errors.As(err, &errno) && errno != syscall.ENOENT
	return database.revisions == 0 && !unreadable
}

// finishCreation records that the store is complete. Call it before the first write.
func finishCreation(dir string) error {
	member := filepath.Join(dir, memberDir)
	if err := syncDir(datadir.ToSnapDir(dir)); err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(filepath.Join(member, creatingFile)), syncDir(member))
}
