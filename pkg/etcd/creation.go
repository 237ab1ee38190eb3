package etcd

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"go.etcd.io/etcd/server/v3/storage/datadir"

	"github.com/fieldplane/fieldplane/pkg/util/atomicfile"
)

// creatingFile is a marker in etcd's member directory. It exists from the beginning of the first start until the new store is ready.
// Without it, two kinds of incomplete stores would look the same. A store whose creation was interrupted has no data, so it can be deleted
// and created again. A store that has lost files must stay unchanged and be reported as damaged.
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
	return errors.Join(os.RemoveAll(datadir.ToWALDir(dir)), os.RemoveAll(datadir.ToSnapDir(dir)),
		atomicfile.SyncDir(member), atomicfile.SyncDir(dir))
}

// creationInterrupted reports whether the store was never ready, so that its files have no objects.
func creationInterrupted(dir string) bool {
	if _, err := os.Lstat(filepath.Join(dir, memberDir, creatingFile)); err != nil {
		return false
	}
	// The marker is not enough proof, because a user may have copied a real store here, and the caller deletes the files. So also require
	// that the database has no data. A missing or malformed database is normal after an interruption. But after any other error of the
	// operating system, such as a denied permission, the content is unknown and must be kept.
	database, err := readDatabase(datadir.ToBackendFileName(dir))
	var errno syscall.Errno
	unreadable := errors.As(err, &errno) && errno != syscall.ENOENT
	return database.revisions == 0 && !unreadable
}

// finishCreation records that the store is complete. Call it before the first write.
func finishCreation(dir string) error {
	member := filepath.Join(dir, memberDir)
	if err := atomicfile.SyncDir(datadir.ToSnapDir(dir)); err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(filepath.Join(member, creatingFile)), atomicfile.SyncDir(member))
}
