//go:build extended

package units

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/localcluster/child"
)

// Req: E-01, E-02
func TestDriveExampleRunsOnPymodbus(t *testing.T) {
	t.Parallel()
	host := fmt.Sprintf("127.0.91.%d", lastDevice.Add(1))
	speeds, err := os.Create(filepath.Join(t.TempDir(), "speeds"))
	require.NoError(t, err)
	defer speeds.Close()
	// pymodbus is a Debian package, so it needs Debian's interpreter.
	drive, err := child.Start(child.Spec{
		Name: "drive", Path: "/usr/bin/python3", Args: []string{"testdata/drive.py", host, "5020"}, Output: speeds,
	})
	require.NoError(t, err)
	t.Cleanup(drive.Kill)
	// Otherwise the runtime may be refused just before the probe connects, and then waits before its next attempt.
	harness.Within(settleLimit).NoError(t, func() error {
		connection, err := net.Dial("tcp", host+":5020")
		if err == nil {
			connection.Close()
		}
		return err
	})

	speed := func() float64 {
		text, err := os.ReadFile(speeds.Name())
		require.NoError(t, err)
		lines := strings.Fields("0 " + string(text))
		rpm, err := strconv.ParseFloat(lines[len(lines)-1], 64)
		require.NoError(t, err, "%s", text)
		return rpm
	}
	startExample(t, "cooling", "127.0.51.6", host).runDrive(speed, func() { drive.Signal(syscall.SIGUSR1) })
}
