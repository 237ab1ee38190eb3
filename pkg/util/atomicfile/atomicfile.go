// Package atomicfile replaces files in one step, so that a crash of the process leaves the old or the new content.
package atomicfile

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
)

// Options are the options of Write. By default, only the owner can read the file, and Write does not wait for the disk.
type Options struct {
	// Suffix is added to the path to name the temporary file. The default is ".next". The next Write removes what a crash has left.
	Suffix string
	// Mode is the mode before the umask.
	Mode fs.FileMode
	// Pattern replaces Suffix and Mode if several writers may run at once. It names the temporary file, as for os.CreateTemp.
	Pattern string
	// SyncFile keeps a power failure from leaving a part of the content. With SyncDir too, the new content survives it.
	SyncFile, SyncDir bool
}

// WriteBytes is Write for content in memory.
func WriteBytes(path string, content []byte, options Options) error {
	return Write(path, options, func(file *os.File) error {
		_, err := file.Write(content)
		return err
	})
}

// Write calls fill with a temporary file, and renames that file to path. After an error, it removes the temporary file.
func Write(path string, options Options, fill func(*os.File) error) error {
	file, err := createTemporary(path, options)
	if err != nil {
		return err
	}
	err = fill(file)
	if err == nil && options.SyncFile {
		err = file.Sync()
	}
	if err = errors.Join(err, file.Close()); err == nil {
		err = os.Rename(file.Name(), path)
	}
	if err != nil {
		_ = os.Remove(file.Name())
		return err
	}
	if options.SyncDir {
		return SyncDir(filepath.Dir(path))
	}
	return nil
}

func createTemporary(path string, options Options) (*os.File, error) {
	if options.Pattern != "" {
		return os.CreateTemp(filepath.Dir(path), options.Pattern)
	}
	name := path + cmp.Or(options.Suffix, ".next")
	// Do not reuse an existing file, because other users may be able to read it. If it stays, OpenFile fails.
	_ = syscall.Unlink(name)
	return os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, cmp.Or(options.Mode, 0o600))
}

// SyncDir makes the names in a directory survive a power failure. Windows and some file systems cannot do that, which is not an error.
func SyncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := dir.Sync(); runtime.GOOS != "windows" && !errors.Is(err, syscall.EINVAL) {
		return err
	}
	return nil
}
