package address

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func TestMain(m *testing.M) { golden.Main(m) }

// Req: P-13, F-02, F-05 (OpenEMS#86: off by one)
func TestAddresses(t *testing.T) {
	for _, tc := range []struct {
		text       string
		addressing Addressing
		// want is the address as TABLE:OFFSET. rule is part of the error.
		want, rule string
	}{
		{"holding:100", ZeroBased, "holding:100", ""},
		{"holding:100", Reference, "holding:100", ""},
		{"holding:0100", ZeroBased, "holding:100", ""},
		{"coil:0", ZeroBased, "coil:0", ""},
		{"discrete:65535", ZeroBased, "discrete:65535", ""},
		{"40001", Reference, "holding:0", ""},
		{"49999", Reference, "holding:9998", ""},
		{"465536", Reference, "holding:65535", ""},
		{"30001", Reference, "input:0", ""},
		{"10001", Reference, "discrete:0", ""},
		{"00001", Reference, "coil:0", ""},
		{"holding:9.3", ZeroBased, "holding:9.3", ""},
		{"40010.3", Reference, "holding:9.3", ""},
		{"40101[3]", Reference, "holding:100[3]", ""},
		{"holding:100[3].5", ZeroBased, "holding:100[3].5", ""},
		{"40010.low", Reference, "holding:9.low", ""},
		{"holding:100[3].high", ZeroBased, "holding:100[3].high", ""},

		{"sunspec:103:14", ZeroBased, "sunspec:103:14", ""},
		{"sunspec:0103:014[1].5", Reference, "sunspec:103:14[1].5", ""},
		{"sunspec:101-103:14", ZeroBased, "sunspec:101-103:14", ""},
		{"sunspec:103-103:14", ZeroBased, "sunspec:103:14", ""},
		{"sunspec:103[0]:14", ZeroBased, "sunspec:103:14", ""},
		{"sunspec:103[01]:14[2].3", ZeroBased, "sunspec:103[1]:14[2].3", ""},
		{"sunspec:101-103[1]:14.low", ZeroBased, "sunspec:101-103[1]:14.low", ""},

		{"sunspec:103", ZeroBased, "", "sunspec:MODEL:OFFSET"},
		{"sunspec:0:14", ZeroBased, "", "sunspec:MODEL:OFFSET"},
		{"sunspec:65535:0", ZeroBased, "", "sunspec:MODEL:OFFSET"},
		{"sunspec:103-101:14", ZeroBased, "", "sunspec:MODEL:OFFSET"},
		{"sunspec:103[]:14", ZeroBased, "", "sunspec:MODEL:OFFSET"},
		{"sunspec:103[1:14", ZeroBased, "", "sunspec:MODEL:OFFSET"},
		{"sunspec:103[-1]:14", ZeroBased, "", `"sunspec:103[1]:14"`},
		{"sunspec:103]:14", ZeroBased, "", "sunspec:MODEL:OFFSET"},
		{"sunspec:103:W", ZeroBased, "", "sunspec:MODEL:OFFSET"},
		{"sunspec:103:14:2", ZeroBased, "", "sunspec:MODEL:OFFSET"},
		{"sunspec:103:65536", ZeroBased, "", "sunspec:MODEL:OFFSET"},
		{"40101", ZeroBased, "", `write TABLE:OFFSET, such as "holding:100"`},
		{"40000", Reference, "", "1 to 65536"},
		{"465537", Reference, "", "1 to 65536"},
		{"20001", Reference, "", "0, 1, 3 or 4"},
		{"4001", Reference, "", "five or six digits"},
		{"holding:65536", ZeroBased, "", "0 to 65535"},
		{"holding:0x2000", ZeroBased, "", `"holding:8192"`},
		{"input:1A0h", ZeroBased, "", `"input:416"`},
		{"holding:400101", ZeroBased, "", `"holding:100"`},
		{"holding:-1", ZeroBased, "", "0 to 65535"},
		{"register:1", ZeroBased, "", "coil, discrete, input or holding"},
		{"", Reference, "", "reference number"},
		{"holding:9[", ZeroBased, "", "in brackets"},
		{"holding:9[]", ZeroBased, "", "in brackets"},
		{"holding:9[-1]", ZeroBased, "", "in brackets"},
		{"holding:9[1][2]", ZeroBased, "", `such as "holding:9[1]"`},
		{"holding:9.3[1]", ZeroBased, "", `"holding:9[1].3"`},
		{"holding:9.", ZeroBased, "", `"holding:9.3"`},
		{"holding:9.Speed", ZeroBased, "", `"holding:9.3"`},
		{"holding:9.low.3", ZeroBased, "", `"holding:9.low"`},
	} {
		t.Run(tc.text, func(t *testing.T) {
			parsed, err := parse(tc.text, tc.addressing)
			if tc.rule != "" {
				assert.ErrorContains(t, err, tc.rule)
				assert.Equal(t, tc.text, Key(tc.text, tc.addressing))
				return
			}
			require.NoError(t, err)
			assert.Equal(t, tc.want, parsed.String())
			assert.Equal(t, tc.want, Key(tc.text, tc.addressing))
		})
	}
}

// Req: F-02
func TestValuesOfChannels(t *testing.T) {
	const text = driver.String
	for _, tc := range []struct {
		channel driver.Channel
		want    Value
	}{
		{driver.Channel{Address: "coil:3"}, Value{"coil", 3, 1, 1, 0, driver.Bool}},
		{driver.Channel{Address: "coil:3", Count: 9}, Value{"coil", 3, 1, 9, 0, driver.Bool}},
		{driver.Channel{Address: "coil:3[8]", Count: 9}, Value{"coil", 11, 1, 1, 0, driver.Bool}},
		{driver.Channel{Address: "holding:100"}, Value{"holding", 100, 1, 1, 0, driver.Uint16}},
		{driver.Channel{Address: "holding:100", DataType: driver.Float64, Count: 10}, Value{"holding", 100, 4, 10, 0, driver.Float64}},
		{driver.Channel{Address: "holding:100[3]", DataType: driver.Float64, Count: 10}, Value{"holding", 112, 4, 1, 0, driver.Float64}},
		{driver.Channel{Address: "holding:100[3]"}, Value{"holding", 103, 1, 1, 0, driver.Uint16}},
		{driver.Channel{Address: "holding:100", DataType: driver.Bool}, Value{"holding", 100, 1, 1, 0, driver.Bool}},
		{driver.Channel{Address: "input:9.0"}, Value{"input", 9, 1, 1, 0x0001, driver.Bool}},
		{driver.Channel{Address: "input:9.15", DataType: driver.Bool, WordOrder: "CDAB"}, Value{"input", 9, 1, 1, 0x8000, driver.Bool}},
		{driver.Channel{Address: "input:9.0", WordOrder: "BADC"}, Value{"input", 9, 1, 1, 0x0100, driver.Bool}},
		{driver.Channel{Address: "input:9.15", WordOrder: "DCBA"}, Value{"input", 9, 1, 1, 0x0080, driver.Bool}},
		{driver.Channel{Address: "holding:9[2].3"}, Value{"holding", 11, 1, 1, 0x0008, driver.Bool}},
		{driver.Channel{Address: "holding:9.low"}, Value{"holding", 9, 1, 1, 0x00FF, driver.Uint8}},
		{driver.Channel{Address: "input:9[2].high", DataType: driver.Int8}, Value{"input", 11, 1, 1, 0xFF00, driver.Int8}},
		{driver.Channel{Address: "holding:9.high", WordOrder: "BADC"}, Value{"holding", 9, 1, 1, 0x00FF, driver.Uint8}},
		{driver.Channel{Address: "holding:9", DataType: text, Count: 125}, Value{"holding", 9, 125, 1, 0, text}},
	} {
		t.Run(fmt.Sprintf("%+v", tc.channel), func(t *testing.T) {
			got, err := Resolve(tc.channel, ZeroBased)
			require.NoError(t, err)
			assert.Equal(t, tc.want, got)
		})
	}
}

// Req: F-02, F-05 (impossible settings are refused at apply, and the message shows what to write)
func TestInvalidChannels(t *testing.T) {
	for _, tc := range []struct {
		name    string
		channel driver.Channel
		// field is empty if the channel is valid.
		field string
	}{
		{"a coil's number", driver.Channel{Address: "coil:0", DataType: driver.Int16}, "dataType"},
		{"a coil's bit", driver.Channel{Address: "coil:0.3"}, "address"},
		{"a coil's byte", driver.Channel{Address: "coil:0.low"}, "address"},
		{"a byte's word", driver.Channel{Address: "holding:9.low", DataType: driver.Uint16}, "dataType"},
		{"a byte of an unnamed half", driver.Channel{Address: "holding:9[1]", DataType: driver.Int8}, "dataType"},
		{"a byte of an array", driver.Channel{Address: "holding:9.high", Count: 10}, "address"},
		{"a byte that is written", driver.Channel{Address: "holding:9.high", DataType: driver.Int8, Access: driver.AccessWrite}, ""},
		{"a bit's number", driver.Channel{Address: "holding:9.3", DataType: driver.Uint16}, "dataType"},
		{"bit 16", driver.Channel{Address: "holding:9.16"}, "address"},
		{"a text without count", driver.Channel{Address: "holding:9", DataType: driver.String}, "count"},
		{"a text that is too long", driver.Channel{Address: "holding:9", DataType: driver.String, Count: 126}, "count"},
		{
			"a text that is too long to write",
			driver.Channel{Address: "holding:9", DataType: driver.String, Count: 124, Access: driver.AccessReadWrite}, "count",
		},
		{
			"a text that is written",
			driver.Channel{Address: "holding:9", DataType: driver.String, Count: 123, Access: driver.AccessReadWrite}, "",
		},
		{"an element of a text", driver.Channel{Address: "holding:9[1]", DataType: driver.String, Count: 8}, "address"},
		{"an unknown type", driver.Channel{Address: "holding:9", DataType: "decimal"}, "dataType"},
		{"element after the last one", driver.Channel{Address: "holding:9[10]", Count: 10}, "address"},
		{"a bit of an array", driver.Channel{Address: "holding:9.3", Count: 10}, "address"},
		{"a float at the end", driver.Channel{Address: "holding:65535", DataType: driver.Float32}, "address"},
		{"an element at the end", driver.Channel{Address: "holding:65530[3]", DataType: driver.Float32}, "address"},
		{"the last element", driver.Channel{Address: "holding:65530[2]", DataType: driver.Float32}, ""},
		{"a text at the end", driver.Channel{Address: "holding:65530", DataType: driver.String, Count: 7}, "address"},
		{"a write to an input register", driver.Channel{Address: "input:9.3", Access: driver.AccessWrite}, "access"},
		{"a write to a SunSpec model", driver.Channel{Address: "sunspec:123:5", Access: driver.AccessReadWrite}, "access"},
		{"a SunSpec text", driver.Channel{Address: "sunspec:1:2", DataType: driver.String, Count: 16}, ""},
		{"a bit that is written", driver.Channel{Address: "holding:9.3", Access: driver.AccessWrite}, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			err := Check(tc.channel, ZeroBased)
			if tc.field == "" {
				assert.NoError(t, err)
				return
			}
			broken, ok := errors.AsType[*Error](err)
			require.True(t, ok)
			assert.Equal(t, tc.field, broken.Field)
			golden.Record(t, err.Error())
		})
	}
}

// Req: F-02
func TestPartsOfChannels(t *testing.T) {
	for _, tc := range []struct {
		channel driver.Channel
		suffix  string
		want    driver.Channel
		says    string
	}{
		{driver.Channel{Address: "holding:9", DataType: driver.String, Count: 8}, "",
			driver.Channel{Address: "holding:9", DataType: driver.String, Count: 8}, ""},
		{driver.Channel{Name: "temps", Address: "40101", DataType: driver.Float32, Count: 10}, "[3]",
			driver.Channel{Name: "temps", Address: "holding:106", DataType: driver.Float32}, ""},
		{driver.Channel{Address: "coil:5", Count: 10}, "[3]", driver.Channel{Address: "coil:8"}, ""},
		{driver.Channel{Address: "holding:9"}, ".5", driver.Channel{Address: "holding:9.5", DataType: driver.Bool}, ""},
		{driver.Channel{Address: "holding:9", Count: 4}, "[2].5", driver.Channel{Address: "holding:11.5", DataType: driver.Bool}, ""},
		{driver.Channel{Address: "holding:9", DataType: driver.Uint32}, ".20",
			driver.Channel{Address: "holding:9.4", DataType: driver.Bool}, ""},
		{driver.Channel{Address: "holding:9", DataType: driver.Uint32, WordOrder: "CDAB"}, ".20",
			driver.Channel{Address: "holding:10.4", DataType: driver.Bool, WordOrder: "CDAB"}, ""},
		{driver.Channel{Address: "holding:9", DataType: driver.Int64, Count: 2}, "[1].0",
			driver.Channel{Address: "holding:16.0", DataType: driver.Bool}, ""},
		{driver.Channel{Address: "holding:9"}, ".high", driver.Channel{Address: "holding:9.high", DataType: driver.Uint8}, ""},
		{driver.Channel{Address: "40010", DataType: driver.Int16, Count: 4}, "[2].low",
			driver.Channel{Address: "holding:11.low", DataType: driver.Uint8}, ""},

		{driver.Channel{Address: "holding:9", Count: 4}, "[4]", driver.Channel{}, "from 0 to 3"},
		{driver.Channel{Address: "holding:9", Count: 4}, ".low", driver.Channel{}, `"holding:9[0].low"`},
		{driver.Channel{Address: "holding:9", DataType: driver.Uint32}, ".low", driver.Channel{}, "only int16 and uint16"},
		{driver.Channel{Address: "holding:9", Count: 4}, ".5", driver.Channel{}, `"holding:9[0].5"`},
		{driver.Channel{Address: "holding:9", DataType: driver.Uint32}, ".32", driver.Channel{}, "from 0 to 31"},
		{driver.Channel{Address: "holding:9", DataType: driver.Float32}, ".5", driver.Channel{}, "only integers have bits"},
		{driver.Channel{Address: "holding:9", DataType: driver.String, Count: 8}, ".5", driver.Channel{}, "only integers have bits"},
		{driver.Channel{Address: "holding:9.5"}, ".5", driver.Channel{}, "address"},
		{driver.Channel{Address: "holding:9"}, ".Speed", driver.Channel{}, "address"},
	} {
		t.Run(tc.channel.Address+string(tc.channel.DataType)+tc.suffix, func(t *testing.T) {
			got, err := Part(tc.channel, tc.suffix, Reference, "")
			if tc.says != "" {
				assert.ErrorContains(t, err, tc.says, got)
				return
			}
			require.NoError(t, err)
			assert.Equal(t, tc.want, got)
		})
	}
}

// Req: S-08, F-02
func TestOutputs(t *testing.T) {
	channel := func(address string, dataType driver.DataType, count int) driver.Channel {
		return driver.Channel{Address: address, DataType: dataType, Count: count}
	}
	for _, tc := range []struct {
		a, b driver.Channel
		want bool
	}{
		{channel("holding:9.3", "", 0), channel("holding:9.3", driver.Bool, 0), true},
		{channel("holding:9.3", "", 0), channel("holding:9.4", "", 0), false},
		{channel("holding:9.3", "", 0), channel("40010", "", 0), true},
		{channel("holding:8[1].3", "", 0), channel("40010.3", "", 0), true},
		{channel("holding:9.3", "", 0), channel("holding:8", driver.Uint32, 0), true},
		{channel("holding:9.low", "", 0), channel("40010.low", driver.Int8, 0), true},
		{channel("holding:9.low", "", 0), channel("holding:9.high", "", 0), false},
		{channel("holding:9.high", "", 0), channel("holding:9.8", "", 0), true},
		{channel("holding:9.high", "", 0), channel("holding:9.7", "", 0), false},
		{channel("holding:9.high", "", 0), channel("holding:9", "", 0), true},
		{channel("holding:9", driver.Float32, 0), channel("holding:5[2]", driver.Float32, 0), true},
		{channel("holding:9", driver.Float32, 0), channel("holding:5[1]", driver.Float32, 0), false},
		{channel("holding:9", driver.String, 8), channel("holding:16", "", 0), true},
		{channel("holding:9", driver.String, 8), channel("holding:17", "", 0), false},
		{channel("coil:9", "", 0), channel("coil:1[8]", "", 10), true},
		{channel("coil:9", "", 0), channel("holding:9", "", 0), false},
		{channel("input:9", "", 0), channel("input:9", "", 0), false},
		{channel("sunspec:1:9", "", 0), channel("sunspec:1:9", "", 0), false},
	} {
		t.Run(fmt.Sprintf("%s%s and %s%s", tc.a.Address, tc.a.DataType, tc.b.Address, tc.b.DataType), func(t *testing.T) {
			as, err := Outputs(tc.a, Reference)
			bs, other := Outputs(tc.b, Reference)
			require.NoError(t, err)
			require.NoError(t, other)
			overlap := false
			for _, a := range as {
				for _, b := range bs {
					overlap = overlap || (a.Overlaps(b) && b.Overlaps(a))
				}
			}
			assert.Equal(t, tc.want, overlap, "%v and %v overlap", as, bs)
		})
	}
}

// Req: F-02
func FuzzAddress(f *testing.F) {
	for _, text := range []string{
		"holding:9[1].3", "40010.3", "coil:5", "holding:65535[65535]", "sunspec:101-103:14[2].1", "holding:9[1].low",
		"sunspec:103[1]:14[2]",
	} {
		f.Add(text, "[3].5", "int32", 5)
	}
	f.Fuzz(func(t *testing.T, text, suffix, dataType string, count int) {
		channel := driver.Channel{Address: text, DataType: driver.DataType(dataType), Count: min(max(count, 0), 2000)}
		if v, err := Resolve(channel, Reference); err == nil {
			assert.LessOrEqual(t, int(v.Offset)+v.Size*v.Count, tableSize, channel)
		}
		part, err := Part(channel, suffix, Reference, "CDAB")
		if err != nil || suffix == "" {
			return
		}
		_, err = Resolve(part, ZeroBased)
		assert.NoError(t, err, "%s of %+v is %+v", suffix, channel, part)
	})
}
