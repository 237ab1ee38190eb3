package ethernetip

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/line"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// network connects the clients and servers of these tests in memory, so that synctest controls their timeouts.
var network testnet.Network

// timeout is the request timeout in these tests.
const timeout = 200 * time.Millisecond

// plc starts a controller in slot 0 of the backplane with tags of all types.
func plc(t testing.TB) *ethernetiptest.Device {
	t.Helper()
	d := ethernetiptest.New("127.0.0.1:0").Route(1, 0)
	motor := d.Define("Motor",
		ethernetiptest.Member{Name: "Speed", Type: ethernetiptest.REAL},
		ethernetiptest.Member{Name: "Running", Type: ethernetiptest.BOOL},
		ethernetiptest.Member{Name: "Faulted", Type: ethernetiptest.BOOL},
		ethernetiptest.Member{Name: "Hours", Type: ethernetiptest.DINT, Count: 3},
		ethernetiptest.Member{Name: "Label", Type: ethernetiptest.STRING})
	line := d.Define("Line", ethernetiptest.Member{Name: "Motors", Type: motor, Count: 2}, ethernetiptest.Member{
		Name: "Id", Type: ethernetiptest.INT,
	})
	d.Add("Level", ethernetiptest.REAL).Set("Level", float32(12.5))
	d.Add("Counts", ethernetiptest.DINT, 10).Set("Counts[3]", int32(-7))
	d.Add("Grid", ethernetiptest.INT, 2, 3).Set("Grid[1,2]", int16(6))
	d.Add("Mixer", motor).Set("Mixer.Speed", float32(1.5)).Set("Mixer.Running", true)
	d.Add("Lines", line, 2)
	d.Add("Label", ethernetiptest.STRING).Set("Label", "hello")
	d.Add("Flags", ethernetiptest.DWORD, 2).Set("Flags[1]", uint32(8))
	d.AddWithAccess("Fixed", ethernetiptest.DINT, ethernetiptest.ReadOnly)
	d.AddWithAccess("Secret", ethernetiptest.DINT, ethernetiptest.NoAccess)
	d.Add("__hidden", ethernetiptest.DINT).Add("Local:1:I", ethernetiptest.DINT).Add("Bad\x1b[2J", ethernetiptest.DINT)
	d.AddSystem("Internal", ethernetiptest.DINT)
	d.Add("Program:Main.Step", ethernetiptest.INT).Set("Program:Main.Step", int16(4))
	require.NoError(t, d.StartIn(&network))
	t.Cleanup(func() { _ = d.Close() })
	return d
}

func newDriver() *Driver {
	return New(network.Dial, driver.NewConnectLimit(20), 0x00F1E1D0)
}

// open opens a device. The default path is the CPU in slot 0.
func open(t testing.TB, d *Driver, c Config) *device {
	t.Helper()
	if c.Timeout == 0 {
		c.Timeout = timeout
	}
	switch c.Path {
	case "":
		c.Path = "1,0"
	case "none":
		c.Path = ""
	}
	opened, err := d.Open(c)
	require.NoError(t, err)
	t.Cleanup(func() { _ = opened.Close() })
	return opened.(*device)
}

// check runs one check within the same time limit as a supervisor.
func check(t testing.TB, d *device) (driver.CheckResult, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 4*timeout)
	defer cancel()
	return d.Check(ctx)
}

func mustCheck(t testing.TB, d *device) {
	t.Helper()
	_, err := check(t, d)
	require.NoError(t, err, "check failed")
}

func mustFail(t testing.TB, d *device, want driver.Reason) {
	t.Helper()
	_, err := check(t, d)
	require.Error(t, err)
	require.Equal(t, want, driver.ReasonOf(err))
}

// Req: P-13
func TestCheckReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
		for range 3 {
			mustCheck(t, d)
		}
		a := dev.Accepted()
		s := dev.Sessions()
		o := dev.Opened()
		assert.Equal(t, 1, a)
		assert.Equal(t, 1, s)
		assert.Equal(t, 1, o)
		require.NoError(t, d.Close())
		testkit.Eventually(t, "no open connections or sessions", func() bool {
			return dev.Open() == 0 && dev.Sessions() == 0 && dev.Connections() == 0
		})
	})
}

// Req: P-13 (a refusal is a response: connected, and the channel is Bad)
func TestCheckReportsRefusedChannel(t *testing.T) {
	for _, c := range []struct {
		name    string
		channel driver.Channel
		prepare func(*ethernetiptest.Device)
		want    driver.Reason
		health  driver.Health
	}{
		{"no such tag", driver.Channel{Address: "Nothing"}, nil, driver.ReasonConfigurationError, driver.HealthNormal},
		{"no such program", driver.Channel{Address: "Program:Other.Step"}, nil, driver.ReasonConfigurationError, driver.HealthNormal},
		{"beyond the end", driver.Channel{Address: "Counts[10]"}, nil, driver.ReasonConfigurationError, driver.HealthNormal},
		{"another type", driver.Channel{Address: "Level", DataType: driver.Int32}, nil, driver.ReasonConfigurationError,
			driver.HealthNormal},
		{"a whole structure", driver.Channel{Address: "Mixer"}, nil, driver.ReasonConfigurationError, driver.HealthNormal},
		{"busy", driver.Channel{Address: "Level"}, func(d *ethernetiptest.Device) { d.FailService(0x4C, 0x02) }, driver.ReasonDeviceBusy,
			driver.HealthNormal},
		{
			"a major fault", driver.Channel{Address: "Level"},
			func(d *ethernetiptest.Device) { d.SetIdentity(ethernetiptest.Identity{Status: 0x0460}) }, driver.ReasonDeviceFailure,
			driver.HealthFailure,
		},
		{
			"a minor fault", driver.Channel{Address: "Level"},
			func(d *ethernetiptest.Device) { d.SetIdentity(ethernetiptest.Identity{Status: 0x0160}) }, driver.ReasonDeviceFailure,
			driver.HealthMaintenanceRequired,
		},
		{"a good tag", driver.Channel{Address: "Level"}, nil, "", driver.HealthNormal},
		{"no identity status", driver.Channel{Address: "Level"}, func(d *ethernetiptest.Device) { d.FailService(0x0E, 0x14) }, "",
			driver.HealthNormal},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dev := plc(t)
				if c.prepare != nil {
					c.prepare(dev)
				}
				d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), Channels: []driver.Channel{c.channel}})
				for range 2 {
					result, err := check(t, d)
					require.NoError(t, err)
					require.Equal(t, c.want, result.Reason)
					require.Equal(t, c.health, result.Health)
				}
				assert.Equal(t, 1, dev.Accepted())
			})
		})
	}
}

// Req: P-13
func TestReadAndWriteEveryType(t *testing.T) {
	dev := plc(t)
	d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), Timeout: time.Minute})
	for _, c := range []struct {
		address       string
		as            driver.DataType
		first, second any
	}{
		{"Level", "", float32(12.5), float32(-1)},
		{"level", driver.Float64, float64(-1), float64(2.5)},
		{"Counts[3]", driver.Int32, int32(-7), int32(8)},
		{"Counts", driver.Int64, int64(0), int64(-2147483648)},
		{"Grid[1,2]", "", int16(6), int16(-6)},
		{"Mixer.Speed", driver.Float32, float32(1.5), float32(3)},
		{"Mixer.Running", driver.Bool, true, false},
		{"Mixer.Faulted", "", false, true},
		{"Lines[1].Motors[0].Hours[2]", "", int32(0), int32(5)},
		{"Label", "", "hello", "a longer text"},
		{"Mixer.Label", driver.String, "", "m"},
		{"Flags[1].3", "", true, false},
		{"Flags[1].31", driver.Bool, false, true},
		{"Program:Main.Step", driver.Int16, int16(4), int16(5)},
		{"Program:Main.Step.0", "", true, false},
	} {
		t.Run(c.address, func(t *testing.T) {
			channel := driver.Channel{Name: "c", Address: c.address, DataType: c.as}
			v, err := drivertest.ReadOne(t.Context(), d, channel)
			require.NoError(t, err)
			require.Equal(t, c.first, v)
			require.NoError(t, d.Write(t.Context(), channel, c.second))
			v, err = drivertest.ReadOne(t.Context(), d, channel)
			require.NoError(t, err)
			assert.Equal(t, c.second, v)
		})
	}
	assert.Equal(t, []byte{0, 0, 0, 0x80}, dev.Bytes("Flags[1]"), "want 00 00 00 80")
	assert.False(t, dev.Bit("Mixer.Running"), "want Running false and Faulted true")
	assert.True(t, dev.Bit("Mixer.Faulted"))
}

// Req: P-13
func TestImpossibleWrites(t *testing.T) {
	dev := plc(t)
	d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), Timeout: time.Minute})
	for _, c := range []struct {
		name    string
		channel driver.Channel
		value   any
	}{
		{"too large", driver.Channel{Address: "Program:Main.Step", DataType: driver.Int32}, int32(70000)},
		{"another type", driver.Channel{Address: "Level"}, int32(1)},
		{"declared as another type", driver.Channel{Address: "Level", DataType: driver.Int32}, int32(1)},
		{"a text that is too long", driver.Channel{Address: "Label"}, strings.Repeat("x", 83)},
		{"a number into a bit", driver.Channel{Address: "Flags[0].1"}, int16(1)},
		{"a structure", driver.Channel{Address: "Mixer"}, int16(1)},
		{"read only", driver.Channel{Address: "Fixed"}, int32(1)},
		{"no access", driver.Channel{Address: "Secret"}, int32(1)},
		{"no such tag", driver.Channel{Address: "Nothing"}, int32(1)},
		{"no address", driver.Channel{Address: "1"}, int32(1)},
	} {
		t.Run(c.name, func(t *testing.T) {
			err := d.Write(t.Context(), c.channel, c.value)
			require.Error(t, err, "write")
			assert.Equal(t, driver.ReasonConfigurationError, driver.ReasonOf(err), "write")
		})
	}
	assert.Equal(t, 1, dev.Accepted())
}

// Req: P-13
func TestWriteIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
		channel := driver.Channel{Address: "Counts[0]"}
		mustCheck(t, d)
		dev.Mutate(func(frame []byte) []byte {
			if len(frame) > 46 && frame[0] == 0x70 && frame[46] == 0xCD {
				return nil // the reply to the write is lost, and then the connection
			}
			return frame
		})
		before := dev.Requests()
		go func() {
			for dev.Requests() < before+2 {
				time.Sleep(time.Millisecond)
			}
			dev.Reset()
		}()
		err := d.Write(t.Context(), channel, int32(1))
		assert.Equal(t, driver.ReasonConnectionLost, driver.ReasonOf(err), "write")
		assert.Equal(t, 2, dev.Requests()-before)
		dev.Mutate(nil)
		mustCheck(t, d)
	})
}

func malform(m ethernetiptest.Malformation) func(*ethernetiptest.Device) {
	return func(d *ethernetiptest.Device) { d.Malform(m) }
}

// Req: P-13, P-16 (each failure within one request timeout, and the next poll recovers)
func TestFailuresAndRecovery(t *testing.T) {
	healthy := malform(ethernetiptest.WellFormed)
	for _, c := range []struct {
		name  string
		fault func(*ethernetiptest.Device)
		want  driver.Reason
		mend  func(*ethernetiptest.Device)
	}{
		{"stopped", (*ethernetiptest.Device).Stop, driver.ReasonRefused, func(d *ethernetiptest.Device) { _ = d.Start() }},
		{"black hole", func(d *ethernetiptest.Device) { d.Blackhole(true) }, driver.ReasonTimeout,
			func(d *ethernetiptest.Device) { d.Blackhole(false) }},
		{"silent on connected messages", func(d *ethernetiptest.Device) { d.Deaf(true) }, driver.ReasonTimeout,
			func(d *ethernetiptest.Device) { d.Deaf(false) }},
		{"full of TCP connections", func(d *ethernetiptest.Device) { d.MaxClients(1); d.Reset(); hog(d) }, driver.ReasonConnectionLost,
			func(d *ethernetiptest.Device) { d.MaxClients(0) }},
		{"full of sessions", func(d *ethernetiptest.Device) { d.MaxSessions(1); d.Reset(); session(d) }, driver.ReasonTooManySessions,
			func(d *ethernetiptest.Device) { d.MaxSessions(0) }},
		{"full of connections", func(d *ethernetiptest.Device) { d.RefuseForwardOpen(0x01, 0x0113); d.Reset() },
			driver.ReasonTooManySessions, func(d *ethernetiptest.Device) { d.RefuseForwardOpen(0) }},
		{"no such slot", func(d *ethernetiptest.Device) { d.Route(1, 3); d.Reset() }, driver.ReasonPathRejected,
			func(d *ethernetiptest.Device) { d.Route(1, 0) }},
		{"no such port", func(d *ethernetiptest.Device) { d.Route(2, 0); d.Reset() }, driver.ReasonPathRejected,
			func(d *ethernetiptest.Device) { d.Route(1, 0) }},
		{"no route at all", func(d *ethernetiptest.Device) { d.Route(); d.Reset() }, driver.ReasonPathRejected,
			func(d *ethernetiptest.Device) { d.Route(1, 0) }},
		{"no Forward Open", func(d *ethernetiptest.Device) { d.RefuseForwardOpen(0x08); d.Reset() }, driver.ReasonPathRejected,
			func(d *ethernetiptest.Device) { d.RefuseForwardOpen(0) }},
		{"missing CPU", func(d *ethernetiptest.Device) { d.RefuseForwardOpen(0x01, 0x0204); d.Reset() }, driver.ReasonUnitNotResponding,
			func(d *ethernetiptest.Device) { d.RefuseForwardOpen(0) }},
		{"wrong command", malform(ethernetiptest.WrongCommand), driver.ReasonProtocolError, healthy},
		{"wrong context and sequence", malform(ethernetiptest.WrongContext), driver.ReasonProtocolError, healthy},
		{"wrong service", malform(ethernetiptest.WrongService), driver.ReasonProtocolError, healthy},
		{"no items", malform(ethernetiptest.NoItems), driver.ReasonProtocolError, healthy},
		{"huge item", malform(ethernetiptest.HugeItem), driver.ReasonProtocolError, healthy},
		{"huge length", malform(ethernetiptest.HugeLength), driver.ReasonTimeout, healthy},
		{"half a frame", malform(ethernetiptest.HalfFrame), driver.ReasonTimeout, healthy},
		{"truncated", malform(ethernetiptest.Truncated), driver.ReasonProtocolError, healthy},
		{"not EtherNet/IP", malform(ethernetiptest.Noise), driver.ReasonProtocolError, healthy},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dev := plc(t)
				d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
				mustCheck(t, d)
				c.fault(dev)
				message := ""
				var slowest time.Duration
				for i := range 3 {
					began := time.Now()
					_, err := check(t, d)
					require.Error(t, err)
					require.Equal(t, c.want, driver.ReasonOf(err))
					slowest = max(slowest, time.Since(began))
					if i > 1 {
						assert.EqualError(t, err, message)
					}
					message = err.Error()
				}
				assert.LessOrEqual(t, slowest, timeout*3/2, "want at most one timeout")
				c.mend(dev)
				mustCheck(t, d)
				v, err := drivertest.ReadOne(t.Context(), d, driver.Channel{Address: "Counts[3]"})
				require.NoError(t, err)
				assert.Equal(t, int32(-7), v)
			})
		})
	}
}

// hog uses the device's only TCP connection until the test ends.
func hog(d *ethernetiptest.Device) {
	for {
		if conn, err := network.Dial(context.Background(), "tcp", d.Addr()); err == nil {
			_ = conn.SetReadDeadline(time.Now().Add(20 * time.Millisecond))
			if _, err := conn.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
				return
			}
			_ = conn.Close()
		}
	}
}

// session registers a session and keeps it open until the device stops.
func session(d *ethernetiptest.Device) {
	synctest.Wait()
	if conn, err := network.Dial(context.Background(), "tcp", d.Addr()); err == nil {
		_, _ = conn.Write(frame{command: commandRegisterSession, data: []byte{1, 0, 0, 0}}.encode())
	}
	synctest.Wait()
}

// Req: P-13
func TestSmallForwardOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		dev.RefuseLarge(true)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
		mustCheck(t, d)
		dev.RefuseLarge(false).Reset()
		mustCheck(t, d)
		dev.Services()
		mustCount(t, mustRead(t, d, counters(dev, 100)))
		assert.Equal(t, []byte{multiple}, dev.Services(), "want a large connection after the device has changed")
	})
}

// Req: P-13 (one delay of 1.5 × timeout: the next poll succeeds, on the same connection)
func TestLateReplyIsDiscarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
		mustCheck(t, d)
		dev.DelayNext(timeout * 3 / 2)
		_, err := drivertest.ReadOne(t.Context(), d, driver.Channel{Address: "Level"})
		require.Equal(t, driver.ReasonTimeout, driver.ReasonOf(err), "read")
		for range 3 {
			v, err := drivertest.ReadOne(t.Context(), d, driver.Channel{Address: "Counts[3]"})
			require.NoError(t, err)
			require.Equal(t, int32(-7), v)
		}
		assert.Equal(t, 1, dev.Accepted())
	})
}

// Req: P-13
func TestClosedConnectionIsRetried(t *testing.T) {
	for _, c := range []struct {
		name  string
		fault func(*ethernetiptest.Device)
	}{
		{"closed", (*ethernetiptest.Device).Disconnect},
		{"session forgotten", (*ethernetiptest.Device).ForgetSessions},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dev := plc(t)
				d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
				for range 3 {
					mustCheck(t, d)
					c.fault(dev)
				}
				mustCheck(t, d)
				assert.Equal(t, 4, dev.Accepted())
			})
		})
	}
}

// Req: P-16 (a connection that only the device closed costs less than a fault)
func TestForgottenConnectionIsReopened(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
		mustCheck(t, d)
		dev.Forget()
		failures := 0
		for ; failures < 3; failures++ {
			if _, err := check(t, d); err == nil {
				break
			}
		}
		assert.LessOrEqual(t, failures, 2, "want at most 2")
	})
}

// Req: P-13
func TestIdleConnectionIsReopened(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
		mustCheck(t, d)
		d.endpoint.cip.lastUsed = time.Now().Add(-maxIdle)
		mustCheck(t, d)
		a := dev.Accepted()
		o := dev.Opened()
		c := dev.Connections()
		assert.Equal(t, 1, a)
		assert.Equal(t, 2, o)
		assert.Equal(t, 1, c)
	})
}

// Req: P-13 (plc4x#1589: sessions that were never closed; recovers when the device drops them)
func TestWaitForLingeringConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		dev.MaxConnections(1).Linger(3 * timeout)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
		mustCheck(t, d)
		dev.Reset()
		mustFail(t, d, driver.ReasonTooManySessions)
		testkit.Eventually(t, "check succeeds after the device drops the old connection", func() bool {
			_, err := check(t, d)
			return err == nil
		})
	})
}

// Req: P-13 (device-modbus-go#356 and similar: one connection for all IOModules on a device)
func TestModulesShareConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		dev.MaxClients(1).MaxConnections(1)
		drv := newDriver()
		var devices []*device
		for range 3 {
			devices = append(devices, open(t, drv, Config{Endpoint: dev.Endpoint(), Channels: []driver.Channel{{Address: "Level"}}}))
		}
		var all sync.WaitGroup
		for _, d := range devices {
			all.Go(func() {
				for range 20 {
					_, err := check(t, d)
					assert.NoError(t, err)
				}
			})
		}
		all.Wait()
		a := dev.Accepted()
		o := dev.Opened()
		assert.Equal(t, 1, a, "want one of each")
		assert.Equal(t, 1, o)
		for i, d := range devices {
			assert.Equal(t, 1, drv.Endpoints(), 3-i)
			assert.NoError(t, errors.Join(d.Close(), d.Close()))
		}
		assert.Zero(t, drv.Endpoints())
		testkit.Eventually(t, "the connection is closed", func() bool { return dev.Open() == 0 })
	})
}

// Req: P-13 (two CPUs in one chassis)
func TestRoutesHaveSeparateConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		drv := newDriver()
		right := open(t, drv, Config{Endpoint: dev.Endpoint(), Path: "1,0"})
		wrong := open(t, drv, Config{Endpoint: dev.Endpoint(), Path: "1,7"})
		for range 2 {
			mustCheck(t, right)
			mustFail(t, wrong, driver.ReasonPathRejected)
		}
		assert.Equal(t, 2, dev.Accepted(), "want one for each of 2 routes")
	})
}

// Req: P-16 (device unresponsive → Fault ≤ 5 s: three failures of one timeout each, for every IOModule on it)
func TestUnresponsiveDeviceIsDetected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		drv := newDriver()
		var devices []*device
		for range 8 {
			d := open(t, drv, Config{Endpoint: dev.Endpoint()})
			mustCheck(t, d)
			devices = append(devices, d)
		}
		dev.Blackhole(true)
		began := time.Now()
		var all sync.WaitGroup
		for _, d := range devices {
			all.Go(func() {
				for failures := 0; failures < 3; {
					_, err := check(t, d)
					switch driver.ReasonOf(err) {
					case driver.ReasonTimeout:
						failures++
					case driver.ReasonNotMeasured:
					default:
						t.Errorf("check: have %v, want a timeout", err)
						return
					}
				}
			})
		}
		all.Wait()
		// Checking the IOModules one after the other would take 24 timeouts.
		assert.LessOrEqual(t, time.Since(began), 12*timeout, "want at most 12 timeouts")
		dev.Blackhole(false)
		for _, d := range devices {
			testkit.Eventually(t, "check succeeds", func() bool { _, err := check(t, d); return err == nil })
		}
	})
}

// Req: P-13 (identity-only devices that refuse every Forward Open)
func TestIdentityOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		dev.RefuseForwardOpen(0x08).MaxSessions(1)
		drv := newDriver()
		d := open(t, drv, Config{Endpoint: dev.Endpoint(), IdentityOnly: true, Channels: []driver.Channel{{Name: "c", Address: "Level"}}})
		mustCheck(t, d)
		id, err := d.Identify(t.Context())
		want := driver.Identity{Vendor: "Rockwell Automation/Allen-Bradley", Product: "1756-L83E/B", Serial: "00C0FFEE", Revision: "33.011"}
		require.NoError(t, err)
		assert.Equal(t, want, id)
		_, err = drivertest.ReadOne(t.Context(), d, driver.Channel{Address: "Level"})
		assert.Equal(t, driver.ReasonNotSupported, driver.ReasonOf(err), "read")
		list, err := d.Channels(t.Context(), 10)
		require.NoError(t, err)
		require.Len(t, list.Items, 1)
		assert.Equal(t, driver.ReasonNotSupported, list.Items[0].Problem)
		assert.Zero(t, dev.Sessions())
		for name, m := range map[string]ethernetiptest.Malformation{
			"noise": ethernetiptest.Noise, "wrong context": ethernetiptest.WrongContext, "no items": ethernetiptest.NoItems,
		} {
			dev.Malform(m)
			_, err := check(t, d)
			assert.Equal(t, driver.ReasonProtocolError, driver.ReasonOf(err), name)
		}
		dev.Malform(ethernetiptest.WellFormed)
		dev.SetIdentity(ethernetiptest.Identity{Vendor: 65000, Status: 0x0800})
		result, err := check(t, d)
		require.NoError(t, err, "want a device in failure")
		assert.Equal(t, driver.HealthFailure, result.Health)
		dev.Blackhole(true)
		mustFail(t, d, driver.ReasonTimeout)
		dev.Blackhole(false)
		mustCheck(t, d)
		id, err = d.Identify(t.Context())
		require.NoError(t, err)
		assert.Equal(t, "vendor 65000", id.Vendor)
	})
}

// Req: P-13
func TestIdentifyUsesRoute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		drv := newDriver()
		want := driver.Identity{Vendor: "Rockwell Automation/Allen-Bradley", Product: "1756-L83E/B", Serial: "00C0FFEE", Revision: "33.011"}
		cpu := open(t, drv, Config{Endpoint: dev.Endpoint()})
		id, err := cpu.Identify(t.Context())
		require.NoError(t, err)
		assert.Equal(t, want, id)
		dev.FailService(0x01, 0x08)
		_, err = cpu.Identify(t.Context())
		assert.Equal(t, driver.ReasonNotSupported, driver.ReasonOf(err),
			"identify: want NotSupported and not the identity of the module before the CPU")
		dev.Route()
		id, err = open(t, drv, Config{Endpoint: dev.Endpoint(), Path: "none"}).Identify(t.Context())
		require.NoError(t, err)
		assert.Equal(t, want, id)
	})
}

// Req: P-13 (a killed probe leaves its connection open, and the next probe uses the same numbers)
func TestConnectionOfPreviousRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		dev.Linger(time.Minute)
		mustCheck(t, open(t, newDriver(), Config{Endpoint: dev.Endpoint()}))
		dev.Reset()
		mustCheck(t, open(t, newDriver(), Config{Endpoint: dev.Endpoint()}))
	})
}

// Req: P-13
func TestModuleOnBusyLineIsNotMeasured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		drv := newDriver()
		a := open(t, drv, Config{Endpoint: dev.Endpoint()})
		b := open(t, drv, Config{Endpoint: dev.Endpoint()})
		mustCheck(t, a)
		_ = a.endpoint.Line.Acquire(t.Context(), line.Request{Class: line.Healthy})
		mustFail(t, b, driver.ReasonNotMeasured)
		a.endpoint.Line.Release()
		mustCheck(t, b)
	})
}

// Req: P-13 (no leaked socket or goroutine after 500 failures)
func TestFailuresDoNotLeak(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		drv := newDriver()
		const short = 5 * time.Millisecond
		d := open(t, drv, Config{Endpoint: dev.Endpoint(), Timeout: time.Second})
		mustCheck(t, d)
		goroutines := runtime.NumGoroutine()
		files := network.Open()
		d.Timeout = short
		faults := []func(){
			func() { dev.Reset() },
			func() { dev.Blackhole(true) },
			func() { dev.RefuseForwardOpen(0x01, 0x0113); dev.Reset() },
			func() { dev.Malform(ethernetiptest.Noise) },
			func() { dev.Malform(ethernetiptest.HalfFrame) },
			func() { dev.Malform(ethernetiptest.HugeItem) },
			func() { dev.Deaf(true) },
			func() { dev.Disconnect(); dev.MaxSessions(1); dev.ForgetSessions() },
			func() { dev.Stop() },
			func() { dev.Delay(2 * short) },
		}
		failed := 0
		for i := 0; failed < 500; i++ {
			faults[i%len(faults)]()
			for range 5 {
				if _, err := d.Check(t.Context()); err != nil {
					failed++
				}
			}
			dev.Blackhole(false).RefuseForwardOpen(0).Malform(ethernetiptest.WellFormed).Deaf(false).MaxSessions(0).Delay(0)
			require.NoError(t, dev.Start())
		}
		d.Timeout = time.Second
		testkit.Eventually(t, "check succeeds", func() bool { _, err := d.Check(t.Context()); return err == nil })
		testkit.Eventually(t, "one open TCP connection, session and CIP connection", func() bool {
			return dev.Open() == 1 && dev.Sessions() == 1 && dev.Connections() == 1
		})
		testkit.Eventually(t, "no leaked goroutine", func() bool { return runtime.NumGoroutine() <= goroutines })
		testkit.Eventually(t, "no leaked descriptor", func() bool { return network.Open() <= files })
	})
}

// Req: P-13 (the probe survives malformed replies from a hostile device)
func TestMutatedRepliesDoNotPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		random := rand.New(rand.NewPCG(1, 2))
		dev.Mutate(func(frame []byte) []byte {
			// Some rounds start with unchanged frames, so that the changes reach every layer.
			if random.IntN(3) > 0 {
				return frame
			}
			frame = bytes.Clone(frame)
			switch random.IntN(5) {
			case 0:
				return frame[:random.IntN(len(frame)+1)]
			case 1:
				return append(frame, byte(random.Uint32()), byte(random.Uint32()))
			case 2:
				at := random.IntN(len(frame))
				frame[at] = 0xFF
			default:
				for range 1 + random.IntN(4) {
					frame[random.IntN(len(frame))] = byte(random.Uint32())
				}
			}
			return frame
		})
		for i := range 1000 {
			d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), Timeout: 10 * time.Millisecond, IdentityOnly: i%8 == 7})
			began := time.Now()
			_, _ = d.Check(t.Context())
			_, _ = d.Identify(t.Context())
			_, _ = drivertest.ReadOne(t.Context(), d, driver.Channel{Address: "Label"})
			_ = d.Write(t.Context(), driver.Channel{Address: "Counts[1]"}, int32(1))
			assert.LessOrEqual(t, time.Since(began), 15*time.Second, "round %d: want at most 15 s", i)
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			if list, err := d.Channels(ctx, 1000); err == nil {
				assert.LessOrEqual(t, len(list.Items), 1000)
			}
			cancel()
			_ = d.Close()
			// The device must see the end of this connection, because the next driver uses the same numbers.
			synctest.Wait()
		}
		dev.Mutate(nil)
		mustCheck(t, open(t, newDriver(), Config{Endpoint: dev.Endpoint()}))
	})
}

// Req: S-05
func TestHoldReadsOnlyAfterRefusal(t *testing.T) {
	for value, want := range map[any]int{int16(7): 1, int32(7): 3} {
		synctest.Test(t, func(t *testing.T) {
			dev := plc(t)
			d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
			mustCheck(t, d)
			before := dev.Requests()
			channel := driver.Channel{Address: "Program:Main.Step", DataType: driver.TypeOf(value)}
			err := d.Write(driver.With(t.Context(), driver.Options{Hold: true}), channel, value)
			requests := dev.Requests() - before
			data := dev.Bytes(channel.Address)
			require.NoError(t, err, "%T", value)
			assert.Equal(t, want, requests, "%T", value)
			assert.Equal(t, []byte{7, 0}, data, "%T", value)
		})
	}
}
