package backups

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/backup/backuptest"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func TestMain(m *testing.M) { golden.Main(m) }

func newSession() *plugintest.Session {
	return plugintest.NewSession(plugintest.Root(func(env connection.Environment) []*cobra.Command {
		env.Connect = nil // The commands must work without a cluster.
		return []*cobra.Command{NewCommand(env)}
	}))
}

func run(t *testing.T, args ...string) *plugintest.Session {
	return newSession().Run(t, append([]string{"backup"}, args...)...)
}

// Req: L-07
func TestOnlyCompleteSnapshotsAreFetched(t *testing.T) {
	volume := backuptest.NewVolume(t)
	from := "--volume=" + volume.Directory
	run(t, "list", from).WantRefused(t)

	snapshot := backuptest.Complete("etcd")
	saved, err := backup.Save(t.Context(), volume.Settings(), "store-1", plugintest.Now(), backuptest.Stream(snapshot))
	require.NoError(t, err)
	run(t, "list", from).WantOK(t)
	assert.Equal(t, fmt.Sprint(saved.Size), run(t, "list", from, "-o", "jsonpath={.items[0].sizeBytes}").WantOK(t).Out)

	key := filepath.Join(t.TempDir(), "key.txt")
	require.NoError(t, os.WriteFile(key, []byte(volume.Identity.String()), 0o600))
	file := filepath.Join(t.TempDir(), "etcd.db")
	fetch := []string{"fetch", saved.Name, file, from, "--identity", key}
	// The checksum differs each time.
	fetched := newSession().RunUnrecorded(append([]string{"backup"}, fetch...)...).WantOK(t)
	golden.Record(t, fetched.ErrOut+"\n")
	assert.Contains(t, fetched.Out, saved.Checksum)
	content, err := os.ReadFile(file)
	require.NoError(t, err)
	assert.Equal(t, snapshot, content)
	info, err := os.Stat(file)
	require.NoError(t, err)
	assert.Equal(t, os.FileMode(0o600), info.Mode())
	run(t, fetch...).WantRefused(t)

	require.NoError(t, os.Remove(file))
	require.NoError(t, os.Truncate(filepath.Join(volume.Directory, saved.Name), saved.Size-1))
	run(t, fetch...).WantRefused(t)
	left, err := os.ReadDir(filepath.Dir(file))
	require.NoError(t, err)
	assert.Empty(t, left)
}

func TestErrorsNameTheFlag(t *testing.T) {
	run(t, "list").WantRefused(t)
	run(t, "list", "--settings", t.TempDir()).WantRefused(t)
	run(t, "fetch", "name", "file").WantRefused(t)
	run(t, "fetch", "name", "file", "--volume=.", "--identity", os.DevNull).WantRefused(t)
}
