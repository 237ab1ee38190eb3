//go:build extended

package units

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// mosquitto is a broker that keeps its port and its sessions when it restarts.
type mosquitto struct {
	t                     *testing.T
	address, port, config string
}

func newMosquitto(t *testing.T) mosquitto {
	t.Helper()
	address, release, err := testnet.Reserve()
	require.NoError(t, err)
	t.Cleanup(release)
	_, port, err := net.SplitHostPort(address)
	require.NoError(t, err)
	dir := t.TempDir()
	m := mosquitto{t: t, address: address, port: port, config: filepath.Join(dir, "mosquitto.conf")}
	const settings = "user root\nlistener %s 127.0.0.1\nallow_anonymous true\npersistence true\npersistence_location %s/\n"
	require.NoError(t, os.WriteFile(m.config, fmt.Appendf(nil, settings, port, dir), 0o600))
	return m
}

// start runs the broker until stop is called, or the test ends.
func (m mosquitto) start() (stop func()) {
	m.t.Helper()
	broker := exec.CommandContext(m.t.Context(), "/usr/sbin/mosquitto", "-c", m.config)
	require.NoError(m.t, broker.Start())
	stop = sync.OnceFunc(func() {
		_ = broker.Process.Signal(syscall.SIGTERM)
		_ = broker.Wait()
	})
	m.t.Cleanup(stop)
	harness.Within(contactLimit).NoError(m.t, func() error { return m.client("mosquitto_pub", "-t", "ready", "-n").Run() })
	return stop
}

func (m mosquitto) client(name string, args ...string) *exec.Cmd {
	return exec.CommandContext(m.t.Context(), name, append([]string{"-h", "127.0.0.1", "-p", m.port}, args...)...)
}

// subscribe returns what mosquitto_sub prints.
func (m mosquitto) subscribe(args ...string) string {
	m.t.Helper()
	output, err := m.client("mosquitto_sub", args...).CombinedOutput()
	require.NoError(m.t, err, "%s", output)
	return string(output)
}
