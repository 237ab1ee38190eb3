package simulation

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
)

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func open(t *testing.T, seed int64, now *time.Time) driver.Device {
	t.Helper()
	d, err := Open(Config{Seed: seed, Start: start, Now: func() time.Time { return *now }, Channels: []driver.Channel{
		{Name: "level", Address: "tank/level"},
		{Name: "count", Address: "count", DataType: driver.Uint16},
		{Name: "flow", Address: "flow", DataType: driver.Float32, Access: driver.AccessRead},
		{Name: "open", Address: "open", DataType: driver.Bool},
		{Name: "batch", Address: "batch", DataType: driver.String},
	}})
	require.NoError(t, err)
	return d
}

func readAll(t *testing.T, d driver.Device) []any {
	t.Helper()
	var values []any
	for _, address := range []string{"tank/level", "count", "flow", "open", "batch"} {
		v, err := drivertest.ReadOne(t.Context(), d, driver.Channel{Address: address})
		require.NoError(t, err)
		values = append(values, v)
	}
	return values
}

// Req: P-13
func TestSimulationIsRepeatable(t *testing.T) {
	now := start
	a := open(t, 7, &now)
	b := open(t, 7, &now)
	other := open(t, 8, &now)
	changes := 0
	differences := 0
	var before []any
	for range 120 {
		now = now.Add(step)
		values := readAll(t, a)
		same := readAll(t, b)
		elsewhere := readAll(t, other)
		for i, v := range values {
			require.Equal(t, same[i], v)
			if v != elsewhere[i] {
				differences++
			}
			if before != nil && v != before[i] {
				changes++
			}
		}
		v := values[0].(float64)
		require.GreaterOrEqual(t, v, 0.0, "want 0 to 100")
		require.LessOrEqual(t, v, 100.0)
		require.LessOrEqual(t, values[1].(uint16), uint16(100), "want at most 100")
		before = values
	}
	assert.GreaterOrEqual(t, changes, 200, "want at least 200")
	assert.GreaterOrEqual(t, differences, 200)
}

// Req: P-13
func TestWrittenValuesAreKept(t *testing.T) {
	now := start
	d := open(t, 7, &now)
	for _, c := range []struct {
		address     string
		value, want any
	}{
		{"tank/level", 3, float64(3)},
		{"count", float64(9), uint16(9)},
		{"open", true, true},
		{"open", false, false},
		{"batch", "B-1", "B-1"},
	} {
		require.NoError(t, d.Write(t.Context(), driver.Channel{Address: c.address}, c.value))
		now = now.Add(time.Hour)
		v, err := drivertest.ReadOne(t.Context(), d, driver.Channel{Address: c.address})
		require.NoError(t, err, c.address)
		assert.Equal(t, c.want, v, c.address)
	}
}

func TestRefusedChannels(t *testing.T) {
	now := start
	d := open(t, 7, &now).(*device)
	for _, c := range []struct {
		name string
		err  error
		says string
	}{
		{"a channel that is read only", d.Write(t.Context(), driver.Channel{Address: "flow"}, 1), "declared as Read"},
		{"a value out of range", d.Write(t.Context(), driver.Channel{Address: "count"}, -1), "cannot hold -1"},
		{"a number into a bool", d.Write(t.Context(), driver.Channel{Address: "open"}, 1), "cannot hold 1"},
		{"unknown address", d.Write(t.Context(), driver.Channel{Address: "nowhere"}, 1), "has no"},
		{"another type than declared", func() error {
			_, err := drivertest.ReadOne(t.Context(), d, driver.Channel{Address: "count", DataType: driver.Int16})
			return err
		}(), "not int16"},
	} {
		e, ok := c.err.(*driver.Error)
		require.True(t, ok, "%s: %v", c.name, c.err)
		assert.Equal(t, driver.ReasonConfigurationError, e.Reason, "%s: %v", c.name, c.err)
		assert.True(t, e.Responded, "%s: %v", c.name, c.err)
		assert.Contains(t, e.Error(), c.says, "%s: %v", c.name, c.err)
	}
	_, err := Open(Config{Channels: []driver.Channel{{Address: "a", DataType: "int7"}}})
	assert.Error(t, err, "have an invalid data type accepted, want an error")
	_, err = Open(Config{Channels: []driver.Channel{{Address: "a"}, {Address: "a", DataType: driver.Bool}}})
	assert.Error(t, err, "have one address with two data types accepted, want an error")
}

// Req: P-06, P-13
func TestChannelsAndClose(t *testing.T) {
	now := start
	d := open(t, 7, &now)
	list, err := d.Channels(t.Context(), 2)
	require.NoError(t, err)
	assert.True(t, list.Truncated)
	require.Len(t, list.Items, 2)
	assert.Equal(t, "level", list.Items[0].Name)
	assert.Equal(t, driver.Float64, list.Items[0].DataType)
	assert.True(t, list.Items[0].Declared)
	list, err = d.Channels(t.Context(), 0)
	require.NoError(t, err)
	assert.False(t, list.Truncated)
	require.Len(t, list.Items, 5)
	assert.Equal(t, driver.AccessRead, list.Items[2].Access)
	result, err := d.Check(t.Context())
	require.NoError(t, err)
	assert.Equal(t, driver.HealthNormal, result.Health)
	id, err := d.Identify(t.Context())
	require.NoError(t, err)
	assert.Equal(t, "7", id.Serial)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = d.Check(ended)
	assert.Error(t, err, "have a check after the end of its context, want an error")
	_ = d.Close()
	_, err = d.Check(t.Context())
	assert.Equal(t, driver.ReasonConnectionLost, driver.ReasonOf(err))
}

// Req: P-15
func TestReadIsConsistent(t *testing.T) {
	now := start
	d := open(t, 7, &now)
	samples, err := d.Read(t.Context(), []driver.Channel{
		{Address: "tank/level"}, {Address: "nowhere"}, {Address: "count", Count: 3}, {Address: "count"},
	})
	require.NoError(t, err)
	require.Len(t, samples, 4)
	for _, i := range []int{0, 3} {
		s := samples[i]
		assert.NotNil(t, s.Value)
		assert.True(t, s.Status.Good())
		assert.True(t, s.SourceTime.Equal(now), s)
		assert.Nil(t, s.Err)
	}
	for i, responded := range map[int]bool{1: true, 2: false} {
		s := samples[i]
		require.Nil(t, s.Value)
		assert.Equal(t, driver.StatusBadConfigurationError, s.Status)
		require.NotNil(t, s.Err)
		assert.Equal(t, responded, s.Err.Responded)
	}
	err = d.Write(t.Context(), driver.Channel{Address: "count", Count: 3}, 1)
	assert.Equal(t, driver.ReasonNotSupported, driver.ReasonOf(err), "write of an array")
	_ = d.Close()
	samples, err = d.Read(t.Context(), []driver.Channel{{Address: "count"}})
	assert.Error(t, err)
	assert.Nil(t, samples)
}

// Req: P-13
func TestArrayHasOnlyItsElements(t *testing.T) {
	d, err := Open(Config{Channels: []driver.Channel{{Name: "levels", Address: "levels", Count: 2}}})
	require.NoError(t, err)
	for address, exists := range map[string]bool{"levels[0]": true, "levels[1]": true, "levels[2]": false, "x[0]": false} {
		_, err := drivertest.ReadOne(t.Context(), d, driver.Channel{Address: address})
		assert.Equal(t, exists, err == nil, address)
	}
}
