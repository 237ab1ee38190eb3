package networkprobe

import (
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
)

// Req: I-09
func TestPlanLeavesOutModulesThatPanic(t *testing.T) {
	tracker := failure.NewTracker(failure.NewMetrics(prometheus.NewRegistry()))
	ctx := tracker.NewContext(t.Context(), "networkprobe")
	modules := []*v1alpha1.IOModule{{ObjectMeta: metav1.ObjectMeta{Name: "a"}}, {ObjectMeta: metav1.ObjectMeta{Name: "b"}}}
	for _, bad := range [][]string{{"a"}, {"b"}, nil} {
		shards, failed, err := planWithoutFailed(ctx, modules, func(modules []*v1alpha1.IOModule) ([]shard, error) {
			if slices.ContainsFunc(modules, func(m *v1alpha1.IOModule) bool { return slices.Contains(bad, m.Name) }) {
				panic("bug")
			}
			return make([]shard, len(modules)), nil
		})
		var names []string
		for _, module := range modules {
			if _, found := tracker.Find(failure.Of(module), func(failure.Source) bool { return true }); found {
				names = append(names, module.Name)
			}
		}
		require.NoError(t, err, bad)
		assert.Len(t, shards, len(modules)-len(bad), bad)
		assert.Len(t, failed, len(bad), bad)
		assert.Equal(t, bad, names)
	}
}
