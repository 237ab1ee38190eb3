package app

import (
	"runtime/debug"
	"testing"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/stretchr/testify/assert"
)

func TestMemoryLimitFollowsPod(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(1 << 40))
	unlimited := func() (uint64, error) { return 0, memlimit.ErrNoLimit }
	for _, tc := range []struct {
		name, environment string
		podMemory         memlimit.Provider
		limit             int64
	}{
		{"environment", "1TiB", memlimit.Limit(8 << 30), 1 << 40},
		{"limit of the pod", "", memlimit.Limit(8 << 30), 7 << 30},
		{"no limit", "", unlimited, 1792 << 20},
	} {
		setMemoryLimit(func(string) string { return tc.environment }, tc.podMemory)
		assert.Equal(t, tc.limit, memoryLimit(), tc.name)
	}
}
