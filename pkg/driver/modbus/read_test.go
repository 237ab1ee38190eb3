package modbus

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
)

// holdings returns n holding registers that start at first, with a distance of step.
func holdings(first, n, step int) []driver.Channel {
	var channels []driver.Channel
	for i := range n {
		channels = append(channels, driver.Channel{Name: fmt.Sprint(i), Address: fmt.Sprintf("holding:%d", first+i*step)})
	}
	return channels
}

// fill sets n holding registers to their own address.
func fill(u *modbustest.Unit, n int) *modbustest.Unit {
	for i := range n {
		u.SetHolding(uint16(i), uint16(i))
	}
	return u
}

// Req: P-13, P-15 (at most 125 registers or 2000 bits in one request, gaps of at most maxReadGap)
func TestNeighboursShareRequest(t *testing.T) {
	for _, c := range []struct {
		name     string
		channels []driver.Channel
		requests int
	}{
		{"no channels", nil, 0},
		{"a hundred neighbours", holdings(0, 100, 1), 1},
		{"every other register", holdings(0, 60, 2), 1},
		{"largest gap in one request", holdings(0, 5, 17), 1},
		{"larger gap", holdings(0, 5, 18), 5},
		{"maximum of one request", holdings(0, 125, 1), 1},
		{"one more than the maximum", holdings(0, 126, 1), 2},
		{"the same channel many times", slices.Repeat(holdings(3, 1, 1), 50), 1},
		{"unsorted", append(holdings(5, 3, 1), holdings(0, 5, 1)...), 1},
		{"overlapping values", []driver.Channel{
			{Address: "holding:0", DataType: driver.Uint64}, {Address: "holding:1", DataType: driver.Uint32}, {Address: "holding:2"},
		}, 1},
		{"wide value after 124 registers", append(holdings(0, 124, 1), driver.Channel{Address: "holding:124", DataType: driver.Float32}),
			2},
		{"two tables", append(holdings(0, 3, 1), driver.Channel{Address: "input:0"}), 2},
		{"bits, elements and texts", []driver.Channel{
			{Address: "holding:9.3"}, {Address: "holding:9.0"}, {Address: "holding:9"}, {Address: "holding:5[2]", DataType: driver.Float32},
			{Address: "holding:20", DataType: driver.String, Count: 8}, {Address: "holding:20[3].1"},
		}, 1},
		{"coils", []driver.Channel{{Address: "coil:0"}, {Address: "coil:9"}, {Address: "coil:24"}, {Address: "discrete:1"}}, 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dev := plc(t)
				u := fill(dev.Unit(1), 300).SetInput(0, 77).SetDiscrete(1, true)
				for i := range 30 {
					u.SetCoil(uint16(i), i == 9 || i == 24)
				}
				d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, MaxReadGap: 16})
				samples, err := d.Read(t.Context(), c.channels)
				require.NoError(t, err)
				require.Len(t, samples, len(c.channels))
				assert.Equal(t, c.requests, dev.Requests())
				for i, channel := range c.channels {
					// The values must be the same as in separate requests.
					want, err := drivertest.ReadOne(t.Context(), d, channel)
					require.NoError(t, err, channel.Address)
					assert.Nil(t, samples[i].Err, channel.Address)
					assert.Equal(t, want, samples[i].Value, channel.Address)
					assert.Equal(t, driver.StatusGood, samples[i].Status, channel.Address)
				}
			})
		})
	}
}

// Req: F-12
func TestOnlyDeclaredAddressesAreRead(t *testing.T) {
	tables := []string{1: "coil", 2: "discrete", 3: "holding", 4: "input"}
	for seed := range uint64(30) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			dev := plc(t)
			u := fill(dev.Unit(1), 100).SetInput(0, make([]uint16, 100)...)
			u.SetCoil(0, make([]bool, 100)...).SetDiscrete(0, make([]bool, 100)...)
			c := Config{Endpoint: dev.Endpoint(), UnitID: 1, Verify: true}
			declared := map[string]bool{}
			for range 1 + r.IntN(200) {
				at := fmt.Sprint(tables[1+r.IntN(4)], ":", 1+r.IntN(99))
				declared[at] = true
				c.Channels = append(c.Channels, driver.Channel{Address: at})
			}
			u.Intercept(func(request []byte, execute func() []byte) []byte {
				if isRead(request[0]) {
					first := binary.BigEndian.Uint16(request[1:])
					for i := range binary.BigEndian.Uint16(request[3:]) {
						assert.Contains(t, declared, fmt.Sprint(tables[request[0]], ":", first+i), "seed %d", seed)
					}
				}
				return execute()
			})
			d := open(t, newDriver(), c)
			mustCheck(t, d)
			_, err := d.Identify(t.Context())
			require.Equal(t, driver.ReasonNotSupported, driver.ReasonOf(err))
			_, err = d.Channels(t.Context(), 0)
			require.NoError(t, err)
			samples, err := d.Read(t.Context(), c.Channels)
			require.NoError(t, err)
			for i, s := range samples {
				assert.Equal(t, driver.StatusGood, s.Status, "seed %d: %s", seed, c.Channels[i].Address)
			}
		})
	}
}

// Req: F-12
func TestBitsFromZeroAreReadOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		dev.Unit(1).SetCoil(0, make([]bool, 100)...)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, ReadBitsFromZero: true})
		_, err := d.Read(t.Context(), []driver.Channel{{Address: "coil:3"}, {Address: "coil:50"}, {Address: "coil:99"}})
		require.NoError(t, err)
		assert.Equal(t, 1, dev.Requests())
	})
}

// A device that fills long replies with zeros returns correct values if each is read singly.
//
// Req: F-09, F-12 (influxdata/telegraf#12071)
func TestZeroFillIsCuredBySingleReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		u := dev.Unit(1).SetHolding(0, 1, 2, 3)
		u.Intercept(func(request []byte, execute func() []byte) []byte {
			reply := execute()
			if request[0] == 3 {
				clear(reply[4:])
			}
			return reply
		})
		writes := address.WriteSettings{Blocks: []address.Block{{Table: address.Holding, Count: 3}}}
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, MaxReadRegisters: 1, Writes: writes})
		require.NoError(t, write(t, d, driver.Channel{Address: "holding:0"}, uint16(9)))
		samples, err := d.Read(t.Context(), holdings(0, 3, 1))
		require.NoError(t, err)
		assert.Equal(t, []driver.Sample{
			{Value: uint16(9), Request: 1}, {Value: uint16(2), Request: 2}, {Value: uint16(3), Request: 3},
		}, samples)
	})
}

// Req: P-15
func TestDecodeAnywhereInBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		dev.Unit(1).SetHolding(10, 1, 0x41cc, 0x0000, 0x0000, 0x41cc, 0xffff).SetCoil(7, true, false, true, false, false, false, false,
			false, false, true)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, MaxReadGap: 16})
		samples, err := d.Read(t.Context(), []driver.Channel{
			{Address: "coil:16"},
			{Address: "holding:15", DataType: driver.Int16},
			{Address: "holding:11", DataType: driver.Float32},
			{Address: "coil:7"},
			{Address: "holding:13", DataType: driver.Float32, WordOrder: "CDAB"},
			{Address: "coil:8"},
			{Address: "holding:10", DataType: driver.Bool},
			{Address: "coil:7[9]"},
			{Address: "holding:11[1]", DataType: driver.Float32, WordOrder: "CDAB"},
			{Address: "holding:11.14"},
			{Address: "holding:11.15"},
			{Address: "holding:11.6", WordOrder: "BADC"},
			{Address: "holding:10[1].3"},
		})
		want := []any{true, int16(-1), float32(25.5), true, float32(25.5), false, true, true, float32(25.5), true, false, true, true}
		require.NoError(t, err)
		for i, w := range want {
			assert.Equal(t, w, samples[i].Value, "channel %d", i)
		}
		assert.Equal(t, 2, dev.Requests())
	})
}

// Req: P-13, P-15
func TestRefusedRegistersAreRemembered(t *testing.T) {
	for _, c := range []struct {
		name  string
		setup func(u *modbustest.Unit)
		// channels are read. refused are those that the device refuses. first and later are the maximum numbers of requests for the first
		// and each further Read.
		channels     []driver.Channel
		refused      []int
		first, later int
	}{
		{"missing register", func(u *modbustest.Unit) {
			fill(u, 50)
			for i := 51; i < 100; i++ {
				u.SetHolding(uint16(i), uint16(i))
			}
		}, holdings(0, 100, 1), []int{50}, 16, 10},
		{"missing registers in a gap", func(u *modbustest.Unit) {
			fill(u, 10)
			for i := 20; i < 30; i++ {
				u.SetHolding(uint16(i), uint16(i))
			}
		}, append(holdings(0, 10, 1), holdings(20, 10, 1)...), nil, 3, 2},
		{"limit below the standard", func(u *modbustest.Unit) { fill(u, 100).AtMost(30, false) }, holdings(0, 100, 1), nil, 7, 4},
		{"unreadable table", func(u *modbustest.Unit) { fill(u, 10).FailFunction(3, 1) }, holdings(0, 10, 1),
			[]int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}, 1, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dev := plc(t)
				c.setup(dev.Unit(1))
				d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, MaxReadGap: 16})
				for round, most := range []int{c.first, c.later, c.later} {
					before := dev.Requests()
					samples, err := d.Read(t.Context(), c.channels)
					require.NoError(t, err)
					assert.LessOrEqual(t, dev.Requests()-before, most, "round %d", round)
					for i, s := range samples {
						if slices.Contains(c.refused, i) {
							require.NotNil(t, s.Err, "channel %d", i)
							assert.True(t, s.Err.Responded, "channel %d", i)
							assert.Equal(t, driver.StatusBadConfigurationError, s.Status, "channel %d", i)
							continue
						}
						require.Nil(t, s.Err, "channel %d", i)
						assert.Equal(t, fmt.Sprintf("holding:%d", s.Value), c.channels[i].Address, "channel %d", i)
					}
				}
			})
		})
	}
}

// Req: P-15
func TestRefusalExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		fill(dev.Unit(1), 20)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1}).(*device)
		samples := make([]driver.Sample, 20)
		all, err := d.spans(t.Context(), holdings(0, 20, 1), samples, nil)
		require.NoError(t, err)
		now := time.Now()
		d.joins.split(all[10], now)
		assert.Len(t, d.blocks(all, 0, now.Add(splitFor-1)), 2)
		assert.Len(t, d.blocks(all, 0, now.Add(splitFor)), 1)
	})
}

// Req: P-15 (Modbus 4, 6, 0x0A, 0x0B)
func TestExceptionsSetQuality(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		u := fill(dev.Unit(1), 20)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1})
		channels := holdings(0, 20, 1)
		read := func(what string, status driver.StatusCode) {
			t.Helper()
			samples, err := d.Read(t.Context(), channels)
			require.NoError(t, err, what)
			for i, s := range samples {
				assert.Equal(t, status, s.Status, "%s: %d", what, i)
				assert.Equal(t, status.Good(), s.Err == nil, "%s: %d", what, i)
				assert.Equal(t, status.Good(), s.Value != nil, "%s: %d", what, i)
			}
		}
		read("at first", driver.StatusGood)
		u.Busy(1)
		read("busy once", driver.StatusGood)
		u.Busy(2)
		read("busy twice", driver.StatusUncertainLastUsableValue)
		u.Fail(4)
		read("failed", driver.StatusBadDeviceFailure)
		for _, code := range []byte{0x0A, 0x0B} {
			u.Fail(code)
			samples, err := d.Read(t.Context(), channels)
			assert.Equal(t, driver.ReasonUnitNotResponding, driver.ReasonOf(err),
				"exception %#x: want no samples and UnitNotResponding", code)
			assert.Nil(t, samples, "exception %#x", code)
		}
		u.Fail(0)
		read("at last", driver.StatusGood)
	})
}

// Req: P-15
func TestUnreadableChannelsDoNotAffectOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		fill(dev.Unit(1), 20)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1})
		samples, err := d.Read(t.Context(), []driver.Channel{
			{Name: "a", Address: "holding:7"},
			{Name: "b", Address: "nowhere"},
			{Name: "c", Address: "holding:1", DataType: driver.String},
			{Name: "d", Address: "holding:1", Count: 3},
			{Name: "e", Address: "coil:0", DataType: driver.Float32},
			{Name: "f", Address: "holding:65535", DataType: driver.Float32},
			{Name: "g", Address: "holding:1", DataType: driver.Uint16, Count: 3},
			{Name: "h", Address: "holding:1.16"},
		})
		require.NoError(t, err)
		require.Equal(t, uint16(7), samples[0].Value)
		for i, s := range samples[1:] {
			require.NotNil(t, s.Err, "channel %d", i+1)
			assert.False(t, s.Err.Responded, "channel %d", i+1)
			assert.Equal(t, driver.StatusBadConfigurationError, s.Status, "channel %d", i+1)
			assert.Nil(t, s.Value, "channel %d", i+1)
		}
	})
}

// Req: P-13
func TestLinkFailureReturnsNoSamples(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		fill(dev.Unit(1), 300)
		// There are three requests. With one timeout for each, they would take 6 s.
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, Timeout: 2 * time.Second})
		channels := holdings(0, 300, 1)
		_, err := d.Read(t.Context(), channels)
		require.NoError(t, err)
		dev.Blackhole(true)
		began := time.Now()
		samples, err := d.Read(t.Context(), channels)
		took := time.Since(began)
		require.Nil(t, samples)
		assert.Equal(t, driver.ReasonTimeout, driver.ReasonOf(err))
		assert.LessOrEqual(t, took, 5*time.Second)
		dev.Blackhole(false)
		dev.Reset()
		_, err = d.Read(t.Context(), channels)
		assert.NoError(t, err, "after recovery")

		// The device is silent, because a quick reply may overtake the cancellation.
		dev.Blackhole(true)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		began = time.Now()
		_, err = d.Read(ctx, channels)
		assert.ErrorAs(t, err, new(*driver.Error))
		assert.Less(t, time.Since(began), time.Second, "a canceled read must not wait for its timeout")
	})
}

// Req: P-13
func TestReadUsesOneConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		fill(dev.Unit(1), 300)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, CloseAfterPoll: true})
		for range 3 {
			_, err := d.Read(t.Context(), holdings(0, 300, 1))
			require.NoError(t, err)
		}
		assert.Equal(t, 3, dev.Accepted())
	})
}
