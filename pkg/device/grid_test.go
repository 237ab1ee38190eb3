package device

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/scalar"
)

// Req: P-16
func TestFirstChecksShareTwoMoments(t *testing.T) {
	var grid Grid
	now := time.UnixMilli(0)
	assert.EqualValues(t, 630, grid.align(time.UnixMilli(630), now, time.Second).UnixMilli(), "the first device")
	moments := map[int64]int{}
	for delay := range int64(1000) {
		moments[grid.align(time.UnixMilli(delay), now, time.Second).UnixMilli()]++
	}
	assert.Equal(t, map[int64]int{130: 500, 630: 500}, moments)
	assert.Equal(t, now, grid.align(now, now, 100*time.Millisecond), "a period that does not fit")
}

// Req: P-16
func TestOnlyRoutineChecksLoseTheirDrift(t *testing.T) {
	m := &Monitor{options: Options{Grid: &Grid{}}}
	m.settings.Period = &scalar.Duration{Duration: time.Second}
	m.debounce.connectivity = connected
	corrected := func(started int64) int64 { return m.WithoutDrift(time.UnixMilli(started)).UnixMilli() }
	require.Zero(t, corrected(0))
	assert.EqualValues(t, 500, corrected(503))
	assert.EqualValues(t, 570, corrected(570))
	m.failing = true
	assert.EqualValues(t, 503, corrected(503))
}
