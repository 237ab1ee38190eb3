package validation

import (
	"testing"

	"github.com/stretchr/testify/assert"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Req: L-07
func TestBackupNeedsValidSchedule(t *testing.T) {
	cluster := &talos.TalosCluster{Spec: talos.TalosClusterSpec{Backup: &talos.ClusterBackup{Schedule: "17 * * * *"}}}
	assert.Empty(t, ValidateTalosCluster(cluster))

	changed := cluster.DeepCopy()
	changed.Spec.Backup.Schedule = "hourly"
	const want = `spec.backup.schedule: Invalid value: "hourly": must have five cron fields`
	assert.ErrorContains(t, ValidateTalosCluster(changed).ToAggregate(), want)
	assert.ErrorContains(t, ValidateTalosClusterUpdate(changed, cluster).ToAggregate(), want)
}
