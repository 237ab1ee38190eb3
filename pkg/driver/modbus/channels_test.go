package modbus

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

func channels(t *testing.T, d driver.Device, limit int) (driver.ChannelList, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*timeout)
	defer cancel()
	return d.Channels(ctx, limit)
}

// Req: P-06, P-13
func TestDeclaredChannelsAreVerified(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		dev.Unit(1).SetCoil(0, true).SetInput(5, 1).SetDiscrete(0, true)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, Verify: true, Channels: []driver.Channel{
			{Name: "set", Address: "holding:900", Access: driver.AccessWrite},
			{Name: "flow", Address: "holding:0", DataType: driver.Float32, Access: driver.AccessRead},
			{Name: "gone", Address: "holding:500", DataType: driver.Int64},
			{Name: "valve", Address: "coil:0"},
			{Name: "level", Address: "input:5"},
			{Name: "door", Address: "discrete:0", Access: driver.AccessReadWrite},
			{Name: "recipe", Address: "holding:2", Count: 3},
			{Name: "running", Address: "holding:0.3"},
			{Name: "model", Address: "holding:0", DataType: driver.String, Count: 2},
			{Name: "serial", Address: "holding:0", DataType: driver.String},
		}})
		list, err := channels(t, d, 0)
		require.NoError(t, err)
		require.False(t, list.Truncated)
		want := []driver.ChannelInfo{
			{Name: "set", Address: "holding:900", DataType: driver.Uint16, Count: 1, Access: driver.AccessWrite},
			{Name: "flow", Address: "holding:0", DataType: driver.Float32, Count: 1, Access: driver.AccessRead},
			{
				Name:     "gone",
				Address:  "holding:500",
				DataType: driver.Int64,
				Count:    1,
				Access:   driver.AccessReadWrite,
				Problem:  driver.ReasonConfigurationError,
			},
			{Name: "valve", Address: "coil:0", DataType: driver.Bool, Count: 1, Access: driver.AccessReadWrite},
			{Name: "level", Address: "input:5", DataType: driver.Uint16, Count: 1, Access: driver.AccessRead},
			{
				Name:     "door",
				Address:  "discrete:0",
				DataType: driver.Bool,
				Count:    1,
				Access:   driver.AccessReadWrite,
				Problem:  driver.ReasonConfigurationError,
			},
			{
				Name:     "recipe",
				Address:  "holding:2[0]",
				DataType: driver.Uint16,
				Count:    3,
				Access:   driver.AccessReadWrite,
				Problem:  driver.ReasonConfigurationError,
			},
			{Name: "running", Address: "holding:0.3", DataType: driver.Bool, Count: 1, Access: driver.AccessReadWrite},
			{Name: "model", Address: "holding:0", DataType: driver.String, Count: 1, Access: driver.AccessReadWrite},
			{Name: "serial", Address: "holding:0", DataType: driver.String, Problem: driver.ReasonConfigurationError},
		}
		for i, got := range list.Items {
			assert.Equal(t, got.Problem != "", got.Message != "", "%s: problem %q with message %q", got.Name, got.Problem, got.Message)
			got.Message = ""
			want[i].Declared = true
			assert.Equal(t, want[i], got)
		}
		assert.Equal(t, 6, dev.Requests())
		// Check reads the first readable channel.
		result, err := check(t, d)
		require.NoError(t, err)
		assert.Empty(t, result.Reason)
	})
}

func TestLongBlockIsSplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		dev.Unit(1).SetHolding(0, make([]uint16, 1000)...).SetCoil(0, make([]bool, 2000)...)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, Verify: true, Channels: []driver.Channel{
			{Name: "log", Address: "holding:0", DataType: driver.Float64, Count: 250},
			{Name: "bits", Address: "coil:0", Count: 2000},
		}})
		list, err := channels(t, d, 0)
		require.NoError(t, err)
		require.Empty(t, list.Items[0].Problem)
		require.Empty(t, list.Items[1].Problem)
		assert.Equal(t, 9+1, dev.Requests(), "want 9 with whole numbers and one of 2000 bits")
	})
}

// Req: F-06
func TestNeighboursAreVerifiedTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		dev.Unit(1).SetHolding(0, make([]uint16, 1000)...)
		list, err := channels(t, open(t, newDriver(), Config{
			Endpoint: dev.Endpoint(), UnitID: 1, Verify: true, Channels: holdings(999, 1000, -1),
		}), 0)
		require.NoError(t, err)
		assert.Len(t, list.Items, 1000)
		assert.Equal(t, 8, dev.Requests())
	})
}

// Req: P-06
func TestVerificationFindsMissingRegistersInGeneratedLists(t *testing.T) {
	const registers = 400
	for seed := range uint64(40) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			dev := plc(t)
			u := dev.Unit(1).AtMost(r.IntN(2)*(1+r.IntN(60)), r.IntN(2) == 0)
			c := Config{Endpoint: dev.Endpoint(), UnitID: 1, Verify: true}
			declared := map[int]bool{}
			var missing []bool
			for _, register := range r.Perm(registers)[r.IntN(20):] {
				declared[register] = true
				c.Channels = append(c.Channels, holdings(register, 1, 1)...)
				isMissing := r.IntN(100) == 0
				missing = append(missing, isMissing)
				if !isMissing {
					u.SetHolding(uint16(register), 1)
				}
			}
			u.Intercept(func(request []byte, execute func() []byte) []byte {
				first := int(binary.BigEndian.Uint16(request[1:]))
				for i := range int(binary.BigEndian.Uint16(request[3:])) {
					assert.True(t, declared[first+i], "seed %d reads register %d", seed, first+i)
				}
				return execute()
			})
			list, err := channels(t, open(t, newDriver(), c), 0)
			require.NoError(t, err, seed)
			var refused []bool
			for _, item := range list.Items {
				refused = append(refused, item.Problem != "")
			}
			assert.Equal(t, missing, refused, seed)
		})
	}
}

// Req: P-06
func TestIgnoredChannelsBetweenVerifiedNeighboursAreNoFaultOfTheLink(t *testing.T) {
	const ignoredFrom = 1000
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		u := dev.Unit(1)
		u.SetHolding(0, make([]uint16, ignoredFrom)...)
		u.Intercept(func(request []byte, execute func() []byte) []byte {
			if binary.BigEndian.Uint16(request[1:]) >= ignoredFrom {
				return nil
			}
			return execute()
		})
		c := Config{Endpoint: dev.Endpoint(), UnitID: 1, Verify: true}
		for i := range maxTimeouts + 1 {
			c.Channels = append(c.Channels, holdings(100*i, 32, 1)...)
			c.Channels = append(c.Channels, holdings(ignoredFrom+100*i, 1, 1)...)
		}
		list, err := channels(t, open(t, newDriver(), c), 0)
		require.NoError(t, err)
		for i, item := range list.Items {
			ignored := (i+1)%(32+1) == 0
			assert.Equal(t, ignored, item.Problem != "", item.Address)
		}
	})
}

// Req: F-05
func TestOnlyEqualDevicesShareParsedChannels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drv := newDriver()
		endpoint := plc(t, 1).Endpoint()
		firstOf := func(c Config) *declaredChannel {
			c.Endpoint = endpoint
			c.Channels = holdings(0, 4, 1)
			return &open(t, drv, c).(*device).channels.parsed()[0]
		}
		usual := firstOf(Config{UnitID: 1})
		assert.Same(t, usual, firstOf(Config{UnitID: 2}))
		for _, other := range []Config{{WordOrder: DCBA}, {Addressing: Reference}, {ReadBitsFromZero: true}} {
			assert.NotSame(t, usual, firstOf(other), "%+v", other)
		}
	})
}

func TestChannelsWithoutVerification(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		d := open(t, newDriver(), Config{
			Endpoint: dev.Endpoint(), UnitID: 1, Channels: []driver.Channel{{Name: "a", Address: "holding:500"}},
		})
		list, err := channels(t, d, 0)
		require.NoError(t, err)
		require.Len(t, list.Items, 1)
		assert.Empty(t, list.Items[0].Problem)
		assert.Zero(t, dev.Requests())
	})
}

func TestChannelsReportTruncation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		c := Config{Endpoint: dev.Endpoint(), UnitID: 1}
		for i := range 5 {
			c.Channels = append(c.Channels, driver.Channel{Name: fmt.Sprint(i), Address: "holding:0"})
		}
		d := open(t, newDriver(), c)
		for limit, want := range map[int]bool{4: true, 5: false, 6: false} {
			list, err := channels(t, d, limit)
			require.NoError(t, err, "limit %d", limit)
			assert.Len(t, list.Items, min(limit, 5), "limit %d", limit)
			assert.Equal(t, want, list.Truncated, "limit %d", limit)
		}
	})
}

// Req: P-06
func TestVerificationStopsAtLinkFailure(t *testing.T) {
	for _, c := range []struct {
		name  string
		fault func(*modbustest.Device)
		want  driver.Reason
	}{
		{"device becomes silent", func(d *modbustest.Device) { d.Blackhole(true) }, driver.ReasonTimeout},
		{"device stopped", func(d *modbustest.Device) { d.Stop() }, driver.ReasonRefused},
		{"unit removed", func(d *modbustest.Device) { d.RemoveUnit(1); d.Absent(modbustest.RespondTargetFailed) },
			driver.ReasonUnitNotResponding},
		{"device with invalid replies", func(d *modbustest.Device) { d.Malform(modbustest.Noise) }, driver.ReasonProtocolError},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dev := plc(t, 1)
				config := Config{Endpoint: dev.Endpoint(), UnitID: 1, Verify: true}
				for i := range 10 {
					config.Channels = append(config.Channels, driver.Channel{Name: fmt.Sprint(i), Address: "holding:0"})
				}
				d := open(t, newDriver(), config)
				mustCheck(t, d)
				c.fault(dev)
				list, err := channels(t, d, 0)
				require.Error(t, err, list)
				assert.Equal(t, c.want, driver.ReasonOf(err))
			})
		})
	}

	t.Run("one silent channel", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			dev := plc(t, 1)
			d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, Verify: true, Channels: []driver.Channel{
				{Name: "a", Address: "holding:0"}, {Name: "b", Address: "holding:2"},
			}})
			mustCheck(t, d)
			dev.DelayNext(timeout * 3 / 2)
			list, err := channels(t, d, 0)
			require.NoError(t, err)
			require.Equal(t, driver.ReasonTimeout, list.Items[0].Problem)
			require.Empty(t, list.Items[1].Problem)
			mustCheck(t, d)
		})
	})

	t.Run("context ended", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			dev := plc(t, 1)
			d := open(t, newDriver(), Config{
				Endpoint: dev.Endpoint(),
				UnitID:   1,
				Timeout:  time.Minute,
				Verify:   true,
				Channels: []driver.Channel{{Name: "a", Address: "holding:0"}},
			})
			dev.Blackhole(true)
			ctx, cancel := context.WithTimeout(t.Context(), timeout/4)
			defer cancel()
			started := time.Now()
			list, err := d.Channels(ctx, 0)
			assert.Error(t, err, list)
			assert.LessOrEqual(t, time.Since(started), 30*time.Second, "want at most 30 s")
		})
	})
}

// Req: P-06
func TestVerificationTimeIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		dev.Delay(timeout / 4)
		c := Config{Endpoint: dev.Endpoint(), UnitID: 1, Verify: true}
		for i := range 1000 {
			c.Channels = append(c.Channels, driver.Channel{Name: fmt.Sprint(i), Address: "holding:900"})
		}
		d := open(t, newDriver(), c)
		ctx, cancel := context.WithTimeout(t.Context(), 10*timeout)
		defer cancel()
		list, err := d.Channels(ctx, 0)
		require.NoError(t, err)
		require.Len(t, list.Items, 1000)
		assert.Equal(t, driver.ReasonConfigurationError, list.Items[0].Problem)
		assert.Empty(t, list.Items[999].Problem)
		n := dev.Requests()
		assert.GreaterOrEqual(t, n, 3, "want 3 to 40")
		assert.LessOrEqual(t, n, 40)
	})
}

func TestVerificationUsesOneConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		c := Config{Endpoint: dev.Endpoint(), UnitID: 1, Verify: true, CloseAfterPoll: true}
		for i := range 10 {
			c.Channels = append(c.Channels, driver.Channel{Name: fmt.Sprint(i), Address: "holding:0"})
		}
		d := open(t, newDriver(), c)
		_, err := channels(t, d, 0)
		require.NoError(t, err, "want no error and 1")
		assert.Equal(t, 1, dev.Accepted())
		testkit.Eventually(t, "the connection is closed", func() bool { return dev.Open() == 0 })
	})
}
