package backup

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/fieldplane/fieldplane/pkg/util/atomicfile"
)

const (
	// The files are encrypted, so the group may copy them to another place.
	dirMode  = 0o750
	fileMode = 0o640

	partialSuffix = ".partial"
)

// Volume is a Target in a directory. The directory must exist, because a missing one is probably a volume that is not mounted.
type Volume string

func (v Volume) path(name string) string { return filepath.Join(string(v), filepath.FromSlash(name)) }

// unlessHanging runs an operation, and stops waiting for it when ctx ends. A lost network file system blocks system calls forever. That
// must not block the backup controller, because the server waits for all controllers to end before it restarts any, including those that
// supervise Units.
func unlessHanging(ctx context.Context, operation func() error) error {
	done := make(chan error, 1)
	go func() { done <- operation() }()
	select {
	case err := <-done:
		return volumeError(err)
	case <-ctx.Done():
		return &TargetError{Summary: "the backup did not reach the volume in time", Cause: ctx.Err()}
	}
}

func (v Volume) put(ctx context.Context, name string, content io.Reader) error {
	return unlessHanging(ctx, func() error { return writeFile(v.path(name), content) })
}

// writeFile writes a temporary file and then renames it, so that a crash never leaves an incomplete file under the final name.
func writeFile(path string, content io.Reader) error {
	dir := filepath.Dir(path)
	if err := os.Mkdir(dir, dirMode); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if err := removePartialFiles(dir); err != nil {
		return err
	}
	options := atomicfile.Options{Pattern: ".*" + snapshotSuffix + partialSuffix, SyncFile: true, SyncDir: true}
	err := atomicfile.Write(path, options, func(file *os.File) error {
		// Ignore the error, because some network file systems have no modes.
		_ = file.Chmod(fileMode)
		_, err := io.Copy(file, content)
		return err
	})
	if err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(dir))
}

// removePartialFiles removes the files that a killed server has left.
func removePartialFiles(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		if strings.HasSuffix(entry.Name(), snapshotSuffix+partialSuffix) {
			err = errors.Join(err, os.Remove(filepath.Join(dir, entry.Name())))
		}
	}
	return err
}

func (v Volume) get(_ context.Context, name string) (io.ReadCloser, error) {
	file, err := os.Open(v.path(name))
	if err != nil {
		return nil, volumeError(err)
	}
	return file, nil
}

func (v Volume) list(ctx context.Context, dir string) (map[string]int64, error) {
	files := map[string]int64{}
	if err := unlessHanging(ctx, func() error { return v.addFiles(files, dir) }); err != nil {
		return nil, err
	}
	return files, nil
}

// addFiles adds the size of each file in a directory to files, with the key DIRECTORY/FILE. If directory is "", it reads all directories of
// backups. It skips other directories, such as lost+found, and files at the top of the volume.
func (v Volume) addFiles(files map[string]int64, dir string) error {
	return fs.WalkDir(os.DirFS(string(v)), ".", func(name string, entry fs.DirEntry, err error) error {
		otherDir := dir != "" && name != dir
		unwanted := !dirPattern.MatchString(name) || otherDir
		switch {
		case err != nil:
			return err
		case name == ".":
			return nil
		case entry.IsDir() && unwanted:
			return fs.SkipDir
		case !entry.Type().IsRegular() || !strings.Contains(name, "/"):
			return nil
		}
		info, err := entry.Info()
		if err == nil {
			files[name] = info.Size()
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil // The server has just deleted it.
		}
		return err
	})
}

func (v Volume) remove(ctx context.Context, name string) error {
	err := unlessHanging(ctx, func() error { return os.Remove(v.path(name)) })
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func volumeError(err error) error {
	if err == nil {
		return nil
	}
	summary := "cannot use the volume"
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		summary += ": " + errno.Error()
	}
	return &TargetError{Summary: summary, Cause: err}
}
