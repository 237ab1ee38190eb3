package device

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// secretVolume creates a directory like the kubelet: links to files in a directory that is itself a link.
func secretVolume(t *testing.T, version string, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	update(t, dir, version, files)
	for name := range files {
		require.NoError(t, os.Symlink(filepath.Join("..data", name), filepath.Join(dir, name)))
	}
	return dir
}

func update(t *testing.T, dir, version string, files map[string]string) {
	t.Helper()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "..data_"+version), 0o700))
	for name, text := range files {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "..data_"+version, name), []byte(text), 0o600))
	}
	next := filepath.Join(dir, "..data_tmp")
	require.NoError(t, errors.Join(os.Symlink("..data_"+version, next), os.Rename(next, filepath.Join(dir, "..data"))))
}

// Req: P-13
func TestCredentialFilesAreNotCached(t *testing.T) {
	dir := secretVolume(t, "1", map[string]string{"mixer-password": "one"})
	credentials := CredentialFiles(dir)
	got, err := credentials.Read("mixer-password")
	require.NoError(t, err)
	assert.Equal(t, "one", string(got))
	update(t, dir, "2", map[string]string{"mixer-password": "two"})
	got, err = credentials.Read("mixer-password")
	require.NoError(t, err, "after the change")
	assert.Equal(t, "two", string(got), "after the change")
	update(t, dir, "3", nil)
	got, err = credentials.Read("mixer-password")
	assert.ErrorIs(t, err, fs.ErrNotExist, "after the removal: %q", got)
}

// Req: P-12
func TestCredentialFilesCannotLeaveTheirDirectory(t *testing.T) {
	outside := filepath.Join(t.TempDir(), "secret")
	require.NoError(t, os.WriteFile(outside, []byte("outside"), 0o600))
	dir := secretVolume(t, "1", map[string]string{"inside": "inside", "large": strings.Repeat("x", maxCredential+1)})
	rel, err := filepath.Rel(dir, outside)
	require.NoError(t, err)
	require.NoError(t, errors.Join(
		os.Symlink(outside, filepath.Join(dir, "absolute")),
		os.Symlink(rel, filepath.Join(dir, "relative")),
		os.Mkdir(filepath.Join(dir, "directory"), 0o700),
	))
	for _, key := range []string{
		"", ".", "..", "..data", "../" + filepath.Base(filepath.Dir(outside)) + "/secret", outside, rel, "inside/", "./inside",
		"..data/inside",
		"inside\x00", "a\nb", strings.Repeat("a", 254), "absolute", "relative", "directory", "large",
	} {
		if got, err := CredentialFiles(dir).Read(key); err == nil {
			t.Errorf("key %q: have %d bytes, want an error", key, len(got))
		} else if strings.Contains(err.Error(), "outside") && !strings.Contains(key, "outside") {
			t.Errorf("key %q: have the content of the file in the error, want none: %v", key, err)
		}
	}
	for _, missing := range []CredentialFiles{"", CredentialFiles(filepath.Join(dir, "missing"))} {
		_, err := missing.Read("inside")
		assert.Error(t, err, "directory %q: have data, want an error", missing)
	}
}
