package bench

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

const (
	// largeObjects is the number of IOModules of maximum size that the second tenant stores: 100 MB.
	largeObjects = 200
	// tenantPeriod is the time between two requests of the first tenant.
	tenantPeriod = 20 * time.Millisecond
	// tenantTime is the duration of the measurement without the second tenant.
	tenantTime = 8 * time.Second
)

// BenchmarkTenants measures how much one tenant slows down when another one stores and lists the largest objects that admission accepts.
// It also measures the server's memory for these objects.
func BenchmarkTenants(b *testing.B) {
	useNewCluster(b)
	first := keptNamespace(b, "first")
	second := keptNamespace(b, "second")
	tenant, _ := sides(b, first)
	neighbour, _ := sides(b, second)

	alone, beside := neighbours(b, tenant, neighbour, first, second)
	stored := fmt.Sprintf("%d MiB", largeObjects*largestModule(0).Size()>>20)
	peerRow(b, "p99 of a tenant beside one who stores "+stored, milliseconds(beside, 0.99), "ms",
		"alone", milliseconds(alone, 0.99), atMost(5))
	limitRow(b, "peak memory of the server with these "+stored, serverPeak(b), "MiB", atMost(1024))
}

// neighbours returns the durations of a tenant's requests alone, and while the neighbour stores and lists large objects.
func neighbours(b *testing.B, tenant, neighbour side, first, second string) (alone, beside []time.Duration) {
	b.Helper()
	require.NoError(b, tenant.create(b.Context(), first, "controlmodules", controlModule("pump"), &v1alpha1.ControlModule{}))
	waitUntilIdle(b)
	alone = requests(b, tenant, first, time.After(tenantTime))

	done := make(chan time.Time)
	began := time.Now()
	var failed error
	go func() {
		defer close(done)
		failed = inParallel(b.Context(), 0, largeObjects, func(ctx context.Context, i int) error {
			return neighbour.create(ctx, second, "iomodules", largestModule(i), &v1alpha1.IOModule{})
		})
		for range lists {
			if failed == nil {
				failed = neighbour.typed.Get().Namespace(second).Resource("iomodules").Do(b.Context()).Error()
			}
		}
	}()
	beside = requests(b, tenant, first, done)
	require.NoError(b, failed)
	report(b, time.Since(began).Seconds(), "s-of-neighbour", "")
	return alone, beside
}

// requests alternately reads a ControlModule and writes its spec until done, and returns the duration of each request.
// A write can conflict with the server's status update. Such a write does not count.
func requests(b *testing.B, s side, site string, done <-chan time.Time) []time.Duration {
	b.Helper()
	var took []time.Duration
	next := time.NewTicker(tenantPeriod)
	defer next.Stop()
	for i := 0; ; i++ {
		select {
		case <-done:
			return took
		case <-next.C:
		}
		module := &v1alpha1.ControlModule{}
		began := time.Now()
		require.NoError(b, s.get(b.Context(), site, "controlmodules", "pump", module))
		took = append(took, time.Since(began))
		module.Spec.Tags[0].EngineeringUnit = fmt.Sprint(i)
		began = time.Now()
		err := s.typed.Put().Namespace(site).Resource("controlmodules").Name("pump").Body(module).Do(b.Context()).Error()
		if apierrors.IsConflict(err) {
			continue
		}
		require.NoError(b, err)
		took = append(took, time.Since(began))
	}
}

// largestModule returns an IOModule of nearly 512 KiB. Its Controller is absent, so that no probe runs for it.
func largestModule(i int) *v1alpha1.IOModule {
	const (
		channels = 4000
		room     = 500 << 10
	)
	module := ioModule(fmt.Sprintf("large-%03d", i), i)
	module.Spec.Channels = make([]v1alpha1.Channel, channels)
	for n := range module.Spec.Channels {
		name := fmt.Sprintf("channel-%04d-", n)
		module.Spec.Channels[n] = v1alpha1.Channel{
			Name:     name + strings.Repeat("x", room/channels-len(name)-len(`{"name":"","address":"holding:0000","dataType":"uint16"}`)),
			Address:  fmt.Sprintf("holding:%d", n),
			DataType: v1alpha1.DataTypeUint16,
		}
	}
	return module
}
