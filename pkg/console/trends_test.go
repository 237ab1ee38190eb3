package console

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	physicalfake "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1/fake"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Req: U-02
func TestTrendsAreReadForTagsOnTheScreen(t *testing.T) {
	var shown []string
	for i := range 70 {
		shown = append(shown, fmt.Sprintf("pump/tag-%02d", i))
	}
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
			read.Items = append(read.Items, physical.TagValue{
				Tag: name, Trend: []physical.TagInterval{{StartedAt: metav1.NewTime(now), Min: 1, Max: 3, Last: 2.5}},
			})
		}
		return true, read, nil
	})
	var asked Action
	request, err := json.Marshal(map[string]any{"trends": map[string]any{"unit": "mixing", "tags": shown}})
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(request, &asked))
	result, err := asked.run(t.Context(), frontend.Timers{}, frontend.Target{Client: server, Namespace: "site-a"})
	require.NoError(t, err)
	trends := result.(map[string][]Interval)
	assert.Equal(t, []int{64, 6}, requests)
	assert.Len(t, trends, 70)
	assert.Equal(t, []Interval{{float64(now.UnixMilli()), 1, 3, 2.5}}, trends["pump/tag-69"])
}
