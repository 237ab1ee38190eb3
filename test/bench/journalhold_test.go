package bench

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

const (
	journaledUnits = 100
	journaledNet   = 130
	unjournaledNet = 131
)

// BenchmarkHoldWhileJournalHangs measures the time from the loss of a device to Holding, as BenchmarkHold does: first with the default
// journal, then with a database that accepts connections and never answers.
func BenchmarkHoldWhileJournalHangs(b *testing.B) {
	var working, hanging float64
	b.Run("working", func(b *testing.B) { working = medianHoldTime(b, journaledNet) })

	// The kernel completes connections without Accept.
	database, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b, err)
	defer database.Close()
	env.Installation.Stop(b.Context())
	require.NoError(b, env.Installation.StartServer(b.Context(), "--journal-url=postgres://bench@"+database.Addr().String()+"/journal"))
	require.NoError(b, env.Installation.WaitAvailable(b.Context()))
	b.Run("hanging", func(b *testing.B) { hanging = medianHoldTime(b, unjournaledNet) })

	peerRow(b, "verdict to Holding while the journal's database hangs, p50", hanging, "ms", "working", working, atMost(1.2))
}

// medianHoldTime starts Units that each require their own device, and stops the devices. It returns milliseconds.
func medianHoldTime(b *testing.B, network int) float64 {
	b.Helper()
	hideTotalTime(b)
	devices := startDevices(b, network, journaledUnits)
	site := namespace(b)
	nameOf := func(i int) string { return fmt.Sprintf("own-%03d", i) }
	createModules(b, site, journaledUnits, func(i int) *v1alpha1.IOModule {
		return &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Name: nameOf(i)}, Spec: modbusSpec(devices[i])}
	})
	client := env.Admin(b).PhysicalV1alpha1()
	require.NoError(b, inParallel(b.Context(), 0, journaledUnits, func(ctx context.Context, i int) error {
		return createUnit(ctx, client, site, nameOf(i), nameOf(i))
	}))
	waitUntilIdle(b)
	require.NoError(b, inParallel(b.Context(), 0, journaledUnits, func(ctx context.Context, i int) error {
		return start(ctx, client, site, nameOf(i))
	}))
	waitUntilIdle(b)

	await := followHolds(b, site)(b, journaledUnits, journaledUnits, func(string) bool { return true })
	for _, device := range devices {
		device.Stop()
		time.Sleep(faultGap)
	}
	verdicts, _, holds := await()
	var delays []time.Duration
	for name, at := range holds {
		delays = append(delays, at.Sub(verdicts[name]))
	}
	return milliseconds(delays, 0.5)
}
