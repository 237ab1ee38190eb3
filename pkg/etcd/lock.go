package etcd

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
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
func lockDataDir(dir string) (*os.File, error) {
	file, err := os.OpenFile(filepath.Join(dir, lockFile), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock the data directory: %w", err)
	}
	if err := flockNonBlocking(file); err != nil {
		defer file.Close()
		if !errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, fmt.Errorf("lock %s: %w", file.Name(), err)
		}
		return nil, &DataDirInUseError{DataDir: dir, Holder: holderOf(file)}
	}
	if err := nameHolder(file); err != nil {
		file.Close()
		return nil, fmt.Errorf("write %s: %w", file.Name(), err)
	}
	return file, nil
}

func flockNonBlocking(file *os.File) error {
	for {
		err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}

// holderOf returns the text that nameHolder wrote.
func holderOf(file *os.File) string {
	text, err := io.ReadAll(io.LimitReader(file, 512))
	if err != nil || len(text) == 0 {
		return "another process"
	}
	return strings.TrimSpace(string(text))
}

// nameHolder writes the pid and the host of this process. The pid is not enough, because
// it is 1 in every pod.
func nameHolder(file *os.File) error {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	if err := file.Truncate(0); err != nil {
		return err
	}
	_, err = file.WriteAt(fmt.Appendf(nil, "pid %d on host %s\n", os.Getpid(), host), 0)
	return err
}

// unlockDataDir releases the lock. It does not remove the file, because then two
// processes could lock different files with the same name.
func unlockDataDir(file *os.File) error {
	// Closing is not enough: a child process shares the lock between fork and exec.
	return errors.Join(file.Truncate(0), syscall.Flock(int(file.Fd()), syscall.LOCK_UN), file.Close())
}
