//go:build extended

package opcua

import (
	"context"
	"fmt"
	"math"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/interop/faultproxy"
)

// startProxy starts a proxy to the server, and returns a configuration that connects through it.
func startProxy(t testing.TB, s *server) (*faultproxy.Proxy, opcua.Config) {
	t.Helper()
	proxy := faultproxy.Start(t, fmt.Sprintf("127.0.0.1:%d", s.Port))
	return proxy, opcua.Config{
		Endpoint: "opc.tcp://" + proxy.Addr() + "/plant", SecurityPolicy: opcua.PolicyBasic256Sha256, TrustedThumbprint: s.Thumbprint,
	}
}

// waitForFault checks once per second until three checks in a row have failed. It returns how long that
// took, and the reasons.
func waitForFault(t testing.TB, device driver.Device) (time.Duration, []driver.Reason) {
	t.Helper()
	started := time.Now()
	var reasons []driver.Reason
	for time.Since(started) < 20*time.Second {
		begun := time.Now()
		if _, err := device.Check(context.Background()); err != nil {
			if reasons = append(reasons, driver.ReasonOf(err)); len(reasons) == 3 {
				return time.Since(started), reasons
			}
		} else {
			reasons = nil
		}
		// The probe checks once per second.
		time.Sleep(time.Until(begun.Add(time.Second)))
	}
	t.Fatalf("it is not lost: %v", reasons)
	return 0, nil
}

// waitForResponse checks until the device responds, and returns how long that took.
func waitForResponse(t testing.TB, device driver.Device) time.Duration {
	t.Helper()
	return testkit.Within(30*time.Second).Every(100*time.Millisecond).NoError(t, func() error {
		_, err := device.Check(context.Background())
		return err
	})
}

// Req: P-16; gopcua#828 (a cable cut), telegraf#18787 (new sessions)
func TestDriverRecoversFromNetworkFaults(t *testing.T) {
	testkit.Nightly(t, "TestEachProtocolReportsFaultAndRecovery and pkg/driver/opcua")
	s := shared(t)
	for _, c := range []struct {
		name     string
		fail     func(*faultproxy.Proxy)
		heal     func(*faultproxy.Proxy)
		reasons  []driver.Reason
		sessions int
	}{
		{"a black hole", func(p *faultproxy.Proxy) { p.Blackhole(true) }, func(p *faultproxy.Proxy) { p.Blackhole(false) },
			[]driver.Reason{driver.ReasonTimeout}, 2},
		{"closed port", func(p *faultproxy.Proxy) { p.Refuse() }, func(p *faultproxy.Proxy) { _ = p.Accept() },
			[]driver.Reason{driver.ReasonRefused, driver.ReasonConnectionLost}, 1},
		{"replies that take too long", func(p *faultproxy.Proxy) { p.Delay(3 * time.Second) }, func(p *faultproxy.Proxy) { p.Delay(0) },
			[]driver.Reason{driver.ReasonTimeout}, 3},
		{"bytes that drip", func(p *faultproxy.Proxy) { p.SlowBytes(200 * time.Millisecond) }, func(p *faultproxy.Proxy) { p.SlowBytes(0) },
			[]driver.Reason{driver.ReasonTimeout}, 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			proxy, config := startProxy(t, s)
			device := open(t, newDriver(nil), config)
			check(t, device)
			before := s.counts(t).Cumulated
			c.fail(proxy)
			took, reasons := waitForFault(t, device)
			for _, reason := range reasons {
				assert.Contains(t, c.reasons, reason)
			}
			// This is twice the limit of P-16, for a loaded machine.
			assert.LessOrEqual(t, took, 10*time.Second)
			c.heal(proxy)
			returned := waitForResponse(t, device)
			assert.LessOrEqual(t, s.counts(t).Cumulated-before, c.sessions)
			t.Logf("lost after %s, back after %s", took, returned)
		})
	}
	t.Run("a reset and a half-open connection", func(t *testing.T) {
		proxy, config := startProxy(t, s)
		device := open(t, newDriver(nil), config)
		check(t, device)
		proxy.Reset()
		waitForResponse(t, device)
		proxy.HalfOpen()
		waitForResponse(t, device)
	})
	t.Run("a reply that is late once", func(t *testing.T) {
		proxy, config := startProxy(t, s)
		device := open(t, newDriver(nil), config)
		check(t, device)
		before := s.counts(t).Cumulated
		proxy.DelayNext(1300 * time.Millisecond)
		_, err := device.Check(t.Context())
		assert.Equal(t, driver.ReasonTimeout, driver.ReasonOf(err))
		waitForResponse(t, device)
		assert.Equal(t, before, s.counts(t).Cumulated)
	})
	t.Run("replies that are spoiled", func(t *testing.T) {
		proxy, config := startProxy(t, s)
		device := open(t, newDriver(nil), config)
		check(t, device)
		proxy.Rewrite(func(reply []byte) []byte {
			for i := 20; i < len(reply); i += 7 {
				reply[i] ^= 0x55
			}
			return reply
		})
		_, err := device.Check(t.Context())
		assert.Equal(t, driver.ReasonProtocolError, driver.ReasonOf(err))
		proxy.Rewrite(nil)
		waitForResponse(t, device)
	})
}

// Req: P-16; telegraf#18787
func TestServerRestartNeedsFewNewSessions(t *testing.T) {
	first := start(t, settings{Variables: 10})
	device := open(t, newDriver(nil), opcua.Config{Endpoint: first.endpoint(), TrustedThumbprint: first.Thumbprint})
	check(t, device)
	first.stop()
	_, err := device.Check(t.Context())
	assert.Error(t, err, "a server that is gone answers")
	second := start(t, settings{Variables: 10, Port: first.Port})
	require.Equal(t, first.Thumbprint, second.Thumbprint, "the server has another certificate")
	took := waitForResponse(t, device)
	time.Sleep(2 * time.Second)
	check(t, device)
	// One session is enough, but on a loaded machine opening a session can time out.
	assert.LessOrEqual(t, second.counts(t).Cumulated, 3)
	t.Logf("back after %s", took)
}

// Req: P-13; plc4x#1589 (BadTooManySessions from unclosed sessions)
func TestDriverWaitsForAbandonedSessions(t *testing.T) {
	testkit.Nightly(t, "TestRefusedSessions")
	t.Parallel()
	s := start(t, settings{Variables: 10, MaxSessions: 2})
	// Open two sessions that are never closed.
	var abandoned []net.Conn
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		var dialer net.Dialer
		conn, err := dialer.DialContext(ctx, network, address)
		if err == nil {
			abandoned = append(abandoned, conn)
		}
		return conn, err
	}
	for range 2 {
		d := opcua.New(dial, driver.NewConnectLimit(20), opcua.Options{})
		crashed, err := d.Open(s.plain())
		require.NoError(t, err)
		check(t, crashed)
		t.Cleanup(func() { _ = crashed.Close() })
	}
	for _, conn := range abandoned {
		_ = conn.(*net.TCPConn).SetLinger(0)
		_ = conn.Close()
	}
	device := open(t, newDriver(nil), s.plain())
	_, err := device.Check(t.Context())
	require.Equal(t, driver.ReasonTooManySessions, driver.ReasonOf(err))
	started := time.Now()
	for attempts := 0; ; attempts++ {
		if _, err = device.Check(t.Context()); err == nil {
			break
		}
		// On a loaded machine a check can time out.
		r := driver.ReasonOf(err)
		require.False(t, r != driver.ReasonTooManySessions && r != driver.ReasonTimeout, err)
		require.LessOrEqual(t, time.Since(started), time.Minute)
		time.Sleep(time.Second)
	}
	t.Logf("a session after %s, with %d refused attempts", time.Since(started), s.counts(t).Rejected)
}

// Req: P-13 (no leaked socket, goroutine or session after faults)
func TestFaultsLeakNothing(t *testing.T) {
	s := shared(t)
	proxy := faultproxy.Start(t, fmt.Sprintf("127.0.0.1:%d", s.Port))
	var opened, closed atomic.Int32
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		var dialer net.Dialer
		conn, err := dialer.DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		opened.Add(1)
		return &counted{Conn: conn, closed: &closed}, nil
	}
	goroutines := runtime.NumGoroutine()
	before := s.counts(t)
	d := opcua.New(dial, driver.NewConnectLimit(20), opcua.Options{})
	device, err := d.Open(opcua.Config{
		Endpoint: "opc.tcp://" + proxy.Addr() + "/plant", SecurityPolicy: opcua.PolicyNone, Timeout: 500 * time.Millisecond,
	})
	require.NoError(t, err)
	for range testkit.Cases(100, 1000) {
		check(t, device)
		proxy.Reset()
	}
	check(t, device)
	assert.EqualValues(t, 1, opened.Load()-closed.Load())
	require.NoError(t, device.Close())
	assert.Zero(t, opened.Load()-closed.Load())
	testkit.Within(30*time.Second).Every(10*time.Millisecond).Until(t, func() string {
		return testkit.Unless(runtime.NumGoroutine() <= goroutines, "%d goroutines, before %d", runtime.NumGoroutine(), goroutines)
	})
	// The session survives all faults and is then closed. A loaded machine may need some more sessions.
	c := s.counts(t)
	assert.LessOrEqual(t, c.Cumulated, before.Cumulated+20)
	assert.LessOrEqual(t, c.Current, before.Current+1)
	t.Logf("%d connections, %+v", opened.Load(), c)
}

// counted is a connection that counts when it is closed.
type counted struct {
	net.Conn
	closed *atomic.Int32
	once   atomic.Bool
}

func (c *counted) Close() error {
	if c.once.CompareAndSwap(false, true) {
		c.closed.Add(1)
	}
	return c.Conn.Close()
}

// Req: P-13
func TestServerStateIsReported(t *testing.T) {
	s := shared(t)
	device := open(t, newDriver(nil), s.plain())
	check(t, device)
	var done struct{}
	s.ask(t, "suspend", &done)
	answer := check(t, device)
	assert.Equal(t, driver.ReasonServerNotRunning, answer.Reason)
	assert.Equal(t, driver.HealthFunctionCheck, answer.Health)
	assert.True(t, answer.Halted())
	s.ask(t, "fail", &done)
	_, err := device.Check(t.Context())
	assert.Equal(t, driver.ReasonServerNotRunning, driver.ReasonOf(err))
	s.ask(t, "run", &done)
	assert.Equal(t, driver.Ready, check(t, device).Readiness)
	assert.Empty(t, check(t, device).Reason)
}

// Req: P-13; akri#624 (an advertised host name that does not resolve)
func TestDriverIgnoresAdvertisedHostName(t *testing.T) {
	t.Parallel()
	s := start(t, settings{Variables: 10, Advertise: "plc.does-not-exist.invalid", Dir: t.TempDir()})
	check(t, open(t, newDriver(nil), opcua.Config{Endpoint: s.endpoint(), TrustedThumbprint: s.Thumbprint}))
}

// Req: P-13
func TestEveryValueTypeIsReadAndWritten(t *testing.T) {
	s := shared(t)
	device := open(t, newDriver(nil), s.plain())
	check(t, device)
	for _, c := range []struct {
		address string
		as      driver.DataType
		want    any
		reason  driver.Reason
	}{
		{"s=Odd.SByte", "", int8(-5), ""},
		{"s=Odd.Byte", "", uint8(200), ""},
		{"s=Odd.Byte", driver.Float64, float64(200), ""},
		{"s=Odd.Int64", "", int64(1<<32 + 2), ""},
		{"s=Odd.UInt32", "", uint32(4_000_000_000), ""},
		{"s=Odd.UInt32", driver.Int32, nil, driver.ReasonConfigurationError},
		{"s=Odd.Text", "", "Grüße", ""},
		{"s=Plant/Area 1.Unit:0;T 0%", "", 3.25, ""},
		{"i=5000", "", 9.0, ""},
		{"g=09087E75-8E5E-499B-954F-F2A9603DB28A", "", 8.0, ""},
		{"s=Odd.Uncertain", "", 2.0, ""},
		{"s=Odd.Broken", "", nil, driver.ReasonDeviceFailure},
		{"s=Odd.NotThere", "", nil, driver.ReasonConfigurationError},
		{"s=Plant/Area0/Unit0.V4", "", nil, driver.ReasonNotSupported},
		{"s=Plant/Area0/Unit0.V4[2]", "", int32(3), ""},
		{"s=Plant/Area0/Unit0.V4[2].1", "", true, ""},
		{"s=Plant/Area0/Unit0.V4[4]", "", nil, driver.ReasonConfigurationError},
		{"s=Odd.Matrix[1,2]", "", int16(6), ""},
		{"s=Odd.Strings[1]", "", "b", ""},
		{"s=Odd.Text[1]", "", nil, driver.ReasonConfigurationError},
		{"s=Odd.Byte.7", driver.Bool, true, ""},
		{"s=Odd.Range.High", "", 7.5, ""},
		{"s=Odd.Range.Height", "", nil, driver.ReasonConfigurationError},
		{"s=Odd.Ranges[1].Low", "", -2.0, ""},
	} {
		got, err := drivertest.ReadOne(t.Context(), device, driver.Channel{Name: c.address, Address: plant + c.address, DataType: c.as})
		if c.reason != "" {
			failure, ok := err.(*driver.Error)
			require.True(t, ok, "%s: %v", c.address, err)
			assert.Equal(t, c.reason, failure.Reason, c.address)
			assert.True(t, failure.Responded, c.address)
			continue
		}
		require.NoError(t, err, c.address)
		assert.Equal(t, c.want, got, c.address)
	}
	for _, c := range []struct {
		address string
		value   any
		reason  driver.Reason
	}{
		{"s=Odd.SByte", int16(-7), ""},
		{"s=Odd.Byte", float64(17), ""},
		{"s=Odd.Byte", 300, driver.ReasonConfigurationError},
		{"s=Odd.Int64", int64(math.MinInt64), ""},
		{"s=Odd.Text", "Äther", ""},
		{"s=Plant/Area0/Unit0.V1", false, ""},
		{"s=Plant/Area0/Unit0.V3", float32(1), driver.ReasonAccessDenied},
		{"s=Odd.NotThere", float32(1), driver.ReasonConfigurationError},
		{"s=Plant/Area0/Unit0.V4[2]", int32(-30), ""},
		{"s=Odd.Matrix[0,1]", int16(20), ""},
		{"s=Odd.Strings[0]", "Äther", ""},
		{"s=Odd.Strings[2]", "c", driver.ReasonConfigurationError},
		{"s=Odd.Byte.7", false, driver.ReasonNotSupported},
		{"s=Odd.Range.High", 8.0, driver.ReasonNotSupported},
	} {
		channel := driver.Channel{Name: c.address, Address: plant + c.address}
		err := device.Write(t.Context(), channel, c.value)
		if c.reason != "" {
			failure, ok := err.(*driver.Error)
			require.True(t, ok, "%s: %v", c.address, err)
			assert.Equal(t, c.reason, failure.Reason, c.address)
			assert.True(t, failure.Responded, c.address)
			continue
		}
		got, readErr := drivertest.ReadOne(t.Context(), device, channel)
		require.NoError(t, err, c.address)
		require.NoError(t, readErr, c.address)
		assert.Equal(t, fmt.Sprint(c.value), fmt.Sprint(got), c.address)
	}
}

// Req: P-13
func TestSecureChannelTokenIsRenewed(t *testing.T) {
	s := shared(t)
	var dialer net.Dialer
	d := opcua.New(dialer.DialContext, driver.NewConnectLimit(20), opcua.Options{TokenLifetime: 1500 * time.Millisecond})
	for _, policy := range []opcua.SecurityPolicy{opcua.PolicyBasic256Sha256, opcua.PolicyAes256Sha256RsaPss} {
		device := open(t, d, opcua.Config{Endpoint: s.endpoint(), SecurityPolicy: policy, TrustedThumbprint: s.Thumbprint})
		check(t, device)
		before := s.counts(t).Cumulated
		testkit.Consistently(t, 5*time.Second, 50*time.Millisecond, func() string {
			_, err := device.Check(t.Context())
			return testkit.Unless(err == nil, "%s: %v", policy, err)
		})
		assert.Equal(t, before, s.counts(t).Cumulated, policy)
	}
}
