// Package backuptest provides snapshots and targets for tests.
package backuptest

import (
	"bytes"
	"context"
	"crypto/sha256"
	"io"
	"testing"

	"filippo.io/age"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/backup"
)

// Complete returns the content followed by its SHA-256, like a snapshot of an etcd.
func Complete(content string) []byte {
	sum := sha256.Sum256([]byte(content))
	return append([]byte(content), sum[:]...)
}

// Stream returns a source that writes the data and reports no error.
func Stream(data []byte) backup.Source {
	return Source(func(_ context.Context, w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// Source returns a source whose origin never changes.
func Source(snapshot backup.Snapshot) backup.Source {
	return func(ctx context.Context, w io.Writer) (backup.Origin, error) {
		return backup.Origin{}, snapshot(ctx, w)
	}
}

// Volume is an empty volume, and the key that reads its backups.
type Volume struct {
	Directory string
	Identity  *age.X25519Identity
}

// NewVolume returns a volume that exists until the test ends.
func NewVolume(t testing.TB) Volume {
	t.Helper()
	identity, err := age.GenerateX25519Identity() //nolint:staticcheck // Debian's age-keygen creates such keys.
	require.NoError(t, err)
	return Volume{Directory: t.TempDir(), Identity: identity}
}

// Secret returns the data of a Secret that selects the volume.
func (v Volume) Secret() map[string][]byte {
	return map[string][]byte{backup.KeyTarget: []byte(backup.TargetVolume), backup.KeyRecipients: []byte(v.Identity.Recipient().String())}
}

// Settings returns the settings that Secret defines.
func (v Volume) Settings() backup.Settings {
	return backup.Settings{Target: backup.Volume(v.Directory), Recipients: []age.Recipient{v.Identity.Recipient()}}
}

// Identities returns the keys for backup.Fetch.
func (v Volume) Identities() []age.Identity { return []age.Identity{v.Identity} }

// Names returns the names of all backups.
func (v Volume) Names(t testing.TB) []string {
	t.Helper()
	backups, err := backup.List(t.Context(), backup.Volume(v.Directory))
	require.NoError(t, err)
	var names []string
	for _, b := range backups {
		names = append(names, b.Name)
	}
	return names
}

// Fetch returns the snapshot in a backup.
func (v Volume) Fetch(t testing.TB, name string) []byte {
	t.Helper()
	var snapshot bytes.Buffer
	_, err := backup.Fetch(t.Context(), backup.Volume(v.Directory), name, v.Identities(), &snapshot)
	require.NoError(t, err)
	return snapshot.Bytes()
}
