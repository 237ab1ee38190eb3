//go:build extended

package opcua

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// BenchmarkLongDiscovery discovers the maximum number of channels of an IOModule. Driver and server take
// turns, so their total CPU time is the duration on an idle machine.
func BenchmarkLongDiscovery(b *testing.B) {
	s := start(b, settings{Variables: driver.MaxChannels})
	device := open(b, newDriver(nil), s.plain())
	check(b, device)
	// The first rounds are slower, because the server's code is not optimized yet.
	const rounds = 4
	best := time.Hour
	busy := time.Hour
	for range rounds {
		began := time.Now()
		used := cpu(b, s)
		list, _ := channels(b, device, 0)
		best = min(best, time.Since(began))
		busy = min(busy, cpu(b, s)-used)
		require.Len(b, list.Items, driver.MaxChannels)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(best.Seconds(), "s(≤1)")
	b.ReportMetric(busy.Seconds(), "cpu-s-of-both")
}
