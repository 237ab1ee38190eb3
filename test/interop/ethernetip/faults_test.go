//go:build extended

package ethernetip

import (
	"context"
	"net"
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/interop/faultproxy"
)

// timeout and period are half of the defaults. The limits are those of P-16, which leaves extra time for a loaded
// machine.
const (
	timeout     = 500 * time.Millisecond
	period      = 500 * time.Millisecond
	faultWithin = 5 * time.Second
	backWithin  = 15 * time.Second
	threshold   = 3
)

// openBehindProxy starts a controller and a proxy, and opens the controller through the proxy.
func openBehindProxy(t *testing.T) (*ethernetiptest.Device, *faultproxy.Proxy, driver.Device) {
	t.Helper()
	d := ethernetiptest.New("127.0.0.1:0").Route(1, 2).Add("Level", ethernetiptest.REAL)
	require.NoError(t, d.Start())
	t.Cleanup(func() { _ = d.Close() })
	p := faultproxy.Start(t, d.Addr())
	drv := ethernetip.New((&net.Dialer{}).DialContext, driver.NewConnectLimit(20), 7)
	device, err := drv.Open(ethernetip.Config{
		Endpoint: "tcp://" + p.Addr(), Path: "1,2", Timeout: timeout, Channels: []driver.Channel{{Name: "level", Address: "Level"}},
	})
	require.NoError(t, err)
	t.Cleanup(func() { _ = device.Close() })
	return d, p, device
}

// checkAt checks once per period until the condition is true, and returns how long that took.
func checkAt(t *testing.T, device driver.Device, bound time.Duration, what string, condition func(error) bool) time.Duration {
	t.Helper()
	began := time.Now()
	for time.Since(began) < 2*bound {
		next := time.Now().Add(period)
		ctx, cancel := context.WithTimeout(t.Context(), 4*timeout)
		_, err := device.Check(ctx)
		cancel()
		if condition(err) {
			return time.Since(began)
		}
		time.Sleep(time.Until(next))
	}
	t.Fatalf("after %s still not: %s", 2*bound, what)
	return 0
}

// Req: P-13, P-16 (each failure class: Fault in time and for its own reason, back in time by itself)
func TestNetworkFaultsAreReportedAndRecovered(t *testing.T) {
	for _, c := range []struct {
		name  string
		fault func(*faultproxy.Proxy)
		// want is the reason of the fault, or empty if the driver must recover without a fault.
		want driver.Reason
		mend func(*faultproxy.Proxy) error
	}{
		{"a cut cable", func(p *faultproxy.Proxy) { p.Blackhole(true) }, driver.ReasonTimeout,
			func(p *faultproxy.Proxy) error { p.Blackhole(false); return nil }},
		{"nothing listens", (*faultproxy.Proxy).Refuse, driver.ReasonRefused, (*faultproxy.Proxy).Accept},
		{"replies that come too late", func(p *faultproxy.Proxy) { p.Delay(2 * timeout) }, driver.ReasonTimeout,
			func(p *faultproxy.Proxy) error { p.Delay(0); return nil }},
		{"bytes that trickle", func(p *faultproxy.Proxy) { p.SlowBytes(timeout / 10) }, driver.ReasonTimeout,
			func(p *faultproxy.Proxy) error { p.SlowBytes(0); return nil }},
		{"another protocol", func(p *faultproxy.Proxy) {
			p.Rewrite(func([]byte) []byte { return []byte("SSH-2.0-OpenSSH_9.2p1 Debian-2\r\n") })
		}, driver.ReasonProtocolError,
			func(p *faultproxy.Proxy) error { p.Rewrite(nil); return nil }},
		{"a reset", (*faultproxy.Proxy).Reset, "", nil},
		{"a half-open connection", (*faultproxy.Proxy).HalfOpen, "", nil},
		{"one late reply", func(p *faultproxy.Proxy) { p.DelayNext(timeout * 3 / 2) }, "", nil},
		{"slow bytes that are in time", func(p *faultproxy.Proxy) { p.SlowBytes(time.Millisecond) }, "", nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			d, p, device := openBehindProxy(t)
			good := func(err error) bool { return err == nil }
			checkAt(t, device, backWithin, "it answers", good)

			c.fault(p)
			failures := 0
			if c.want == "" {
				for range 6 {
					ctx, cancel := context.WithTimeout(t.Context(), 4*timeout)
					if _, err := device.Check(ctx); err == nil {
						failures = 0
					} else if failures++; failures == threshold {
						t.Errorf("it is a fault: %v", err)
					}
					cancel()
				}
				assert.LessOrEqual(t, failures, 0, "it did not pass")
				return
			}
			var last error
			took := checkAt(t, device, faultWithin, "it is a fault", func(err error) bool {
				if last = err; err == nil {
					failures = 0
				} else {
					failures++
				}
				return failures == threshold
			})
			assert.Equal(t, c.want, driver.ReasonOf(last), "a fault after %s", took)
			assert.LessOrEqual(t, took, faultWithin)
			require.NoError(t, c.mend(p))
			assert.LessOrEqual(t, checkAt(t, device, backWithin, "it is back", good), backWithin)
			testkit.Eventually(t, "the device has only the new connection", func() bool { return d.Connections() == 1 })
		})
	}
}

// Req: P-13 (no leaked socket, goroutine or session after 1,000 faults, counted)
func TestFaultsDoNotLeakResources(t *testing.T) {
	d, p, device := openBehindProxy(t)
	_, err := device.Check(t.Context())
	require.NoError(t, err)
	descriptors := func() int {
		entries, err := os.ReadDir("/proc/self/fd")
		require.NoError(t, err)
		return len(entries)
	}
	goroutines := runtime.NumGoroutine()
	files := descriptors()
	for i := range 1000 {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		switch i % 5 {
		case 0:
			p.Reset()
		case 1:
			p.HalfOpen()
		case 2:
			p.Refuse()
		case 3:
			p.Blackhole(true)
		case 4:
			p.Rewrite(func(reply []byte) []byte { return reply[:len(reply)/2] })
		}
		_, _ = device.Check(ctx)
		cancel()
		p.Blackhole(false)
		p.Rewrite(nil)
		require.NoError(t, p.Accept())
	}
	good := func(err error) bool { return err == nil }
	checkAt(t, device, backWithin, "it is back", good)
	testkit.Within(30*time.Second).Every(10*time.Millisecond).Until(t, func() string {
		g := runtime.NumGoroutine()
		f := descriptors()
		s := d.Sessions()
		c := d.Connections()
		return testkit.Unless(g <= goroutines && f <= files && s == 1 && c == 1,
			"%d goroutines, %d descriptors, %d sessions, %d CIP connections; before the faults %d and %d, and one of each",
			g, f, s, c, goroutines, files)
	})
}
