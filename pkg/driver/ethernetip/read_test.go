package ethernetip

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/danomagnum/gologix"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/memorytest"
)

// counters returns n channels of an array whose elements have their own index as value.
func counters(dev *ethernetiptest.Device, n int) []driver.Channel {
	dev.Add("Many", ethernetiptest.DINT, n)
	var channels []driver.Channel
	for i := range n {
		address := fmt.Sprintf("Many[%d]", i)
		dev.Set(address, int32(i))
		channels = append(channels, driver.Channel{Name: address, Address: address})
	}
	return channels
}

func mustRead(t *testing.T, d *device, channels []driver.Channel) []driver.Sample {
	t.Helper()
	samples, err := d.Read(t.Context(), channels)
	require.NoError(t, err)
	require.Len(t, samples, len(channels))
	return samples
}

func mustCount(t *testing.T, samples []driver.Sample) {
	t.Helper()
	for i, s := range samples {
		require.Equal(t, int32(i), s.Value, "sample %d", i)
		require.Nil(t, s.Err, "sample %d", i)
		require.Equal(t, driver.StatusGood, s.Status, "sample %d", i)
	}
}

const (
	multiple         = byte(gologix.CIPService_MultipleService)
	single           = byte(gologix.CIPService_Read)
	getAttributesAll = byte(gologix.CIPService_GetAttributeAll)
)

// Req: P-13, P-15 (a Multiple Service Packet within the connection's size, single requests if the device refuses it)
func TestReadUsesFewPackets(t *testing.T) {
	for _, c := range []struct {
		name  string
		n     int
		setup func(*ethernetiptest.Device)
		// first are the services of the first Read, and later those of the second one.
		first, later []byte
	}{
		{"one", 1, nil, []byte{single}, []byte{single}},
		{"two", 2, nil, []byte{multiple}, []byte{multiple}},
		{"a hundred", 100, nil, []byte{multiple}, []byte{multiple}},
		{"more than one packet", 300, nil, []byte{multiple, multiple}, []byte{multiple, multiple}},
		{"a hundred over a small connection", 100, func(d *ethernetiptest.Device) { d.RefuseLarge(true) },
			bytes.Repeat([]byte{multiple}, 4), bytes.Repeat([]byte{multiple}, 4)},
		{"device without Multiple Service Packet", 5, func(d *ethernetiptest.Device) { d.FailService(multiple, 0x08) },
			append([]byte{multiple}, bytes.Repeat([]byte{single}, 5)...), bytes.Repeat([]byte{single}, 5)},
		{"device with little memory", 4, func(d *ethernetiptest.Device) { d.FailService(multiple, 0x02) },
			append([]byte{multiple, multiple}, bytes.Repeat([]byte{single}, 4)...), bytes.Repeat([]byte{single}, 4)},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dev := plc(t)
				if c.setup != nil {
					c.setup(dev)
				}
				channels := counters(dev, c.n)
				d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), Timeout: time.Second})
				for _, want := range [][]byte{c.first, c.later} {
					mustCount(t, mustRead(t, d, channels))
					assert.Equal(t, want, dev.Services())
				}
				assert.Equal(t, 1, dev.Accepted())
			})
		})
	}
}

// If the device refuses a packet for its size, the driver reads all tags with smaller packets.
//
// Req: P-13, P-15 (libplctag/libplctag#454)
func TestTooLargePacketIsHalved(t *testing.T) {
	for _, status := range []byte{0x06, 0x11, 0x15, 0x1A, 0x1B} {
		synctest.Test(t, func(t *testing.T) {
			dev := plc(t)
			dev.FailService(multiple, status)
			d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), Timeout: time.Second})
			mustCount(t, mustRead(t, d, counters(dev, 8)))
			assert.Equal(t, 3, bytes.Count(dev.Services(), []byte{multiple}), "status %#x: want packets of 8, 4 and 2 tags", status)
		})
	}
}

// Req: P-15
func TestTagsInPacketHaveOwnQuality(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
		cases := []struct {
			channel   driver.Channel
			value     any
			status    driver.StatusCode
			reason    driver.Reason
			responded bool
		}{
			{driver.Channel{Address: "Level"}, float32(12.5), 0, "", false},
			{driver.Channel{Address: "Level", DataType: driver.Float64}, 12.5, 0, "", false},
			{driver.Channel{Address: "Nothing"}, nil, driver.StatusBadConfigurationError, driver.ReasonConfigurationError, true},
			{driver.Channel{Address: "Counts[3]"}, int32(-7), 0, "", false},
			{driver.Channel{Address: "Counts[99]"}, nil, driver.StatusBadConfigurationError, driver.ReasonConfigurationError, true},
			{driver.Channel{Address: "Label", DataType: driver.String}, "hello", 0, "", false},
			{driver.Channel{Address: "Level", DataType: driver.Bool}, nil, driver.StatusBadConfigurationError,
				driver.ReasonConfigurationError, true},
			{driver.Channel{Address: "Flags[1].3"}, true, 0, "", false},
			{driver.Channel{Address: "Flags[1].2"}, false, 0, "", false},
			{driver.Channel{Address: "no tag at all"}, nil, driver.StatusBadConfigurationError, driver.ReasonConfigurationError, false},
			{driver.Channel{Address: "Counts", Count: 10}, nil, driver.StatusBadConfigurationError, driver.ReasonNotSupported, false},
			{driver.Channel{Address: "Mixer"}, nil, driver.StatusBadConfigurationError, driver.ReasonConfigurationError, true},
			{driver.Channel{Address: "Program:Main.Step"}, int16(4), 0, "", false},
		}
		var channels []driver.Channel
		for _, c := range cases {
			channels = append(channels, c.channel)
		}
		for i, s := range mustRead(t, d, channels) {
			c := cases[i]
			reason := driver.Reason("")
			responded := false
			if s.Err != nil {
				reason = s.Err.Reason
				responded = s.Err.Responded
			}
			assert.Equal(t, c.value, s.Value, "%s as %q", c.channel.Address, c.channel.DataType)
			assert.Equal(t, c.status, s.Status, "%s as %q", c.channel.Address, c.channel.DataType)
			assert.Equal(t, c.reason, reason, "%s as %q", c.channel.Address, c.channel.DataType)
			assert.Equal(t, c.responded, responded, "%s as %q", c.channel.Address, c.channel.DataType)
		}
		// In a Logix controller, Counts[99] could be one BOOL of an array, so it is also read at that location.
		assert.Equal(t, []byte{multiple, getAttributesAll, single}, dev.Services())
	})
}

// Req: P-15
func TestLongValuesAreReadSeparately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		dev.RefuseLarge(true)
		var channels []driver.Channel
		for i := range 12 {
			name := fmt.Sprintf("Text%d", i)
			dev.Add(name, ethernetiptest.STRING).Set(name, name)
			// Without a type, the driver does not expect long values.
			channels = append(channels, driver.Channel{Address: name})
		}
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), Timeout: time.Second})
		for round := range 3 {
			for i, s := range mustRead(t, d, channels) {
				assert.Equal(t, channels[i].Address, s.Value, "round %d: %+v", round, s)
			}
			services := dev.Services()
			if round > 1 {
				assert.LessOrEqual(t, len(services), 5, "round %d: want at most 5 after the lengths are known", round)
			}
		}
	})
}

// Req: P-15
func TestReadFallsBackToSingleTags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		channels := counters(dev, 3)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
		dev.Mutate(func(frame []byte) []byte {
			at := 46
			if frame[0] == commandSendUnitData && len(frame) > at && frame[at] == byte(gologix.CIPService_MultipleService.AsResponse()) {
				return nil
			}
			return frame
		})
		_, err := d.Read(t.Context(), channels)
		require.Equal(t, driver.ReasonTimeout, driver.ReasonOf(err), "first read")
		require.NotNil(t, mustRead(t, d, channels)[0].Err, "second read")
		mustCount(t, mustRead(t, d, channels))
		for i := range 100 {
			time.Sleep(time.Duration(i) * time.Minute)
			mustCount(t, mustRead(t, d, channels))
		}
		dev.Mutate(nil)
		time.Sleep(limitedFor)
		mustCount(t, mustRead(t, d, channels))
		// A device that accepts packets is unresponsive: that is a failure of the link.
		dev.Blackhole(true)
		samples, err := d.Read(t.Context(), channels)
		assert.Equal(t, driver.ReasonTimeout, driver.ReasonOf(err), "want no samples and Timeout")
		assert.Nil(t, samples)
		dev.Blackhole(false)
		mustCount(t, mustRead(t, d, channels))
		services := dev.Services()
		assert.Equal(t, multiple, services[len(services)-1], "want a packet as the last one")
	})
}

// Req: P-13
func TestPacketIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		channels := counters(dev, 20)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
		mustCount(t, mustRead(t, d, channels))
		dev.Disconnect()
		mustCount(t, mustRead(t, d, channels))
		dev.Stop()
		samples, err := d.Read(t.Context(), channels)
		assert.Error(t, err, "have %+v from a stopped device, want an error", samples)
	})
}

// Req: P-06
func TestCheckReadsFirstElement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), Channels: []driver.Channel{{Name: "c", Address: "Counts", Count: 10}}})
		result, err := check(t, d)
		require.NoError(t, err)
		assert.Empty(t, result.Reason)
		err = d.Write(t.Context(), driver.Channel{Address: "Counts", Count: 10}, int32(1))
		assert.Equal(t, driver.ReasonNotSupported, driver.ReasonOf(err), "write of an array")
	})
}

func TestUnpackServices(t *testing.T) {
	replies := [][]byte{{0xCC, 0, 0, 0, 0xC4, 0, 1, 0, 0, 0}, {0xCC, 0, 4, 0}, {0xCC, 0, 0, 0, 0xC1, 0, 1}}
	whole := packServices(replies)
	got, err := unpackServices(whole, 3)
	require.NoError(t, err)
	require.Len(t, got, 3)
	for i := range got {
		assert.Equal(t, replies[i], got[i], i)
	}
	for name, data := range map[string][]byte{
		"empty data":                 {},
		"another number of services": packServices(replies[:2]),
		"offset in the header":       {3, 0, 2, 0, 8, 0, 8, 0, 1},
		"offset after the end":       {3, 0, 8, 0, 8, 0, 99, 0, 1},
		"decreasing offsets":         {3, 0, 9, 0, 8, 0, 9, 0, 1, 2},
		"missing offsets":            {3, 0, 8, 0},
	} {
		got, err := unpackServices(data, 3)
		assert.Error(t, err, "%s: %x", name, got)
	}
}

func FuzzUnpackServices(f *testing.F) {
	f.Add(packServices([][]byte{{0xCC, 0, 0, 0, 0xC4, 0, 1, 0, 0, 0}, {0xCC, 0, 4, 0}}), 2)
	f.Add([]byte{3, 0, 8, 0, 8, 0, 8, 0, 1}, 3)
	f.Fuzz(func(t *testing.T, data []byte, n int) {
		memorytest.Limit(t, len(data))
		if n < 0 || n > maxTagsPerPacket {
			return
		}
		replies, err := unpackServices(data, n)
		if err != nil {
			return
		}
		total := 0
		for _, r := range replies {
			total += len(r)
			if reply, err := parseReply(gologix.CIPService_Read, r); err == nil {
				_, _ = parseReading(reply.data)
			}
		}
		assert.Len(t, replies, n)
		assert.LessOrEqual(t, total, len(data))
	})
}

// FuzzReadMany changes the replies of a device after their status.
func FuzzReadMany(f *testing.F) {
	dev := plc(f)
	channels := counters(dev, 30)
	drv := newDriver()
	f.Add([]byte{0, 31})
	f.Add([]byte{2, 0, 1, 0xFF, 40, 7})
	f.Fuzz(func(t *testing.T, data []byte) {
		memorytest.Limit(t, memorytest.Session)
		dev.Mutate(func(frame []byte) []byte {
			at := 46
			for i := 0; i+1 < len(data) && frame[0] == commandSendUnitData; i += 2 {
				if at += int(data[i]); at >= len(frame) {
					break
				}
				frame[at] = data[i+1]
			}
			return frame
		})
		defer dev.Mutate(nil)
		d := open(t, drv, Config{Endpoint: dev.Endpoint(), Timeout: time.Second})
		defer func() { _ = d.Close() }()
		samples, err := d.Read(t.Context(), channels)
		if err != nil {
			assert.Nil(t, samples)
		}
		if err == nil {
			assert.Len(t, samples, len(channels))
		}
		for _, s := range samples {
			if s.Err == nil && s.Value == nil {
				t.Error("have neither a value nor an error, want one of them")
			}
		}
	})
}
