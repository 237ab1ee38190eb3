package app

import (
	"context"
	"runtime/debug"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

const (
	// garbageBytes is the garbage that may collect between two runs of the garbage collector. Many simultaneous writes, for example when a
	// thousand Units are held, create much of it.
	garbageBytes = 256 << 20
	// minGCPercent and maxGCPercent limit the garbage in relation to the live memory. The first bounds the CPU time of a large server, and
	// the second the memory of a small one.
	minGCPercent = 50
	maxGCPercent = 200
	// gcPeriod is the time between two adjustments of GOGC.
	gcPeriod = 250 * time.Millisecond
	// defaultPodMemory is the memory limit in bytes of the shipped pod. It applies where the server has no limit.
	defaultPodMemory = 2 << 30
)

// tuneMemory sets the default of GOMEMLIMIT, and adjusts that of GOGC until the context ends. An eighth of the pod's memory is for
// everything outside Go's heap.
func tuneMemory(ctx context.Context, environment func(string) string, podMemory memlimit.Provider, live func() uint64) {
	if environment("GOMEMLIMIT") == "" {
		limit, err := podMemory()
		if err != nil {
			limit = defaultPodMemory
		}
		debug.SetMemoryLimit(int64(limit / 8 * 7))
	}
	if environment("GOGC") != "" {
		return
	}
	current := 0
	for ctx.Err() == nil {
		// Each change stops all goroutines for a moment.
		if percent := gcPercent(live()); percent != current {
			debug.SetGCPercent(percent)
			current = percent
		}
		wire.Sleep(ctx, clock.RealClock{}, wire.UntilBeat(time.Now(), gcPeriod))
	}
}

// gcPercent returns GOGC for the live memory in bytes. With a fixed value, the server would take three times the memory of its objects.
func gcPercent(live uint64) int {
	return int(min(max(100*garbageBytes/max(live, 1), minGCPercent), maxGCPercent))
}
