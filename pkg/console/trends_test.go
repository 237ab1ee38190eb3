package console

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
	clocktesting "k8s.io/utils/clock/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	physicalfake "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1/fake"
	"github.com/fieldplane/fieldplane/pkg/client"
)

// Req: U-02
func TestTrendsAreReadForTagsOnTheScreen(t *testing.T) {
	var shown []string
	for i := range 70 {
		shown = append(shown, fmt.Sprintf("pump/tag-%02d", i))
	}
	timers := client.Timers{Clock: clocktesting.NewFakePassiveClock(now)}
	for name, test := range map[string]struct {
		quality     physical.TagQuality
		ahead, want time.Duration
	}{
		"the clocks agree":              {physical.QualityGood, 4 * time.Second, 4 * time.Second},
		"the runtime's clock is behind": {physical.QualityGood, -5 * time.Minute, 0},
		"the runtime's clock is ahead":  {physical.QualityGood, 3 * time.Hour, 0},
		"the device was lost":           {physical.QualityBad, -5 * time.Minute, -5 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			present := now
			var requests []int
			server := fake.NewSimpleClientset()
			server.PrependReactor("get", "units", func(action clienttesting.Action) (bool, runtime.Object, error) {
				list := action.(physicalfake.ListTagsAction)
				assert.Equal(t, "site-a", list.Namespace)
				assert.Equal(t, "mixing", list.Name)
				assert.Equal(t, "1h", list.Options.Since)
				requests = append(requests, len(list.Options.Tags))
				read := &physical.UnitTags{}
				for _, name := range list.Options.Tags {
					controlModule, tag, _ := strings.Cut(name, "/")
					read.Items = append(read.Items, physical.TagValue{
						Tag:     controlModule + "/" + tag,
						Quality: test.quality,
						Trend: []physical.TagInterval{
							{StartedAt: metav1.NewTime(present.Add(test.ahead)), Min: 1, Max: 3, Last: 2.5},
						},
					})
				}
				return true, read, nil
			})
			var asked Action
			request, err := json.Marshal(map[string]any{"trends": map[string]any{"unit": "mixing", "tags": shown}})
			require.NoError(t, err)
			require.NoError(t, json.Unmarshal(request, &asked))
			result, err := asked.run(t.Context(), timers, client.Target{Client: server, Namespace: "site-a"})
			require.NoError(t, err)
			trends := result.(map[string][]Interval)
			assert.Equal(t, "[64 6]", fmt.Sprint(requests))
			assert.Len(t, trends, 70)
			have, _ := json.Marshal(trends["pump/tag-69"])
			assert.Equal(t, fmt.Sprintf("[[%d,1,3,2.5]]", present.Add(test.want).UnixMilli()), string(have))
		})
	}
}
