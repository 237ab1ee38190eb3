package app

import (
	"context"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/stretchr/testify/assert"
)

func TestMemorySettings(t *testing.T) {
	percent := debug.SetGCPercent(100)
	limit := debug.SetMemoryLimit(1 << 40)
	defer func() {
		debug.SetGCPercent(percent)
		debug.SetMemoryLimit(limit)
	}()
	unlimited := func() (uint64, error) { return 0, memlimit.ErrNoLimit }
	for _, tc := range []struct {
		name, environment string
		podMemory         memlimit.Provider
		live              uint64
		percent           int
		limit             int64
	}{
		{"environment", "50", memlimit.Limit(8 << 30), 0, 100, 1 << 40},
		{"limit of the pod", "", memlimit.Limit(8 << 30), 0, 200, 7 << 30},
		{"no limit", "", unlimited, 50 << 20, 200, 1792 << 20},
		{"more objects", "", unlimited, 320 << 20, 80, 1792 << 20},
		{"most objects", "", unlimited, 1 << 30, 50, 1792 << 20},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				began := time.Now()
				// The objects arrive after the start.
				live := func() uint64 { return min(uint64(time.Since(began)/time.Second), 1) * tc.live }
				tuneMemory(ctx, func(string) string { return tc.environment }, tc.podMemory, live)
			})
			percent := debug.SetGCPercent(100)
			limit := debug.SetMemoryLimit(-1)
			assert.Equal(t, tc.percent, percent)
			assert.Equal(t, tc.limit, limit)
		})
	}
}
