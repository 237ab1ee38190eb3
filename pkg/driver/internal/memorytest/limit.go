// Package memorytest checks that the memory of a parser is bounded by the size of its input. Only tests import it.
package memorytest

import (
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/testkit"
)

const (
	// perByte includes garbage: one byte can become a value in an interface, in a slice that grows.
	perByte = 256
	// fixed is for the buffers of frames, and for the test itself.
	fixed = 512 << 10
	// Session is the size to assume for all messages of a short session with a simulated device.
	Session = 32 << 10
)

// Limit fails a benchmark or the input of a fuzzer if the process allocates too much for size bytes, from now until t ends. In a test it
// does nothing.
func Limit(t testing.TB, size int) {
	if !testkit.Measures(t) {
		return
	}
	before := allocated()
	t.Cleanup(func() {
		assert.LessOrEqual(t, int64(allocated()-before), int64(fixed+perByte*size), "bytes allocated for an input of %d bytes", size)
	})
}

func allocated() uint64 {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.TotalAlloc
}
