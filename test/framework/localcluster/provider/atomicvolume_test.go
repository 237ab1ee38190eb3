package provider

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// visible returns the files that a program sees in a volume, without the volume's
// internal names.
func visible(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	var walk func(rel string)
	walk = func(rel string) {
		entries, err := os.ReadDir(filepath.Join(dir, rel))
		require.NoError(t, err)
		for _, entry := range entries {
			name := filepath.Join(rel, entry.Name())
			if strings.HasPrefix(entry.Name(), "..") {
				continue
			}
			info, err := os.Stat(filepath.Join(dir, name))
			require.NoError(t, err)
			if info.IsDir() {
				walk(name)
				continue
			}
			content, err := os.ReadFile(filepath.Join(dir, name))
			require.NoError(t, err)
			files[name] = string(content)
		}
	}
	walk("")
	return files
}

func TestWriteVolumeShowsOnlyGivenFiles(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "volume")
	steps := []struct {
		name    string
		files   map[string]string
		changed bool
	}{
		{"the first content", map[string]string{"a": "1", "b": "2"}, true},
		{"the same content again changes nothing", map[string]string{"a": "1", "b": "2"}, false},
		{"a changed file", map[string]string{"a": "1", "b": "3"}, true},
		{"a file less", map[string]string{"a": "1"}, true},
		{"files in directories", map[string]string{"a": "1", "d/e/f": "4", "d/g": "5"}, true},
		{"a directory less", map[string]string{"a": "1"}, true},
		{"nothing at all, as for a missing optional Secret", map[string]string{}, true},
		{"content after nothing", map[string]string{"a": "9"}, true},
	}
	for _, step := range steps {
		files := map[string]file{}
		for name, content := range step.files {
			files[name] = file{data: []byte(content), mode: 0o640}
		}
		changed, err := writeVolume(dir, files)
		require.NoError(t, err, step.name)
		assert.Equal(t, step.changed, changed, step.name)
		got := visible(t, dir)
		assert.Equal(t, step.files, got, step.name)
		versions, err := filepath.Glob(filepath.Join(dir, "..v*"))
		require.NoError(t, err, step.name)
		assert.Len(t, versions, 1, step.name)
	}
	info, err := os.Stat(filepath.Join(dir, "a"))
	require.NoError(t, err)
	assert.Equal(t, fs.FileMode(0o640), info.Mode())
}

func TestWriteVolumeRefusesPathsOutsideVolume(t *testing.T) {
	for _, name := range []string{"../x", "/x", "..data", "a/../../x"} {
		_, err := writeVolume(t.TempDir(), map[string]file{name: {mode: 0o644}})
		assert.Error(t, err, "%q was written", name)
	}
}

func TestReadersSeeConsistentVolumeVersion(t *testing.T) {
	dir := t.TempDir()
	write := func(content string) {
		files := map[string]file{}
		for _, name := range []string{"a", "b"} {
			files[name] = file{data: []byte(content), mode: 0o644}
		}
		_, err := writeVolume(dir, files)
		assert.NoError(t, err)
	}
	write("0")
	done := make(chan struct{})
	var group sync.WaitGroup
	group.Go(func() {
		defer close(done)
		for i := range 200 {
			write(strings.Repeat("x", i%7))
		}
	})
	for running := true; running; {
		select {
		case <-done:
			running = false
		default:
		}
		// A reader that resolves ..data once always reads a single version.
		version, err := filepath.EvalSymlinks(filepath.Join(dir, dataLink))
		if err != nil {
			continue
		}
		var contents []string
		for _, name := range []string{"a", "b"} {
			if content, err := os.ReadFile(filepath.Join(version, name)); err == nil {
				contents = append(contents, string(content))
			}
		}
		require.LessOrEqual(t, len(slices.Compact(contents)), 1)
	}
	group.Wait()
}
