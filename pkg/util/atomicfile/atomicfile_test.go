package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// assertOnlyFile checks the content and the mode of a file, and that its directory has no other file.
func assertOnlyFile(t *testing.T, path, want string, mode fs.FileMode) {
	t.Helper()
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	assert.Equal(t, want, string(content))
	entries, err := os.ReadDir(filepath.Dir(path))
	require.NoError(t, err)
	require.Len(t, entries, 1)
	info, err := entries[0].Info()
	require.NoError(t, err)
	assert.Equal(t, mode, info.Mode())
}

func TestFileHasOldOrNewContent(t *testing.T) {
	for temporary, options := range map[string]Options{
		"file.next":  {},
		"file.new":   {Suffix: ".new", SyncFile: true},
		".*.partial": {Pattern: ".*.partial", SyncFile: true, SyncDir: true},
	} {
		t.Run(temporary, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "file")
			require.NoError(t, WriteBytes(path, []byte("old"), options))
			full := errors.New("the disk is full")
			require.ErrorIs(t, Write(path, options, func(file *os.File) error {
				matches, err := filepath.Match(temporary, filepath.Base(file.Name()))
				assert.True(t, matches, file.Name())
				_, writeErr := file.WriteString("n")
				return errors.Join(err, writeErr, full)
			}), full)
			assertOnlyFile(t, path, "old", 0o600)
			require.NoError(t, WriteBytes(path, []byte("new"), options))
			assertOnlyFile(t, path, "new", 0o600)
		})
	}
}

func TestFileLeftByCrashIsNotReused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path+".next", []byte("long and public"), 0o644))
	require.NoError(t, WriteBytes(path, []byte("new"), Options{Mode: 0o400}))
	assertOnlyFile(t, path, "new", 0o400)
}
