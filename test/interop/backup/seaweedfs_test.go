//go:build extended

// Package backup tests backups with a real S3 server, and runs the how-to pages with age and talosctl. Run hack/prerequisites.sh extended
// first.
package backup

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/client-go/util/cert"

	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/backup/backuptest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

const (
	patience = 3 * time.Minute
	weed     = "../../../_local/seaweedfs/bin/weed"

	accessKeyID     = "ACCESS-KEY-ID"
	secretAccessKey = "SECRET-ACCESS-KEY"
)

// s3Server is a SeaweedFS with TLS and the bucket "backups".
type s3Server struct {
	url string
	// files is the URL at which the bucket's objects are available without S3.
	files string
	ca    []byte
}

// startS3 runs a server on four ports from the first one, until the test ends. Servers cannot share ports at different addresses, because
// their parts also connect through sockets in /tmp that are named by the port.
func startS3(t *testing.T, firstPort int) s3Server {
	const ip = "127.0.63.1"
	port := func(offset int) string { return strconv.Itoa(firstPort + offset) }
	require.FileExists(t, weed, "run hack/prerequisites.sh extended")
	dir := t.TempDir()
	file := func(name string, content []byte) string {
		path := filepath.Join(dir, name)
		require.NoError(t, os.WriteFile(path, content, 0o600))
		return path
	}
	chain, key, err := cert.GenerateSelfSignedCertKey(ip, []net.IP{net.ParseIP(ip)}, nil)
	require.NoError(t, err)
	users := fmt.Appendf(nil, `{"identities": [{"name": "fieldplane", "actions": ["Read", "Write", "List"],
		"credentials": [{"accessKey": %q, "secretKey": %q}]}]}`, accessKeyID, secretAccessKey)
	var log bytes.Buffer
	command := exec.CommandContext(t.Context(), weed, "-logtostderr", "server", "-dir="+dir, "-ip="+ip, "-master.telemetry=false",
		"-master.port="+port(0), "-volume.port="+port(1), "-filer.port="+port(2), "-s3.port="+port(3),
		"-master.volumeSizeLimitMB=64", "-volume.max=32", "-volume.minFreeSpace=0", "-filer.localSocket="+dir+"/filer",
		"-s3", "-s3.config="+file("users.json", users), "-s3.cert.file="+file("tls.crt", chain), "-s3.key.file="+file("tls.key", key),
		"-s3.port.iceberg=0", "-s3.localSocket="+dir+"/s3")
	command.Stdout = &log
	command.Stderr = &log
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	require.NoError(t, command.Start())
	t.Cleanup(func() {
		command.Wait()
		if t.Failed() {
			t.Logf("SeaweedFS:\n%s", log.Bytes()[max(log.Len()-4000, 0):])
		}
	})

	server := s3Server{url: "https://" + ip + ":" + port(3), files: "http://" + ip + ":" + port(2) + "/buckets/backups/", ca: chain}
	settings, err := backup.ParseSettings(server.secret(backuptest.NewVolume(t), "probe"), "")
	require.NoError(t, err)
	testkit.Within(patience).Every(time.Second).NoError(t, func() error {
		// A folder below /buckets is a bucket.
		response, err := http.Post(server.files, "", nil)
		if err != nil {
			return err
		}
		response.Body.Close()
		_, err = backup.Save(t.Context(), settings, "store-0", time.Now(), backuptest.Stream(backuptest.Complete("probe")))
		return err
	})
	return server
}

func (s s3Server) download(t *testing.T, key string) string {
	response, err := http.Get(s.files + key)
	require.NoError(t, err)
	defer response.Body.Close()
	require.Equal(t, http.StatusOK, response.StatusCode)
	content, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return string(content)
}

// secret returns the data of a Secret for a prefix of the bucket, with the recipient of a volume.
func (s s3Server) secret(keys backuptest.Volume, prefix string) map[string][]byte {
	data := keys.Secret()
	data[backup.KeyTarget] = []byte(s.url + "/backups/" + prefix)
	data[backup.KeyAccessKeyID] = []byte(accessKeyID)
	data[backup.KeySecretAccessKey] = []byte(secretAccessKey)
	data[backup.KeyCA] = s.ca
	return data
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
	own := parse(server.secret(keys, "plant"))
	other := parse(server.secret(keys, "plant-2"))
	save := func(settings backup.Settings, folder string, hour int, snapshot backup.Snapshot) (backup.Backup, error) {
		return backup.Save(t.Context(), settings, folder, time.Date(2026, time.March, 1, hour, 0, 0, 0, time.UTC), snapshot)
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
		_, err = save(own, "store-1", 3, func(_ context.Context, w io.Writer) error {
			w.Write(large[:len(large)/2])
			return streamErr
		})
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

	wrong := server.secret(keys, "plant")
	wrong[backup.KeySecretAccessKey] = []byte("wrong")
	_, err = save(parse(wrong), "store-1", 4, small)
	require.Error(t, err)
	assert.Equal(t, "the S3 server answers with status 403, SignatureDoesNotMatch", backup.Explain(err))
}
