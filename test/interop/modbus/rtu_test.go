//go:build extended

package modbus

import (
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/hack/docs"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// Req: F-04
func TestPymodbusSpeaksRTUOverTCP(t *testing.T) {
	t.Parallel()
	gateway := start(t, modbus.FramingRTU, python, "pymodbus_server.py", "rtu")
	d := open(t, newDriver(), modbus.Config{Endpoint: "tcp://" + gateway.address, UnitID: 2, Framing: modbus.FramingRTU})
	got, err := drivertest.ReadOne(t.Context(), d, driver.Channel{Address: "holding:99"})
	require.NoError(t, err, "the unit id")
	assert.Equal(t, uint16(2), got, "the unit id")
	channel := driver.Channel{Address: "holding:24", DataType: driver.Float32, Access: driver.AccessReadWrite}
	assert.NoError(t, d.Write(t.Context(), channel, 12.25))
	got, err = drivertest.ReadOne(t.Context(), d, channel)
	require.NoError(t, err, "what was written")
	assert.Equal(t, float32(12.25), got, "what was written")
	id, err := d.Identify(t.Context())
	require.NoError(t, err)
	assert.NotEmpty(t, id.Vendor)
}

func TestSocatBridgesASerialPort(t *testing.T) {
	t.Parallel()
	command := docs.Open(t, "../../../docs/howto/add-a-device.md").Block("^socat ")
	// start appends the host and the port, which the shell names $0 and $1.
	command = strings.NewReplacer("127.0.0.1", "$0", "5502", "$1", "/dev/ttyUSB0", serialPort(t)).Replace(command)
	bridge := start(t, modbus.FramingRTU, "sh", "-c", "exec "+command)

	// start has used the first connection, so this one shows that a client can reconnect.
	device := open(t, newDriver(), modbus.Config{Endpoint: "tcp://" + bridge.address, UnitID: 2, Framing: modbus.FramingRTU})
	mustRecover(t, device)

	second, err := net.Dial("tcp", bridge.address)
	require.NoError(t, err)
	defer second.Close()
	require.NoError(t, second.SetDeadline(time.Now().Add(30*time.Second)))
	_, err = second.Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF, "the bridge must disconnect a second client")

	// A terminal that is not raw changes these bytes: CR, LF, XON and Ctrl-C.
	const value = uint32(0x0d0a1103)
	channel := driver.Channel{Address: "holding:24", DataType: driver.Uint32, Access: driver.AccessReadWrite}
	require.NoError(t, device.Write(t.Context(), channel, value))
	got, err := drivertest.ReadOne(t.Context(), device, channel)
	require.NoError(t, err)
	assert.Equal(t, value, got)
}

// serialPort returns the path of a pseudo-terminal with default settings. pymodbus responds at its other end.
func serialPort(t *testing.T) string {
	devices := start(t, modbus.FramingRTU, python, "pymodbus_server.py", "rtu")
	path := filepath.Join(t.TempDir(), "tty")
	line := exec.CommandContext(t.Context(), "socat", "PTY,link="+path, "TCP:"+devices.address)
	require.NoError(t, line.Start())
	t.Cleanup(func() { _ = line.Wait() })
	testkit.Within(30*time.Second).NoError(t, func() error {
		_, err := os.Stat(path)
		return err
	})
	return path
}
