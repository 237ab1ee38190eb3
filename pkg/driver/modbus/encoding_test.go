package modbus

import (
	"fmt"
	"math/bits"
	"math/rand/v2"
	"os"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
)

func readOne(t *testing.T, d driver.Device, channel driver.Channel) any {
	t.Helper()
	value, err := drivertest.ReadOne(t.Context(), d, channel)
	require.NoError(t, err, channel)
	return value
}

// Req: F-09
func TestEveryBitFieldUsesOnlyItsBits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := rand.New(rand.NewPCG(1, 0))
		dev := plc(t, 1)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1})
		for order, rotation := range map[string]int{"ABCD": 0, "CDAB": 0, "BADC": 8, "DCBA": 8} {
			for last := range 16 {
				for first := range last + 1 {
					channel := driver.Channel{Address: fmt.Sprintf("holding:3.%d-%d", first, last), WordOrder: order}
					values := 1 << (last - first + 1)
					register := r.IntN(1 << 16)
					dev.Unit(1).SetHolding(3, bits.RotateLeft16(uint16(register), rotation))
					before := register >> first % values
					require.Equal(t, uint16(before), readOne(t, d, channel), channel)

					after := r.IntN(values)
					require.NoError(t, write(t, d, channel, after), channel)
					require.Error(t, write(t, d, channel, values), channel)
					want := uint16(register + (after-before)<<first)
					require.Equal(t, bits.RotateLeft16(want, rotation), dev.Unit(1).Holding(3), channel)
					outputs, err := address.Outputs(channel, ZeroBased)
					require.NoError(t, err)
					require.Len(t, outputs, last-first+1)
				}
			}
		}
	})
}

// Req: F-09
func TestBCDHasOnlyDecimalDigits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := rand.New(rand.NewPCG(1, 0))
		dev := plc(t, 1)
		u := dev.Unit(1).SetHolding(0, 0x1234)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, WordOrder: CDAB})
		short := driver.Channel{Address: "holding:0", DataType: driver.BCD16}
		long := driver.Channel{Address: "holding:0", DataType: driver.BCD32}
		assert.Equal(t, uint16(1234), readOne(t, d, short))
		assert.Error(t, write(t, d, short, 10_000))
		assert.Error(t, write(t, d, long, 100_000_000))
		for range 200 {
			number := r.Uint32N(100_000_000)
			require.NoError(t, write(t, d, long, number))
			require.Equal(t, fmt.Sprintf("%08d", number), fmt.Sprintf("%04x%04x", u.Holding(1), u.Holding(0)))
			require.Equal(t, number, readOne(t, d, long))

			register := uint16(r.IntN(2))
			u.SetHolding(register, u.Holding(register)|0xA<<(4*r.IntN(4)))
			samples, err := d.Read(t.Context(), []driver.Channel{long})
			require.NoError(t, err)
			require.Equal(t, driver.StatusBadConfigurationError, samples[0].Status)
		}
	})
}

// Req: F-09
func TestWordOrdersAgreeWithTheirDocumentation(t *testing.T) {
	api, err := os.ReadFile("../../../generated/openapi/schema.json")
	require.NoError(t, err)
	assert.Contains(t, string(api), "BADC and DCBA swap the two bytes of every register: also of 16-bit values")
	reference, err := os.ReadFile("../../../docs/reference/addresses.md")
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		dev.Unit(1).SetHolding(0, 0x1234, 0x5678)
		for _, order := range []WordOrder{ABCD, CDAB, BADC, DCBA} {
			d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, WordOrder: order})
			row := fmt.Sprintf("| %s | %#x |", order, readOne(t, d, driver.Channel{Address: "holding:0", DataType: driver.Uint32}))
			for _, part := range []string{"", ".low", ".4-11"} {
				row += fmt.Sprintf(" %#x |", readOne(t, d, driver.Channel{Address: "holding:0" + part}))
			}
			assert.Contains(t, string(reference), row)
		}
	})
}
