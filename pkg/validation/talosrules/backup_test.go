package talosrules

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
	check(t, ValidateTalosCluster(changed), "spec.backup.schedule")
	assert.ElementsMatch(t, ValidateTalosCluster(changed), ValidateTalosClusterUpdate(changed, cluster))
}
