package alarms

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

// Req: R-05
func TestFloodBeginsAbove10AndEndsBelow5(t *testing.T) {
	for _, test := range []struct {
		counts          []int
		floods, flooded int
	}{
		{[]int{0}, 0, 0},
		{[]int{10, 10, 5}, 0, 0},
		{[]int{11, 5, 11, 4, 10}, 1, 3},
		{[]int{11, 0, 5, 11}, 2, 2},
	} {
		since := plugintest.Now()
		var times []time.Time
		for i, count := range test.counts {
			times = append(times, slices.Repeat([]time.Time{since.Add(time.Duration(i) * interval)}, count)...)
		}
		f := statisticsOf(map[string][]time.Time{"a": times}, since, since.Add(10*interval))
		assert.Equal(t, test.floods, f.Floods, test.counts)
		assert.InDelta(t, float64(test.flooded)/10, f.FloodShare, 1e-9, test.counts)
		assert.InDelta(t, float64(len(times))/10, f.Average, 1e-9, test.counts)
		assert.Equal(t, slices.Max(test.counts), f.Peak)
	}
}

// Req: R-05
func TestChatteringIsThreeTimesInAMinute(t *testing.T) {
	for seconds, want := range map[[4]int64]bool{{0, 1, 61, 62}: false, {0, 100, 130, 160}: true, {100, 500, 90, 110}: true} {
		var times []time.Time
		for _, second := range seconds {
			times = append(times, time.Unix(second, 0))
		}
		assert.Equal(t, want, chatters(times), seconds)
	}
}
