package driver

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Req: P-15
func TestAdviceForHexadecimalGivesTheSameBits(t *testing.T) {
	for _, dataType := range []DataType{Int8, Uint8, Int16, Uint16, Int32, Uint32, Int64, Uint64} {
		for _, pattern := range []uint64{0, 0x0F0F0F0F0F0F0F0F, 0x8B94746B00000001, math.MaxUint64} {
			bits := pattern >> (64 - dataType.size())
			for _, notation := range []string{"0x%x", "0X%X", "16#%X", "16#0_%X"} {
				text := fmt.Sprintf(notation, bits)
				_, err := Scaling{}.Raw(text, dataType)
				require.Error(t, err, text)
				_, advised, _ := strings.Cut(err.Error(), "write ")
				raw, err := Scaling{}.Raw(advised, dataType)
				require.NoError(t, err, "%s as %s", text, dataType)
				want, _ := FromBits(dataType, bits)
				assert.Equal(t, want, raw, "%s as %s", text, dataType)
			}
		}
	}
	for name, c := range map[string]struct {
		scaling Scaling
		as      DataType
	}{"scaled": {NewScaling(0.1, 0), Uint16}, "float": {as: Float32}, "BCD": {as: "bcd16"}, "too large": {as: Uint8}} {
		_, err := c.scaling.Raw("0x1234", c.as)
		assert.ErrorContains(t, err, "must be a decimal number without", "%s: no number may be advised", name)
	}
}

// Req: P-15, P-16b (safe values)
func TestRawValues(t *testing.T) {
	none := Scaling{}
	scale := NewScaling
	for _, c := range []struct {
		name    string
		scaling Scaling
		as      DataType
		text    string
		want    any
	}{
		{"bool", none, Bool, "true", true},
		{"bool as a number", none, Bool, "0", false},
		{"invalid bool", none, Bool, "yes", nil},
		{"int16", none, Int16, "-32768", int16(-32768)},
		{"int16, one too many", none, Int16, "32768", nil},
		{"int16, one too few", none, Int16, "-32769", nil},
		{"uint16", none, Uint16, "65535", uint16(65535)},
		{"uint16, one too many", none, Uint16, "65536", nil},
		{"uint16 below zero", none, Uint16, "-1", nil},
		{"int32", none, Int32, "-2147483648", int32(math.MinInt32)},
		{"int32, one too many", none, Int32, "2147483648", nil},
		{"uint32", none, Uint32, "4294967295", uint32(math.MaxUint32)},
		{"uint32, one too many", none, Uint32, "4294967296", nil},
		{"int64, with all its digits", none, Int64, "9223372036854775807", int64(math.MaxInt64)},
		{"int64, one too many", none, Int64, "9223372036854775808", nil},
		{"uint64, with all its digits", none, Uint64, "18446744073709551615", uint64(math.MaxUint64)},
		{"uint64, one too many", none, Uint64, "18446744073709551616", nil},
		{"float32", none, Float32, "25.5", float32(25.5)},
		{"float32, too large", none, Float32, "1e39", nil},
		{"float64", none, Float64, "-1.5e300", -1.5e300},
		{"float64 from an inexact integer", none, Float64, "9223372036854775807", float64(math.MaxInt64)},
		{"float64, too large", none, Float64, "1e309", nil},
		{"infinity", none, Float64, "+Inf", nil},
		{"NaN", none, Float64, "NaN", nil},
		{"a text", none, String, "NaN", "NaN"},
		{"an empty text", none, String, "", ""},
		{"empty text for a number", none, Int16, "", nil},
		{"a word for a number", none, Int16, "fast", nil},
		{"a whole real for an integer", none, Int16, "3.0", int16(3)},
		{"an exponent for an integer", none, Int32, "1e3", int32(1000)},
		{"a fraction for an integer", none, Int16, "3.5", nil},
		{"scaled", scale(0.1, 0), Int16, "21.5", int16(215)},
		{"scaled, to the nearest", scale(0.1, 0), Int16, "21.54", int16(215)},
		{"scaled, out of range", scale(0.1, 0), Int16, "3276.8", nil},
		{"scaled, below range", scale(0.5, -40), Uint16, "-41", nil},
		{"scaled with an offset", scale(0.5, -40), Uint16, "60", uint16(200)},
		{"scaled real", scale(2, 1), Float32, "4", float32(1.5)},
		{"scaled, outside float64", scale(1e-300, 0), Float64, "1e300", nil},
		{"no such type", none, "int7", "1", nil},
		{"no type: a bool", none, "", "true", true},
		{"no type: an integer", none, "", "3", int64(3)},
		{"no type: a real", none, "", "3.5", 3.5},
		{"no type: a text", none, "", "B-1", "B-1"},
		{"no type, scaled", scale(0.5, 0), "", "3", 6.0},
		{"no type, scaled text", scale(0.5, 0), "", "B-1", nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := c.scaling.Raw(c.text, c.as)
			if c.want == nil {
				assert.Error(t, err, "%q: have %v, want an error", c.text, got)
				return
			}
			require.NoError(t, err, "%q", c.text)
			assert.Equal(t, c.want, got, "%q", c.text)
		})
	}
}

func FuzzRawValues(f *testing.F) {
	for _, text := range []string{"", "1", "-1.5e7", "0x1p-2", "NaN", "true", "18446744073709551616", "1_000"} {
		f.Add(text, uint8(3), 0.1, -40.0)
	}
	types := []DataType{"", Bool, Int16, Uint16, Int32, Uint32, Int64, Uint64, Float32, Float64, String}
	f.Fuzz(func(t *testing.T, text string, dataType uint8, factor, offset float64) {
		if factor == 0 || !Finite(factor) || !Finite(offset) {
			return
		}
		as := types[int(dataType)%len(types)]
		for _, s := range []Scaling{{}, NewScaling(factor, offset)} {
			raw, err := s.Raw(text, as)
			if err != nil {
				continue
			}
			if float, ok := raw.(float64); ok && !Finite(float) {
				t.Fatalf("%q is written as %v", text, raw)
			}
			if as != "" {
				require.Equal(t, as, TypeOf(raw), "%q", text)
			}
			if n, ok := raw.(int16); ok && !s.on {
				float, err := strconv.ParseFloat(text, 64)
				require.NoError(t, err, "%q: want the same number", text)
				require.Equal(t, float64(n), float, "%q", text)
			}
		}
	})
}

// Req: F-03
func TestNoValue(t *testing.T) {
	nan := math.Float32frombits(0x7FC00001)
	for _, tc := range []struct {
		text string
		raw  any
		want bool
	}{
		{"0x8000", int16(-32768), true}, {"-32768", int16(-32768), true}, {"0x8000", int16(-32767), false},
		{"0xFFFF", uint16(65535), true}, {"65535", uint16(65535), true}, {"0xffff", int16(-1), true}, {"65535", int16(-1), false},
		{"0x80000000", int32(math.MinInt32), true}, {"18446744073709551615", uint64(math.MaxUint64), true},
		{"NaN", nan, true}, {"NaN", math.NaN(), true}, {"0x7FC00001", nan, true}, {"NaN", float32(0), false}, {"-9999", -9999.0, true},
		{"0", true, false}, {"0", "0", true}, {"0", nil, false}, {"0", []any{1}, false},
	} {
		assert.Equal(t, tc.want, IsNoValue(tc.raw, []string{"7", tc.text}), "%s for %T %v: %t", tc.text, tc.raw, tc.raw, !tc.want)
	}
	for _, tc := range []struct {
		text string
		as   DataType
	}{
		{"", Int16},
		{"none", Int16},
		{"65536", Uint16},
		{"1.5", Uint16},
		{"NaN", Int16},
		{"0x10000", Uint16},
		{"0x", Uint16},
		{"0x-1", Uint16},
		{"0x1ffffffff", Float32},
	} {
		value, err := ParseNoValue(tc.text, tc.as)
		assert.Error(t, err, "%q is %v as a %s", tc.text, value, tc.as)
	}
}
