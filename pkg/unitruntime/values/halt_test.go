package values

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

// plc is a simulator that can halt.
type plc struct {
	address string
	// cause is a part of the message while it is halted.
	cause string
	halt  func(on bool)
	// conceal makes the device refuse the question for its state.
	conceal func(on bool)
	reset   func()
}

func startLogix(p *plant, halted uint16, cause string) plc {
	const getAttributeSingle = 0x0E
	d := ethernetiptest.New(deviceAddress).Route(1, 0).Add("Level", ethernetiptest.INT)
	p.start(d, `"protocol":"ethernetip","ethernetip":{"endpoint":"tcp://`+deviceAddress+`","path":"1,0"}`)
	return plc{
		address: "Level", cause: cause, reset: d.Reset,
		halt:    func(on bool) { d.SetStatus(map[bool]uint16{false: ethernetiptest.StatusRun, true: halted}[on]) },
		conceal: func(on bool) { d.FailService(getAttributeSingle, map[bool]byte{true: 0x02}[on]) },
	}
}

func startServer(p *plant, simatic bool, cause string, halt func(*opcuatest.Server, bool)) plc {
	s, err := opcuatest.New(opcuatest.Options{
		Address: deviceAddress, Simatic: simatic, Variables: []opcuatest.Variable{{Path: "Level", Value: int16(50), Writable: true}},
	})
	require.NoError(p.t, err)
	p.start(s, `"protocol":"opcua","opcua":{"endpoint":"opc.tcp://`+deviceAddress+`","securityPolicy":"None"}`)
	conceal := func(on bool) {
		s.Intercept(func(request ua.Request, execute func() ua.Response) ua.Response {
			response := execute()
			if read, ok := request.(*ua.ReadRequest); ok && on && read.NodesToRead[0].NodeID.IntID() == 2259 {
				results := response.(*ua.ReadResponse).Results
				results[len(results)-1] = &ua.DataValue{EncodingMask: ua.DataValueStatusCode, Status: ua.StatusBadUserAccessDenied}
			}
			return response
		})
	}
	return plc{
		address: opcuatest.NodeID("Level"), cause: cause, reset: s.Reset, conceal: conceal,
		halt: func(on bool) { halt(s, on) },
	}
}

var plcs = map[string]func(*plant) plc{
	"program mode": func(p *plant) plc { return startLogix(p, ethernetiptest.StatusProgram, "the program is stopped") },
	"major fault":  func(p *plant) plc { return startLogix(p, ethernetiptest.StatusMajorFault, "major fault") },
	"S7 in STOP": func(p *plant) plc {
		return startServer(p, true, "the program is stopped", func(s *opcuatest.Server, on bool) {
			s.SetMode(map[bool]int32{false: opcuatest.ModeRunRedundant, true: opcuatest.ModeStop}[on])
		})
	},
	"suspended server": func(p *plant) plc {
		return startServer(p, false, "Suspended", func(s *opcuatest.Server, on bool) {
			s.SetState(map[bool]ua.ServerState{false: ua.ServerStateRunning, true: ua.ServerStateSuspended}[on])
		})
	},
}

// onEachPLC runs a test with a Unit that has read the level of a running PLC for some time.
func onEachPLC(t *testing.T, period time.Duration, test func(t *testing.T, u *unit, device plc)) {
	t.Helper()
	for name, start := range plcs {
		onBothPaths(t, fmt.Sprintf("%s/period %s", name, period), func(t *testing.T, p *plant, shared bool) {
			device := start(p)
			p.share(shared, "a")
			u := p.newUnit(uint64(period))
			u.apply([]string{"a"}, period < time.Second, tagEntry("level", "a", device.address, period))
			time.Sleep(5 * time.Second)
			require.Empty(t, u.Failed())
			test(t, u, device)
		})
	}
}

func (u *unit) halted() bool { return u.device().Halted() != nil }

// Req: S-19
func TestHaltIsNoticedWithinOnePeriod(t *testing.T) {
	random := rand.New(rand.NewPCG(36, 1))
	for _, period := range []time.Duration{100 * time.Millisecond, time.Second, time.Minute} {
		onEachPLC(t, period, func(t *testing.T, u *unit, device plc) {
			require.Zero(t, u.device().ResumedAt())
			for range 3 {
				time.Sleep(time.Duration(random.IntN(3000)) * time.Millisecond)
				device.halt(true)
				within(t, time.Second+step, "halted", u.halted)
				assert.ErrorContains(t, u.device().Halted(), device.cause)
				assert.EqualValues(t, runtimeapi.DeviceHalted, driver.ReasonOf(u.device().Halted()))
				assert.Equal(t, []string{"a"}, u.Failed())
				connection := u.Connections()[0]
				assert.Equal(t, runtimeapi.DeviceHalted, connection.Problem)
				assert.Contains(t, connection.ProblemMessage, device.cause)
				assert.True(t, connection.Connected)

				channel := driver.Channel{Address: device.address, DataType: driver.Int16}
				assert.NoError(t, u.device().Driver.Write(driver.With(t.Context(), driver.Options{Hold: true}), channel, int16(0)))

				device.halt(false)
				resumed := time.Now()
				within(t, time.Second+step, "resumed", func() bool { return !u.halted() })
				assert.WithinRange(t, u.device().ResumedAt(), resumed, time.Now())
				within(t, haltedAfterResume+time.Second, "healthy", func() bool { return len(u.Failed()) == 0 })
			}
		})
	}
}

// Req: S-19
func TestValueOfHaltedDeviceKeepsItsTime(t *testing.T) {
	onEachPLC(t, time.Second, func(t *testing.T, u *unit, device plc) {
		read := func() runtimeapi.TagValue { return u.store.List([]*config.Tag{u.store.cells[0].tag})[0] }
		device.halt(true)
		within(t, 2*time.Second, "halted", u.halted)
		last := read().SourceTime
		require.NotZero(t, last)
		time.Sleep(time.Minute)
		assert.Equal(t, last, read().SourceTime)
	})
}

// Req: S-19
func TestFlappingDeviceStaysFailed(t *testing.T) {
	onEachPLC(t, time.Second, func(t *testing.T, u *unit, device plc) {
		for range 5 {
			device.halt(true)
			time.Sleep(time.Second + step)
			device.halt(false)
			during(3*time.Second, func() { require.Equal(t, []string{"a"}, u.Failed()) })
		}
	})
}

// Req: S-19
func TestOnlyTheDeviceEndsItsHalt(t *testing.T) {
	onEachPLC(t, time.Second, func(t *testing.T, u *unit, device plc) {
		device.halt(true)
		within(t, 2*time.Second, "halted", u.halted)
		device.conceal(true)
		stays := func() { require.ErrorContains(t, u.device().Halted(), device.cause) }
		during(10*time.Second, stays)
		device.reset()
		during(10*time.Second, stays)
		previous := u.device()
		u.plant.spec += `,"probe":{"timeout":"2s"}`
		u.apply([]string{"a"}, false, tagEntry("level", "a", device.address, time.Second))
		require.NotSame(t, previous, u.device())
		during(10*time.Second, stays)
		device.halt(false)
		device.conceal(false)
		within(t, 2*time.Second, "resumed", func() bool { return !u.halted() })
	})
}

// Req: S-19
func TestHaltIsNoticedWithoutTheProbe(t *testing.T) {
	for name, start := range plcs {
		inPlant(t, name, func(t *testing.T, p *plant) {
			device := start(p)
			p.share(true, "a")
			u := p.newUnit(1)
			u.apply([]string{"a"}, false, tagEntry("level", "a", device.address, time.Second))
			time.Sleep(5 * time.Second)
			p.stopProbe()
			time.Sleep(10 * time.Second)
			require.True(t, u.device().ProbeAway())
			require.False(t, u.halted())
			device.halt(true)
			within(t, 3*time.Second, "halted", u.halted)
			assert.Equal(t, runtimeapi.DeviceHalted, u.Connections()[0].Problem)
			device.halt(false)
			within(t, 3*time.Second, "resumed", func() bool { return !u.halted() })
		})
	}
}

// Req: S-19
func TestHaltIsNoticedDuringLongRead(t *testing.T) {
	onBothPaths(t, "ethernetip", func(t *testing.T, p *plant, shared bool) {
		const multipleServices = 0x0A
		d := ethernetiptest.New(deviceAddress).Delay(50*time.Millisecond).FailService(multipleServices, 0x08)
		d.Add("V", ethernetiptest.INT, 301)
		p.start(d, `"protocol":"ethernetip","ethernetip":{"endpoint":"tcp://`+deviceAddress+`"}`)
		p.share(shared, "a")
		u := p.newUnit(1)
		slow := slowDevice{address: func(i int) string { return fmt.Sprintf("V[%d]", i) }, perRequest: 1}
		u.apply([]string{"a"}, false, slow.others("a", 300, time.Second)...)
		for range 5 {
			time.Sleep(7 * time.Second)
			d.SetStatus(ethernetiptest.StatusProgram)
			within(t, 1500*time.Millisecond, "halted", u.halted)
			d.SetStatus(ethernetiptest.StatusRun)
		}
	})
}

// Req: S-19
func TestFailedServerHalts(t *testing.T) {
	onBothPaths(t, "opcua", func(t *testing.T, p *plant, shared bool) {
		device := startServer(p, false, "", func(s *opcuatest.Server, _ bool) { s.SetState(ua.ServerStateFailed) })
		p.share(shared, "a")
		u := p.newUnit(1)
		u.apply([]string{"a"}, false, tagEntry("level", "a", device.address, 100*time.Millisecond))
		time.Sleep(5 * time.Second)
		device.halt(true)
		within(t, time.Second+step, "halted", u.halted)
		assert.ErrorContains(t, u.device().Halted(), "Failed")
	})
}

// Req: S-19
func TestModbusExceptionHaltsNothing(t *testing.T) {
	onBothPaths(t, "modbus", func(t *testing.T, p *plant, shared bool) {
		const deviceFailure = 4
		d := modbustest.New(deviceAddress)
		d.Unit(1).SetHolding(1, 50).Intercept(func(request []byte, execute func() []byte) []byte {
			if request[2] == 0 {
				return []byte{request[0] | 0x80, deviceFailure}
			}
			return execute()
		})
		p.start(d, `"protocol":"modbus","modbus":{"endpoint":"tcp://`+deviceAddress+`","unitID":1}`)
		p.share(shared, "a")
		u := p.newUnit(1)
		u.apply([]string{"a"}, false, tagEntry("level", "a", "holding:1", 10*time.Second))
		during(30*time.Second, func() { require.Empty(t, u.Failed()) })
	})
}
