package clusterinit

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"

	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/atomicfile"
)

// The files of a directory.
const (
	secretsFile     = "secrets.yaml"
	recordFile      = "init.json"
	kubeconfigFile  = "kubeconfig"
	talosconfigFile = "talosconfig"
	lockFile        = ".lock"
)

// directory has the secrets and the record. Only one process can open it.
type directory struct {
	path string
	lock *fileutil.LockedFile
}

// openDirectory creates and locks a directory. The operating system releases the lock when the process ends.
func openDirectory(path string) (*directory, error) {
	d := &directory{path: filepath.Clean(path)}
	err := os.MkdirAll(path, 0o700)
	if err == nil {
		d.lock, err = fileutil.TryLockFile(d.file(lockFile), os.O_WRONLY|os.O_CREATE, 0o600)
	}
	switch {
	case errors.Is(err, fileutil.ErrLocked):
		return nil, frontend.NewError("another init uses the directory "+path, "Wait for it, or end it.")
	case err != nil:
		return nil, frontend.NewError("cannot write to --dir: "+err.Error(), "Choose a directory that you can write to. "+nothingSent)
	}
	// Sync the parent, so that a new directory survives a power cut. Ignore an error, because the user may not be allowed to read it.
	_ = atomicfile.SyncDir(filepath.Dir(d.path))
	return d, nil
}

func (d *directory) close() { _ = d.lock.Close() }

func (d *directory) file(name string) string { return filepath.Join(d.path, name) }

// read returns the content of a file, or nil if it does not exist.
func (d *directory) read(name string) ([]byte, error) {
	content, err := os.ReadFile(d.file(name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, frontend.NewError(err.Error(), "Make the file readable, and run the command again.")
	}
	return content, nil
}

// write replaces a file that only its owner can read. After a power cut, the file has the old or the new content.
func (d *directory) write(name string, content []byte) error {
	if err := atomicfile.WriteBytes(d.file(name), content, atomicfile.Options{Suffix: ".new", SyncFile: true, SyncDir: true}); err != nil {
		return frontend.NewError(fmt.Sprintf("cannot save %s: %v", d.file(name), err), solveAndRepeat)
	}
	return nil
}

// readRecord returns the record, which is empty if nothing was sent.
func (d *directory) readRecord() (record, error) {
	var saved record
	content, err := d.read(recordFile)
	if err != nil || content == nil {
		return saved, err
	}
	if err := json.Unmarshal(content, &saved); err != nil {
		return saved, frontend.NewError(fmt.Sprintf("%s is damaged: %v", d.file(recordFile), err), "Restore it from your copy.")
	}
	return saved, nil
}

func (d *directory) writeRecord(saved record) error {
	content, err := json.MarshalIndent(saved, "", "  ")
	if err != nil {
		return err
	}
	return d.write(recordFile, append(content, '\n'))
}
