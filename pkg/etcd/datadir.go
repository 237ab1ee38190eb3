package etcd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

const (
	lockFile  = "LOCK"
	memberDir = "member"

	// JournalDir is a directory in the data directory that does not belong to etcd. A restore does not change it.
	JournalDir = "journal"

	// wantedMode allows only the owner to access the sockets. etcd creates the
	// sockets with mode 0755, so the directory must protect them.
	wantedMode = fs.FileMode(0o700)
)

// prepareDataDir creates the data directory if it does not exist, checks its owner
// and mode, and returns its absolute path.
//
// It corrects the mode, because a kubelet that applies fsGroup changes it at each
// mount. But it never changes a directory that contains other files: with
// --data-dir=/tmp and root permissions, all other users would lose access to /tmp.
func prepareDataDir(dir string) (string, error) {
	if dir == "" {
		return "", errors.New("--data-dir must not be empty")
	}
	abs, err := filepath.Abs(dir)
	if err != nil {
		return "", fmt.Errorf("--data-dir %q: %w", dir, err)
	}
	if err := os.MkdirAll(abs, wantedMode); err != nil {
		return "", fmt.Errorf("--data-dir %q: %w: uid %d must be able to create it", dir, err, os.Geteuid())
	}
	if abs, err = filepath.EvalSymlinks(abs); err != nil {
		return "", fmt.Errorf("--data-dir %q: %w", dir, err)
	}

	info, err := os.Stat(abs)
	if err != nil {
		return "", fmt.Errorf("--data-dir %q: %w", dir, err)
	}
	if !info.IsDir() {
		return "", fmt.Errorf("--data-dir %q is not a directory", dir)
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); ok && int(stat.Uid) != os.Geteuid() {
		return "", fmt.Errorf("--data-dir %q belongs to uid %d, but this process runs as uid %d: "+
			"choose a directory that does not exist yet", dir, stat.Uid, os.Geteuid())
	}
	if isPrivate(info) {
		return abs, nil
	}

	usable, err := isEmptyOrDataDir(abs)
	if err != nil {
		return "", fmt.Errorf("--data-dir %q: %w", dir, err)
	}
	if !usable {
		return "", fmt.Errorf("--data-dir %q has mode %#o and contains other files: "+
			"choose an empty directory, or run `chmod 0700` on it", dir, info.Mode().Perm())
	}
	if err := os.Chmod(abs, wantedMode); err != nil { //nolint:gosec // A directory needs the execute bit.
		return "", fmt.Errorf("--data-dir %q must have mode 0700, but has %#o: %w", dir, info.Mode().Perm(), err)
	}
	// Check the mode again, because some file systems ignore a chmod without an error.
	if info, err = os.Stat(abs); err != nil {
		return "", fmt.Errorf("--data-dir %q: %w", dir, err)
	}
	if !isPrivate(info) {
		return "", fmt.Errorf("--data-dir %q must have mode 0700, but its file system does not change %#o", dir, info.Mode().Perm())
	}
	return abs, nil
}

func isPrivate(info fs.FileInfo) bool { return info.Mode().Perm() == wantedMode }

func isEmptyOrDataDir(dir string) (bool, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return false, err
	}
	for _, entry := range entries {
		if entry.Name() == lockFile || entry.Name() == memberDir {
			return true, nil
		}
	}
	return len(entries) == 0, nil
}
