package ethernetip

import (
	"bytes"
	"math"
	"testing"

	"github.com/danomagnum/gologix"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/address"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/memorytest"
)

// text encodes the value of a STRING.
func text(s string) []byte {
	return append([]byte{0xA0, 0x02, 0xCE, 0x0F, byte(len(s)), 0, 0, 0}, append([]byte(s), make([]byte, 84-len(s))...)...)
}

// Req: P-13
func TestValueIsLossless(t *testing.T) {
	for _, c := range []struct {
		name string
		raw  []byte
		as   driver.DataType
		bit  int
		want any
	}{
		{"BOOL", []byte{0xC1, 0, 1}, "", address.NoBit, true},
		{"BOOL of all ones", []byte{0xC1, 0, 0xFF}, driver.Bool, address.NoBit, true},
		{"SINT", []byte{0xC2, 0, 0xFE}, "", address.NoBit, int8(-2)},
		{"SINT as int8", []byte{0xC2, 0, 0xFE}, driver.Int8, address.NoBit, int8(-2)},
		{"SINT as uint8 has the same width", []byte{0xC2, 0, 0xFE}, driver.Uint8, address.NoBit, uint8(254)},
		{"SINT as int32", []byte{0xC2, 0, 0xFE}, driver.Int32, address.NoBit, int32(-2)},
		{"SINT as uint16 would lose the sign", []byte{0xC2, 0, 0xFE}, driver.Uint16, address.NoBit, nil},
		{"INT", []byte{0xC3, 0, 0x2E, 0xFB}, "", address.NoBit, int16(-1234)},
		{"INT as uint16 has the same width", []byte{0xC3, 0, 0xFF, 0xFF}, driver.Uint16, address.NoBit, uint16(65535)},
		{"DINT", []byte{0xC4, 0, 1, 0, 0, 0x80}, "", address.NoBit, int32(-2147483647)},
		{"DINT as int64", []byte{0xC4, 0, 1, 0, 0, 0x80}, driver.Int64, address.NoBit, int64(-2147483647)},
		{"DINT as int16 may not fit", []byte{0xC4, 0, 1, 0, 0, 0}, driver.Int16, address.NoBit, nil},
		{"DINT as float32", []byte{0xC4, 0, 1, 0, 0, 0}, driver.Float32, address.NoBit, nil},
		{"DINT as bool", []byte{0xC4, 0, 0, 0, 1, 0}, driver.Bool, address.NoBit, true},
		{"LINT", []byte{0xC5, 0, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF}, "", address.NoBit, int64(-1)},
		{"USINT", []byte{0xC6, 0, 0xFE}, "", address.NoBit, uint8(254)},
		{"USINT as uint8", []byte{0xC6, 0, 0xFE}, driver.Uint8, address.NoBit, uint8(254)},
		{"BYTE as uint8", []byte{0xD1, 0, 0xFE}, driver.Uint8, address.NoBit, uint8(254)},
		{"INT as int8 may not fit", []byte{0xC3, 0, 1, 0}, driver.Int8, address.NoBit, nil},
		{"USINT as int16", []byte{0xC6, 0, 0xFE}, driver.Int16, address.NoBit, int16(254)},
		{"UINT as int32", []byte{0xC7, 0, 0xFF, 0xFF}, driver.Int32, address.NoBit, int32(65535)},
		{"UDINT", []byte{0xC8, 0, 0xFF, 0xFF, 0xFF, 0xFF}, "", address.NoBit, uint32(math.MaxUint32)},
		{"ULINT", []byte{0xC9, 0, 1, 0, 0, 0, 0, 0, 0, 0x80}, "", address.NoBit, uint64(1<<63 + 1)},
		{"REAL", []byte{0xCA, 0, 0, 0, 0xCC, 0x41}, "", address.NoBit, float32(25.5)},
		{"REAL as float64", []byte{0xCA, 0, 0, 0, 0xCC, 0x41}, driver.Float64, address.NoBit, float64(25.5)},
		{"REAL as bool", []byte{0xCA, 0, 0, 0, 0xCC, 0x41}, driver.Bool, address.NoBit, nil},
		{"LREAL", []byte{0xCB, 0, 0, 0, 0, 0, 0, 0x80, 0x39, 0x40}, "", address.NoBit, float64(25.5)},
		{"LREAL as float32 may not fit", []byte{0xCB, 0, 0, 0, 0, 0, 0, 0x80, 0x39, 0x40}, driver.Float32, address.NoBit, nil},
		{"DWORD", []byte{0xD3, 0, 0, 0, 0, 0x80}, "", address.NoBit, uint32(1 << 31)},
		{"bit 31 of a DWORD", []byte{0xD3, 0, 0, 0, 0, 0x80}, "", 31, true},
		{"bit 5 of a SINT", []byte{0xC2, 0, 0x20}, driver.Bool, 5, true},
		{"bit 8 of a SINT", []byte{0xC2, 0, 0x20}, driver.Bool, 8, nil},
		{"a bit as a number", []byte{0xC2, 0, 0x20}, driver.Int16, 5, nil},
		{"a bit of a REAL", []byte{0xCA, 0, 0, 0, 0xCC, 0x41}, "", 0, nil},
		{"STRING", text("hello"), "", address.NoBit, "hello"},
		{"STRING as a text", text(""), driver.String, address.NoBit, ""},
		{"STRING as a number", text("12"), driver.Int32, address.NoBit, nil},
		{"a number as a text", []byte{0xC4, 0, 1, 0, 0, 0}, driver.String, address.NoBit, nil},
		{"SHORT_STRING", []byte{0xDA, 0, 2, 'h', 'i'}, "", address.NoBit, "hi"},
		{"CIP STRING with a control character", []byte{0xD0, 0, 3, 0, 'h', 0x1B, 'i'}, "", address.NoBit, "h\x1bi"},
		{"a structure", []byte{0xA0, 2, 1, 2, 0, 0, 0, 0}, "", address.NoBit, nil},
		{"string type of a user, declared as string", []byte{0xA0, 2, 1, 2, 1, 0, 0, 0, 'x', 0, 0, 0}, driver.String, address.NoBit, "x"},
		{"other structure, declared as string", []byte{0xA0, 2, 1, 2, 9, 0, 0, 0, 'x', 0, 0, 0}, driver.String, address.NoBit, nil},
		{"an unknown type", []byte{0xE7, 0, 1}, "", address.NoBit, nil},
		{"a STRING without its length", []byte{0xA0, 2, 0xCE, 0x0F, 1, 0}, "", address.NoBit, nil},
		{"a STRING beyond its value", []byte{0xA0, 2, 0xCE, 0x0F, 200, 0, 0, 0, 'x'}, "", address.NoBit, nil},
		{"a STRING of negative length", []byte{0xA0, 2, 0xCE, 0x0F, 0xFF, 0xFF, 0xFF, 0xFF, 'x'}, "", address.NoBit, nil},
		{"a SHORT_STRING beyond the end", []byte{0xDA, 0, 3, 'x'}, "", address.NoBit, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, err := parseReading(c.raw)
			require.NoError(t, err)
			got, err := r.value(c.as, c.bit)
			if c.want == nil {
				e, ok := err.(*driver.Error)
				require.True(t, ok, "%v, %v", got, err)
				assert.Equal(t, driver.ReasonConfigurationError, e.Reason)
				assert.True(t, e.Responded)
				return
			}
			require.NoError(t, err)
			assert.Equal(t, c.want, got)
		})
	}
}

func TestTruncatedReadings(t *testing.T) {
	for name, raw := range map[string][]byte{
		"empty data":            nil,
		"half a type":           {0xC4},
		"a DINT of three bytes": {0xC4, 0, 1, 2, 3},
		"a DINT of five bytes":  {0xC4, 0, 1, 2, 3, 4, 5},
		"no handle":             {0xA0, 2, 1},
	} {
		r, err := parseReading(raw)
		assert.Error(t, err, "%s: have %+v, want an error", name, r)
	}
}

// Req: P-13
func TestEncodeIsLossless(t *testing.T) {
	for _, c := range []struct {
		name  string
		code  uint16
		value any
		want  []byte
	}{
		{"BOOL", 0xC1, true, []byte{1}},
		{"a number into a BOOL", 0xC1, int16(1), nil},
		{"SINT", 0xC2, int16(-128), []byte{0x80}},
		{"int8 into a SINT", 0xC2, int8(-128), []byte{0x80}},
		{"uint8 into a USINT", 0xC6, uint8(255), []byte{255}},
		{"uint8 outside SINT", 0xC2, uint8(128), nil},
		{"value outside SINT", 0xC2, int16(-129), nil},
		{"unsigned value outside SINT", 0xC2, uint16(128), nil},
		{"a bool into a DINT", 0xC4, true, []byte{1, 0, 0, 0}},
		{"USINT", 0xC6, uint16(255), []byte{255}},
		{"a negative number into a USINT", 0xC6, int16(-1), nil},
		{"DINT", 0xC4, int32(math.MinInt32), []byte{0, 0, 0, 0x80}},
		{"LINT", 0xC5, int64(math.MinInt64), []byte{0, 0, 0, 0, 0, 0, 0, 0x80}},
		{"value outside LINT", 0xC5, uint64(math.MaxUint64), nil},
		{"ULINT", 0xC9, uint64(math.MaxUint64), []byte{255, 255, 255, 255, 255, 255, 255, 255}},
		{"REAL", 0xCA, float32(25.5), []byte{0, 0, 0xCC, 0x41}},
		{"REAL from float64", 0xCA, float64(25.5), []byte{0, 0, 0xCC, 0x41}},
		{"value outside REAL", 0xCA, float64(1e300), nil},
		{"LREAL", 0xCB, float64(25.5), []byte{0, 0, 0, 0, 0, 0x80, 0x39, 0x40}},
		{"an integer into a REAL", 0xCA, int32(1), nil},
		{"a fraction into a DINT", 0xC4, float64(1), nil},
		{"a text into a DINT", 0xC4, "1", nil},
		{"nil into a DINT", 0xC4, nil, nil},
		{"SHORT_STRING", 0xDA, "hi", []byte{2, 'h', 'i'}},
		{"a number into a SHORT_STRING", 0xDA, 1, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := reading{code: c.code}.encode(c.value)
			assert.Equal(t, c.want, got)
			assert.Equal(t, c.want != nil, err == nil)
		})
	}
}

// FuzzParsers checks that no parser panics.
func FuzzParsers(f *testing.F) {
	f.Add([]byte{0xC4, 0, 1, 0, 0, 0})
	f.Add(text("hello"))
	f.Add(make([]byte, 4000))
	f.Add([]byte{2, 0, 0xA1, 0, 4, 0, 1, 2, 3, 4, 0xB1, 0, 2, 0, 1, 0})
	f.Add(frame{command: commandListIdentity, data: []byte{1, 0, 0x0C, 0, 0, 0}}.encode())
	f.Add([]byte{2, 0, 4, 0, 0, 0, 31, 0, 0, 0, 2, 0, 0, 0, 5, 0})
	f.Add([]byte{3, 0, 0, 0, 5, 0, 'L', 'e', 'v', 'e', 'l', 0xCA, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0})
	f.Fuzz(func(t *testing.T, data []byte) {
		memorytest.Limit(t, len(data))
		if r, err := parseReading(data); err == nil {
			for _, as := range []driver.DataType{"", driver.Bool, driver.Int16, driver.Uint64, driver.Float64, driver.String} {
				for _, bit := range []int{address.NoBit, 0, 31, 63} {
					_, _ = r.value(as, bit)
				}
			}
			for _, v := range []any{true, int16(-1), uint64(1), float64(1), "text", nil} {
				_, _ = r.encode(v)
			}
			r.head()
		}
		if fr, _, err := readFrame(bytes.NewReader(data)); err == nil {
			_, _ = parseItems(fr.data)
			_, _ = parseListIdentity(fr.data)
			_, _, _ = parsePacket(fr.data, itemConnection, itemConnected)
		}
		_, _ = parseItems(data)
		_, _ = parseIdentity(data)
		_, _ = parseReply(gologix.CIPService_Read, data)
		for _, access := range []bool{false, true} {
			_, _, _ = parseSymbols(data, access)
		}
		if size, err := parseTemplateSize(data); err == nil {
			assert.Greater(t, size.bytes, 8*size.members)
			assert.LessOrEqual(t, size.bytes, maxDefinition)
		}
		for _, members := range []int{0, 1, 3, len(data) / 10, 0xFFFF} {
			_, _ = parseTemplate(data, members)
		}
	})
}

// Req: P-13
func TestValuesInFormsOfVendors(t *testing.T) {
	for reply, want := range map[string]any{
		"\xC1\x00\x01\x00":                         true,
		"\xC1\x00\x00\x01":                         false,
		"\xC1\x03\xFF":                             true,
		"\xC2\x00\xFE\x00":                         int8(-2),
		"\xDB\x00\xE8\x03\x00\x00":                 int32(1000),
		"\xDB\x00\xE8\x03\x00\x00\x00\x00\x00\x00": int64(1000),
		"\xDA\x00\x04T\xFCr\x9B":                   "Tür›",
		"\xD0\x00\x06\x00温度":                       "温度",
	} {
		r, err := parseReading([]byte(reply))
		require.NoError(t, err, "%q", reply)
		value, err := r.value("", address.NoBit)
		require.NoError(t, err, "%q", reply)
		assert.Equal(t, want, value, "%q", reply)
	}
}

// Req: P-13
func TestPaddedBoolIsWrittenWithPadding(t *testing.T) {
	r, err := parseReading([]byte{0xC1, 0, 0, 0})
	require.NoError(t, err)
	data, err := r.encode(true)
	require.NoError(t, err)
	assert.Equal(t, []byte{1, 0}, data)
}
