package talos

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Req: L-07
func TestBackupRequestNeedsTargetAndEtcd(t *testing.T) {
	noon := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	cluster := &talos.TalosCluster{Spec: talos.TalosClusterSpec{Paused: true}}
	wantRefused := func(why string) {
		t.Helper()
		err := requestBackup(cluster, noon)
		assert.True(t, apierrors.IsConflict(err), "%v", err)
		assert.ErrorContains(t, err, why)
		assert.Nil(t, cluster.Status.Backup)
	}
	wantRefused("set spec.backup")
	cluster.Spec.Backup = &talos.ClusterBackup{}
	wantRefused("no etcd yet")

	cluster.Status.Conditions = []metav1.Condition{{Type: talos.ConditionBootstrapped, Status: metav1.ConditionTrue}}
	require.NoError(t, requestBackup(cluster, noon))
	assert.Equal(t, noon.Add(time.Second), cluster.Status.Backup.RequestedAt.Time)

	cluster.Status.Backup.Name = "previous"
	require.NoError(t, requestBackup(cluster, noon.Add(1900*time.Millisecond)))
	assert.Equal(t, &talos.BackupStatus{Name: "previous", RequestedAt: &metav1.Time{Time: noon.Add(2 * time.Second)}},
		cluster.Status.Backup)
}
