package etcd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.uber.org/zap/zapcore"
	"k8s.io/klog/v2"
)

// MinFreeBytes is the free disk space that the store needs to keep running. etcd reserves its write-ahead log in files of 64 MB.
const MinFreeBytes = 256 << 20

// Space is the disk space of a data directory, in bytes.
type Space struct {
	// Disk is the size of the file system, and Free what the server can still write to it.
	Disk, Free int64
	// Database is the size of the database file, which the quota limits.
	Database int64
}

// MeasureSpace returns the space of a data directory. A size that it cannot read is 0, so an unreadable disk counts as full.
func MeasureSpace(dir string) Space {
	var space Space
	var disk syscall.Statfs_t
	if err := syscall.Statfs(dir, &disk); err == nil {
		space.Disk = int64(disk.Blocks * uint64(disk.Bsize))
		space.Free = int64(disk.Bavail * uint64(disk.Bsize))
	}
	if info, err := os.Stat(datadir.ToBackendFileName(dir)); err == nil {
		space.Database = info.Size()
	}
	return space
}

// DiskFullError means that the file system of the store has refused a write for lack of space.
type DiskFullError struct {
	DataDir string
	Cause   error
}

func (e *DiskFullError) Error() string {
	// Ask for the size of the database too, because a start may copy it to defragment it.
	needed := MinFreeBytes + MeasureSpace(e.DataDir).Database
	return fmt.Sprintf("the disk of the store is full: enlarge it, or delete other files, until %d MiB are free. "+
		"Delete nothing in %s. Cause: %v", needed>>20+1, filepath.Join(e.DataDir, memberDir), e.Cause)
}

func (e *DiskFullError) Unwrap() error { return e.Cause }

func isDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// exitIfDiskFull is what etcd's logger does after a fatal entry. If the cause is a full disk, it ends the process with a DiskFullError.
// etcd cannot continue after a failed write, and reports it only in this way, from any of its goroutines.
type exitIfDiskFull struct {
	dataDir string
	// otherwise is the panic or the exit of the entry's level.
	otherwise zapcore.CheckWriteHook
}

// OnWrite implements zapcore.CheckWriteHook.
func (h exitIfDiskFull) OnWrite(entry *zapcore.CheckedEntry, fields []zapcore.Field) {
	// A failed repair of the write-ahead log omits its cause, so also check whether the disk has room for a copy of that file.
	full := MeasureSpace(h.dataDir).Free < wal.SegmentSizeBytes
	cause := errors.New(entry.Message)
	for _, field := range fields {
		if err, _ := field.Interface.(error); isDiskFull(err) {
			full = true
			cause = err
		}
	}
	if full {
		klog.ErrorS(&DiskFullError{DataDir: h.dataDir, Cause: cause}, "The server cannot run")
		klog.FlushAndExit(klog.ExitFlushTimeout, 1)
	}
	h.otherwise.OnWrite(entry, fields)
}
