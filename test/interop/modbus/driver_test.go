//go:build extended

package modbus

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus"
	"github.com/fieldplane/fieldplane/test/interop/faultproxy"
)

// Req: P-13 (telegraf#7518: word order of floats and 64-bit integers)
func TestValuesAreReadInAllWordOrders(t *testing.T) {
	t.Parallel()
	withEach(t, func(t *testing.T, _ *peer, network *faultproxy.Proxy) {
		d := open(t, newDriver(), modbus.Config{Endpoint: endpoint(network)})
		for i, order := range []modbus.WordOrder{modbus.ABCD, modbus.CDAB, modbus.BADC, modbus.DCBA} {
			for _, c := range []struct {
				address  int
				dataType driver.DataType
				want     any
			}{
				{2 * i, driver.Float32, float32(25.5)},
				{8 + 4*i, driver.Int64, int64(0x0102030405060708)},
				{8 + 4*i, driver.Uint64, uint64(0x0102030405060708)},
			} {
				channel := driver.Channel{Address: fmt.Sprintf("holding:%d", c.address), DataType: c.dataType, WordOrder: string(order)}
				got, err := drivertest.ReadOne(t.Context(), d, channel)
				require.NoError(t, err, "%s as %s in %s", channel.Address, c.dataType, order)
				assert.Equal(t, c.want, got, "%s as %s in %s", channel.Address, c.dataType, order)
			}
		}
	})
}

// Req: P-13 (OpenEMS#86: off by one, and values that straddle two others)
func TestAddressesFollowTheConfiguredNumbering(t *testing.T) {
	t.Parallel()
	withEach(t, func(t *testing.T, _ *peer, network *faultproxy.Proxy) {
		drv := newDriver()
		zero := open(t, drv, modbus.Config{Endpoint: endpoint(network)})
		reference := open(t, drv, modbus.Config{Endpoint: endpoint(network), Addressing: modbus.Reference})
		for _, c := range []struct {
			device  driver.Device
			channel driver.Channel
			want    any
		}{
			{zero, driver.Channel{Address: "holding:24", DataType: driver.Float32}, float32(25.5)},
			{zero, driver.Channel{Address: "holding:26", DataType: driver.Float32}, float32(26.5)},
			{reference, driver.Channel{Address: "40025", DataType: driver.Float32}, float32(25.5)},
			{reference, driver.Channel{Address: "400027", DataType: driver.Float32}, float32(26.5)},
			{reference, driver.Channel{Address: "40001"}, uint16(16844)},
			{reference, driver.Channel{Address: "30001"}, uint16(1234)},
			{reference, driver.Channel{Address: "10002"}, true},
			{reference, driver.Channel{Address: "00001"}, true},
			{zero, driver.Channel{Address: "input:1", DataType: driver.Int16}, int16(-1)},
			{zero, driver.Channel{Address: "coil:1"}, false},
		} {
			got, err := drivertest.ReadOne(t.Context(), c.device, c.channel)
			require.NoError(t, err, c.channel.Address)
			assert.Equal(t, c.want, got, c.channel.Address)
		}
		_, err := drivertest.ReadOne(t.Context(), zero, driver.Channel{Address: "40001"})
		assert.Equal(t, driver.ReasonConfigurationError, driver.ReasonOf(err), "an undeclared reference number")
		assert.Equal(t, 1, network.Accepted())
	})
}

// Req: P-13
func TestWrittenValuesAreReadBack(t *testing.T) {
	t.Parallel()
	withEach(t, func(t *testing.T, _ *peer, network *faultproxy.Proxy) {
		d := open(t, newDriver(), modbus.Config{Endpoint: endpoint(network)})
		for _, c := range []struct {
			channel driver.Channel
			value   any
		}{
			{driver.Channel{Address: "coil:1"}, true},
			{driver.Channel{Address: "coil:0"}, false},
			{driver.Channel{Address: "holding:30"}, uint16(54321)},
			// Writing a bool must not change other bits.
			{driver.Channel{Address: "holding:30"}, uint16(0)},
			{driver.Channel{Address: "holding:30", DataType: driver.Bool}, true},
			{driver.Channel{Address: "holding:30", DataType: driver.Int32, WordOrder: "CDAB"}, int32(-123456)},
			{driver.Channel{Address: "holding:32", DataType: driver.Float32, WordOrder: "BADC"}, float32(25.5)},
			{driver.Channel{Address: "holding:34", DataType: driver.Float64, WordOrder: "DCBA"}, 25.5},
			{driver.Channel{Address: "holding:34", DataType: driver.Uint64}, uint64(1<<63 + 5)},
			{driver.Channel{Address: "holding:30", DataType: driver.String, Count: 8}, "Mixer 7 in Halle"},
			{driver.Channel{Address: "holding:30", DataType: driver.String, Count: 8, WordOrder: "BADC"}, "Mischer"},
			{driver.Channel{Address: "holding:30[3]", DataType: driver.Int16}, int16(-2)},
		} {
			assert.NoError(t, d.Write(t.Context(), c.channel, c.value), c.channel.Address)
			got, err := drivertest.ReadOne(t.Context(), d, c.channel)
			require.NoError(t, err, c.channel.Address)
			assert.Equal(t, c.value, got, c.channel.Address)
		}
		// A written float can also be read as two registers: 25.5 is 41cc 0000.
		assert.NoError(t, d.Write(t.Context(), driver.Channel{Address: "holding:30", DataType: driver.Float32}, 25.5))
		for address, want := range map[string]uint16{"holding:30": 0x41cc, "holding:31": 0} {
			got, err := drivertest.ReadOne(t.Context(), d, driver.Channel{Address: address})
			require.NoError(t, err, address)
			assert.Equal(t, want, got, address)
		}
		err := d.Write(t.Context(), driver.Channel{Address: "holding:28"}, 1)
		e, ok := errors.AsType[*driver.Error](err)
		require.True(t, ok, "a register that is not there: %v", err)
		assert.True(t, e.Responded, "a register that is not there")
		assert.Equal(t, driver.ReasonConfigurationError, e.Reason, "a register that is not there")
	})
}

// Req: F-02 (pymodbus knows function 22, modbus-serial does not)
func TestBitsOfRegisters(t *testing.T) {
	t.Parallel()
	withEach(t, func(t *testing.T, p *peer, network *faultproxy.Proxy) {
		d := open(t, newDriver(), modbus.Config{Endpoint: endpoint(network)})
		word := driver.Channel{Address: "holding:30"}
		bit := driver.Channel{Address: "holding:30.9"}
		require.NoError(t, d.Write(t.Context(), word, uint16(0xF00F)))
		want := uint16(0xF20F)
		err := d.Write(t.Context(), bit, true)
		if p.program[0] == "node" {
			assert.Equal(t, driver.ReasonNotSupported, driver.ReasonOf(err))
			assert.ErrorContains(t, err, "modbus.bitWrite: ReadModifyWrite")
			config := modbus.Config{Endpoint: endpoint(network)}
			config.Writes.ReadModifyWrite = true
			assert.NoError(t, open(t, newDriver(), config).Write(t.Context(), bit, true))
		} else if err != nil {
			t.Error(err)
		}
		samples, err := d.Read(t.Context(), []driver.Channel{word, bit})
		require.NoError(t, err)
		assert.Equal(t, want, samples[0].Value)
		assert.Equal(t, want&0x200 != 0, samples[1].Value)
	})
}

// Req: P-06
func TestIdentityAndDeclaredChannels(t *testing.T) {
	t.Parallel()
	withEach(t, func(t *testing.T, _ *peer, network *faultproxy.Proxy) {
		d := open(t, newDriver(), modbus.Config{Endpoint: endpoint(network), Verify: true, Channels: []driver.Channel{
			{Name: "flow", Address: "holding:0", DataType: driver.Float32},
			{Name: "recipe", Address: "holding:40", Count: 3},
			{Name: "gone", Address: "holding:41", Count: 3},
			{Name: "valves", Address: "coil:0", Count: 4},
			{Name: "no input", Address: "input:4"},
		}})
		id, err := d.Identify(t.Context())
		require.NoError(t, err)
		assert.Equal(t, driver.Identity{Vendor: "Acme", Product: "Mixer", Revision: "V2.1"}, id)
		list, err := d.Channels(t.Context(), 0)
		require.NoError(t, err)
		require.Len(t, list.Items, 5)
		for i, refused := range []bool{false, false, true, false, true} {
			got := list.Items[i]
			assert.Equal(t, refused, got.Problem == driver.ReasonConfigurationError, "%+v, want refused", got)
		}
		assert.Equal(t, 1, network.Accepted())
	})
}

// Req: P-13 (goburrow#64: transaction ids off by one for ever after one slow reply)
func TestSlowReplyFailsOnlyOneCheck(t *testing.T) {
	t.Parallel()
	withEach(t, func(t *testing.T, _ *peer, network *faultproxy.Proxy) {
		const timeout = 400 * time.Millisecond
		d := open(t, newDriver(), modbus.Config{Endpoint: endpoint(network), Timeout: timeout})
		mustCheck(t, d)
		network.DelayNext(timeout * 3 / 2)
		mustFail(t, d, driver.ReasonTimeout)
		for range 5 {
			mustCheck(t, d)
		}
		v, err := drivertest.ReadOne(t.Context(), d, driver.Channel{Address: "holding:40"})
		require.NoError(t, err, "another request's reply")
		assert.Equal(t, uint16(1), v, "another request's reply")
	})
}

// Req: P-13 (device-modbus-go#606: "broken pipe" until the process restarts)
func TestNextCheckReconnects(t *testing.T) {
	t.Parallel()
	withEach(t, func(t *testing.T, p *peer, network *faultproxy.Proxy) {
		const timeout = 400 * time.Millisecond
		d := open(t, newDriver(), modbus.Config{Endpoint: endpoint(network), Timeout: timeout})
		mustCheck(t, d)

		network.Reset()
		mustCheck(t, d)

		p.stop()
		mustFail(t, d, driver.ReasonConnectionLost, driver.ReasonRefused)
		p.start(t)
		mustCheck(t, d)

		network.Refuse()
		mustFail(t, d, driver.ReasonRefused)
		require.NoError(t, network.Accept())
		mustCheck(t, d)

		network.Blackhole(true)
		mustFail(t, d, driver.ReasonTimeout)
		mustFail(t, d, driver.ReasonTimeout)
		network.Blackhole(false)
		mustRecover(t, d)

		network.HalfOpen()
		mustFail(t, d, driver.ReasonTimeout)
		mustRecover(t, d)

		network.SlowBytes(10 * time.Millisecond)
		mustCheck(t, d)
		network.SlowBytes(timeout)
		mustFail(t, d, driver.ReasonTimeout)
		network.SlowBytes(0)
		mustCheck(t, d)
		assert.LessOrEqual(t, network.Open(), 2)
	})
}

// Req: P-13 (device-modbus-go#356: few connections, several unit ids)
func TestUnitsOfOneDeviceShareOneConnection(t *testing.T) {
	t.Parallel()
	withEach(t, func(t *testing.T, _ *peer, network *faultproxy.Proxy) {
		drv := newDriver()
		for unit := uint8(1); unit <= 3; unit++ {
			// After a timeout the driver connects again, and a busy machine can delay the peer for seconds.
			d := open(t, drv, modbus.Config{Endpoint: endpoint(network), UnitID: unit, Timeout: 30 * time.Second})
			mustCheck(t, d)
			v, err := drivertest.ReadOne(t.Context(), d, driver.Channel{Address: "holding:99"})
			require.NoError(t, err, "unit %d", unit)
			assert.Equal(t, uint16(unit), v, "unit %d", unit)
		}
		assert.Equal(t, 1, network.Accepted())
	})
}

// Req: P-13 (an absent unit: pymodbus is unresponsive, modbus-serial responds)
func TestAbsentUnitDoesNotAffectOthers(t *testing.T) {
	t.Parallel()
	absent := func(t *testing.T, p *peer) (neighbour, d driver.Device, network *faultproxy.Proxy) {
		network = faultproxy.Start(t, p.address)
		drv := newDriver()
		neighbour = open(t, drv, modbus.Config{Endpoint: endpoint(network), Timeout: 300 * time.Millisecond})
		return neighbour, open(t, drv, modbus.Config{Endpoint: endpoint(network), UnitID: 42, Timeout: 300 * time.Millisecond}), network
	}
	t.Run("pymodbus", func(t *testing.T) {
		neighbour, d, network := absent(t, pymodbus(t))
		for range 5 {
			mustFail(t, d, driver.ReasonTimeout)
			mustCheck(t, neighbour)
		}
		assert.Equal(t, 1, network.Accepted())
	})
	t.Run("modbus-serial", func(t *testing.T) {
		_, d, _ := absent(t, modbusSerial(t))
		mustCheck(t, d)
	})
}
