package modbus

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
)

// writeBlock returns the settings for a block at offset 10.
func writeBlock(table address.Table, count int, constants map[int]uint16) address.WriteSettings {
	return address.WriteSettings{Blocks: []address.Block{{Table: table, Offset: 10, Count: count, Constants: constants}}}
}

// Req: F-09
func TestWriteQuirksNeedTheirSettings(t *testing.T) {
	type unit = *modbustest.Unit
	multiple := address.WriteSettings{CoilFunction: 15, RegisterFunction: 16, ReadModifyWrite: true}
	registers := modbustest.Block{Address: 10, Count: 3}
	coils := modbustest.Block{Coils: true, Address: 10, Count: 3}
	for _, c := range []struct {
		name, address string
		value         any
		quirk         func(unit)
		advice        string
		settings      address.WriteSettings
		want          []uint16
	}{
		{"no function 5", "coil:11", true, func(u unit) { u.FailFunction(5, 1) }, "coilWriteFunction: 15", multiple, []uint16{1}},
		{"6 refused", "holding:11", 7, func(u unit) { u.FailFunction(6, 3) }, "registerWriteFunction: 16", multiple, []uint16{7}},
		{"6 ignored", "holding:11", 7, func(u unit) { u.IgnoreFunction(6) }, "registerWriteFunction: 16", multiple, []uint16{7}},
		{"no function 22", "holding:11.3", true, func(u unit) { u.FailFunction(22, 1).FailFunction(16, 1) },
			"bitWrite: ReadModifyWrite", address.WriteSettings{ReadModifyWrite: true}, []uint16{10}},
		{"22 and 6 ignored", "holding:11.high", 1, func(u unit) { u.IgnoreFunction(22).IgnoreFunction(6) },
			"bitWrite: ReadModifyWrite", multiple, []uint16{0x0102}},
		{"block", "holding:11", 7, func(u unit) { u.RequireBlock(registers) },
			"writeBlocks", writeBlock(address.Holding, 3, nil), []uint16{1, 7, 3}},
		{"unreadable block", "holding:11", 7, func(u unit) { u.RequireBlock(registers).IgnoreFunction(3) },
			"writeBlocks", writeBlock(address.Holding, 3, map[int]uint16{10: 99, 12: 0}), []uint16{99, 7, 0}},
		{"block of coils", "coil:11", true, func(u unit) { u.RequireBlock(coils) },
			"writeBlocks", writeBlock(address.Coil, 3, nil), []uint16{0, 1, 1}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dev := plc(t, 1)
				u := dev.Unit(1).SetHolding(10, 1, 2, 3).SetCoil(10, false, false, true)
				c.quirk(u)
				config := Config{Endpoint: dev.Endpoint(), UnitID: 1}
				channel := driver.Channel{Address: c.address}
				assert.ErrorContains(t, write(t, open(t, newDriver(), config), channel, c.value), "modbus."+c.advice)
				require.Empty(t, u.Writes())

				config.Writes = c.settings
				require.NoError(t, write(t, open(t, newDriver(), config), channel, c.value))
				require.Len(t, u.Writes(), 1)
				assert.Equal(t, c.want, u.Writes()[0].Values)
			})
		})
	}
}

// Req: F-09. Unit 1 gets plain writes, and unit 2 gets blocks. Both change by themselves between the writes.
func TestBlocksHaveEffectOfPlainWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 12
		r := rand.New(rand.NewPCG(1, 0))
		dev := plc(t, 1)
		dev.Unit(2).RequireBlock(modbustest.Block{Address: 10, Count: size}).AtMost(5, false)
		plain := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1})
		settings := writeBlock(address.Holding, size, nil)
		blocks := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 2, MaxReadRegisters: 5, Writes: settings})
		for range 200 {
			for i := range uint16(size) {
				value := uint16(r.Uint32())
				dev.Unit(1).SetHolding(10+i, value)
				dev.Unit(2).SetHolding(10+i, value)
			}
			kinds := []struct {
				part     string
				dataType driver.DataType
				value    any
			}{
				{fmt.Sprint(".", r.IntN(16)), driver.Bool, r.IntN(2) == 0},
				{".6-9", driver.Uint16, r.IntN(16)},
				{"", "bcd32", r.IntN(1e8)},
				{".low", driver.Int8, int8(r.Uint32())},
				{"", driver.Int16, int16(r.Uint32())},
				{"", driver.Float32, r.Float32()},
				{"", driver.Uint64, r.Uint64()},
			}
			kind := kinds[r.IntN(len(kinds))]
			channel := driver.Channel{Address: fmt.Sprintf("holding:%d%s", 10+r.IntN(size-3), kind.part), DataType: kind.dataType}
			channel.WordOrder = []string{"ABCD", "CDAB", "BADC", "DCBA"}[r.IntN(4)]
			require.NoError(t, write(t, plain, channel, kind.value))
			require.NoError(t, write(t, blocks, channel, kind.value))
			for i := range uint16(size) {
				require.Equal(t, dev.Unit(1).Holding(10+i), dev.Unit(2).Holding(10+i), channel)
			}
			time.Sleep(settleWait)
		}
	})
}

// Req: F-09
func TestConcurrentRewritesLoseNoBit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		dev.Unit(1).SetHolding(10, 0)
		dev.Delay(time.Millisecond)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, Writes: address.WriteSettings{ReadModifyWrite: true}})
		var writers sync.WaitGroup
		for bit := range 16 {
			writers.Go(func() { assert.NoError(t, write(t, d, driver.Channel{Address: fmt.Sprint("holding:10.", bit)}, true)) })
		}
		writers.Wait()
		assert.EqualValues(t, 0xFFFF, dev.Unit(1).Holding(10))
	})
}

// Req: F-09
func TestLateReadbackDoesNotUndoSafeValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		u := dev.Unit(1).SetHolding(10, 50, 60)
		started := time.Now()
		u.Intercept(func(request []byte, execute func() []byte) []byte {
			if request[0] == 3 && time.Since(started) < settleWait/2 {
				return []byte{3, 4, 0, 50, 0, 60}
			}
			return execute()
		})
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, Writes: writeBlock(address.Holding, 2, nil)})
		require.NoError(t, d.Write(driver.With(t.Context(), driver.Options{Hold: true}), driver.Channel{Address: "holding:10"}, 1))
		require.NoError(t, d.Write(driver.With(t.Context(), driver.Options{Hold: true}), driver.Channel{Address: "holding:11"}, 2))
		assert.Equal(t, []uint16{1, 2}, u.Writes()[1].Values)
	})
}

// Req: F-09
func TestHoldNeverGuessesUnreadNeighbours(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		u := dev.Unit(1).SetHolding(10, 50, 60).FailFunction(3, 4)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, Writes: writeBlock(address.Holding, 2, nil)})
		hold := func() error {
			return d.Write(driver.With(t.Context(), driver.Options{Hold: true}), driver.Channel{Address: "holding:10"}, 1)
		}
		assert.False(t, driver.MaybeDone(hold()))
		u.IgnoreFunction(3)
		assert.ErrorContains(t, hold(), "not written: modbus.writeBlocks must read holding:10 to 11 first")
		assert.Empty(t, u.Writes())
	})
}

// Req: F-09
func TestBlockReadNeverSplitsDeclaredNumber(t *testing.T) {
	for limit := 1; limit <= 7; limit++ {
		synctest.Test(t, func(t *testing.T) {
			dev := plc(t, 1)
			u := dev.Unit(1).SetHolding(10, 1, 2, 3, 4, 5, 6, 7)
			boundaries := []byte{10, 11, 13, 15, 17}
			u.Intercept(func(request []byte, execute func() []byte) []byte {
				assert.Subset(t, boundaries, []byte{request[2], request[2] + request[4]}, limit)
				if request[0] == 3 {
					assert.LessOrEqual(t, int(request[4]), max(limit, 2), limit)
				}
				return execute()
			})
			d := open(t, newDriver(), Config{
				Endpoint: dev.Endpoint(), UnitID: 1, MaxReadRegisters: limit, Writes: writeBlock(address.Holding, 7, nil),
				Channels: []driver.Channel{
					{Address: "holding:11", DataType: driver.Float32},
					{Address: "holding:13", DataType: driver.Int32, Count: 2},
				},
			})
			require.NoError(t, write(t, d, driver.Channel{Address: "holding:10"}, 9))
			assert.Equal(t, []uint16{9, 2, 3, 4, 5, 6, 7}, u.Writes()[0].Values)
		})
	}
}

// Req: F-09
func TestNeighboursNeverComeFromEarlierRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		u := dev.Unit(1).SetHolding(10, 0, 0)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, Writes: writeBlock(address.Holding, 2, nil)})
		for value := range uint16(5) {
			require.NoError(t, write(t, d, driver.Channel{Address: "holding:11"}, 50+value))
			readOne(t, d, driver.Channel{Address: "holding:11"})
			u.SetHolding(11, 100*value)
			require.NoError(t, d.Write(t.Context(), driver.Channel{Address: "holding:10"}, value))
			assert.Equal(t, 100*value, u.Holding(11))
		}
	})
}

// After NotMeasured, a hold does not go on with the next output.
//
// Req: S-14
func TestSlowBlockFailsOnlyItsOwnWrite(t *testing.T) {
	const count = 4
	for limit := 1500 * time.Millisecond; limit <= count*time.Second; limit += 500 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			dev := plc(t, 1)
			u := dev.Unit(1).SetHolding(10, 1, 2, 3, 4)
			d := open(t, newDriver(), Config{
				Endpoint: dev.Endpoint(), UnitID: 1, RequestDelay: time.Second, MaxReadRegisters: 1,
				Writes: writeBlock(address.Holding, count, nil),
			})
			ctx, cancel := context.WithTimeout(driver.With(t.Context(), driver.Options{Hold: true}), limit-100*time.Millisecond)
			defer cancel()
			err := d.Write(ctx, driver.Channel{Address: "holding:10"}, 0)
			assert.Equal(t, driver.ReasonConfigurationError, driver.ReasonOf(err), "%s: %v", limit, err)
			assert.ErrorContains(t, err, "probe.timeout", limit)
			assert.False(t, driver.MaybeDone(err), limit)
			assert.Empty(t, u.Writes(), limit)
		})
	}
}
