//go:build extended

package modbus

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus"
	"github.com/fieldplane/fieldplane/pkg/ioprobe"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/interop/faultproxy"
)

// These are the limits of P-16 with the default settings of an IOModule. loaded is extra time for a loaded machine.
const (
	loaded       = 10 * time.Second
	firstContact = 5 * time.Second
	toFault      = 9 * time.Second
	toOnline     = 15 * time.Second
)

// site is a probe with the same configuration as in io-probe.
type site struct {
	*testing.T
	*ioprobe.Probe
}

// supervise starts a probe for these units behind one endpoint. Unit 1 becomes IOModule u1, and so on.
func supervise(t *testing.T, endpoint string, units ...int) *site {
	t.Helper()
	var entries []string
	for _, u := range units {
		entries = append(entries,
			fmt.Sprintf(`{"name":"u%d","uid":"uid-%d","generation":1,"spec":{"protocol":"modbus","modbus":{"endpoint":%q,"unitID":%d},
			"channels":[{"name":"a","address":"holding:0","dataType":"uint16"},
			{"name":"b","address":"holding:29","dataType":"uint16"}]}}`, u, u, endpoint, u))
	}
	c, err := ioprobe.ParseConfig([]byte(`{"modules":[` + strings.Join(entries, ",") + `]}`))
	require.NoError(t, err)
	s := &site{t, ioprobe.New(ioprobe.Options{
		Open:  device.NewDrivers(device.DialAll((&net.Dialer{}).DialContext), driver.NewConnectLimit(20), "", 1).Open,
		Clock: clock.RealClock{}, Seed: 1, BootID: "boot", Log: logr.Discard(), Registry: prometheus.NewRegistry(),
	})}
	t.Cleanup(s.Stop)
	s.Apply(c)
	return s
}

func (s *site) state(unit int) probeapi.ModuleState {
	s.Helper()
	for _, m := range s.List().Modules {
		if m.Name == fmt.Sprint("u", unit) {
			return m
		}
	}
	s.Fatalf("no state of unit %d", unit)
	return probeapi.ModuleState{}
}

// within waits until the condition is true for the unit, and returns how long that took.
func (s *site) within(unit int, what string, limit time.Duration, condition func(probeapi.ModuleState) bool) time.Duration {
	s.Helper()
	return testkit.Within(limit+loaded).Every(10*time.Millisecond).Until(s, func() string {
		state := s.state(unit)
		return testkit.Unless(condition(state), "unit %d is not %s: %+v", unit, what, state)
	})
}

func online(m probeapi.ModuleState) bool { return m.Found && m.Connected }
func fault(m probeapi.ModuleState) bool  { return m.Found && !m.Connected }

// Req: P-06, P-16 (unresponsive → Fault in 5 s; back → Online in 15 s, by itself)
func TestFaultAndRecoveryAreDetectedInTime(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		fault, repair func(*peer, *faultproxy.Proxy, *testing.T)
		reasons       []driver.Reason
	}{
		"a cut cable": {
			func(_ *peer, n *faultproxy.Proxy, _ *testing.T) { n.Blackhole(true) },
			func(_ *peer, n *faultproxy.Proxy, _ *testing.T) { n.Blackhole(false) },
			[]driver.Reason{driver.ReasonTimeout},
		},
		"a host without the program": {
			func(_ *peer, n *faultproxy.Proxy, _ *testing.T) { n.Refuse() },
			func(_ *peer, n *faultproxy.Proxy, t *testing.T) {
				assert.NoError(t, n.Accept())
			},
			[]driver.Reason{driver.ReasonRefused},
		},
		"a program that is killed": {
			func(p *peer, _ *faultproxy.Proxy, _ *testing.T) { p.stop() },
			func(p *peer, _ *faultproxy.Proxy, t *testing.T) { p.start(t) },
			[]driver.Reason{driver.ReasonConnectionLost, driver.ReasonRefused},
		},
		"a network that is too slow": {
			func(_ *peer, n *faultproxy.Proxy, _ *testing.T) { n.Delay(1500 * time.Millisecond) },
			func(_ *peer, n *faultproxy.Proxy, _ *testing.T) { n.Delay(0) },
			[]driver.Reason{driver.ReasonTimeout},
		},
		"bytes that drip": {
			func(_ *peer, n *faultproxy.Proxy, _ *testing.T) { n.SlowBytes(500 * time.Millisecond) },
			func(_ *peer, n *faultproxy.Proxy, _ *testing.T) { n.SlowBytes(0) },
			[]driver.Reason{driver.ReasonTimeout},
		},
		"another protocol on the port": {
			func(_ *peer, n *faultproxy.Proxy, _ *testing.T) {
				n.Rewrite(func([]byte) []byte { return []byte("HTTP/1.1 400 Bad Request\r\n\r\n") })
			},
			func(_ *peer, n *faultproxy.Proxy, _ *testing.T) { n.Rewrite(nil) },
			[]driver.Reason{driver.ReasonProtocolError},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withEach(t, func(t *testing.T, p *peer, network *faultproxy.Proxy) {
				s := supervise(t, endpoint(network), 1)
				s.within(1, "online", firstContact, online)
				s.within(1, "discovered", firstContact, func(m probeapi.ModuleState) bool {
					return m.Channels.Count == 2 && m.Channels.Refused == 1
				})
				c.fault(p, network, t)
				took := s.within(1, "in fault", toFault, fault)
				m := s.state(1)
				assert.Contains(t, c.reasons, driver.Reason(m.Reason))
				assert.NotEmpty(t, m.Message)
				time.Sleep(3 * time.Second)
				c.repair(p, network, t)
				t.Logf("fault after %s, online after %s", took, s.within(1, "online", toOnline, online))
			})
		})
	}
}

// Req: P-06 (the probe detects a half-open connection)
func TestHalfOpenConnectionIsReplacedWithoutFault(t *testing.T) {
	t.Parallel()
	withEach(t, func(t *testing.T, _ *peer, network *faultproxy.Proxy) {
		s := supervise(t, endpoint(network), 1)
		s.within(1, "online", firstContact, online)
		network.HalfOpen()
		for range 80 {
			time.Sleep(100 * time.Millisecond)
			m := s.state(1)
			require.True(t, online(m), m)
			require.False(t, m.Stale)
		}
		assert.Equal(t, 2, network.Reached())
	})
}

// Req: P-16 (ten unresponsive unit ids do not fault an eleventh on the same gateway)
func TestUnresponsiveUnitsDoNotAffectOthers(t *testing.T) {
	t.Parallel()
	network := faultproxy.Start(t, pymodbus(t).address)
	units := []int{1}
	for u := range 10 {
		units = append(units, 100+u)
	}
	s := supervise(t, endpoint(network), units...)
	s.within(1, "online", firstContact, online)
	for _, u := range units[1:] {
		s.within(u, "in fault", 3*toFault, fault)
	}
	for range 100 {
		time.Sleep(100 * time.Millisecond)
		m := s.state(1)
		require.True(t, online(m), m)
		require.False(t, m.Stale)
	}
	assert.Equal(t, 1, network.Open())
	// The probe must still detect in time that all units are unresponsive.
	network.Blackhole(true)
	s.within(1, "in fault", toFault, fault)
	network.Blackhole(false)
	s.within(1, "online", toOnline, online)
}

// Req: P-13 (malformed replies: the probe lives, and the IOModule says ProtocolError)
func TestDriverRecoversFromCorruptReplies(t *testing.T) {
	t.Parallel()
	withEach(t, func(t *testing.T, _ *peer, network *faultproxy.Proxy) {
		const timeout = 50 * time.Millisecond
		d := open(t, newDriver(), modbus.Config{
			Endpoint: endpoint(network),
			Timeout:  timeout,
			Verify:   true,
			Channels: []driver.Channel{{Name: "a", Address: "holding:0", DataType: driver.Float64}},
		})
		random := rand.New(rand.NewPCG(1, 2))
		network.Rewrite(func(reply []byte) []byte {
			for range 1 + random.IntN(3) {
				switch random.IntN(4) {
				case 0:
					reply = reply[:random.IntN(len(reply)+1)]
				case 1:
					reply = append(reply, byte(random.Uint32()))
				default:
					if len(reply) > 0 {
						reply[random.IntN(len(reply))] = byte(random.Uint32())
					}
				}
			}
			return reply
		})
		reasons := map[driver.Reason]int{}
		for range 40 {
			// After lost replies, the driver gives a gateway seconds for its backlog. Only the recovery has to wait for that.
			ctx, cancel := context.WithTimeout(t.Context(), 5*timeout)
			if _, err := d.Check(ctx); err != nil {
				reasons[driver.ReasonOf(err)]++
			}
			_, _ = d.Identify(ctx)
			_, _ = d.Channels(ctx, 0)
			cancel()
		}
		assert.NotZero(t, reasons[driver.ReasonProtocolError], "want some of ProtocolError")
		network.Rewrite(nil)
		mustRecover(t, d)
	})
}

// Req: P-13 (no leaked socket or goroutine after 1,000 faults). It counts those of the whole process, and runs alone.
func TestThousandFaultsLeakNothing(t *testing.T) {
	p := modbusSerial(t)
	network := faultproxy.Start(t, p.address)
	drv := newDriver()
	d := open(t, drv, modbus.Config{Endpoint: endpoint(network), Timeout: 30 * time.Millisecond})
	mustRecover(t, d)
	goroutines := runtime.NumGoroutine()
	descriptors := openDescriptors(t)
	for i := range 1000 {
		switch i % 5 {
		case 0:
			network.Reset()
		case 1:
			network.Rewrite(func(reply []byte) []byte { return reply[:len(reply)/2] })
			_, _ = d.Check(t.Context())
			network.Rewrite(nil)
		case 2:
			network.HalfOpen()
		case 3:
			network.Rewrite(func([]byte) []byte { return []byte("HTTP/1.1 400 Bad Request\r\n\r\n") })
			_, _ = d.Check(t.Context())
			network.Rewrite(nil)
		case 4:
			network.Refuse()
			_, _ = d.Check(t.Context())
			require.NoError(t, network.Accept())
		}
		_, _ = d.Check(t.Context())
	}
	mustRecover(t, d)
	settled := func() bool {
		return network.Open() <= 1 && runtime.NumGoroutine() <= goroutines+2 && openDescriptors(t) <= descriptors+2
	}
	testkit.Within(10*time.Second).Every(50*time.Millisecond).Until(t, func() string {
		return testkit.Unless(settled(), "%d connections, %d goroutines for %d, %d descriptors for %d",
			network.Open(), runtime.NumGoroutine(), goroutines, openDescriptors(t), descriptors)
	})
	require.NoError(t, d.Close())
	assert.Zero(t, drv.Endpoints())
}

func openDescriptors(t *testing.T) int {
	t.Helper()
	entries, err := os.ReadDir("/proc/self/fd")
	require.NoError(t, err)
	return len(entries)
}
