//go:build extended

// Package opcua tests our OPC UA driver against the independent servers node-opcua and gopcua.
package opcua

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/interop/npm"
)

func TestMain(m *testing.M) {
	if err := npm.Install("server"); err != nil {
		log.Fatal(err)
	}
	var err error
	if certificateDir, err = os.MkdirTemp("", "opcua"); err != nil {
		log.Fatal(err)
	}
	code := m.Run()
	if plantServer.running != nil {
		plantServer.running.stop()
	}
	_ = os.RemoveAll(certificateDir)
	os.Exit(code)
}

// certificateDir is where the servers store their certificate, because generating one takes seconds. TestMain sets it.
var certificateDir string

// certificateLock prevents two servers from generating the certificate at the same time.
var certificateLock sync.Mutex

// settings are the options of server/server.js.
type settings struct {
	Host                        string `json:"host,omitempty"`
	Port                        int    `json:"port,omitempty"`
	Dir                         string `json:"dir"`
	Variables                   int    `json:"variables"`
	Flat                        int    `json:"flat,omitempty"`
	MaxSessions                 int    `json:"maxSessions,omitempty"`
	MaxNodesPerRead             int    `json:"maxNodesPerRead,omitempty"`
	MaxNodesPerBrowse           int    `json:"maxNodesPerBrowse,omitempty"`
	MaxBrowseContinuationPoints int    `json:"maxBrowseContinuationPoints,omitempty"`
	MaxReferencesPerNode        int    `json:"maxReferencesPerNode,omitempty"`
	KeySize                     int    `json:"keySize,omitempty"`
	TrustClients                *bool  `json:"trustClients,omitempty"`
	Advertise                   string `json:"advertise,omitempty"`
	WithoutNone                 bool   `json:"withoutNone,omitempty"`
}

// plantServer is a server with 100 variables and no limits. Tests that do not damage it share it, because starting a
// server takes longer than most tests.
var plantServer struct {
	once    sync.Once
	running *server
}

// shared returns the plant server, and starts it if necessary.
func shared(t testing.TB) *server {
	t.Helper()
	plantServer.once.Do(func() { plantServer.running = launch(t, settings{Variables: 100}) })
	require.NotNil(t, plantServer.running, "the plant server did not start")
	return plantServer.running
}

// server is a running server process.
type server struct {
	Port        int
	Thumbprint  string
	SHA1        string
	Certificate []byte

	command *exec.Cmd
	input   io.WriteCloser
	output  *bufio.Scanner
}

// start starts a server that stops when the test ends.
func start(t testing.TB, s settings) *server {
	t.Helper()
	running := launch(t, s)
	t.Cleanup(running.stop)
	return running
}

// launch starts a server and waits until it listens.
func launch(t testing.TB, s settings) *server {
	t.Helper()
	if s.Dir == "" {
		s.Dir = certificateDir
	}
	if s.Dir == certificateDir {
		certificateLock.Lock()
		defer certificateLock.Unlock()
	}
	argument, err := json.Marshal(s)
	require.NoError(t, err)
	command := exec.Command("node", filepath.Join("server", "server.js"), string(argument))
	stderr, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	require.NoError(t, err)
	command.Stderr = stderr
	input, err := command.StdinPipe()
	require.NoError(t, err)
	output, err := command.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, command.Start())
	running := &server{command: command, input: input, output: bufio.NewScanner(output)}
	running.output.Buffer(nil, 1<<20)
	if !running.scan() {
		running.stop()
		text, _ := os.ReadFile(stderr.Name())
		t.Fatalf("the server did not start:\n%s", text)
	}
	require.NoError(t, json.Unmarshal(running.output.Bytes(), running), "%s", running.output.Bytes())
	return running
}

// scan reads the next line of JSON. It skips warnings of node-opcua.
func (s *server) scan() bool {
	for s.output.Scan() {
		if bytes.HasPrefix(s.output.Bytes(), []byte("{")) {
			return true
		}
	}
	return false
}

// stop kills the server, so that clients are not notified, as in a power failure.
func (s *server) stop() {
	_ = s.command.Process.Kill()
	_, _ = s.command.Process.Wait()
	_ = s.input.Close()
}

// ask sends a command to the server, and decodes the response.
func (s *server) ask(t testing.TB, word string, into any) {
	t.Helper()
	_, err := fmt.Fprintln(s.input, word)
	require.NoError(t, err)
	require.True(t, s.scan(), "the server is gone")
	require.NoError(t, json.Unmarshal(s.output.Bytes(), into))
}

// counts are the server's counters since its start. CPU is in microseconds.
type counts struct{ Current, Cumulated, Rejected, Connections, CPU int }

func (s *server) counts(t testing.TB) (c counts) {
	t.Helper()
	s.ask(t, "counts", &c)
	return c
}

func (s *server) endpoint() string { return fmt.Sprintf("opc.tcp://127.0.0.1:%d/plant", s.Port) }

// plain returns a configuration without security.
func (s *server) plain() opcua.Config {
	return opcua.Config{Endpoint: s.endpoint(), SecurityPolicy: opcua.PolicyNone}
}

// newDriver returns a driver with these credentials.
func newDriver(credentials map[string]string) *opcua.Driver {
	var dialer net.Dialer
	return opcua.New(dialer.DialContext, driver.NewConnectLimit(20), opcua.Options{Credentials: func(key string) ([]byte, error) {
		if value, ok := credentials[key]; ok {
			return []byte(value), nil
		}
		return nil, os.ErrNotExist
	}})
}

// opcuaDevice has all methods of an open device.
type opcuaDevice interface {
	driver.Device
	Channels(ctx context.Context, limit int) (driver.ChannelList, error)
	Write(ctx context.Context, channel driver.Channel, value any) error
}

// open opens a device and closes it when the test ends.
func open(t testing.TB, d *opcua.Driver, c opcua.Config) opcuaDevice {
	t.Helper()
	opened, err := d.Open(c)
	require.NoError(t, err)
	t.Cleanup(func() { _ = opened.Close() })
	return opened.(opcuaDevice)
}

// check checks until the device responds. On a loaded machine, opening a session can take longer than one timeout.
func check(t testing.TB, device driver.Device) driver.CheckResult {
	t.Helper()
	var answer driver.CheckResult
	testkit.Within(15*time.Second).Every(50*time.Millisecond).NoError(t, func() (err error) {
		answer, err = device.Check(context.Background())
		return err
	})
	return answer
}
