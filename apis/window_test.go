package apis_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

func clusterWith(window v1alpha1.MaintenanceWindow) *v1alpha1.TalosCluster {
	upgrade := v1alpha1.ClusterUpgrade{Windows: []v1alpha1.MaintenanceWindow{window}}
	return &v1alpha1.TalosCluster{Spec: v1alpha1.TalosClusterSpec{Upgrade: upgrade}}
}

// The test looks back minute by minute for the start of a window, also over the change to summer time.
//
// Req: L-02
func TestWindowIsOpenForItsDuration(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		window := v1alpha1.MaintenanceWindow{
			Start:    []string{"00:00", "06:30", "22:00", "23:59"}[random.IntN(4)],
			Duration: scalar.Duration{Duration: time.Duration(10+random.IntN(3000)) * time.Minute},
			Days:     [][]v1alpha1.Weekday{nil, {v1alpha1.Sunday}, {v1alpha1.Monday, v1alpha1.Saturday}}[random.IntN(3)],
			TimeZone: []string{"", "Europe/Berlin", "Pacific/Auckland"}[random.IntN(3)],
		}
		zone, err := time.LoadLocation(window.TimeZone)
		require.NoError(t, err)
		now := time.Date(2027, time.March, 24, 0, random.IntN(20000), 0, 0, time.UTC)
		open := false
		for at := now.In(zone); now.Sub(at) < window.Duration.Duration; at = at.Add(-time.Minute) {
			onDay := window.Days == nil || slices.Contains(window.Days, v1alpha1.Weekday(at.Weekday().String()))
			open = open || (onDay && at.Format(v1alpha1.WindowStartLayout) == window.Start)
		}
		assert.Equal(t, open, clusterWith(window).UpgradeBlocker(now) == nil, "%+v at %s", window, now)
	}
}

func TestInvalidWindowIsNeverOpen(t *testing.T) {
	week := scalar.Duration{Duration: 168 * time.Hour}
	for _, window := range []v1alpha1.MaintenanceWindow{{Start: "noon", Duration: week},
		{Start: "12:00", Duration: week, TimeZone: "Mars"}} {
		blocker := clusterWith(window).UpgradeBlocker(time.Now())
		require.NotNil(t, blocker)
		assert.Equal(t, v1alpha1.ReasonWindowClosed, blocker.Reason)
	}
}
