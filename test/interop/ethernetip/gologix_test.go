//go:build extended

package ethernetip

import (
	"context"
	"io"
	"log"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/danomagnum/gologix"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// gologixSocket is the environment variable that makes this program run the gologix server. Its value is the path of
// the socket on which the server accepts connections.
const gologixSocket = "TEST_GOLOGIX_SOCKET"

// serveGologix runs the gologix server, which always listens on port 44818 of all addresses. It therefore runs in its
// own network namespace, and tests connect through a Unix socket.
func serveGologix(socket string) {
	slog.SetDefault(slog.New(slog.DiscardHandler))
	tags := &gologix.MapTagProvider{Data: map[string]any{
		"sint":  int8(-1),
		"int":   int16(-2),
		"dint":  int32(-3),
		"lint":  int64(-4),
		"usint": uint8(1),
		"uint":  uint16(2),
		"udint": uint32(3),
		"ulint": uint64(4),
		"real":  float32(1.5),
		"lreal": 2.5,
		"reals": []float32{1, 2, 3},
		"dints": []int32{10, 20, 30},
	}}
	router := gologix.NewRouter()
	route, err := gologix.ParsePath("1,0")
	if err != nil {
		log.Fatal(err)
	}
	router.Handle(route.Bytes(), tags)
	go func() { log.Fatal(gologix.NewServer(router).Serve()) }()
	listener, err := net.Listen("unix", socket)
	if err != nil {
		log.Fatal(err)
	}
	for {
		near, err := listener.Accept()
		if err != nil {
			log.Fatal(err)
		}
		go func() {
			defer func() { _ = near.Close() }()
			far, err := net.Dial("tcp", "127.0.0.1:44818")
			if err != nil {
				return
			}
			go func() {
				_, _ = io.Copy(far, near)
				_ = far.Close()
			}()
			_, _ = io.Copy(near, far)
		}()
	}
}

// Req: P-13, F-02
func TestGologixServer(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "gologix")
	namespaces := "-n"
	if os.Getuid() != 0 {
		namespaces = "-rn"
	}
	server := exec.Command("unshare", namespaces, "sh", "-c", `ip link set lo up && exec "$0"`, os.Args[0])
	server.Env = append(os.Environ(), gologixSocket+"="+socket)
	server.Stderr = os.Stderr
	require.NoError(t, server.Start())
	t.Cleanup(func() {
		_ = server.Process.Kill()
		_ = server.Wait()
	})
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		var dialer net.Dialer
		return dialer.DialContext(ctx, "unix", socket)
	}
	device, err := ethernetip.New(dial, driver.NewConnectLimit(20), 7).Open(ethernetip.Config{Endpoint: "tcp://192.0.2.1", Path: "1,0"})
	require.NoError(t, err)
	t.Cleanup(func() { _ = device.Close() })
	testkit.Within(30*time.Second).Every(50*time.Millisecond).NoError(t, func() error {
		// Check would fail, because the server responds to a read of the identity status with a wrong service code.
		_, err := drivertest.ReadOne(t.Context(), device, driver.Channel{Address: "DINT"})
		return err
	})
	for _, c := range []struct {
		tag              string
		initial, written any
	}{
		{"SINT", int8(-1), int8(-128)},
		{"INT", int16(-2), int16(-32768)},
		{"DINT", int32(-3), int32(-1 << 31)},
		{"LINT", int64(-4), int64(-1 << 63)},
		{"USINT", uint8(1), uint8(255)},
		{"UINT", uint16(2), uint16(65535)},
		{"UDINT", uint32(3), uint32(1<<32 - 1)},
		{"ULINT", uint64(4), uint64(1<<64 - 1)},
		{"REAL", float32(1.5), float32(-0.25)},
		{"LREAL", 2.5, 1e300},
		{"Reals[2]", float32(3), float32(9)},
		{"Dints[1]", int32(20), int32(-20)},
	} {
		channel := driver.Channel{Name: c.tag, Address: c.tag}
		before, err := drivertest.ReadOne(t.Context(), device, channel)
		require.NoError(t, err, c.tag)
		assert.Equal(t, c.initial, before, c.tag)
		assert.NoError(t, device.Write(t.Context(), channel, c.written), c.tag)
		after, err := drivertest.ReadOne(t.Context(), device, channel)
		require.NoError(t, err, c.tag)
		assert.Equal(t, c.written, after, c.tag)
	}
	samples, err := device.Read(t.Context(), []driver.Channel{{Address: "Reals[0]"}, {Address: "Dints[2]"}, {Address: "DINT"}})
	require.NoError(t, err, "together")
	assert.Equal(t, float32(1), samples[0].Value, "together")
	assert.Equal(t, int32(30), samples[1].Value, "together")
	assert.Equal(t, int32(-1<<31), samples[2].Value, "together")
}
