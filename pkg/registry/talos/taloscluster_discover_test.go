package talos

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

func declared(change func(*talos.TalosCluster)) *talos.TalosCluster {
	cluster := &talos.TalosCluster{ObjectMeta: metav1.ObjectMeta{Namespace: "plant", Name: "line2"}}
	cluster.Spec.Discovery.Addresses = []string{"192.0.2.1"}
	change(cluster)
	return cluster
}

// Req: T-10. Times are stored in seconds. The time of a request must not be before the request, and two requests must
// have different times.
func TestRequestTimeIsRoundedUpAndUnique(t *testing.T) {
	at := func(seconds float64) time.Time {
		return time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC).Add(time.Duration(seconds * float64(time.Second)))
	}
	for _, tc := range []struct {
		name string
		// requests are the times of the requests; want is requestedAt after each, or 0 if it is refused.
		requests, want []float64
	}{
		{"whole second", []float64{10}, []float64{10}},
		{"fraction of a second", []float64{10.2}, []float64{11}},
		{"two requests in one second", []float64{10.2, 10.4}, []float64{11, 12}},
		{"third request in one second", []float64{10.2, 10.4, 10.6, 11.1}, []float64{11, 12, 0, 13}},
		{"one request per second", []float64{10, 11, 12}, []float64{10, 11, 12}},
		{"clock set back by a second", []float64{10.5, 9.5}, []float64{11, 0}},
		{"clock set back by a day", []float64{86400, 10}, []float64{86400, 10}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			cluster := declared(func(*talos.TalosCluster) {})
			for i, request := range tc.requests {
				err := requestSweep(cluster, at(request))
				if tc.want[i] == 0 {
					require.True(t, apierrors.IsTooManyRequests(err), "at %v: %v", request, err)
					continue
				}
				have := cluster.Status.Discovery.RequestedAt
				require.NoError(t, err, "at %v", request)
				require.True(t, have.Time.Equal(at(tc.want[i])), "at %v: %v", request, have)
			}
		})
	}
}

// Req: T-01, T-10, T-18a
func TestSweepRequestIsRefusedWhenNotPossible(t *testing.T) {
	now := time.Now()
	for _, tc := range []struct {
		name    string
		cluster *talos.TalosCluster
		says    string
	}{
		{"discovery off", declared(func(c *talos.TalosCluster) { c.Spec.Discovery.Addresses = nil }), "discovery is off"},
		{"paused", declared(func(c *talos.TalosCluster) { c.Spec.Paused = true }), "spec.paused"},
		{"cluster being deleted", declared(func(c *talos.TalosCluster) { c.DeletionTimestamp = &metav1.Time{Time: now} }), "being deleted"},
	} {
		err := requestSweep(tc.cluster, now)
		require.True(t, apierrors.IsConflict(err), "%s: %v", tc.name, err)
		assert.ErrorContains(t, err, tc.says, tc.name)
		assert.ErrorContains(t, err, "line2", tc.name)
		assert.Nil(t, tc.cluster.Status.Discovery, tc.name)
	}
	ranges := declared(func(c *talos.TalosCluster) {
		c.Spec.Discovery = talos.TalosDiscovery{Cidrs: []string{"192.0.2.0/24"}}
		c.Status.Discovery = &talos.DiscoveryStatus{Candidates: 254, StartedAt: &metav1.Time{Time: now}}
	})
	require.NoError(t, requestSweep(ranges, now), "the rest of status is changed")
	assert.EqualValues(t, 254, ranges.Status.Discovery.Candidates, "the rest of status is changed")
	assert.NotNil(t, ranges.Status.Discovery.StartedAt, "the rest of status is changed")
}

// Req: A-04. Create refuses these requests before it reads the cluster.
func TestDiscoverChecksRequestBeforeWriting(t *testing.T) {
	discover := &Discover{}
	admitted := errors.New("admission was asked")
	admit := func(context.Context, runtime.Object) error { return admitted }
	for name, tc := range map[string]struct {
		obj  runtime.Object
		fits func(error) bool
	}{
		"name of another cluster": {&talos.DiscoveryRequest{ObjectMeta: metav1.ObjectMeta{Name: "other"}}, apierrors.IsBadRequest},
		"another kind":            {&talos.TalosCluster{}, apierrors.IsBadRequest},
		"refused by admission": {&talos.DiscoveryRequest{ObjectMeta: metav1.ObjectMeta{Name: "line2"}},
			func(err error) bool { return errors.Is(err, admitted) }},
	} {
		_, err := discover.Create(context.Background(), "line2", tc.obj, admit, &metav1.CreateOptions{})
		assert.True(t, tc.fits(err), "%s: %v", name, err)
	}
}
