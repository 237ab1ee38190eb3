package values

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/s7test"
)

// write writes a number to a register of IOModule a.
func (u *unit) write(register, value int) error {
	d := u.device()
	channel := driver.Channel{Address: fmt.Sprint("holding:", register), DataType: driver.Int16}
	return d.Try(u.plant.t.Context(), 0, func(ctx context.Context) error { return d.Driver.Write(ctx, channel, int16(value)) })
}

// shareOneConnection starts a device with one connection, its probe, and Units that read it.
func (p *plant) shareOneConnection(count int) (*modbustest.Device, []*unit) {
	plc := modbustest.New(deviceAddress)
	plc.Delay(20 * time.Millisecond)
	plc.MaxClients(1)
	plc.Unit(1).SetHolding(0, make([]uint16, 1+count)...)
	p.start(plc, `"protocol":"modbus","modbus":{"endpoint":"tcp://`+deviceAddress+`","unitID":1}`)
	p.share(true, "a")
	var units []*unit
	for i := range count {
		u := p.newUnit(uint64(i))
		u.apply([]string{"a"}, true, tagEntry("level", "a", "holding:0", time.Second))
		units = append(units, u)
	}
	time.Sleep(5 * time.Second)
	return plc, units
}

// Req: S-22
func TestRuntimesTakeTurnsWithoutTheProbe(t *testing.T) {
	for _, count := range []int{1, 2, 8} {
		inPlant(t, fmt.Sprint(count), func(t *testing.T, p *plant) {
			const values = 20
			plc, units := p.shareOneConnection(count)
			p.stopProbe()
			var running sync.WaitGroup
			for i, u := range units {
				running.Go(func() {
					level := &u.gaps
					time.Sleep(2 * time.Second)
					level.take()
					for value := range values {
						assert.NoError(t, u.write(1+i, value))
						assert.Empty(t, u.Failed())
						time.Sleep(time.Second)
					}
					assert.Less(t, level.take(), 3*time.Second)
				})
			}
			running.Wait()
			assert.Len(t, plc.Unit(1).Writes(), count*values, "each value is written once")

			plc.Blackhole(true)
			within(t, 14*time.Second, "all notice the dead device", func() bool {
				return !slices.ContainsFunc(units, func(u *unit) bool { return len(u.Failed()) == 0 })
			})
		})
	}
}

// Req: S-22
//
//test:extended
func TestUnitsShareGatewayWithoutTheProbe(t *testing.T) {
	for name, tc := range map[string]struct {
		framing, timeout      string
		connectDelay          time.Duration
		working, unresponsive int
	}{
		"serial server": {framing: "RTU", timeout: "1s", working: 8},
		"slow connect":  {framing: "TCP", timeout: "1s", connectDelay: 500 * time.Millisecond, working: 3},
		"silent meter":  {framing: "TCP", timeout: "3s", working: 2, unresponsive: 1},
	} {
		inPlant(t, name, func(t *testing.T, p *plant) {
			gateway := modbustest.New(deviceAddress)
			gateway.Delay(20 * time.Millisecond)
			gateway.MaxClients(1)
			if tc.framing == "RTU" {
				gateway.SpeakRTU()
			}
			p.start(gateway, "")
			p.share(true)
			p.stopProbe()
			var units []*unit
			for i := range tc.working + tc.unresponsive {
				gateway.Unit(byte(1+i)).SetHolding(0, 0, 0)
				modbus := fmt.Sprintf(`{"endpoint":"tcp://%s","unitID":%d,"framing":%q,"connectDelay":%q}`,
					deviceAddress, 1+i, tc.framing, tc.connectDelay)
				p.spec = fmt.Sprintf(`"protocol":"modbus","modbus":%s,"probe":{"timeout":%q}`, modbus, tc.timeout)
				u := p.newUnit(uint64(i))
				u.apply([]string{"a"}, i < tc.working, tagEntry("level", "a", "holding:0", time.Second))
				units = append(units, u)
			}
			time.Sleep(15 * time.Second)
			for i := range tc.unresponsive {
				gateway.Unit(byte(1 + tc.working + i)).Unresponsive(true)
			}

			var running sync.WaitGroup
			for _, u := range units[:tc.working] {
				running.Go(func() {
					fedAt := time.Now()
					for value := range 30 {
						// Like that of a watchdog, a single write may miss its turn.
						err := u.write(1, value)
						if tc.unresponsive == 0 {
							assert.Less(t, time.Since(fedAt), 10*time.Second, "the timeout of a watchdog")
						}
						if err == nil {
							fedAt = time.Now()
						}
						time.Sleep(time.Second)
					}
					assert.Empty(t, u.Failed())
				})
			}
			running.Wait()
		})
	}
}

// Req: F-15, S-22
func TestHoldOutlastsSlowLoginWithoutTheProbe(t *testing.T) {
	for login := 2 * time.Second; login < 10*time.Second; login += 2 * time.Second {
		inPlant(t, login.String(), func(t *testing.T, p *plant) {
			const token = 2500 * time.Millisecond
			valve := driver.Channel{Address: opcuatest.NodeID("Valve"), DataType: driver.Int16}
			plc, err := opcuatest.New(opcuatest.Options{
				Address: deviceAddress, Variables: []opcuatest.Variable{{Path: "Valve", Value: int16(1), Writable: true}},
			})
			require.NoError(t, err)
			plc.MaxClients(1)
			p.start(plc, `"protocol":"opcua","opcua":{"endpoint":"opc.tcp://`+deviceAddress+`","securityPolicy":"None"}`)
			p.share(true, "a")
			u := p.newUnit(0)
			u.apply([]string{"a"}, true, tagEntry("valve", "a", valve.Address, time.Second))
			time.Sleep(5 * time.Second)
			plc.SetHandshake(opcuatest.Handshake{Token: token, Login: login})
			p.stopProbe()
			time.Sleep(5 * time.Second)

			d := u.device()
			hold := driver.With(t.Context(), driver.Options{Hold: true})
			closeValve := func(ctx context.Context) error { return d.Driver.Write(ctx, valve, int16(0)) }
			for began := time.Now(); d.Try(hold, 0, closeValve) != nil; time.Sleep(time.Second) {
				require.Less(t, time.Since(began), 2*(token+login))
			}
			assert.Equal(t, int16(0), plc.Value("Valve"))
		})
	}
}

// Req: S-22
func TestHoldUsesProbeThatHasReturned(t *testing.T) {
	inPlant(t, "modbus", func(t *testing.T, p *plant) {
		plc, units := p.shareOneConnection(1)
		d := units[0].device()
		// The probe has the connection again, but this runtime has not noticed that yet.
		d.shared.probeUnavailable.Store(true)
		hold := driver.With(t.Context(), driver.Options{Hold: true})
		require.NoError(t, d.OnOtherPath(func(path driver.Device) error {
			return path.Write(hold, driver.Channel{Address: "holding:1", DataType: driver.Int16}, int16(0))
		}))
		assert.Len(t, plc.Unit(1).Writes(), 1)
	})
}

// An S7 CPU rejects a surplus connection in the same way as a wrong slot.
//
// Req: S-22
func TestRejectedS7ConnectionWaitsForItsTurn(t *testing.T) {
	inPlant(t, "s7", func(t *testing.T, p *plant) {
		plc := s7test.New(deviceAddress, s7test.S71500).Set(s7test.DB(1), 0, 0, 0).MaxConnections(1).Delay(50 * time.Millisecond)
		p.start(plc, `"protocol":"s7","s7":{"endpoint":"tcp://`+deviceAddress+`"}`)
		p.share(true)
		p.stopProbe()
		var running sync.WaitGroup
		for seed := range uint64(3) {
			u := p.newUnit(seed)
			u.apply([]string{"a"}, true, tagEntry("level", "a", "DB1.DBW0", time.Second))
			running.Go(func() {
				level := &u.gaps
				time.Sleep(10 * time.Second)
				level.take()
				time.Sleep(30 * time.Second)
				assert.Less(t, level.take(), 3*time.Second)
			})
		}
		running.Wait()
	})
}

// Req: S-22
func TestLostDeviceReturnsOnBusyConnection(t *testing.T) {
	inPlant(t, "modbus", func(t *testing.T, p *plant) {
		plc, units := p.shareOneConnection(8)
		plc.Delay(60 * time.Millisecond)
		p.stopProbe()
		plc.Stop()
		time.Sleep(15 * time.Second)
		require.NotEmpty(t, units[0].Failed())
		require.NoError(t, plc.StartIn(&p.network))
		within(t, 20*time.Second, "all have the device again", func() bool {
			return !slices.ContainsFunc(units, func(u *unit) bool { return len(u.Failed()) > 0 })
		})
	})
}

// The first reply after a gap may belong to a request from the gap, so the line waits once more.
//
// Req: S-22
func TestRTUValuesReturnSoonAfterGap(t *testing.T) {
	inPlant(t, "probe", func(t *testing.T, p *plant) {
		gateway := modbustest.New(deviceAddress)
		gateway.SpeakRTU()
		gateway.Delay(10 * time.Millisecond)
		gateway.Unit(1).SetHolding(0, 0)
		p.start(gateway, `"protocol":"modbus","faultTime":"12s","modbus":{"endpoint":"tcp://`+deviceAddress+`","unitID":1,"framing":"RTU"}`)
		p.share(true, "a")
		units := []*unit{p.newUnit(1), p.newUnit(2)}
		for _, u := range units {
			u.apply([]string{"a"}, true, tagEntry("level", "a", "holding:0", time.Second))
		}
		for gap := 4 * time.Second; gap < 12*time.Second; gap += 370 * time.Millisecond {
			time.Sleep(5 * time.Second)
			gateway.Unit(1).Unresponsive(true)
			time.Sleep(gap)
			gateway.Unit(1).Unresponsive(false)
			within(t, 5*time.Second, fmt.Sprint("values after ", gap), func() bool {
				return units[0].status("level").Good() && units[1].status("level").Good()
			})
		}
	})
}

// Req: S-02, S-22
func TestOwnConnectionOvertakesNoWriteOfTheProbe(t *testing.T) {
	inPlant(t, "modbus", func(t *testing.T, p *plant) {
		plc, units := p.shareOneConnection(1)
		u := units[0]
		plc.Blackhole(true)
		sent := time.Now()
		time.AfterFunc(500*time.Millisecond, p.stopProbe)
		require.True(t, driver.MaybeDone(u.write(1, 1)))
		plc.Blackhole(false)
		within(t, 5*time.Second, "written", func() bool { return u.write(1, 2) == nil })
		writes := plc.Unit(1).Writes()
		require.Len(t, writes, 1)
		assert.Equal(t, []uint16{2}, writes[0].Values)
		assert.GreaterOrEqual(t, writes[0].At.Sub(sent), probeWriteTimeout)
	})
}

func TestPortionsShareNoResponse(t *testing.T) {
	samples := appendPortion([]driver.Sample{{Request: 2}, {Request: 1}}, []driver.Sample{{Request: 1}, {}, {Request: 1}}, 0)
	assert.Equal(t, []driver.Sample{{Request: 2}, {Request: 1}, {Request: 3}, {}, {Request: 3}}, samples)
}

func TestLaterPortionIsYounger(t *testing.T) {
	samples := appendPortion([]driver.Sample{{}}, []driver.Sample{{Delay: time.Second}}, 2*time.Second)
	assert.Equal(t, []driver.Sample{{}, {Delay: 3 * time.Second}}, samples)
}
