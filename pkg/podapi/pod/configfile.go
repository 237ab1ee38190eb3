package pod

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/fsnotify/fsnotify"
	"github.com/go-logr/logr"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const (
	// maxConfigSize limits the file. A ConfigMap has at most 1 MiB.
	maxConfigSize = 4 << 20
	// configPoll is how often the file is checked, because some file systems send no notifications.
	configPoll = time.Second
)

// ConfigFile follows a file in a mounted ConfigMap. The kubelet replaces a symlink beside the file, which only a watcher of the directory
// notices. C is the type of the parsed file.
type ConfigFile[C any] struct {
	Path  string
	Clock clock.WithTicker
	Log   logr.Logger
	Parse func(data []byte) (C, error)
	// Apply receives every valid version. Refuse receives the error of every other version, once.
	Apply  func(C)
	Refuse func(error)
}

// Run loads the file now and after each change, until ctx ends. The file may appear later.
func (f *ConfigFile[C]) Run(ctx context.Context) {
	var events chan fsnotify.Event
	var failures chan error
	watcher, err := fsnotify.NewWatcher()
	if err == nil {
		defer func() { _ = watcher.Close() }()
		err = watcher.Add(filepath.Dir(f.Path))
		events = watcher.Events
		failures = watcher.Errors
	}
	if err != nil {
		f.Log.Info("No file notifications; checking the config file every second instead", "error", err.Error())
	}
	timer := f.Clock.NewTimer(configPoll)
	defer timer.Stop()

	var last version
	for {
		last = f.load(last)
		timer.Reset(wakeup.UntilTick(f.Clock.Now(), configPoll))
		select {
		case <-ctx.Done():
			return
		case <-timer.C():
		case _, ok := <-events:
			if !ok {
				events = nil
			}
		case err, ok := <-failures:
			if !ok {
				failures = nil
			} else {
				f.Log.Info("File notifications were lost; checking the config file every second", "error", err.Error())
			}
		}
	}
}

// version identifies a version of the file without reading it.
type version struct {
	info os.FileInfo
	// refused is the error that was reported for this version, or empty.
	refused string
}

// matches reports whether the file was neither replaced nor changed since this version.
func (v version) matches(info os.FileInfo) bool {
	if v.info == nil || !os.SameFile(v.info, info) {
		return false
	}
	return v.info.ModTime().Equal(info.ModTime()) && v.info.Size() == info.Size()
}

// load reads the file if it changed since last.
func (f *ConfigFile[C]) load(last version) version {
	if info, err := os.Stat(f.Path); err == nil && last.matches(info) {
		return last
	}
	// Open the file before this Stat, so that both see the same version.
	file, err := os.Open(f.Path)
	if err != nil {
		return f.refuse(last, nil, err)
	}
	defer func() { _ = file.Close() }()
	info, err := file.Stat()
	if err != nil {
		return f.refuse(last, nil, err)
	}
	data, err := read(file)
	if err != nil {
		return f.refuse(last, nil, err)
	}
	config, err := f.Parse(data)
	if err != nil {
		return f.refuse(last, info, fmt.Errorf("%s: %w", f.Path, err))
	}
	f.Apply(config)
	return version{info: info}
}

// refuse reports an error once, however often the file is checked.
// info is nil if the file could not be read. Otherwise it is a new version, whose error is always reported.
func (f *ConfigFile[C]) refuse(last version, info os.FileInfo, err error) version {
	if info != nil || last.refused != err.Error() {
		f.Refuse(err)
	}
	return version{info: info, refused: err.Error()}
}

func read(file *os.File) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(file, maxConfigSize+1))
	if err != nil {
		return nil, err
	}
	if len(data) > maxConfigSize {
		return nil, fmt.Errorf("%s is larger than %d bytes", file.Name(), maxConfigSize)
	}
	return data, nil
}
