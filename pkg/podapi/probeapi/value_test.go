package probeapi_test

import (
	"encoding/json"
	"errors"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

// Req: P-14, P-15
func TestValuesSurviveJSON(t *testing.T) {
	for _, c := range []struct {
		name     string
		in, want any
	}{
		{"bool", true, true},
		{"smallest int16", int16(math.MinInt16), int16(math.MinInt16)},
		{"uint16", uint16(math.MaxUint16), uint16(math.MaxUint16)},
		{"int32", int32(-5), int32(-5)},
		{"uint32", uint32(math.MaxUint32), uint32(math.MaxUint32)},
		{"largest int64", int64(math.MaxInt64), int64(math.MaxInt64)},
		{"largest uint64", uint64(math.MaxUint64), uint64(math.MaxUint64)},
		{"float32", float32(0.1), float32(0.1)},
		{"float64", 0.1, 0.1},
		{"infinity", math.Inf(-1), math.Inf(-1)},
		{"negative zero", math.Copysign(0, -1), math.Copysign(0, -1)},
		{"text", "ü \"quoted\"", "ü \"quoted\""},
		{"int becomes int64", 7, int64(7)},
		{"smallest int8", int8(-128), int8(-128)},
		{"uint8", uint8(255), uint8(255)},
	} {
		t.Run(c.name, func(t *testing.T) {
			value, ok := probeapi.ValueOf(c.in)
			require.True(t, ok, "not a value")
			raw, err := json.Marshal(value)
			require.NoError(t, err)
			var back probeapi.Value
			require.NoError(t, json.Unmarshal(raw, &back))
			got, err := back.Raw()
			require.NoError(t, err, "%s", raw)
			assert.Equal(t, c.want, got, "%s", raw)
		})
	}
	nan, _ := probeapi.ValueOf(math.NaN())
	got, err := nan.Raw()
	require.NoError(t, err, "NaN")
	assert.True(t, math.IsNaN(got.(float64)), "NaN: %v", got)
}

func TestInvalidValues(t *testing.T) {
	for _, v := range []any{nil, []int16{1}, time.Time{}, struct{}{}} {
		value, ok := probeapi.ValueOf(v)
		assert.False(t, ok, "%v: have %+v, want no value", v, value)
	}
	for _, v := range []probeapi.Value{
		{},
		{Type: "int7", Text: "1"},
		{Type: driver.Bool, Text: "1"},
		{Type: driver.Int8, Text: "128"},
		{Type: driver.Uint8, Text: "-1"},
		{Type: driver.Int16, Text: "32768"},
		{Type: driver.Uint16, Text: "-1"},
		{Type: driver.Int64, Text: "1.0"},
		{Type: driver.Float32, Text: "1e39"},
		{Type: driver.Float64, Text: ""},
	} {
		raw, err := v.Raw()
		assert.Error(t, err, "%+v: have %v, want an error", v, raw)
	}
}

// Req: P-15
func TestSamplesSurviveJSON(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 6, time.UTC)
	for _, c := range []struct {
		name string
		in   driver.Sample
	}{
		{"a value", driver.Sample{Value: int16(7)}},
		{"the device's own status and time", driver.Sample{Value: 1.5, Status: 0x40920000, SourceTime: at}},
		{"a refusal",
			driver.Refused(&driver.Error{Reason: driver.ReasonConfigurationError, Responded: true, Err: errors.New("no such register")})},
		{
			"a bad value",
			driver.Sample{
				Value:      1.5,
				Status:     driver.StatusBadSensorFailure,
				SourceTime: at,
				Err:        &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true, Err: errors.New("sensor")},
			},
		},
		{"a refusal without a message", driver.Refused(&driver.Error{Reason: driver.ReasonNotSupported})},
	} {
		t.Run(c.name, func(t *testing.T) {
			raw, err := json.Marshal(probeapi.SampleOf(c.in))
			require.NoError(t, err)
			var sample probeapi.Sample
			require.NoError(t, json.Unmarshal(raw, &sample))
			got, err := sample.Driver()
			require.NoError(t, err, "%s", raw)
			assert.Equal(t, c.in.Value, got.Value, "%s", raw)
			assert.Equal(t, c.in.Status, got.Status, "%s", raw)
			assert.True(t, got.SourceTime.Equal(c.in.SourceTime), "%s: %+v", raw, got)
			switch {
			case got.Err == nil && c.in.Err == nil:
			case got.Err == nil || c.in.Err == nil || got.Err.Reason != c.in.Err.Reason || got.Err.Responded != c.in.Err.Responded ||
				got.Err.Error() != c.in.Err.Error():
				t.Errorf("%s: have error %v", raw, got.Err)
			}
		})
	}
	s := probeapi.SampleOf(driver.Sample{Value: []int16{1}})
	require.Nil(t, s.Value, "a value without a type")
	assert.NotNil(t, s.Error, "a value without a type")
	assert.True(t, s.Status.Bad(), "a value without a type")
}
