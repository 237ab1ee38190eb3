package app

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/apiserver"
	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/backup/backuptest"
	"github.com/fieldplane/fieldplane/pkg/etcd"
)

// Req: L-07
func TestBackupVolumeMustNotOverlapTheStore(t *testing.T) {
	for volume, overlaps := range map[string]bool{
		"": false, "/backup": false, "/data/store-copy": false, "/data/store": true, "/data/store/member": true, "/data": true,
		"/backup/../data/store/": true,
	} {
		options := BackupOptions{Volume: volume, Schedule: defaultBackupSchedule, Keep: 1}
		assert.Equal(t, overlaps, len(options.validate("/data/store")) > 0, volume)
	}
}

// The server defines its flags a second time, for /flagz.
func TestFlagsKeepTheirValuesWhenDefinedAgain(t *testing.T) {
	components, err := apiserver.NewComponentGlobals()
	require.NoError(t, err)
	options := NewOptions(components)
	sets := options.Flags()
	want := map[*pflag.Flag]string{}
	sets.FlagSet("fieldplane").VisitAll(func(flag *pflag.Flag) {
		value := "1"
		if flag.Value.Type() == "duration" {
			value = "1s"
		}
		require.NoError(t, flag.Value.Set(value), flag.Name)
		want[flag] = flag.Value.String()
	})
	options.Flags()
	for flag, value := range want {
		assert.Equal(t, value, flag.Value.String(), flag.Name)
	}
}

func TestBackupErrorsNameFlag(t *testing.T) {
	err := errors.Join((&BackupOptions{Secret: "other/backup", Schedule: "hourly"}).validate("")...)
	for _, flag := range []string{"--store-backup-secret", "--store-backup-schedule", "--store-backup-keep"} {
		assert.ErrorContains(t, err, flag)
	}
}

// Req: L-07
func TestEncryptedBackupRestoresRealEtcd(t *testing.T) {
	open := func(dataDir string) (*etcd.Marks, etcd.Stream) {
		store, err := etcd.Start(t.Context(), etcd.Options{DataDir: dataDir})
		require.NoError(t, err)
		client, err := etcd.Endpoints{Servers: []string{store.Endpoint()}}.Dial()
		require.NoError(t, err)
		t.Cleanup(func() {
			client.Close()
			assert.NoError(t, store.Close(context.Background()))
		})
		return etcd.NewMarks(client, "/test"), etcd.StreamFrom(client)
	}
	marks, snapshot := open(filepath.Join(t.TempDir(), "store"))
	_, err := marks.Set(t.Context(), etcd.Mark{ID: "before the backup"})
	require.NoError(t, err)
	volume := backuptest.NewVolume(t)
	saved, err := backup.Save(t.Context(), volume.Settings(), backup.StoreDir("1"), time.Now(), backuptest.Source(snapshot))
	require.NoError(t, err)
	key := filepath.Join(t.TempDir(), "key.txt")
	require.NoError(t, os.WriteFile(key, []byte(volume.Identity.String()), 0o600))
	dataDir := filepath.Join(t.TempDir(), "store")
	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)

	var out bytes.Buffer
	command := newSnapshotCommand(clock.RealClock{})
	command.SetOut(&out)
	command.SetArgs([]string{"restore", saved.Name, "--volume", volume.Directory, "--identity", key, "--data-dir", dataDir})
	require.NoError(t, command.ExecuteContext(t.Context()))

	assert.Contains(t, out.String(), saved.Checksum)
	left, err := os.ReadDir(temporary)
	require.NoError(t, err)
	assert.Empty(t, left, "the decrypted snapshot stays")
	marks, _ = open(dataDir)
	mark, err := marks.Read(t.Context())
	require.NoError(t, err)
	require.NotNil(t, mark)
	assert.Equal(t, "before the backup", mark.ID)
}
