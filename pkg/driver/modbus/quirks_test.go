package modbus

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/driver/quirk"
)

// remedies does what a probe and the command doctor do, and returns the advice.
func remedies(t *testing.T, c Config) string {
	t.Helper()
	c.UnitID = 1
	c.Verify = true
	d := open(t, newDriver(), c)
	for range 3 {
		time.Sleep(time.Second)
		_, _ = check(t, d)
	}
	_, _ = d.Channels(t.Context(), 0)
	time.Sleep(time.Second)
	_, _ = d.Read(driver.WithRead(t.Context(), driver.ReadOptions{Purpose: driver.ForUser}), c.Channels)
	var text strings.Builder
	for _, f := range d.(quirk.Observer).Quirks() {
		text.WriteString(f.Remedy + "\n")
	}
	return text.String()
}

// Req: F-09
func TestAdvisedSettingsCureGeneratedQuirks(t *testing.T) {
	for seed := range uint64(100) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			dev := plc(t)
			c := Config{Endpoint: dev.Endpoint(), UnitID: 1, WordOrder: ABCD, MaxReadGap: 16}
			order := []WordOrder{ABCD, CDAB, BADC, DCBA}[r.IntN(4)]
			u := dev.Unit(1).AtMost(r.IntN(2)*(2+r.IntN(30)), false)
			gap := r.IntN(3)
			var want []driver.Sample
			for i := range 20 {
				value := 1 + 400*r.Float32()
				raw := bitsOf(registersOf(uint64(math.Float32bits(value)), 2, order), ABCD)
				offset := 2*i + i/5*gap
				u.SetHolding(uint16(offset), uint16(raw>>16), uint16(raw))
				c.Channels = append(c.Channels, driver.Channel{Address: fmt.Sprint("holding:", offset), DataType: driver.Float32})
				want = append(want, driver.Sample{Value: value})
			}
			// A refused gap hides the limit of reads.
			for range 2 {
				for remedy := range strings.Lines(remedies(t, c)) {
					follow(t, &c, remedy)
				}
			}
			require.Empty(t, remedies(t, c), seed)
			time.Sleep(time.Second)
			samples, err := open(t, newDriver(), c).Read(t.Context(), c.Channels)
			for i := range samples {
				samples[i].Request = 0
				samples[i].Delay = 0
			}
			require.NoError(t, err, seed)
			require.Equal(t, want, samples, seed)
			require.Empty(t, u.Writes())
		})
	}
}

func follow(t *testing.T, c *Config, remedy string) {
	t.Helper()
	var err error
	switch name, value, _ := strings.Cut(strings.TrimSpace(remedy), ": "); strings.TrimPrefix(name, "Set spec.modbus.") {
	case "maxReadRegisters":
		c.MaxReadRegisters, err = strconv.Atoi(value)
	case "maxReadGap":
		c.MaxReadGap = 0
	case "wordOrder":
		c.WordOrder = WordOrder(value[:4])
	default:
		require.Fail(t, remedy)
	}
	require.NoError(t, err)
}

// Req: F-09
func TestQuirksOfLinksAndAddressesAreNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1)
		advice := func(channels ...driver.Channel) string {
			return remedies(t, Config{Endpoint: dev.Endpoint(), Channels: channels})
		}
		assert.Empty(t, advice(holdings(0, 4, 1)...))
		assert.Contains(t, advice(holdings(1, 4, 1)...), "subtract 1")
		assert.Contains(t, advice(driver.Channel{Address: "input:0"}), "table holding")
		dev.Malform(modbustest.WrongTransaction)
		assert.Contains(t, advice(), "transparent mode")
		dev.Malform(modbustest.WellFormed)
		dev.WarmUp(time.Second)
		assert.Contains(t, advice(), "connectDelay: 2s")
		dev.SpeakRTU()
		assert.Contains(t, advice(), "framing: RTU")
	})
}

// Req: F-09, F-12
func TestWideRegisterIsNamed(t *testing.T) {
	for _, framing := range []Framing{FramingTCP, FramingRTU} {
		synctest.Test(t, func(t *testing.T) {
			dev := plc(t, 1)
			if framing == FramingRTU {
				dev.SpeakRTU()
			}
			dev.Unit(1).Intercept(func(request []byte, execute func() []byte) []byte {
				if request[1] == 7001>>8 {
					return []byte{3, 4, 0x41, 0xCC, 0, 0}
				}
				return execute()
			})
			channels := []driver.Channel{{Address: "holding:7001"}, {Address: "holding:2"}}
			advice := remedies(t, Config{Endpoint: dev.Endpoint(), Framing: framing, Channels: channels})
			assert.Regexp(t, "^Its registers have 32 bits.*\n$", advice)
		})
	}
}

// Req: F-09, F-12
func TestSerialLineWithOnlyNoiseIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1).SpeakRTU()
		dev.Unit(1).Intercept(func([]byte, func() []byte) []byte { return []byte("\x7egarbage") })
		assert.Contains(t, remedies(t, Config{Endpoint: dev.Endpoint(), Framing: FramingRTU}), "baud rate")
	})
}

// Req: F-09
func TestPauseHoldsForAllUnitsAndConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t, 1, 2)
		dev.NeedPause(time.Second, false)
		dev.Delay(timeout / 2)
		drv := newDriver()
		var clients sync.WaitGroup
		for _, d := range []driver.Device{
			open(t, drv, Config{Endpoint: dev.Endpoint(), UnitID: 1, RequestDelay: time.Second}),
			open(t, drv, Config{Endpoint: dev.Endpoint(), UnitID: 2, CloseAfterPoll: true}),
		} {
			clients.Go(func() {
				for value := range 5 {
					hold := driver.With(t.Context(), driver.Options{Hold: true})
					assert.NoError(t, d.Write(hold, driver.Channel{Address: "holding:0"}, value))
				}
			})
		}
		clients.Wait()
	})
}

// HOLD and RESTART cancel requests. The device responds to them anyway, and then needs its pause.
//
// Req: F-09, F-12
func TestPauseFollowsTheReplyToACanceledRequest(t *testing.T) {
	const latency, pause = 10 * time.Millisecond, 20 * time.Millisecond
	for _, framing := range []Framing{FramingTCP, FramingRTU} {
		for after := time.Duration(0); after < 2*pause; after += 700 * time.Microsecond {
			synctest.Test(t, func(t *testing.T) {
				dev := plc(t, 1)
				if framing == FramingRTU {
					dev.SpeakRTU()
				}
				dev.NeedPause(pause, false)
				dev.Delay(latency)
				d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, Framing: framing, RequestDelay: pause})
				channel := driver.Channel{Address: "holding:0"}
				require.NoError(t, d.Write(t.Context(), channel, 1))

				ctx, cancel := context.WithCancel(t.Context())
				defer time.AfterFunc(after, cancel).Stop()
				_, _ = d.Read(ctx, []driver.Channel{channel})

				hold := driver.With(t.Context(), driver.Options{Hold: true})
				assert.NoError(t, d.Write(hold, channel, 0), "%s, canceled after %s", framing, after)
			})
		}
	}
}

// Req: F-09
func TestReadLimitSplitsLongStrings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		dev.Unit(1).SetHolding(0, 0x6162, 0x6364, 0x6566, 0x6768, 0x6900).AtMost(2, false)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, MaxReadRegisters: 2})
		assert.Equal(t, "abcdefghi", readOne(t, d, driver.Channel{Address: "holding:0", DataType: driver.String, Count: 5}))
	})
}

// Surplus bytes after a reply affect neither that reply nor the next one.
//
// Req: F-09 (grid-x/modbus#52, home-assistant/core#114173)
func TestBytesAfterReplyAreIgnored(t *testing.T) {
	for _, quirk := range []modbustest.Malformation{modbustest.Padded, modbustest.TrailingByte, modbustest.TrailingNoise} {
		synctest.Test(t, func(t *testing.T) {
			dev := plc(t, 1)
			u := dev.Unit(1).SetCoil(0, true)
			dev.Malform(quirk)
			d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1})
			for value := range uint16(3) {
				require.NoError(t, write(t, d, driver.Channel{Address: "holding:2"}, value), quirk)
				samples, err := d.Read(t.Context(), []driver.Channel{{Address: "coil:0"}, {Address: "input:0"}, {Address: "holding:2"}})
				require.NoError(t, err, quirk)
				assert.Equal(t, true, samples[0].Value, quirk)
				assert.Equal(t, driver.StatusBadConfigurationError, samples[1].Status, quirk)
				assert.Equal(t, value, samples[2].Value, quirk)
			}
			assert.Len(t, u.Writes(), 3, quirk)
		})
	}
}

// An exception whose header states too few bytes is a refusal, and not a failure of the link.
//
// Req: F-09 (MatterVN/ModbusTCP2MQTT#4)
func TestExceptionWithShortLengthIsRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		dev.Unit(1).SetHolding(0, 5).SetHolding(2, 6)
		dev.Malform(modbustest.UncountedException)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1})
		for range 3 {
			samples, err := d.Read(t.Context(), holdings(0, 3, 1))
			require.NoError(t, err)
			assert.Equal(t, uint16(5), samples[0].Value)
			assert.Equal(t, driver.StatusBadConfigurationError, samples[1].Status)
			assert.Equal(t, uint16(6), samples[2].Value)
			assert.True(t, alwaysRefused(write(t, d, driver.Channel{Address: "holding:1"}, uint16(1))))
		}
		assert.Equal(t, 1, dev.Accepted())
	})
}

// With readBitsFromZero, each read of bits begins at address 0, and still returns the requested bits.
//
// Req: F-09 (influxdata/telegraf#8905)
func TestBitsCanBeReadFromZero(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		coils := make([]bool, 40)
		for i := range coils {
			coils[i] = i%3 == 0 || i%7 == 0
		}
		dev := plc(t, 1)
		dev.Unit(1).SetCoil(0, coils...).IgnoreBitAddresses()
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1, ReadBitsFromZero: true, MaxReadBits: len(coils)})
		for first := range coils {
			var channels []driver.Channel
			for i := first; i <= len(coils); i++ {
				channels = append(channels, driver.Channel{Address: fmt.Sprint("coil:", i)})
			}
			samples, err := d.Read(t.Context(), channels)
			require.NoError(t, err)
			for i, want := range coils[first:] {
				assert.Equal(t, want, samples[i].Value, "coil %d in a read from %d", first+i, first)
			}
			assert.ErrorContains(t, samples[len(samples)-1].Err, "must be below 40")
		}
	})
}
