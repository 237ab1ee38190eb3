//go:build extended

// Package seaweedfs provides a real S3 server for tests. hack/prerequisites.sh installs it.
package seaweedfs

import (
	"bytes"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/util/cert"

	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/backup/backuptest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

const (
	// weed is relative to the directory of the test, which is two directories below test.
	weed        = "../../../_local/seaweedfs/bin/weed"
	ip          = "127.0.63.1"
	accessKeyID = "ACCESS-KEY-ID"
	startLimit  = 3 * time.Minute
)

// Options describe a server.
type Options struct {
	// FirstPort is the first of four ports. Servers cannot share ports at different addresses, because their parts also connect through
	// sockets in /tmp that are named by the port.
	FirstPort       int
	SecretAccessKey string
	// OtherIPs are in the certificate too, for connections that the caller forwards.
	OtherIPs []net.IP
}

// Server is a SeaweedFS on loopback, with TLS and the bucket "backups".
type Server struct {
	// Address is the host and the port of S3.
	Address string
	// Files is the URL at which the bucket's objects are available without S3.
	Files string
	CA    []byte

	secretAccessKey string
}

// Start runs a server until the test ends.
func Start(t *testing.T, options Options) Server {
	port := func(offset int) string { return strconv.Itoa(options.FirstPort + offset) }
	require.FileExists(t, weed, "run hack/prerequisites.sh acceptance")
	dir := t.TempDir()
	file := func(name string, content []byte) string {
		path := filepath.Join(dir, name)
		require.NoError(t, os.WriteFile(path, content, 0o600))
		return path
	}
	chain, key, err := cert.GenerateSelfSignedCertKey(ip, options.OtherIPs, nil)
	require.NoError(t, err)
	users := fmt.Appendf(nil, `{"identities": [{"name": "fieldplane", "actions": ["Read", "Write", "List"],
		"credentials": [{"accessKey": %q, "secretKey": %q}]}]}`, accessKeyID, options.SecretAccessKey)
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

	server := Server{
		Address: ip + ":" + port(3), Files: "http://" + ip + ":" + port(2) + "/buckets/backups/", CA: chain,
		secretAccessKey: options.SecretAccessKey,
	}
	settings, err := backup.ParseSettings(server.Secret(backuptest.NewVolume(t), "probe"), "")
	require.NoError(t, err)
	testkit.Within(startLimit).Every(time.Second).NoError(t, func() error {
		// A directory below /buckets is a bucket.
		response, err := http.Post(server.Files, "", nil)
		if err != nil {
			return err
		}
		response.Body.Close()
		_, err = backup.Save(t.Context(), settings, "store-0", time.Now(), backuptest.Stream(backuptest.Complete("probe")))
		return err
	})
	return server
}

// Secret returns the data of a Secret for a prefix of the bucket, with the recipient of a volume.
func (s Server) Secret(keys backuptest.Volume, prefix string) map[string][]byte {
	data := keys.Secret()
	data[backup.KeyTarget] = []byte("https://" + s.Address + "/backups/" + prefix)
	data[backup.KeyAccessKeyID] = []byte(accessKeyID)
	data[backup.KeySecretAccessKey] = []byte(s.secretAccessKey)
	data[backup.KeyCA] = s.CA
	return data
}
