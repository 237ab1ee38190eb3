package units

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1/fake"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// trendOf returns a trend whose last interval began 3 s ago. NaN is a gap.
func trendOf(values ...float64) []v1alpha1.TagInterval {
	var trend []v1alpha1.TagInterval
	for i, value := range values {
		if value != value {
			continue
		}
		began := plugintest.Now().Add(-3*time.Second - time.Duration(len(values)-1-i)*runtimeapi.TrendInterval)
		trend = append(trend, v1alpha1.TagInterval{StartedAt: metav1.NewTime(began), Min: value - 0.5, Max: value + 0.5, Last: value})
	}
	return trend
}

func withTrend(values ...float64) func(*v1alpha1.TagValue) {
	return func(tag *v1alpha1.TagValue) { tag.Trend = trendOf(values...) }
}

// Req: P-15
func TestTagsSinceShowTrend(t *testing.T) {
	gap := 0.
	gap /= gap
	tags := &v1alpha1.UnitTags{Items: []v1alpha1.TagValue{
		plugintest.Tag("pump-3", "speed", "8", v1alpha1.QualityGood, withTrend(1, 2, 3, gap, 5, 6, 7, 8)),
		plugintest.Tag("pump-3", "temp", "61", v1alpha1.QualityBad, withTrend(60, 61, gap, gap, gap)),
		plugintest.Tag("pump-3", "new", "7", v1alpha1.QualityUncertain, withTrend(7)),
		plugintest.Tag("pump-3", "open", "true", v1alpha1.QualityGood, func(tag *v1alpha1.TagValue) {
			tag.EngineeringUnit = ""
			tag.Trend = trendOf(0, 1)
			tag.Trend[0].Min = 0
			tag.Trend[0].Max = 0
			tag.Trend[1].Min = 1
			tag.Trend[1].Max = 1
		}),
		plugintest.Tag("pump-3", "text", "on", v1alpha1.QualityGood),
	}}
	s := newSession(plugintest.Mixer()).HandleUnits(nil, tags, nil).Run(t, "tags", "mixer", "pump-3", "--since", "100s").WantOK(t)
	asked := slices.IndexFunc(s.Client.Actions(), func(action clienttesting.Action) bool {
		_, ok := action.(fake.ListTagsAction)
		return ok
	})
	require.GreaterOrEqual(t, asked, 0)
	options := s.Client.Actions()[asked].(fake.ListTagsAction).Options
	assert.Equal(t, "1m40s", options.Since)
	assert.Equal(t, []string{"pump-3/*"}, options.Tags)

	s = newSession(plugintest.Mixer()).HandleUnits(nil, tags, nil)
	s.RunUnrecorded("tags", "mixer", "pump-3/speed", "--since", "1h", "-o", "json").WantOK(t)
	assert.Equal(t, 7, strings.Count(s.Out, `"last"`), s.Out)
	// 360 intervals do not fit 80 columns.
	s = newSession(plugintest.Mixer()).HandleUnits(nil, tags, nil).Run(t, "tags", "mixer", "pump-3/speed", "--since", "1h").WantOK(t)
	for line := range strings.Lines(s.Out) {
		width := len([]rune(strings.TrimSpace(line)))
		assert.LessOrEqual(t, width, 80, line)
		if strings.Contains(line, "speed") {
			assert.GreaterOrEqual(t, width, 80, line)
		}
	}
}
