package talos

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clocktesting "k8s.io/utils/clock/testing"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Req: A-08
func TestTableOfTalosClusters(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	created := metav1.ObjectMeta{Name: "line2", CreationTimestamp: metav1.NewTime(now.Add(-time.Hour))}
	spec := talos.TalosClusterSpec{ControlPlaneEndpoint: "https://192.0.2.1:6443", VersionContract: "v1.13", KubernetesVersion: "v1.36.2"}
	for _, tc := range []struct {
		name    string
		cluster talos.TalosCluster
		want    []any
	}{
		{
			name: "swept",
			cluster: talos.TalosCluster{ObjectMeta: created, Spec: spec, Status: talos.TalosClusterStatus{
				Machines: talos.MachineCounts{Total: 6, Pending: 2, Running: 3, Failed: 1},
				Discovery: &talos.DiscoveryStatus{
					CompletedAt: new(metav1.NewTime(now.Add(-20 * time.Second))), Candidates: 254, Answered: 6,
					Weak: make([]talos.WeakCandidate, 1), Collisions: make([]talos.IdentityCollision, 2),
				},
			}},
			want: []any{
				"line2", "https://192.0.2.1:6443", int64(6), int64(2), int64(3), int64(1), "<none>", "<none>", "20s", "6/254",
				"v1.13", "v1.36.2", "1", "2", "false", "60m",
			},
		},
		{
			name: "first sweep running",
			cluster: talos.TalosCluster{ObjectMeta: created, Spec: spec, Status: talos.TalosClusterStatus{
				Discovery: &talos.DiscoveryStatus{StartedAt: new(metav1.NewTime(now)), Candidates: 254, Asked: 12},
			}},
			want: []any{
				"line2", "https://192.0.2.1:6443", int64(0), int64(0), int64(0), int64(0), "<none>", "<none>", "12/254", "0/254",
				"v1.13", "v1.36.2", "0", "0", "false", "60m",
			},
		},
		{
			name: "paused, without a sweep",
			cluster: talos.TalosCluster{ObjectMeta: created, Spec: talos.TalosClusterSpec{
				ControlPlaneEndpoint: "https://192.0.2.1", VersionContract: "v1.13", KubernetesVersion: "v1.36.2", Paused: true,
			}},
			want: []any{
				"line2", "https://192.0.2.1", int64(0), int64(0), int64(0), int64(0), "Paused", "<none>", "<none>", "<none>",
				"v1.13", "v1.36.2", "<none>", "<none>", "true", "60m",
			},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			table, err := newClusterTable(clocktesting.NewFakePassiveClock(now)).ConvertToTable(context.Background(), &tc.cluster, nil)
			require.NoError(t, err)
			assert.Equal(t, tc.want, table.Rows[0].Cells)
		})
	}
}

// Req: A-08
func TestReasonShowsWhatBlocksCluster(t *testing.T) {
	of := func(paused bool, list ...metav1.Condition) *talos.TalosCluster {
		return &talos.TalosCluster{Spec: talos.TalosClusterSpec{Paused: paused}, Status: talos.TalosClusterStatus{Conditions: list}}
	}
	noBundle := metav1.Condition{Type: "Ready", Status: "False", Reason: "BundleNotFound"}
	waits := metav1.Condition{Type: "Bootstrapped", Status: "False", Reason: "NoControlPlane"}
	for _, tc := range []struct {
		name    string
		cluster *talos.TalosCluster
		want    string
	}{
		{"nothing",
			of(false, metav1.Condition{Type: "BundleReady", Status: "True"}, metav1.Condition{Type: "DiscoveryReady", Status: "True"}), ""},
		{"no conditions", of(false), ""},
		{"paused", of(true, noBundle), "Paused"},
		{"secrets bundle", of(false, waits, noBundle), "BundleNotFound"},
		{"machine", of(false, metav1.Condition{Type: "Ready", Status: "False", Reason: "RolledBack"}), "RolledBack"},
		{"etcd, with discovery off", of(false, metav1.Condition{Type: "DiscoveryReady", Status: "False", Reason: "NoRanges"}, waits),
			"NoControlPlane"},
	} {
		assert.Equal(t, tc.want, clusterReason(tc.cluster), tc.name)
	}
}

// Req: A-08, L-01, L-02
func TestUpgradeColumnShowsUnfinishedUpgrade(t *testing.T) {
	in := func(phase talos.UpgradePhase) *talos.UpgradeProgress {
		return &talos.UpgradeProgress{Phase: phase, Done: 3, Total: 8}
	}
	for want, status := range map[string]talos.ClusterUpgradeStatus{
		"":                      {Talos: in("Complete")},
		"Talos:3/8":             {Talos: in("Running"), Kubernetes: in("Waiting")},
		"Talos:3/8:Waiting":     {Talos: in("Waiting"), Kubernetes: in("Complete")},
		"Kubernetes:3/8":        {Talos: in("Waiting"), Kubernetes: in("Running")},
		"Kubernetes:3/8:Failed": {Kubernetes: in("Failed")},
	} {
		assert.Equal(t, want, upgradeCell(&status))
	}
}
