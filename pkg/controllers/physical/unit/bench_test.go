package unit

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// BenchmarkFaultHoldsThousandUnits measures the time from a fault until all of a thousand Units are stored as Holding. The store is a fake
// in memory; test/bench uses the real one.
//
// Req: P-16
func BenchmarkFaultHoldsThousandUnits(b *testing.B) {
	const units = 1000
	// A log line in the middle of the benchmark's output would hide its figures.
	klog.SetLogger(logr.Discard())
	b.Cleanup(klog.ClearLogger)
	for range b.N {
		b.StopTimer()
		p := newPlant(b)
		p.module("shared", v1alpha1.ModuleOnline)
		for i := range units {
			p.unit(fmt.Sprintf("unit-%d", i), isa88.Running, "shared")
		}
		l := p.lead()
		holding := make(chan string, 2*units)
		settled := func() bool {
			for i := range units {
				if len(p.get(fmt.Sprintf("unit-%d", i)).Status.Conditions) == 0 {
					return false
				}
			}
			return true
		}
		for !settled() {
			time.Sleep(10 * time.Millisecond)
		}
		p.mu.Lock()
		p.stored = func(unit *v1alpha1.Unit) {
			if unit.Status.State == v1alpha1.UnitHolding {
				holding <- unit.Name
			}
		}
		p.mu.Unlock()
		b.StartTimer()
		begun := time.Now()
		p.module("shared", v1alpha1.ModuleFault)
		var after []time.Duration
		for range units {
			<-holding
			after = append(after, time.Since(begun))
		}
		b.StopTimer()
		slices.Sort(after)
		b.ReportMetric(float64(after[units/2].Milliseconds()), "ms-to-half")
		b.ReportMetric(float64(after[units-1].Milliseconds()), "ms-to-all")
		l.crash()
	}
}
