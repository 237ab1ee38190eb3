package ioprobe

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync/atomic"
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
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// respondModbus responds to every read of one register.
func respondModbus(conn net.Conn) {
	defer func() { _ = conn.Close() }()
	request := make([]byte, 12)
	for {
		if _, err := io.ReadFull(conn, request); err != nil {
			return
		}
		reply := append([]byte{}, request[:8]...)
		binary.BigEndian.PutUint16(reply[4:], 5)
		if request[7] == 0x2B {
			// The device has no identification.
			reply[7] |= 0x80
			binary.BigEndian.PutUint16(reply[4:], 3)
			reply = append(reply, 1)
		} else {
			reply = append(reply, 2, 0, 1)
		}
		if _, err := conn.Write(reply); err != nil {
			return
		}
	}
}

// Req: P-16 (device back → Online ≤ 15 s, beside any number of unresponsive devices)
//
//test:extended
func TestStateChangesInTimeBesideManyUnresponsiveDevices(t *testing.T) {
	const returning = 10
	for _, unresponsive := range testkit.Cases([]int{0, 200}, []int{0, 300, 1000 - returning}) {
		synctest.Test(t, func(t *testing.T) {
			var alive [returning]atomic.Bool
			var conns [returning]atomic.Pointer[net.Conn]
			dial := func(ctx context.Context, _, address string) (net.Conn, error) {
				for i := range alive {
					if alive[i].Load() && address == fmt.Sprintf("returns%d:502", i) {
						ours, theirs := net.Pipe()
						conns[i].Store(&theirs)
						go respondModbus(theirs)
						return ours, nil
					}
				}
				<-ctx.Done()
				return nil, ctx.Err()
			}
			p := New(Options{
				Open:  device.NewDrivers(device.DialAll(dial), driver.NewConnectLimit(20), "", 1).Open,
				Clock: clock.RealClock{}, Seed: 1, BootID: "boot", Log: logr.Discard(), Registry: prometheus.NewRegistry(),
			})
			s := &site{Probe: p}
			defer p.Stop()
			var entries []string
			for i := range unresponsive + returning {
				name := fmt.Sprint("silent", i)
				if i < returning {
					name = fmt.Sprint("returns", i)
				}
				entries = append(entries, entry(name, fmt.Sprintf("tcp://%s:502", name), 1))
			}
			s.apply(t, entries...)
			time.Sleep(2 * time.Minute)
			for _, m := range p.List().Modules {
				require.True(t, fault(m), "silent device: %+v", m)
				require.False(t, m.Stale, "silent device")
			}
			worst := time.Duration(0)
			for i := range returning {
				time.Sleep(1370 * time.Millisecond)
				alive[i].Store(true)
				worst = max(worst, s.until(t, fmt.Sprint("returns", i), "online", online))
			}
			t.Logf("%d silent: back after %s at most", unresponsive, worst)
			assert.LessOrEqual(t, worst, 15*time.Second, "%d silent devices: want at most 15 s", unresponsive)

			time.Sleep(time.Minute)
			worst = 0
			for i := range returning {
				time.Sleep(1370 * time.Millisecond)
				alive[i].Store(false)
				_ = (*conns[i].Load()).Close()
				worst = max(worst, s.until(t, fmt.Sprint("returns", i), "lost", fault))
			}
			t.Logf("%d silent: lost after %s at most", unresponsive, worst)
			assert.LessOrEqual(t, worst, 8*time.Second, "%d silent devices: want at most 8 s", unresponsive)
		})
	}
}
