package modbus

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// gateway starts a gateway to a serial bus with units, and returns their devices.
func gateway(t *testing.T, request time.Duration, ids ...byte) (*modbustest.Device, []driver.Device) {
	t.Helper()
	bus := plc(t, ids...)
	bus.Absent(modbustest.RespondTargetFailed)
	drv := newDriver()
	var devices []driver.Device
	for _, id := range ids {
		d := open(t, drv, Config{Endpoint: bus.Endpoint(), UnitID: id, Timeout: request})
		mustCheck(t, d)
		devices = append(devices, d)
	}
	return bus, devices
}

// Req: F-04
func TestMissingUnitDoesNotAffectOthers(t *testing.T) {
	const request = time.Second
	for _, c := range []struct {
		name    string
		missing time.Duration
		// known is true if the gateway's waiting time is already known.
		known bool
	}{
		{"the gateway waits as long as the timeout", request, false},
		// After two timeouts, the driver closes the connection. The reply must not come at the same instant.
		{"known gateway that waits longer", 2*request - time.Millisecond, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				bus, devices := gateway(t, request, 1, 2, 3, 4)
				bus.Bus(5*time.Millisecond, c.missing)
				bus.Unit(1).Unresponsive(true)
				if c.known {
					poll(t, devices, request, 6*time.Second)
				}
				for i, n := range poll(t, devices, request, 12*time.Second) {
					if i == 0 {
						assert.NotZero(t, n)
					}
					if i > 0 {
						assert.Less(t, n, 3, "unit %d: want fewer than 3", i+1)
					}
				}
			})
		})
	}
}

// Req: F-04 (the line has time for the others)
func TestMissingUnitIsCheckedLessOften(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bus, devices := gateway(t, timeout, 1, 2)
		bus.Bus(0, timeout*2)
		bus.Unit(1).Unresponsive(true)
		_, _ = check(t, devices[0])
		assert.GreaterOrEqual(t, driver.PaceOf(devices[0], timeout, true).Period, unresponsiveShare*timeout, "want a longer period")
		assert.Equal(t, timeout, driver.PaceOf(devices[0], timeout, false).Period, "before the Fault of the missing unit")
		pace := driver.PaceOf(devices[1], timeout, false)
		assert.Equal(t, timeout, pace.Period, "want an unchanged period and a wait for the missing unit")
		assert.GreaterOrEqual(t, pace.Wait, timeout)
		bus.Unit(2).Unresponsive(true)
		_, _ = check(t, devices[1])
		assert.Equal(t, timeout, driver.PaceOf(devices[0], timeout, true).Period, "no other unit responds")
	})
}

// Req: F-04
func TestSlowdownLimitsLoad(t *testing.T) {
	demands := func(used, unused int, cost time.Duration) (all []demand) {
		for i := range used + unused {
			all = append(all, demand{cost: cost, period: time.Second, used: i < used})
		}
		return all
	}
	for _, c := range []struct {
		name      string
		demands   []demand
		now, want slowdown
	}{
		{"no devices", nil, slowdown{1, 1}, slowdown{1, 1}},
		{"a fast line", demands(100, 100, time.Millisecond), slowdown{1, 1}, slowdown{1, 1}},
		{"ten slow devices with tags", demands(10, 0, 100*time.Millisecond), slowdown{1, 1}, slowdown{2, 2}},
		{"devices without tags first", demands(3, 7, 100*time.Millisecond), slowdown{1, 1}, slowdown{1, 4}},
		{"then all devices", demands(8, 2, 100*time.Millisecond), slowdown{1, 1}, slowdown{2, 8}},
		{"slowdown stays while the line is busy", demands(5, 0, 90*time.Millisecond), slowdown{2, 2}, slowdown{2, 2}},
		{"slowdown ends when the line is free", demands(5, 0, 70*time.Millisecond), slowdown{2, 2}, slowdown{1, 1}},
		{"maximum slowdown", demands(200, 0, time.Minute), slowdown{1, 1}, slowdown{maxSlowdown, maxSlowdown}},
	} {
		assert.Equal(t, c.want, slowdownFor(c.demands, c.now), c.name)
	}
}

// Req: F-04
func TestOverloadedLineIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bus, devices := gateway(t, time.Second, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10)
		bus.Bus(30*time.Millisecond, 0)
		const period = 250 * time.Millisecond
		_, err := devices[0].Read(t.Context(), []driver.Channel{{Name: "level", Address: "holding:0"}})
		require.NoError(t, err)
		testkit.Eventually(t, "the line is slowed down", func() bool {
			for _, d := range devices {
				mustCheck(t, d)
				driver.PaceOf(d, period, false)
			}
			return driver.PaceOf(devices[1], period, false).Period > period
		})
		used := driver.PaceOf(devices[0], period, false).Period
		assert.LessOrEqual(t, used, driver.PaceOf(devices[1], period, false).Period, "want no longer period than for the others")
		result, err := check(t, devices[1])
		require.NoError(t, err)
		assert.Equal(t, driver.ReasonLineOverloaded, result.Reason)
		assert.Contains(t, result.Message, bus.Addr())
		assert.Contains(t, result.Message, "spec.probe.period")
	})
}

// Req: F-04
func TestConnectDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bus := plc(t, 1)
		bus.WarmUp(timeout * 3 / 2)
		d := open(t, newDriver(), Config{Endpoint: bus.Endpoint(), UnitID: 1, ConnectDelay: 2 * timeout})
		mustCheck(t, d)
		bus.Reset()
		mustCheck(t, d)

		// A check with less time than the delay has no result. The next one continues the wait.
		bus.Reset()
		accepted := bus.Accepted()
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		_, err := d.Check(ctx)
		assert.Equal(t, driver.ReasonNotMeasured, driver.ReasonOf(err))
		mustCheck(t, d)
		assert.Equal(t, 1, bus.Accepted()-accepted)
	})
}

// Req: F-12
func TestReadWaitsOnceForSlowNeighbour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slowReply = 800 * time.Millisecond
		gateway := plc(t, 1, 2)
		gateway.Delay(10 * time.Millisecond)
		gateway.Unit(2).Intercept(func(_ []byte, execute func() []byte) []byte {
			time.Sleep(slowReply)
			return execute()
		})
		drv := newDriver()
		quick := open(t, drv, Config{Endpoint: gateway.Endpoint(), UnitID: 1, Timeout: time.Second, MaxReadRegisters: 1})
		slow := open(t, drv, Config{Endpoint: gateway.Endpoint(), UnitID: 2, Timeout: time.Second})
		mustCheck(t, quick)
		done := make(chan struct{})
		go func() {
			defer close(done)
			for range 5 {
				_, _ = check(t, slow)
			}
		}()
		time.Sleep(time.Second)
		started := time.Now()
		_, err := quick.Read(t.Context(), holdings(0, 4, 1))
		assert.NoError(t, err)
		assert.Less(t, time.Since(started), slowReply)
		<-done
	})
}
