package modbus

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// network connects the clients and servers of these tests in memory, so that synctest controls their timeouts.
var network testnet.Network

// timeout is the request timeout in these tests.
const timeout = 200 * time.Millisecond

// plc starts a device. Each of the units has a holding register 0.
func plc(t *testing.T, units ...byte) *modbustest.Device {
	t.Helper()
	d := modbustest.New("127.0.0.1:0")
	for _, id := range units {
		d.Unit(id).SetHolding(0, 0x41cc, 0x0000, 7, 8)
	}
	require.NoError(t, d.StartIn(&network))
	t.Cleanup(func() { _ = d.Close() })
	return d
}

func newDriver() *Driver {
	return New(network.Dial, driver.NewConnectLimit(20))
}

func open(t *testing.T, d *Driver, c Config) driver.Device {
	t.Helper()
	if c.Timeout == 0 {
		c.Timeout = timeout
	}
	device, err := d.Open(c)
	require.NoError(t, err)
	t.Cleanup(func() { _ = device.Close() })
	return device
}

// check runs one check within the same time limit as a supervisor.
func check(t *testing.T, d driver.Device) (driver.CheckResult, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 4*d.(*device).timeout)
	defer cancel()
	return d.Check(ctx)
}

func mustCheck(t *testing.T, d driver.Device) {
	t.Helper()
	_, err := check(t, d)
	require.NoError(t, err, "check failed")
}

func mustFail(t *testing.T, d driver.Device, want driver.Reason) {
	t.Helper()
	_, err := check(t, d)
	require.Error(t, err)
	require.Equal(t, want, driver.ReasonOf(err))
}

// Req: P-13
func TestCheckReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1})
		for range 3 {
			mustCheck(t, d)
		}
		assert.Equal(t, 1, dev.Accepted())
	})
}

// Req: P-13 (rule 4: an exception is a response)
func TestExceptionsAndConnectivity(t *testing.T) {
	for _, c := range []struct {
		name      string
		exception byte
		fails     driver.Reason
	}{
		{"illegal function", 1, ""},
		{"illegal address", 2, ""},
		{"illegal value", 3, ""},
		{"device failure", 4, ""},
		{"busy", 6, ""},
		{"unknown code", 99, ""},
		{"gateway path unavailable", 0x0A, driver.ReasonUnitNotResponding},
		{"gateway target failed to respond", 0x0B, driver.ReasonUnitNotResponding},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dev := plc(t, 1, 2)
				dev.Unit(1).Fail(c.exception)
				drv := newDriver()
				d := open(t, drv, Config{Endpoint: dev.Endpoint(), UnitID: 1})
				neighbour := open(t, drv, Config{Endpoint: dev.Endpoint(), UnitID: 2})
				for range 3 {
					if c.fails == "" {
						mustCheck(t, d)
					} else {
						mustFail(t, d, c.fails)
					}
					mustCheck(t, neighbour)
				}
				assert.Equal(t, 1, dev.Accepted())
			})
		})
	}
}

// Req: F-12
func TestReplyOfWrongSizeIsRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		dev.Malform(modbustest.ShortCount)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1})
		mustCheck(t, d)
		_, err := drivertest.ReadOne(t.Context(), d, driver.Channel{Address: "holding:0", DataType: driver.Float32})
		assert.EqualError(t, err, "ConfigurationError: the device returns 2 bytes instead of 4")
		assert.Equal(t, 1, dev.Accepted())
	})
}

func TestCheckReportsRefusedChannel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		drv := newDriver()
		declared := open(t, drv, Config{
			Endpoint: dev.Endpoint(), UnitID: 1, Channels: []driver.Channel{{Name: "a", Address: "holding:999"}},
		})
		result, err := check(t, declared)
		require.NoError(t, err, "declared channel")
		assert.Equal(t, driver.ReasonConfigurationError, result.Reason, "declared channel")
		assert.Contains(t, result.Message, "holding:999", "declared channel")
		dev.Unit(1).FailFunction(3, 2)
		result, err = check(t, open(t, drv, Config{Endpoint: dev.Endpoint(), UnitID: 1}))
		require.NoError(t, err, "holding register 0")
		assert.Empty(t, result.Reason, "holding register 0")
	})
}

// Each failure of the link has its reason, and the driver recovers when the failure ends.
//
// Req: P-13 (device-modbus-go#606, goburrow#64 and similar)
func TestFailuresAndRecovery(t *testing.T) {
	for _, c := range []struct {
		name  string
		fault func(*modbustest.Device)
		want  driver.Reason
		mend  func(*modbustest.Device)
	}{
		{"stopped", (*modbustest.Device).Stop, driver.ReasonRefused, func(d *modbustest.Device) { _ = d.Start() }},
		{"black hole", func(d *modbustest.Device) { d.Blackhole(true) }, driver.ReasonTimeout,
			func(d *modbustest.Device) { d.Blackhole(false) }},
		{"full", func(d *modbustest.Device) { d.MaxClients(1); d.Reset(); hog(d) }, driver.ReasonConnectionLost,
			func(d *modbustest.Device) { d.Reset(); d.MaxClients(0) }},
		{"wrong unit", malform(modbustest.WrongUnit), driver.ReasonProtocolError, malform(modbustest.WellFormed)},
		{"wrong protocol", malform(modbustest.WrongProtocol), driver.ReasonProtocolError, malform(modbustest.WellFormed)},
		{"wrong function", malform(modbustest.WrongFunction), driver.ReasonProtocolError, malform(modbustest.WellFormed)},
		{"huge length", malform(modbustest.HugeLength), driver.ReasonProtocolError, malform(modbustest.WellFormed)},
		{"half a frame", malform(modbustest.HalfFrame), driver.ReasonTimeout, malform(modbustest.WellFormed)},
		{"not Modbus", malform(modbustest.Noise), driver.ReasonProtocolError, malform(modbustest.WellFormed)},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dev := plc(t, 1)
				d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1})
				mustCheck(t, d)
				c.fault(dev)
				var slowest time.Duration
				for range 3 {
					began := time.Now()
					mustFail(t, d, c.want)
					slowest = max(slowest, time.Since(began))
				}
				assert.LessOrEqual(t, slowest, 2*timeout, "want at most one timeout")
				c.mend(dev)
				mustCheck(t, d)
			})
		})
	}
}

// The driver's first transaction ID is random, so a malformation must have the same effect with each first byte.
//
// Req: F-09, P-13
func TestMalformedRepliesWithEachTransactionID(t *testing.T) {
	for name, c := range map[string]struct {
		malformation modbustest.Malformation
		// want is the reason of a read, or empty if the read returns its value.
		want driver.Reason
	}{
		"wrong unit":          {modbustest.WrongUnit, driver.ReasonProtocolError},
		"wrong protocol":      {modbustest.WrongProtocol, driver.ReasonProtocolError},
		"wrong function":      {modbustest.WrongFunction, driver.ReasonProtocolError},
		"short count":         {modbustest.ShortCount, driver.ReasonConfigurationError},
		"huge length":         {modbustest.HugeLength, driver.ReasonProtocolError},
		"half a frame":        {modbustest.HalfFrame, driver.ReasonTimeout},
		"noise":               {modbustest.Noise, driver.ReasonProtocolError},
		"padded":              {modbustest.Padded, ""},
		"trailing byte":       {modbustest.TrailingByte, ""},
		"trailing noise":      {modbustest.TrailingNoise, ""},
		"wrong transaction":   {modbustest.WrongTransaction, driver.ReasonTimeout},
		"uncounted exception": {modbustest.UncountedException, driver.ReasonConfigurationError},
		"copied length":       {modbustest.CopiedLength, ""},
		"previous reply":      {modbustest.PreviousReply, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dev := plc(t, 1)
				register := driver.Channel{Address: "holding:0", DataType: driver.Uint16}
				first := register
				if c.malformation == modbustest.UncountedException {
					first.Address = "holding:999"
				}
				for firstByte := range uint16(256) {
					// One of these IDs equals the register, with which the reply ends.
					id := firstByte<<8 | 0xcc
					d, err := newDriver().Open(Config{Endpoint: dev.Endpoint(), UnitID: 1, Timeout: timeout})
					require.NoError(t, err)
					d.(*device).endpoint.framer = &tcpFramer{lastID: id - 1}
					dev.Malform(c.malformation)
					value, err := drivertest.ReadOne(t.Context(), d, first)
					if c.want == "" {
						require.Equal(t, uint16(0x41cc), value, "ID %#04x: %v", id, err)
					} else {
						require.Equal(t, c.want, driver.ReasonOf(err), "ID %#04x: %v", id, err)
					}
					dev.Malform(modbustest.WellFormed)
					value, err = drivertest.ReadOne(t.Context(), d, register)
					require.Equal(t, uint16(0x41cc), value, "after ID %#04x: %v", id, err)
					require.NoError(t, d.Close())
				}
			})
		})
	}
}

func malform(m modbustest.Malformation) func(*modbustest.Device) {
	return func(d *modbustest.Device) { d.Malform(m) }
}

// hog uses the device's only connection until Reset or Stop.
func hog(d *modbustest.Device) {
	for {
		if conn, err := network.Dial(context.Background(), "tcp", d.Addr()); err == nil {
			// The device closes the connection if the previous one still exists.
			_ = conn.SetReadDeadline(time.Now().Add(20 * time.Millisecond))
			if _, err := conn.Read(make([]byte, 1)); err != nil && driver.LinkReason(err) == driver.ReasonTimeout {
				return
			}
			_ = conn.Close()
		}
	}
}

// Req: P-13 (goburrow#64: after one slow reply, every transaction ID was wrong by one)
func TestLateReplyIsDiscarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		dev.Unit(1).SetHolding(1, 11).SetHolding(2, 22)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1})
		mustCheck(t, d)
		dev.DelayNext(timeout * 3 / 2)
		mustFail(t, d, driver.ReasonTimeout)
		for range 3 {
			v, err := drivertest.ReadOne(t.Context(), d, driver.Channel{Address: "holding:2"})
			require.NoError(t, err)
			require.Equal(t, uint16(22), v)
		}
		assert.Equal(t, 1, dev.Accepted())
	})
}

// Req: P-13 (device-modbus-go#356: one connection per host:port)
func TestUnitsShareConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1, 2, 3)
		dev.MaxClients(1)
		drv := newDriver()
		var devices []driver.Device
		for id := range byte(3) {
			devices = append(devices, open(t, drv, Config{Endpoint: dev.Endpoint(), UnitID: id + 1}))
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
		assert.Equal(t, 1, dev.Accepted())
		for i, d := range devices {
			assert.Equal(t, 1, drv.Endpoints(), 3-i)
			assert.NoError(t, d.Close())
		}
		assert.Zero(t, drv.Endpoints())
		testkit.Eventually(t, "the connection is closed", func() bool { return dev.Open() == 0 })
	})
}

// poll checks each device like a supervisor, at the speed of the line. It returns the longest series of failures of each device.
func poll(t *testing.T, devices []driver.Device, period, during time.Duration) []int {
	t.Helper()
	longest := make([]int, len(devices))
	end := time.Now().Add(during)
	var all sync.WaitGroup
	for i, d := range devices {
		all.Go(func() {
			time.Sleep(period * time.Duration(i) / time.Duration(len(devices)))
			run := 0
			for time.Now().Before(end) {
				next := time.Now()
				_, err := check(t, d)
				switch {
				case err == nil:
					run = 0
				case driver.ReasonOf(err) != driver.ReasonNotMeasured:
					run++
				}
				longest[i] = max(longest[i], run)
				next = next.Add(driver.PaceOf(d, period, run >= 3).Period)
				if next.After(end) {
					return
				}
				time.Sleep(time.Until(next))
			}
		})
	}
	all.Wait()
	return longest
}

// Req: P-13, P-16 (ten unresponsive units do not fault an eleventh on the same gateway)
func TestUnresponsiveUnitsDoNotAffectOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []byte{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11}
		dev := plc(t, ids...)
		drv := newDriver()
		var devices []driver.Device
		for _, id := range ids {
			d := open(t, drv, Config{Endpoint: dev.Endpoint(), UnitID: id, Timeout: 500 * time.Millisecond})
			mustCheck(t, d)
			devices = append(devices, d)
		}
		for _, id := range ids[:10] {
			dev.Unit(id).Unresponsive(true)
		}
		longest := poll(t, devices, 500*time.Millisecond, 5*time.Second)
		assert.Less(t, longest[10], 3, "healthy unit: want fewer than 3")
		for i, n := range longest[:10] {
			assert.GreaterOrEqual(t, n, 3, "silent unit %d: want at least 3", i+1)
		}
	})
}

// Req: P-16 (device unresponsive → Fault ≤ 5 s at a period and timeout of 1 s; the test uses half of that)
func TestUnresponsiveGatewayIsDetected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []byte{1, 2, 3, 4, 5, 6, 7, 8}
		dev := plc(t, ids...)
		drv := newDriver()
		var devices []driver.Device
		for _, id := range ids {
			d := open(t, drv, Config{Endpoint: dev.Endpoint(), UnitID: id, Timeout: 500 * time.Millisecond})
			mustCheck(t, d)
			devices = append(devices, d)
		}
		dev.Blackhole(true)
		for i, n := range poll(t, devices, 500*time.Millisecond, 5*time.Second) {
			assert.GreaterOrEqual(t, n, 3, "unit %d failed %d times within 5 s, want 3", i+1, n)
		}
		dev.Blackhole(false)
		for _, d := range devices {
			mustCheck(t, d)
		}
	})
}

// Req: P-16 (as above, for devices that share a unit id)
func TestUnresponsiveUnitIsDetected(t *testing.T) {
	for _, modules := range []int{2, 3, 5} {
		t.Run(fmt.Sprint(modules, " modules"), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				dev := plc(t, 1)
				drv := newDriver()
				var devices []driver.Device
				for range modules {
					d := open(t, drv, Config{Endpoint: dev.Endpoint(), UnitID: 1, Timeout: 500 * time.Millisecond})
					mustCheck(t, d)
					devices = append(devices, d)
				}
				dev.Blackhole(true)
				cut := time.Now()
				var all sync.WaitGroup
				for i, d := range devices {
					all.Go(func() {
						time.Sleep(500 * time.Millisecond * time.Duration(i) / time.Duration(modules))
						for failures := 0; failures < 3; {
							next := time.Now().Add(500 * time.Millisecond)
							if _, err := check(t, d); err != nil && driver.ReasonOf(err) != driver.ReasonNotMeasured {
								failures++
							}
							if failures < 3 {
								time.Sleep(time.Until(next))
							}
						}
						assert.LessOrEqual(t, time.Since(cut), 5*time.Second, "module %d: want at most 5 s", i+1)
					})
				}
				all.Wait()
				dev.Blackhole(false)
				for _, d := range devices {
					mustCheck(t, d)
				}
			})
		})
	}
}

func TestLateReplyRestoresTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1, 2)
		drv := newDriver()
		d := open(t, drv, Config{Endpoint: dev.Endpoint(), UnitID: 1}).(*device)
		neighbour := open(t, drv, Config{Endpoint: dev.Endpoint(), UnitID: 2})
		mustCheck(t, d)
		dev.DelayNext(timeout * 3 / 2)
		mustFail(t, d, driver.ReasonTimeout)
		assert.Equal(t, timeout/2, d.endpoint.slot(t.Context(), d, 0), "after a timeout: want half the timeout for each of two units")
		// The late reply arrives after half of the neighbour's timeout.
		_, _ = check(t, neighbour)
		mustCheck(t, neighbour)
		assert.Equal(t, timeout, d.endpoint.slot(t.Context(), d, 0), "after the late reply: want the whole timeout")
	})
}

// Addresses and word orders select the correct values in all four tables.
//
// Req: P-13 (OpenEMS#86, telegraf#7518)
func TestReadEveryTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		dev.Unit(9).
			SetHolding(0, 0x41cc, 0x0000, 0x0000, 0x41cc).
			SetHolding(100, 1234).
			SetInput(5, 0xff9c).
			SetCoil(3, true).
			SetDiscrete(4, false)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 9, Addressing: Reference})
		for _, c := range []struct {
			channel driver.Channel
			want    any
		}{
			{driver.Channel{Address: "holding:0", DataType: driver.Float32}, float32(25.5)},
			{driver.Channel{Address: "40001", DataType: driver.Float32}, float32(25.5)},
			{driver.Channel{Address: "holding:2", DataType: driver.Float32, WordOrder: "CDAB"}, float32(25.5)},
			{driver.Channel{Address: "40101", DataType: driver.Uint16}, uint16(1234)},
			{driver.Channel{Address: "30006", DataType: driver.Int16}, int16(-100)},
			{driver.Channel{Address: "00004", DataType: driver.Bool}, true},
			{driver.Channel{Address: "discrete:4"}, false},
		} {
			got, err := drivertest.ReadOne(t.Context(), d, c.channel)
			require.NoError(t, err, "read of %+v", c.channel)
			assert.Equal(t, c.want, got, "read of %+v", c.channel)
		}
		_, err := drivertest.ReadOne(t.Context(), d, driver.Channel{Address: "holding:101"})
		e, ok := errors.AsType[*driver.Error](err)
		require.True(t, ok, "read of an absent register: %v", err)
		assert.True(t, e.Responded, "read of an absent register")
		assert.Equal(t, driver.ReasonConfigurationError, e.Reason, "read of an absent register")
	})
}

// Req: P-13 (FC 43/14)
func TestIdentify(t *testing.T) {
	names := map[byte]string{0: "Acme", 1: "IO-8", 2: "1.4", 3: "https://example.com", 4: "Acme Islands", 5: "Island 8"}
	for _, c := range []struct {
		name    string
		prepare func(*modbustest.Unit)
		want    driver.Identity
		reason  driver.Reason
	}{
		{"basic objects only", func(u *modbustest.Unit) { u.SetIdentity(map[byte]string{0: "Acme", 1: "IO-8", 2: "1.4"}) },
			driver.Identity{Vendor: "Acme", Product: "IO-8", Revision: "1.4"}, ""},
		{"regular objects", func(u *modbustest.Unit) { u.SetIdentity(names) },
			driver.Identity{Vendor: "Acme", Product: "Acme Islands", Revision: "1.4"}, ""},
		{"in parts", func(u *modbustest.Unit) { u.SetIdentity(names).IdentityInParts(1, false) },
			driver.Identity{Vendor: "Acme", Product: "Acme Islands", Revision: "1.4"}, ""},
		{"endless parts", func(u *modbustest.Unit) { u.SetIdentity(names).IdentityInParts(0, true) },
			driver.Identity{Vendor: "Acme", Product: "Acme Islands", Revision: "1.4"}, ""},
		{"control characters are left out", func(u *modbustest.Unit) {
			u.SetIdentity(map[byte]string{0: "A\x1b[31mcme\n", 1: strings.Repeat("x", 90)})
		},
			driver.Identity{Vendor: "A[31mcme", Product: strings.Repeat("x", 64)}, ""},
		{"not supported", func(u *modbustest.Unit) {}, driver.Identity{}, driver.ReasonNotSupported},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dev := plc(t, 1)
				c.prepare(dev.Unit(1))
				d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1})
				got, err := d.Identify(t.Context())
				assert.Equal(t, c.want, got)
				assert.Equal(t, c.reason == "", err == nil)
				if err != nil {
					assert.Equal(t, c.reason, driver.ReasonOf(err))
				}
				mustCheck(t, d)
			})
		})
	}
}

func TestCloseAfterPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, CloseAfterPoll: true})
		for range 3 {
			mustCheck(t, d)
			testkit.Eventually(t, "the connection is closed", func() bool { return dev.Open() == 0 })
		}
		assert.Equal(t, 3, dev.Accepted())
	})
}

// Req: P-07 (a cancelled check has no result)
func TestCancelledCheckIsNotMeasured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		dev.Unit(1).Unresponsive(true)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, Timeout: time.Minute}).(*device)
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			for dev.Requests() == 0 {
				time.Sleep(time.Millisecond)
			}
			cancel()
		}()
		_, err := d.Check(ctx)
		assert.Error(t, err, "have a cancelled check without an error, want an error")
		assert.False(t, d.unit.suspect)
		assert.False(t, d.endpoint.liveness.uncertain)
		dev.Unit(1).Unresponsive(false)
		mustCheck(t, d)
	})
}

func TestWaitToConnectIsNotMeasured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		limit := driver.NewConnectLimit(1)
		slot, err := limit.Acquire(t.Context(), "peer", false, &driver.QueuePosition{})
		require.NoError(t, err)
		d := open(t, New(network.Dial, limit), Config{Endpoint: dev.Endpoint(), UnitID: 1})
		mustFail(t, d, driver.ReasonNotMeasured)
		slot.Release()
		mustCheck(t, d)
	})
}

func TestUnknownHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dial := func(context.Context, string, string) (net.Conn, error) {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: &net.DNSError{Err: "no such host", Name: "plc-1", IsNotFound: true}}
		}
		d := open(t, New(dial, driver.NewConnectLimit(1)), Config{Endpoint: "tcp://plc-1"})
		mustFail(t, d, driver.ReasonNameResolutionFailed)
	})
}

// Req: P-13, P-16
func TestUnitsShareFailedConnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dials := make(chan struct{}, 100)
		dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
			dials <- struct{}{}
			<-ctx.Done()
			return nil, ctx.Err()
		}
		drv := New(dial, driver.NewConnectLimit(20))
		var all sync.WaitGroup
		for id := range byte(8) {
			d := open(t, drv, Config{Endpoint: "tcp://plc-1", UnitID: id})
			all.Go(func() {
				_, err := check(t, d)
				if assert.Error(t, err) {
					assert.Equal(t, driver.ReasonTimeout, driver.ReasonOf(err))
				}
			})
		}
		all.Wait()
		assert.Len(t, dials, 1)
	})
}

// Req: P-13 (errors name the field and say what to do)
func TestOpenRejectsInvalidConfig(t *testing.T) {
	for _, c := range []struct {
		name   string
		config Config
		says   string
	}{
		{"endpoint", Config{Endpoint: "plc-1:502"}, "must begin with tcp://"},
		{"word order", Config{Endpoint: "tcp://plc-1", WordOrder: "ACBD"}, "word order"},
		{"addressing", Config{Endpoint: "tcp://plc-1", Addressing: "oneBased"}, "addressing"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := newDriver().Open(c.config)
			require.Error(t, err)
			assert.Equal(t, driver.ReasonConfigurationError, driver.ReasonOf(err))
			assert.ErrorContains(t, err, c.says)
		})
	}
}

// A channel that cannot be read must not cause a fault of its device, because that would hold Units.
//
// Req: F-02
func TestInvalidChannelsAreListed(t *testing.T) {
	for _, c := range []struct {
		channel driver.Channel
		says    string
	}{
		{driver.Channel{Name: "level", Address: "40001"}, `channel "level"`},
		{driver.Channel{Address: "coil:1", DataType: driver.Int16}, "must be bool"},
		{driver.Channel{Address: "holding:1", DataType: "decimal"}, "not supported"},
		{driver.Channel{Address: "holding:1", DataType: driver.String}, "number of registers"},
		{driver.Channel{Address: "holding:65535", DataType: driver.Float32}, "beyond the end"},
		{driver.Channel{Address: "holding:0", WordOrder: "x"}, "word order"},
	} {
		t.Run(c.says, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := open(t, newDriver(), Config{
					Endpoint: plc(t, 1).Endpoint(), UnitID: 1, Verify: true, Channels: []driver.Channel{c.channel},
				})
				mustCheck(t, d)
				list, err := channels(t, d, 0)
				require.NoError(t, err)
				assert.Equal(t, driver.ReasonConfigurationError, list.Items[0].Problem)
				assert.Contains(t, list.Items[0].Message, c.says)
			})
		})
	}
}
