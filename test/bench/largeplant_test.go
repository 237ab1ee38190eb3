package bench

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

const largePlantNet = 120

// BenchmarkLargePlant measures the server and the probes at the size that is our goal: 200 running Units, and 2,000 devices. Each Unit
// requires ten devices.
//
// These Units have no runtimes, which would take the server's cores. One more Unit has a runtime, to measure HOLD at its device.
//
// Req: S-09
func BenchmarkLargePlant(b *testing.B) {
	const (
		what           = "200 Units, no runtimes"
		units          = 200
		devicesPerUnit = 10
		rest           = 5 * time.Second
	)
	site := startSite(b, siteSize{units: 1, devices: 1, tagsPerDevice: 100}, v1alpha1.UnitSpec{})
	devices := startDevices(b, largePlantNet, units*devicesPerUnit)
	createModules(b, site.namespace, len(devices), func(i int) *v1alpha1.IOModule {
		return &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Name: moduleName(i)}, Spec: modbusSpec(devices[i])}
	})
	runUnits(b, site.namespace, units, func(unit int) []string {
		var modules []string
		for i := range devicesPerUnit {
			modules = append(modules, moduleName(unit*devicesPerUnit+i))
		}
		return modules
	})

	ofProbes := countCores(b, site.probes(b)...)
	ofServer := countCores(b, site.server)
	time.Sleep(rest)
	report(b, ofServer(), "cores-of-server", "")
	limitRow(b, what+": CPU of probes for 2,000 devices", ofProbes(), "cores", atMost(0.5))
	limitRow(b, what+": memory of the server", serverPeak(b), "MiB", atMost(550))

	site.command(b, v1alpha1.CommandStart, v1alpha1.UnitRunning)
	defer startRunawayClient(b, site.namespace, site.names[0])()
	holds := site.holds(b, 7)
	limitRow(b, what+": slowest HOLD, a client floods the API", milliseconds(holds, 1), "ms", atMost(1000))
	report(b, milliseconds(holds, 0.5), "ms-p50-of-hold", "")
	report(b, serverPeak(b), "MiB-with-runaway-client", "")
}

// startRunawayClient starts the program of an editor that sends requests without a pause, and ignores errors. 100 loops rewrite an
// annotation of a Unit, and two list all IOModules.
func startRunawayClient(b *testing.B, site, unit string) (stop func()) {
	const (
		editLoops = 100
		listLoops = 2
	)
	client := env.Editor(b, site).PhysicalV1alpha1()
	ctx, cancel := context.WithCancel(b.Context())
	var loops sync.WaitGroup
	var sent, stored atomic.Int64
	began := time.Now()
	for range editLoops {
		loops.Go(func() {
			for ctx.Err() == nil {
				patch := fmt.Appendf(nil, `{"metadata":{"annotations":{"note":"%d"}}}`, sent.Add(1))
				if _, err := client.Units(site).Patch(ctx, unit, types.MergePatchType, patch, metav1.PatchOptions{}); err == nil {
					stored.Add(1)
				}
			}
		})
	}
	for range listLoops {
		loops.Go(func() {
			for ctx.Err() == nil {
				// The list is not decoded, because that would take the server's cores.
				_ = client.RESTClient().Get().UseProtobufAsDefault().Namespace(site).Resource("iomodules").Do(ctx)
			}
		})
	}
	return func() {
		cancel()
		loops.Wait()
		assert.Positive(b, stored.Load(), "edits of %s", unit)
		report(b, float64(stored.Load())/time.Since(began).Seconds(), "edits/s", "")
	}
}
