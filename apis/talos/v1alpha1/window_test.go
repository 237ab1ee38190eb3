package v1alpha1

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func clusterWith(window MaintenanceWindow) *TalosCluster {
	return &TalosCluster{Spec: TalosClusterSpec{Upgrade: ClusterUpgrade{Windows: []MaintenanceWindow{window}}}}
}

// The test looks back minute by minute for the start of a window, also over the change to summer time.
//
// Req: L-02
func TestWindowIsOpenForItsDuration(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		window := MaintenanceWindow{
			Start:    []string{"00:00", "06:30", "22:00", "23:59"}[random.IntN(4)],
			Duration: metav1.Duration{Duration: time.Duration(10+random.IntN(3000)) * time.Minute},
			Days:     [][]Weekday{nil, {Sunday}, {Monday, Saturday}}[random.IntN(3)],
			TimeZone: []string{"", "Europe/Berlin", "Pacific/Auckland"}[random.IntN(3)],
		}
		zone, err := time.LoadLocation(window.TimeZone)
		require.NoError(t, err)
		now := time.Date(2027, time.March, 24, 0, random.IntN(20000), 0, 0, time.UTC)
		open := false
		for at := now.In(zone); now.Sub(at) < window.Duration.Duration; at = at.Add(-time.Minute) {
			onDay := window.Days == nil || slices.Contains(window.Days, Weekday(at.Weekday().String()))
			open = open || (onDay && at.Format(WindowStartLayout) == window.Start)
		}
		assert.Equal(t, open, clusterWith(window).UpgradeBlocker(now) == nil, "%+v at %s", window, now)
	}
}

func TestInvalidWindowIsNeverOpen(t *testing.T) {
	week := metav1.Duration{Duration: 168 * time.Hour}
	for _, window := range []MaintenanceWindow{{Start: "noon", Duration: week}, {Start: "12:00", Duration: week, TimeZone: "Mars"}} {
		blocker := clusterWith(window).UpgradeBlocker(time.Now())
		require.NotNil(t, blocker)
		assert.Equal(t, ReasonWindowClosed, blocker.Reason)
	}
}
