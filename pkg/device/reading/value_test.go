package reading

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Req: P-14, P-15
func TestValueOf(t *testing.T) {
	none := driver.Scaling{}
	scale := driver.NewScaling
	for _, c := range []struct {
		name    string
		scaling driver.Scaling
		raw     any
		want    string
		status  driver.StatusCode
	}{
		{name: "bool", scaling: none, raw: true, want: "true"},
		{name: "int8", scaling: none, raw: int8(-128), want: "-128"},
		{name: "uint8", scaling: none, raw: uint8(255), want: "255"},
		{name: "int16", scaling: none, raw: int16(-32768), want: "-32768"},
		{name: "uint16", scaling: none, raw: uint16(65535), want: "65535"},
		{name: "int32", scaling: none, raw: int32(math.MinInt32), want: "-2147483648"},
		{name: "uint32", scaling: none, raw: uint32(math.MaxUint32), want: "4294967295"},
		{name: "int64, with all its digits", scaling: none, raw: int64(math.MinInt64), want: "-9223372036854775808"},
		{name: "uint64, with all its digits", scaling: none, raw: uint64(math.MaxUint64), want: "18446744073709551615"},
		{name: "float32, shortest digits", scaling: none, raw: float32(0.1), want: "0.1"},
		{name: "float64", scaling: none, raw: 25.5, want: "25.5"},
		{name: "a very large real", scaling: none, raw: 1e300, want: "1e+300"},
		{name: "a very small real", scaling: none, raw: -1e-9, want: "-1e-09"},
		{name: "string", scaling: none, raw: "B-1", want: "B-1"},
		{name: "an empty string", scaling: none, raw: "", want: ""},
		{name: "scaling without effect", scaling: scale(1, 0), raw: int64(math.MaxInt64), want: "9223372036854775807"},
		{name: "a factor", scaling: scale(0.1, 0), raw: int16(215), want: "21.5"},
		{name: "a factor without exact binary form", scaling: scale(0.1, 0), raw: int16(3), want: "0.3"},
		{name: "another factor without exact binary form", scaling: scale(0.3, 0), raw: int16(3), want: "0.9"},
		{name: "an offset without exact binary form", scaling: scale(0.1, 0.2), raw: int16(1), want: "0.3"},
		{name: "a power of ten of the device", raw: rawWithExponent{int16(2345), -1}, want: "234.5"},
		{name: "a power of ten and a factor", scaling: scale(0.001, 0), raw: rawWithExponent{int16(2345), -1}, want: "0.2345"},
		{name: "a large power of ten and an offset", scaling: scale(1, 0.5), raw: rawWithExponent{int16(-2), 3}, want: "-1999.5"},
		{name: "a power of ten of 0", raw: rawWithExponent{uint16(7), 0}, want: "7"},
		{name: "a factor and an offset", scaling: scale(0.5, -40), raw: uint16(200), want: "60"},
		{name: "a negative factor", scaling: scale(-2, 1), raw: float32(1.5), want: "-2"},
		{name: "a float32 and a factor", scaling: scale(1000, 0), raw: float32(1.234), want: "1234"},
		{name: "a float64 and a factor", scaling: scale(100, 0), raw: 1.1, want: "110"},
		{name: "a long counter", scaling: scale(0.001, 0), raw: uint64(math.MaxUint64), want: "18446744073709551.615"},
		{name: "a long counter and a power of ten", raw: rawWithExponent{int64(1<<53 + 1), 0}, want: "9007199254740993"},
		{name: "the end of a range", scaling: scale(100.0/27648, 0), raw: int16(27648), want: "100"},
		{name: "the start of a range", scaling: scale(10.0/26214, -65530.0/26214), raw: int16(6553), want: "0"},
		{name: "zero and a negative factor", scaling: scale(-0.1, 0), raw: int16(0), want: "0"},
		{name: "only an offset", scaling: scale(1, 273.15), raw: int32(0), want: "273.15"},
		{name: "NaN of a broken sensor", scaling: none, raw: math.NaN(), status: driver.StatusBadSensorFailure},
		{name: "infinity", scaling: none, raw: float32(math.Inf(-1)), status: driver.StatusBadSensorFailure},
		{name: "out of range once scaled", scaling: scale(1e300, 0), raw: 1e300, status: driver.StatusBadConfigurationError},
		{name: "a bool that is scaled", scaling: scale(2, 0), raw: true, status: driver.StatusBadConfigurationError},
		{name: "a text that is scaled", scaling: scale(2, 0), raw: "1", status: driver.StatusBadConfigurationError},
		{name: "more than one value", scaling: none, raw: []any{int16(1)}, status: driver.StatusBadConfigurationError},
		{name: "a very long text", scaling: none, raw: string(make([]byte, maxText+1)), status: driver.StatusBadConfigurationError},
	} {
		t.Run(c.name, func(t *testing.T) {
			v, invalid := ValueOf(c.raw, c.scaling)
			if c.status != 0 {
				require.NotNil(t, invalid)
				assert.Equal(t, c.status, invalid.Status)
				assert.NotEmpty(t, invalid.Message)
				return
			}
			assert.Nil(t, invalid)
			assert.Equal(t, c.want, v.Text())
		})
	}
}

// Req: P-15
func TestReadValuesCanBeWrittenBack(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	types := []driver.DataType{
		driver.Int8, driver.Uint8, driver.Int16, driver.Uint16, driver.Int32, driver.Uint32, driver.Int64, driver.Uint64, driver.Float32,
		driver.Float64,
	}
	for i := range 20000 {
		dataType := types[i%len(types)]
		raw, _ := driver.FromBits(dataType, random.Uint64())
		s := driver.Scaling{}
		if random.IntN(2) == 1 && dataType.Integer() {
			s = driver.NewScaling([]float64{0.1, 0.01, 0.001, 2, 0.5, -1, 1.0 / 3, 0.0174533}[random.IntN(8)],
				float64(random.IntN(200)-100)/4)
		}
		v, why := ValueOf(raw, s)
		if why != nil {
			continue
		}
		if back, err := s.Raw(v.Text(), dataType); err != nil || back != raw {
			t.Fatalf("%s %v: have %s with %+v, and %v, %v after writing it back", dataType, raw, v.Text(), s, back, err)
		}
	}
}

// Alarms, trends and metrics use the number, and users see the text.
//
// Req: P-15
func TestNumberEqualsText(t *testing.T) {
	for _, raw := range []any{
		true, int8(-3), uint64(7), 25.5, float32(21.1), float32(-0.3), float32(1e-9), float32(123456789), float32(math.MaxFloat32),
		float32(0),
	} {
		value, _ := ValueOf(raw, driver.Scaling{})
		number, ok := value.Number()
		want, err := strconv.ParseFloat(value.Text(), 64)
		if raw == true {
			want = 1
			err = nil
		}
		require.NoError(t, err, "%T %v", raw, raw)
		require.True(t, ok, "%T %v", raw, raw)
		assert.Equal(t, want, number, "%T %v", raw, raw)
	}
}

func BenchmarkValueOf(b *testing.B) {
	scaling := driver.NewScaling(0.1, -40)
	for _, raw := range []any{uint16(2345), float32(230.12345), math.Sqrt2, uint64(math.MaxUint64)} {
		b.Run(string(driver.TypeOf(raw)), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				_, _ = ValueOf(raw, scaling)
			}
		})
	}
}
