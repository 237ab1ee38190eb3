//go:build unix

package testkit

import (
	"flag"
	"fmt"
	"runtime"
	"syscall"
	"testing"
	"time"
)

// Cost is what a process has used.
type Cost struct {
	// AllocatedMiB includes memory that was freed again.
	AllocatedMiB uint64
	// CPU is the time in user mode.
	CPU time.Duration
}

func (c Cost) String() string { return fmt.Sprintf("%d MiB and %s of CPU", c.AllocatedMiB, c.CPU) }

// Measures reports whether t is a benchmark, or an input of a running fuzzer. Only these measure memory and time: in a test, other
// goroutines and processes change the figures.
func Measures(t testing.TB) bool {
	_, isBenchmark := t.(*testing.B)
	return isBenchmark || flag.Lookup("test.fuzz").Value.String() != ""
}

// AtMost runs work. If t Measures, it fails if the process uses more than the limit meanwhile. A benchmark reports its last cost.
func AtMost(t testing.TB, limit Cost, what string, work func()) {
	t.Helper()
	if !Measures(t) {
		work()
		return
	}
	before := used(t)
	work()
	after := used(t)
	cost := Cost{after.AllocatedMiB - before.AllocatedMiB, after.CPU - before.CPU}
	if b, ok := t.(*testing.B); ok {
		b.ReportMetric(float64(cost.AllocatedMiB), "MiB")
		b.ReportMetric(cost.CPU.Seconds(), "CPU-s")
	}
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

// Report adds a figure to the result of a benchmark, and fails it if the figure is above the limit.
func Report(b *testing.B, figure, limit float64, unit string) {
	b.Helper()
	b.ReportMetric(figure, unit)
	if figure > limit {
		b.Errorf("measured %g %s, and the limit is %g", figure, unit, limit)
	}
}

// LiveHeap returns the bytes of all reachable objects.
func LiveHeap() float64 {
	// The second collection frees what the first one took out of pools.
	runtime.GC()
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc)
}

// Run runs a subtest or a sub-benchmark, so that a test and a benchmark can share their cases.
func Run(t testing.TB, name string, run func(testing.TB)) {
	t.Helper()
	if b, ok := t.(*testing.B); ok {
		b.Run(name, func(b *testing.B) { run(b) })
		return
	}
	t.(*testing.T).Run(name, func(t *testing.T) { run(t) })
}
