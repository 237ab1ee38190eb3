package trends

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// Each sample is SECOND:VALUE. Each interval is its begin in seconds, and its minimum, maximum and last value.
//
// Req: P-15
func TestTrendIntervals(t *testing.T) {
	const hour = 3600
	for _, tc := range []struct {
		name       string
		period     time.Duration
		samples    string
		now, since int
		want       string
	}{
		{"no value", time.Second, "", 100, hour, ""},
		{"summary of values", time.Second, "10:5 11:7 12:3 19:4 20:9", 20, hour, "10:3..7=4 20:9..9=9"},
		{"gap", time.Second, "10:5 45:6", 45, hour, "10:5..5=5 40:6..6=6"},
		{"gap until now", time.Second, "10:5", 45, hour, "10:5..5=5"},
		{"only the time before now", time.Second, "10:1 20:2 30:3 40:4", 49, 20, "30:3..3=3 40:4..4=4"},
		{"a long period has no gaps", 30 * time.Second, "10:5 40:6", 60, hour,
			"10:5..5=5 20:5..5=5 30:5..5=5 40:6..6=6 50:6..6=6 60:6..6=6"},
		{"a missed read of a long period", 30 * time.Second, "10:5 70:6", 70, hour, "10:5..5=5 70:6..6=6"},
		{"a value arrives late", time.Second, "20:5 15:6 21:7", 21, hour, "20:5..7=7"},
		{"one hour", time.Second, "10:1 20:2 3600:3 3610:4", 3610, hour, "20:2..2=2 3600:3..3=3 3610:4..4=4"},
		{"all values are older", time.Second, "10:1 20:2", 2 * hour, hour, ""},
		{"a value after hours", time.Second, "10:1 20:2 7200:3", 2 * hour, hour, "7200:3..3=3"},
		{"a long period after hours", 3 * time.Hour, "10:1 14400:3", 4 * hour, 20, "14390:1..1=1 14400:3..3=3"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var recorded trend
			for sample := range strings.FieldsSeq(tc.samples) {
				var at int
				var value float64
				_, err := fmt.Sscanf(sample, "%d:%g", &at, &value)
				require.NoError(t, err)
				recorded.record(value, time.Duration(at)*time.Second, tc.period)
			}
			var got []string
			for _, i := range recorded.recent(time.Duration(tc.since)*time.Second, time.Duration(tc.now)*time.Second, tc.period) {
				got = append(got, fmt.Sprintf("%d:%g..%g=%g", i.number*10, i.min, i.max, i.last))
			}
			assert.Equal(t, tc.want, strings.Join(got, " "))
		})
	}
}

// Req: P-15
func TestPinnedTagsAreLimitedByImportance(t *testing.T) {
	for _, compared := range []int{1, maxPinned - 1, MaxTrends} {
		var tags, steps []string
		add := func(name, more string) {
			tags = append(tags, fmt.Sprintf(`{"controlModule":"m","name":%q,"ioModule":"io"%s}`, name, more))
		}
		for i := range MaxTrends {
			add(fmt.Sprint("alarm", i), `,"alarm":{"high":1}`)
		}
		for i := range compared {
			add(fmt.Sprint("step", i), "")
			steps = append(steps, fmt.Sprintf(`{"until":{"tag":"m/step%d","above":1}}`, i))
		}
		add("trip", "")
		add("value", "")
		const file = `{"unit":{"name":"u","uid":"1","keyValues":["m/value"]},"modules":[],"tags":[%s],
			"logic":{"sequences":{"start":[%s]},"interlocks":[{"name":"i","tag":"m/trip","above":1}]}}`
		c, err := config.Parse(fmt.Appendf(nil, file, strings.Join(tags, ","), strings.Join(steps, ",")))
		require.NoError(t, err)

		counts := map[string]int{}
		for key := range pinnedTags(c) {
			counts[strings.TrimRight(key.Name, "0123456789")]++
		}
		wantSteps := min(compared, maxPinned-2)
		got := []int{counts["value"], counts["trip"], counts["step"], counts["alarm"]}
		assert.Equal(t, []int{1, 1, wantSteps, maxPinned - 2 - wantSteps}, got, "%d steps", compared)
	}
}

// Req: P-15
func BenchmarkCostAllTrends(b *testing.B) {
	recorder := New(values.NewStore(clock.RealClock{}), clock.RealClock{})
	defer runtime.KeepAlive(recorder)
	before := testkit.LiveHeap()
	for i := range MaxTrends + 10 {
		var tag config.Tag
		tag.Name = fmt.Sprint(i)
		recorder.start(&tag)
	}
	testkit.Report(b, (testkit.LiveHeap()-before)/(1<<20), 16, "MiB")
}
