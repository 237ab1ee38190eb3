//go:build extended

package console

import (
	"fmt"
	"math"
	"regexp"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/browser"
)

// BenchmarkLongHour measures the memory of the page and of the plugin after each quarter of an hour with 1,000 Units and 10,000 tags.
// Time passes as fast as both can follow.
//
// Req: U-04
func BenchmarkLongHour(b *testing.B) {
	s := thousand(b)
	s.speed = 100
	link := s.serve(b)
	ended := make(chan struct{})
	b.Cleanup(func() { <-ended })
	go func() {
		defer close(ended)
		for second := 0; b.Context().Err() == nil; second++ {
			s.holdOrRestart(b, second)
			time.Sleep(time.Second / time.Duration(s.speed))
		}
	}()
	var plugin []float64
	output := browser.Run(b, "hour.mjs", link, map[string]func() error{"heap": func() error {
		s.client.ClearActions()
		smallest := math.Inf(1)
		for range 10 {
			runtime.GC()
			var memory runtime.MemStats
			runtime.ReadMemStats(&memory)
			smallest = min(smallest, float64(memory.HeapAlloc))
			time.Sleep(50 * time.Millisecond)
		}
		plugin = append(plugin, smallest)
		return nil
	}})
	var page []float64
	for _, found := range regexp.MustCompile(`page (\d+) bytes`).FindAllStringSubmatch(output, -1) {
		size, err := strconv.ParseFloat(found[1], 64)
		require.NoError(b, err)
		page = append(page, size)
	}
	b.ReportMetric(0, "ns/op")
	for name, sizes := range map[string][]float64{"page": page, "plugin": plugin} {
		b.Logf("%s: %.0f bytes", name, sizes)
		first := sizes[0]
		last := sizes[len(sizes)-1]
		b.ReportMetric(last/(1<<20), name+"-MiB")
		b.ReportMetric(100*(last-first)/first, name+"-growth-%(≤10)")
	}
}

// holdOrRestart changes the state of one Unit: a tenth of them is held at a time.
func (s *site) holdOrRestart(b *testing.B, second int) {
	resource := physical.SchemeGroupVersion.WithResource("units")
	held := unit(fmt.Sprintf("line-%04d", second%1000), physical.UnitHeld, 0)
	held.Status.Hold = &physical.UnitHold{
		StartedAt: ago(0),
		Causes:    []physical.UnitHoldCause{{Cause: physical.HoldCauseSystem, Message: fmt.Sprintf("loss %d", second)}},
	}
	for _, changed := range []*physical.Unit{held, unit(fmt.Sprintf("line-%04d", (second+900)%1000), physical.UnitRunning, 0)} {
		assert.NoError(b, s.client.Tracker().Update(resource, changed, namespace, metav1.UpdateOptions{}))
	}
}
