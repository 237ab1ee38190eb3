//go:build extended

// Package backup tests backups with a real S3 server, and runs the how-to pages with age and talosctl. Run hack/prerequisites.sh extended
// first.
package backup

import (
	"bytes"
	"context"
	"crypto/rand"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/backup/backuptest"
	"github.com/fieldplane/fieldplane/test/interop/seaweedfs"
)

const patience = 3 * time.Minute

type s3Server struct{ seaweedfs.Server }

// startS3 runs a server with the credentials of the how-to page.
func startS3(t *testing.T, firstPort int) s3Server {
	return s3Server{seaweedfs.Start(t, seaweedfs.Options{FirstPort: firstPort, SecretAccessKey: "SECRET-ACCESS-KEY"})}
}

func (s s3Server) download(t *testing.T, key string) string {
	response, err := http.Get(s.Files + key)
	require.NoError(t, err)
	defer response.Body.Close()
	require.Equal(t, http.StatusOK, response.StatusCode)
	content, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return string(content)
}

// Req: L-07
func TestS3HasOnlyCompleteBackups(t *testing.T) {
	t.Parallel()
	server := startS3(t, 9330)
	keys := backuptest.NewVolume(t)
	parse := func(data map[string][]byte) backup.Settings {
		settings, err := backup.ParseSettings(data, "")
		require.NoError(t, err)
		return settings
	}
	own := parse(server.Secret(keys, "plant"))
	other := parse(server.Secret(keys, "plant-2"))
	save := func(settings backup.Settings, dir string, hour int, snapshot backup.Source) (backup.Backup, error) {
		return backup.Save(t.Context(), settings, dir, time.Date(2026, time.March, 1, hour, 0, 0, 0, time.UTC), snapshot)
	}
	names := func(settings backup.Settings) (names []string) {
		backups, err := backup.List(t.Context(), settings.Target)
		require.NoError(t, err)
		for _, b := range backups {
			names = append(names, b.Name)
		}
		return names
	}
	small := backuptest.Stream(backuptest.Complete("small"))
	for hour := range 3 {
		_, err := save(own, "store-1", hour, small)
		require.NoError(t, err)
	}
	_, err := save(own, "store-12", 0, small)
	require.NoError(t, err)
	_, err = save(other, "store-1", 0, small)
	require.NoError(t, err)

	// This snapshot needs three parts.
	large := backuptest.Complete(strings.Repeat(rand.Text(), 700_000))
	newest, err := save(own, "store-1", 3, backuptest.Stream(large))
	require.NoError(t, err)
	for _, streamErr := range []error{nil, io.ErrUnexpectedEOF} {
		// The name is that of the good backup, so a stored part would destroy that.
		_, err = save(own, "store-1", 3, backuptest.Source(func(_ context.Context, w io.Writer) error {
			w.Write(large[:len(large)/2])
			return streamErr
		}))
		require.Error(t, err)
		assert.NotErrorAs(t, err, new(*backup.TargetError))
	}
	var fetched bytes.Buffer
	checksum, err := backup.Fetch(t.Context(), own.Target, newest.Name, keys.Identities(), &fetched)
	require.NoError(t, err)
	assert.Equal(t, newest.Checksum, checksum)
	assert.True(t, bytes.Equal(large, fetched.Bytes()), "the snapshot has changed")

	require.NoError(t, backup.Prune(t.Context(), own.Target, "store-1", newest.Time, 2))
	assert.Equal(t, []string{"store-1/20260301T020000Z.db.age", newest.Name, "store-12/20260301T000000Z.db.age"}, names(own))
	assert.Len(t, names(other), 1)

	wrong := server.Secret(keys, "plant")
	wrong[backup.KeySecretAccessKey] = []byte("wrong")
	_, err = save(parse(wrong), "store-1", 4, small)
	require.Error(t, err)
	assert.Equal(t, "the S3 server responds with status 403, SignatureDoesNotMatch", backup.Explain(err))
}
