//go:build extended

// Package modbus tests our Modbus driver and the probe against independent Modbus TCP servers (modbus-serial, pymodbus
// and libmodbus), also with network faults.
package modbus

import (
	"flag"
	"log"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/interop/faultproxy"
	"github.com/fieldplane/fieldplane/test/interop/npm"
)

// python is Debian's own interpreter, because pymodbus is installed as a Debian package.
const python = "/usr/bin/python3"

func TestMain(m *testing.M) {
	flag.Parse()
	// These tests mostly wait, so run more of them than there are CPUs.
	if err := flag.Set("test.parallel", "8"); err != nil {
		log.Fatal(err)
	}
	if err := npm.Install("serial"); err != nil {
		log.Fatal(err)
	}
	os.Exit(m.Run())
}

// peer is an independent server in its own process.
type peer struct {
	address string
	framing modbus.Framing
	program []string
	command *exec.Cmd
}

// peers are the servers by name. withEach runs a test with each of them.
var peers = map[string]func(*testing.T) *peer{
	"modbus-serial": modbusSerial,
	"pymodbus":      pymodbus,
}

// modbusSerial starts a server that responds to every unit ID.
func modbusSerial(t *testing.T) *peer {
	return start(t, modbus.FramingTCP, "node", filepath.Join("serial", "server.js"))
}

// pymodbus starts a server with the units 1 to 3. It does not respond to other unit IDs.
func pymodbus(t *testing.T) *peer {
	return start(t, modbus.FramingTCP, python, "pymodbus_server.py")
}

func start(t *testing.T, framing modbus.Framing, program ...string) *peer {
	t.Helper()
	address, release, err := testnet.Reserve()
	require.NoError(t, err)
	t.Cleanup(release)
	p := &peer{address: address, framing: framing, program: program}
	t.Cleanup(p.stop)
	p.start(t)
	return p
}

// start starts the process and waits until it responds. It can be called again after stop.
func (p *peer) start(t *testing.T) {
	t.Helper()
	host, port, err := net.SplitHostPort(p.address)
	require.NoError(t, err)
	var output strings.Builder
	p.command = exec.Command(p.program[0], append(p.program[1:], host, port)...)
	p.command.Stdout = &output
	p.command.Stderr = &output
	require.NoError(t, p.command.Start())
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		err := p.check(t)
		if err == nil {
			return
		}
		if time.Now().After(end) {
			p.stop()
			t.Fatalf("%v does not respond: %v\n%s", p.program, err, output.String())
		}
	}
}

// check sends a request on a new connection. An open port is not enough: the first response can take longer than a test's timeout.
func (p *peer) check(t *testing.T) error {
	t.Helper()
	device, err := newDriver().Open(modbus.Config{Endpoint: "tcp://" + p.address, UnitID: 1, Framing: p.framing, Timeout: 10 * time.Second})
	require.NoError(t, err)
	defer device.Close()
	_, err = device.Check(t.Context())
	return err
}

func (p *peer) stop() {
	if p.command != nil {
		_ = p.command.Process.Kill()
		_ = p.command.Wait()
		p.command = nil
	}
}

// withEach runs a test with each server, behind a proxy that can simulate network faults.
func withEach(t *testing.T, test func(t *testing.T, p *peer, network *faultproxy.Proxy)) {
	for name, run := range peers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := run(t)
			test(t, p, faultproxy.Start(t, p.address))
		})
	}
}

func newDriver() *modbus.Driver {
	return modbus.New((&net.Dialer{}).DialContext, driver.NewConnectLimit(20))
}

func open(t *testing.T, d *modbus.Driver, c modbus.Config) driver.Device {
	t.Helper()
	if c.UnitID == 0 {
		c.UnitID = 1
	}
	device, err := d.Open(c)
	require.NoError(t, err)
	t.Cleanup(func() { _ = device.Close() })
	return device
}

func endpoint(network *faultproxy.Proxy) string { return "tcp://" + network.Addr() }

func mustCheck(t *testing.T, device driver.Device) {
	t.Helper()
	_, err := device.Check(t.Context())
	require.NoError(t, err)
}

func mustFail(t *testing.T, device driver.Device, want ...driver.Reason) {
	t.Helper()
	_, err := device.Check(t.Context())
	for _, reason := range want {
		if err != nil && driver.ReasonOf(err) == reason {
			return
		}
	}
	t.Fatalf("the check ended with %v, want %v", err, want)
}

// mustRecover checks until the device responds again.
func mustRecover(t *testing.T, device driver.Device) {
	t.Helper()
	testkit.Within(10*time.Second).Every(0).NoError(t, func() error {
		_, err := device.Check(t.Context())
		return err
	})
}
