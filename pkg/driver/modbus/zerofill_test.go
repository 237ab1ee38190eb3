package modbus

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/driver/quirk"
)

// fillWithZeros makes a unit return only the first holding register of each read.
func fillWithZeros(u *modbustest.Unit) *modbustest.Unit {
	u.Intercept(func(request []byte, execute func() []byte) []byte {
		reply := execute()
		if request[0] == 3 && len(reply) > 4 {
			clear(reply[4:])
		}
		return reply
	})
	return u
}

func readRegisters(t *testing.T, d driver.Device, channels []driver.Channel) []uint16 {
	t.Helper()
	samples, err := d.Read(t.Context(), channels)
	require.NoError(t, err)
	var values []uint16
	for _, s := range samples {
		require.Equal(t, driver.StatusGood, s.Status)
		values = append(values, s.Value.(uint16))
	}
	return values
}

// Req: F-09 (influxdata/telegraf#12071)
func TestZeroFilledBlocksAreReadSingly(t *testing.T) {
	for seed := range uint64(50) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			dev := plc(t)
			c := Config{Endpoint: dev.Endpoint(), UnitID: 1, MaxReadRegisters: 8 + r.IntN(8), CloseAfterPoll: r.IntN(2) == 0}
			if r.IntN(2) == 0 {
				dev.SpeakRTU()
				c.Framing = FramingRTU
			}
			// The input registers have no fault.
			u := fillWithZeros(dev.Unit(1)).SetInput(0, 1, 2)
			want := make([]uint16, 2+r.IntN(40))
			channels := append(holdings(0, len(want), 1), driver.Channel{Address: "input:0"}, driver.Channel{Address: "input:1"})
			d := open(t, newDriver(), c)
			for range 5 {
				want[r.IntN(len(want))] = uint16(1 + r.IntN(0xFFFF))
				want[r.IntN(len(want))] = uint16(1 + r.IntN(0xFFFF))
				want[len(want)-1] = 7
				want[1] = 9
				u.SetHolding(0, want...)
				require.Equal(t, append(want[:len(want):len(want)], 1, 2), readRegisters(t, d, channels), seed)
			}
		})
	}
}

// Req: F-09
func TestZeroFillIsFoundAtAnyPlaceAndTime(t *testing.T) {
	const size = firstComparisons + 1
	for place := 1; place < size; place++ {
		for _, later := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				dev := plc(t)
				want := make([]uint16, size)
				u := fillWithZeros(dev.Unit(1)).SetHolding(0, want...)
				channels := holdings(0, size, 1)
				d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1})
				if later {
					require.Equal(t, want, readRegisters(t, d, channels))
				}
				want[place] = 5
				u.SetHolding(0, want...)
				for i := 0; later && i < size; i++ {
					time.Sleep(comparisonPeriod)
					readRegisters(t, d, channels)
				}
				assert.Equal(t, want, readRegisters(t, d, channels), place)
				findings := d.(quirk.Observer).Quirks()
				require.Len(t, findings, 1)
				assert.Equal(t, "Set spec.modbus.maxReadRegisters: 1", findings[0].Remedy)
			})
		}
	}
}

// Req: F-09, F-12
func TestZeroFillDoesNotReachNeighboursOfWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		u := fillWithZeros(dev.Unit(1)).SetHolding(0, 1, 2, 3)
		writes := address.WriteSettings{Blocks: []address.Block{{Table: address.Holding, Count: 3}}}
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, Writes: writes})
		readRegisters(t, d, holdings(0, 3, 1))
		require.NoError(t, write(t, d, driver.Channel{Address: "holding:0"}, uint16(9)))
		assert.Equal(t, []uint16{9, 2, 3}, u.Writes()[0].Values)
	})
}

// Req: F-06, F-09
func TestTrueZerosCostFewRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		u := dev.Unit(1).SetHolding(0, make([]uint16, 100)...)
		channels := holdings(0, 100, 1)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1})
		addedInMinute := func() int {
			before := dev.Requests()
			for range 60 {
				readRegisters(t, d, channels)
				time.Sleep(time.Second)
			}
			return dev.Requests() - before - 60
		}
		_, err := d.Read(driver.ForHold(t.Context()), channels)
		require.NoError(t, err)
		assert.Equal(t, 1, dev.Requests(), "a hold")
		assert.Equal(t, firstComparisons+11, addedInMinute())
		assert.Equal(t, 12, addedInMinute())
		u.SetHolding(50, 1)
		readRegisters(t, d, channels)
		u.SetHolding(50, 0)
		assert.Zero(t, addedInMinute(), "after another value")
	})
}

// Req: F-09
func TestChangingRegisterIsNotTakenForZeroFill(t *testing.T) {
	// Each bit of a pattern is the value of the register for one request.
	for pattern := range 1 << 5 {
		synctest.Test(t, func(t *testing.T) {
			dev := plc(t)
			u := dev.Unit(1).SetHolding(0, 0, 0)
			u.Intercept(func(_ []byte, execute func() []byte) []byte {
				u.SetHolding(1, uint16(pattern>>(dev.Requests()-1)&1))
				return execute()
			})
			d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1})
			readRegisters(t, d, holdings(0, 2, 1))
			const likeFault = 0b1010
			assert.Equal(t, pattern&0b1111 == likeFault, len(d.(quirk.Observer).Quirks()) > 0, "%05b", pattern)

			u.Intercept(func(_ []byte, execute func() []byte) []byte { return execute() })
			u.SetHolding(1, 1)
			assert.Equal(t, []uint16{0, 1}, readRegisters(t, d, holdings(0, 2, 1)))
			assert.Empty(t, d.(quirk.Observer).Quirks(), "%05b", pattern)
		})
	}
}

// Req: F-09
func TestIgnoredComparisonKeepsTheBlockGood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		dev.Unit(1).SetHolding(0, 1, 0, 0).Intercept(func(request []byte, execute func() []byte) []byte {
			if binary.BigEndian.Uint16(request[3:]) == 1 {
				return nil
			}
			return execute()
		})
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1})
		for range 50 {
			assert.Equal(t, []uint16{1, 0, 0}, readRegisters(t, d, holdings(0, 3, 1)))
			time.Sleep(time.Second)
		}
		assert.Equal(t, 50+1, dev.Requests())
	})
}
