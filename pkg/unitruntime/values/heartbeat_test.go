package values

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// stillLimit is the time in which a heartbeat with the default timeout halts a device.
const stillLimit = 4500 * time.Millisecond

// program toggles the heartbeat of a simulator twice a second.
type program struct {
	// beat, still and missing are the addresses of the heartbeat, of a constant, and of nothing.
	beat, still, missing string
	set                  func(int16)
	stopped              atomic.Bool
}

func startServerProgram(p *plant, lazy bool) *program {
	s, err := opcuatest.New(opcuatest.Options{
		Address: deviceAddress, Lazy: lazy,
		Variables: []opcuatest.Variable{{Path: "Beat", Value: int16(0)}, {Path: "Still", Value: int16(7)}},
	})
	require.NoError(p.t, err)
	p.start(s, `"protocol":"opcua","opcua":{"endpoint":"opc.tcp://`+deviceAddress+`","securityPolicy":"None"}`)
	return &program{
		beat: opcuatest.NodeID("Beat"), still: opcuatest.NodeID("Still"), missing: opcuatest.NodeID("Missing"),
		set: func(v int16) { s.Set("Beat", v) },
	}
}

var programs = map[string]func(*plant) *program{
	"modbus": func(p *plant) *program {
		d := modbustest.New(deviceAddress)
		d.Unit(1).SetHolding(0, 0, 7)
		p.start(d, `"protocol":"modbus","modbus":{"endpoint":"tcp://`+deviceAddress+`","unitID":1}`)
		set := func(v int16) { d.Unit(1).SetHolding(0, uint16(v)) }
		return &program{beat: "holding:0", still: "holding:1", missing: "holding:900", set: set}
	},
	"ethernetip": func(p *plant) *program {
		d := ethernetiptest.New(deviceAddress).Add("Beat", ethernetiptest.INT).Add("Still", ethernetiptest.INT)
		p.start(d, `"protocol":"ethernetip","ethernetip":{"endpoint":"tcp://`+deviceAddress+`"}`)
		return &program{beat: "Beat", still: "Still", missing: "Missing", set: func(v int16) { d.Set("Beat", v) }}
	},
	"opcua":      func(p *plant) *program { return startServerProgram(p, false) },
	"lazy opcua": func(p *plant) *program { return startServerProgram(p, true) },
}

func (r *program) run(t *testing.T) {
	done := make(chan struct{})
	t.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		for value := int16(0); t.Context().Err() == nil; time.Sleep(500 * time.Millisecond) {
			if !r.stopped.Load() {
				value = 1 - value
				r.set(value)
			}
		}
	}()
}

// declare gives the IOModules a heartbeat, or none.
func (p *plant) declare(address string) {
	p.spec, _, _ = strings.Cut(p.spec, `,"channels"`)
	if address != "" {
		p.spec += fmt.Sprintf(`,"channels":[{"name":"beat","address":%q,"dataType":"int16"}],"heartbeat":{"channel":"beat"}`, address)
	}
}

// applyOutput gives the Unit one tag, which cannot be read.
func (u *unit) applyOutput(r *program) {
	u.apply([]string{"a"}, false, fmt.Sprintf(
		`{"controlModule":"m","name":"out","ioModule":"a","address":%q,"dataType":"int16","access":"Write","safeValue":"0"}`, r.still))
}

func (u *unit) problem() runtimeapi.DeviceProblem { return u.Connections()[0].Problem }

// onEachProgram runs a test with a running program on each protocol and path.
func onEachProgram(t *testing.T, probePeriod string, test func(t *testing.T, u *unit, r *program)) {
	t.Helper()
	for name, start := range programs {
		onBothPaths(t, name, func(t *testing.T, p *plant, shared bool) {
			r := start(p)
			r.run(t)
			p.spec += `,"probe":{"period":"` + probePeriod + `"}`
			p.declare(r.beat)
			p.share(shared, "a")
			test(t, p.newUnit(1), r)
		})
	}
}

// Req: E-09
func TestStillHeartbeatHaltsTheDevice(t *testing.T) {
	onEachProgram(t, "1m", func(t *testing.T, u *unit, r *program) {
		u.applyOutput(r)
		for range 2 {
			during(20*time.Second, func() { require.Empty(t, u.Failed()) })
			require.Empty(t, u.problem())
			r.stopped.Store(true)
			stopped := time.Now()
			within(t, stillLimit, "halted", u.halted)
			assert.Equal(t, runtimeapi.DeviceHalted, u.problem())
			assert.Equal(t, []string{"a"}, u.Failed())
			// A lazy server shows a change only when it has sampled it.
			const sampling = 200 * time.Millisecond
			assert.WithinRange(t, u.device().AliveAt(), stopped.Add(-5*time.Second), stopped.Add(sampling))

			r.stopped.Store(false)
			resumed := time.Now()
			within(t, 10*time.Second, "resumed", func() bool { return !u.halted() })
			assert.WithinRange(t, u.device().ResumedAt(), resumed, time.Now())
			assert.Equal(t, []string{"a"}, u.Failed())
			time.Sleep(haltedAfterResume)
		}
	})
}

// Req: E-09
func TestNewRuntimeDoesNotTrustDeadMemory(t *testing.T) {
	onEachProgram(t, "1s", func(t *testing.T, u *unit, r *program) {
		time.Sleep(time.Second)
		r.stopped.Store(true)
		time.Sleep(time.Second)
		u.applyOutput(r)
		assert.Equal(t, runtimeapi.DeviceUnproven, u.problem())
		during(8*time.Second, func() {
			require.NotEmpty(t, u.problem())
			require.Zero(t, u.device().AliveAt())
		})
		assert.True(t, u.halted())
	})
}

// Req: E-09
func TestEditOfHeartbeatProvesNothing(t *testing.T) {
	onEachProgram(t, "1s", func(t *testing.T, u *unit, r *program) {
		edit := func(address string) {
			u.plant.declare(address)
			u.applyOutput(r)
		}
		edit(r.beat)
		time.Sleep(5 * time.Second)
		edit(r.missing)
		assert.Equal(t, runtimeapi.DeviceUnproven, u.problem())
		within(t, 7*time.Second, "halted", u.halted)
		assert.ErrorContains(t, u.device().Halted(), "spec.heartbeat")
		edit(r.still)
		during(10*time.Second, func() { require.True(t, u.halted()) })
		edit("")
		assert.False(t, u.halted())
		assert.Equal(t, time.Now(), u.device().AliveAt())
	})
}

// Req: E-09
func TestHoldGetsProofOfLifeSoon(t *testing.T) {
	onEachProgram(t, "1s", func(t *testing.T, u *unit, r *program) {
		u.applyOutput(r)
		d := u.device()
		for range 10 {
			time.Sleep(3100 * time.Millisecond)
			require.NoError(t, d.CheckNow(driver.With(t.Context(), driver.Options{Hold: true}), d.Driver))
			held := time.Now()
			within(t, time.Second, "alive", func() bool { return !d.AliveAt().Before(held) })
		}
	})
}

// Req: E-09
func TestHeartbeatIsFollowedWithoutTheProbe(t *testing.T) {
	for name, start := range programs {
		inPlant(t, name, func(t *testing.T, p *plant) {
			r := start(p)
			r.run(t)
			p.declare(r.beat)
			p.share(true, "a")
			u := p.newUnit(1)
			u.applyOutput(r)
			time.Sleep(10 * time.Second)
			p.stopProbe()
			during(2*time.Minute, func() { require.False(t, u.halted()) })

			d := u.device()
			held := time.Now()
			// On a lazy server, each reading waits 1.1 s for a new subscription. A check with its two readings takes up to 4 s, and may
			// miss the change of a bit. A proof of life then takes up to 8 s, and detecting a halt up to 13 s.
			// The limits leave room for another check.
			within(t, 12*time.Second, "alive", func() bool {
				require.NoError(t, d.OnOtherPath(func(path driver.Device) error {
					return d.CheckNow(driver.With(t.Context(), driver.Options{Hold: true}), path)
				}))
				return !d.AliveAt().Before(held)
			})
			r.stopped.Store(true)
			within(t, 17*time.Second, "halted", u.halted)
			if name != "lazy opcua" {
				r.stopped.Store(false)
				within(t, 20*time.Second, "resumed", func() bool { return !u.halted() })
			}
		})
	}
}

// Req: E-09
func TestSlowConnectsWithoutProbeHideNoHalt(t *testing.T) {
	inPlant(t, "modbus", func(t *testing.T, p *plant) {
		r := programs["modbus"](p)
		r.run(t)
		p.spec = strings.Replace(p.spec, `"modbus":{`, `"modbus":{"connectDelay":"300ms",`, 1)
		p.declare(r.beat)
		p.share(true, "a")
		u := p.newUnit(1)
		u.applyOutput(r)
		time.Sleep(10 * time.Second)
		p.stopProbe()
		for range 10 {
			within(t, time.Minute, "resumed", func() bool { return !u.halted() })
			during(10*time.Second, func() { require.False(t, u.halted()) })
			r.stopped.Store(true)
			within(t, 9*time.Second, "halted", u.halted)
			r.stopped.Store(false)
		}
	})
}
