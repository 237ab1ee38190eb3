package ioprobe

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// serialBus is a gateway in fake time. It handles one request at a time for all connections.
type serialBus struct {
	lock chan struct{}

	mu sync.Mutex
	// responseTime is the time for a response. missing is how long the gateway waits for a missing unit. warmUp is how long it ignores
	// requests after a connect.
	responseTime, missing, warmUp time.Duration
	dead                          map[byte]bool
	unresponsive                  bool
	conns                         []net.Conn
}

func newSerialBus(responseTime time.Duration) *serialBus {
	return &serialBus{lock: make(chan struct{}, 1), responseTime: responseTime, dead: map[byte]bool{}}
}

func (b *serialBus) set(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change()
}

func (b *serialBus) reset() {
	b.set(func() {
		for _, conn := range b.conns {
			_ = conn.Close()
		}
		b.conns = nil
	})
}

func (b *serialBus) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	b.set(func() { b.conns = append(b.conns, server) })
	go b.serve(server, time.Now())
	return client, nil
}

func (b *serialBus) serve(conn net.Conn, connected time.Time) {
	defer func() { _ = conn.Close() }()
	// Pipes have no buffer, but a client must not wait until the gateway reads its request.
	requests := make(chan []byte, 1000)
	go func() {
		defer close(requests)
		for {
			request := make([]byte, 12)
			if _, err := io.ReadFull(conn, request[:7]); err != nil {
				return
			}
			if _, err := io.ReadFull(conn, request[7:6+binary.BigEndian.Uint16(request[4:])]); err != nil {
				return
			}
			if time.Since(connected) >= b.warmUp {
				requests <- request
			}
		}
	}()
	for request := range requests {
		b.lock <- struct{}{}
		b.mu.Lock()
		dead := b.dead[request[6]]
		unresponsive := b.unresponsive
		takes := b.responseTime
		if dead {
			takes = b.missing
		}
		b.mu.Unlock()
		time.Sleep(takes)
		<-b.lock
		reply := append([]byte{}, request[:8]...)
		switch {
		case unresponsive:
			continue
		case dead:
			reply[7] |= 0x80
			reply = append(reply, 0x0B)
		case request[7] == 3:
			reply = append(reply, 2, 0, 1)
		default:
			reply[7] |= 0x80
			reply = append(reply, 1)
		}
		binary.BigEndian.PutUint16(reply[4:], uint16(len(reply)-6))
		if _, err := conn.Write(reply); err != nil {
			return
		}
	}
}

// probeOf returns a probe for unit-1 to unit-N on the bus. settings are added to spec, connection to spec.modbus.
func (b *serialBus) probeOf(t *testing.T, units int, connection, settings string) *Probe {
	t.Helper()
	drivers := device.NewDrivers(device.DialAll(b.dial), driver.NewConnectLimit(20), "", 1)
	p := New(Options{Open: drivers.Open, Clock: clock.RealClock{}, BootID: "boot", Log: logr.Discard(), Registry: prometheus.NewRegistry()})
	var entries []string
	for unit := range units {
		entries = append(entries, fmt.Sprintf(`{"name":"unit-%[1]d","uid":"uid-%[1]d","spec":{"protocol":"modbus",`+
			`"modbus":{"endpoint":"tcp://gateway","unitID":%[1]d%[2]s}%[3]s}}`,
			unit+1, connection, settings))
	}
	config, err := ParseConfig([]byte(`{"modules":[` + strings.Join(entries, ",") + `]}`))
	require.NoError(t, err)
	p.Apply(config)
	return p
}

// stop stops the probe and the bus.
func (b *serialBus) stop(p *Probe) {
	p.Stop()
	b.reset()
	// Wait until the gateway has handled all requests.
	time.Sleep(time.Hour)
}

// watch checks ten times a second that all included IOModules are Online.
func watch(t *testing.T, p *Probe, during time.Duration, included func(probeapi.ModuleState) bool) {
	t.Helper()
	testkit.Consistently(t, during, 100*time.Millisecond, func() string {
		for _, m := range p.List().Modules {
			if included(m) && (!m.Found || !m.Connected || m.Stale) {
				return fmt.Sprintf("%+v", m)
			}
		}
		return ""
	})
}

func every(probeapi.ModuleState) bool { return true }

// Req: F-04
func TestMissingUnitLeavesOthersOnline(t *testing.T) {
	for _, missing := range []time.Duration{time.Second, 2 * time.Second} {
		t.Run(missing.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				bus := newSerialBus(10 * time.Millisecond)
				bus.missing = missing
				p := bus.probeOf(t, 4, "", "")
				defer bus.stop(p)
				time.Sleep(10 * time.Second)
				watch(t, p, 10*time.Second, every)
				bus.set(func() { bus.dead[4] = true })
				watch(t, p, 2*time.Minute, func(m probeapi.ModuleState) bool { return m.Name != "unit-4" })
				m, _ := p.states.find("uid-4")
				assert.True(t, m.Found, "the missing unit")
				assert.False(t, m.Connected, "the missing unit")
				assert.False(t, m.Stale, "the missing unit")
				bus.set(func() { bus.dead[4] = false })
				time.Sleep(30 * time.Second)
				watch(t, p, 10*time.Second, every)
			})
		})
	}
}

// Req: F-04
func TestOverloadedLineKeepsModulesOnline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bus := newSerialBus(100 * time.Millisecond)
		p := bus.probeOf(t, 10, "", "")
		ctx, cancel := context.WithCancel(t.Context())
		var readers sync.WaitGroup
		defer bus.stop(p)
		defer readers.Wait()
		defer cancel()
		time.Sleep(10 * time.Second)
		watch(t, p, time.Minute, every)

		// A runtime reads tags of half of the units every second.
		for unit := range 5 {
			readers.Go(func() {
				for ctx.Err() == nil {
					next := time.Now().Add(time.Second)
					request, cancel := context.WithTimeout(ctx, 4*time.Second)
					_, _ = p.readForClient(request, probeapi.Target{UID: fmt.Sprintf("uid-%d", unit+1)},
						[]probeapi.Channel{{Address: "holding:7"}})
					cancel()
					time.Sleep(time.Until(next))
				}
			})
		}
		watch(t, p, 5*time.Minute, every)
		unused, _ := p.states.find("uid-10")
		assert.Greater(t, p.supervisors["unit-10"].Pace().Period, time.Second, "want the longer period without tags")
		assert.LessOrEqual(t, p.supervisors["unit-1"].Pace().Period, p.supervisors["unit-10"].Pace().Period)
		assert.Equal(t, string(driver.ReasonLineOverloaded), unused.Reason)
		assert.Contains(t, unused.Message, "line gateway:502", unused.Reason)
	})
}

// Req: F-04
func TestDeviceWithConnectDelayStaysOnline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bus := newSerialBus(10 * time.Millisecond)
		bus.warmUp = 9 * time.Second
		p := bus.probeOf(t, 1, `,"connectDelay":"10s"`, "")
		defer bus.stop(p)
		time.Sleep(15 * time.Second)
		watch(t, p, 10*time.Second, every)
		bus.reset()
		watch(t, p, 30*time.Second, every)
	})
}

// Req: F-04
func TestUnresponsiveDeviceIsFaultWithinFaultTime(t *testing.T) {
	for _, settings := range []string{
		"", `,"probe":{"timeout":"2s"}`, `,"probe":{"timeout":"30s"}`, `,"probe":{"timeout":"3s","period":"10s"},"faultTime":"1s"`,
	} {
		t.Run(settings, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				bus := newSerialBus(900 * time.Millisecond)
				p := bus.probeOf(t, 1, "", settings)
				defer bus.stop(p)
				time.Sleep(time.Minute)
				watch(t, p, time.Minute, every)
				bus.set(func() { bus.unresponsive = true })
				limit := faultBound(p.supervisors["unit-1"])
				time.Sleep(limit)
				m, _ := p.states.find("uid-1")
				assert.False(t, m.Connected, "%s after the last response", limit)
				assert.False(t, m.Stale, "%s after the last response", limit)
			})
		})
	}
}

// faultBound returns the longest time from the failure of a device to its Fault, as in docs/reference/units.md.
func faultBound(s *supervisor) time.Duration {
	return s.Interval() + s.Tolerance().FaultTime + 2*plantconfig.BlockingTime(&s.module.Spec)
}
