//go:build unix

package testkit

import (
	"fmt"
	"runtime"
	"syscall"
	"testing"
	"time"
)

// Cost is what a process has used. Unlike the time on a clock, it hardly depends on the load of the machine.
type Cost struct {
	// AllocatedMiB includes memory that was freed again.
	AllocatedMiB uint64
	// CPU is the time in user mode.
	CPU time.Duration
}

func (c Cost) String() string { return fmt.Sprintf("%d MiB and %s of CPU", c.AllocatedMiB, c.CPU) }

// AtMost fails the test if the process uses more than the limit while work runs. No parallel test may run.
func AtMost(t testing.TB, limit Cost, what string, work func()) {
	t.Helper()
	before := used(t)
	work()
	after := used(t)
	cost := Cost{after.AllocatedMiB - before.AllocatedMiB, after.CPU - before.CPU}
	if cost.AllocatedMiB > limit.AllocatedMiB || cost.CPU > limit.CPU {
		t.Errorf("%s took %s, and the limit is %s", what, cost, limit)
	}
}

func used(t testing.TB) Cost {
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		t.Fatal(err)
	}
	return Cost{memory.TotalAlloc >> 20, time.Duration(usage.Utime.Nano())}
}
