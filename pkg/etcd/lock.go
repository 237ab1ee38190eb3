package etcd

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/gofrs/flock"
)

// DataDirInUseError means that another process uses the data directory.
type DataDirInUseError struct {
	DataDir string
	// Holder describes the other process, for example "pid 4711 on host plant-1".
	Holder string
}

func (e *DataDirInUseError) Error() string {
	return fmt.Sprintf("--data-dir %q is in use by %s: stop that server first, or choose another directory", e.DataDir, e.Holder)
}

// lockDataDir locks the directory for this process. It does not wait.
//
// Lock the directory before etcd starts. etcd replaces the socket of a running server
// before it checks its own database lock, and then waits forever for that lock.
func lockDataDir(dir string) (*flock.Flock, error) {
	lock, err := tryLock(dir, os.O_RDWR|os.O_CREATE)
	if err != nil {
		return nil, err
	}
	// The pid is not enough, because it is 1 in every pod.
	host, _ := os.Hostname()
	holder := fmt.Appendf(nil, "pid %d on host %s\n", os.Getpid(), cmp.Or(host, "unknown"))
	if err := os.WriteFile(lock.Path(), holder, 0o600); err != nil {
		return nil, errors.Join(err, lock.Unlock())
	}
	return lock, nil
}

// tryLock opens the lock file with a flag of os.OpenFile, and locks it. All versions must use flock(2), which ignores the fcntl(2) locks
// of etcd's fileutil.
func tryLock(dir string, flag int) (*flock.Flock, error) {
	lock := flock.New(filepath.Join(dir, lockFile), flock.SetFlag(flag))
	locked, err := lock.TryLock()
	if err != nil {
		return nil, fmt.Errorf("lock --data-dir %q: %w", dir, err)
	}
	if !locked {
		holder, _ := os.ReadFile(lock.Path())
		return nil, &DataDirInUseError{DataDir: dir, Holder: cmp.Or(strings.TrimSpace(string(holder)), "another process")}
	}
	return lock, nil
}

// unlockDataDir releases the lock. It does not remove the file, because then two
// processes could lock different files with the same name.
func unlockDataDir(lock *flock.Flock) error {
	// Ignore the error, because the text only matters while the file is locked.
	_ = os.Truncate(lock.Path(), 0)
	return lock.Unlock()
}
