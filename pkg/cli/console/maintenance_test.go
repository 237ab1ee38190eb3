package console

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/internal/plugintest"
)

func upgrading(step talos.OperationStep, edits ...func(*talos.MachineOperation)) *talos.TalosMachine {
	return plugintest.PendingMachine(plugintest.Member, plugintest.InOperation(talos.OperationUpgrade, step, edits...))
}

func clusterIn(phase talos.UpgradePhase) *talos.TalosCluster {
	return plugintest.PlantCluster(func(c *talos.TalosCluster) {
		c.Status.Upgrade = &talos.ClusterUpgradeStatus{Talos: &talos.UpgradeProgress{
			Version: "v1.13.9", Phase: phase, MachineName: plugintest.UUID, Done: 3, Total: 8, Message: "why",
		}}
	})
}

// Req: L-01, L-03
func TestMachinesShowUpgradeAndWhatItWaitsFor(t *testing.T) {
	cluster := clusterIn(talos.UpgradeWaiting)
	cluster.Spec.Backup = &talos.ClusterBackup{}
	cluster.Status.Backup = &talos.BackupStatus{SucceededAt: plugintest.Ago(time.Hour)}
	s := plantOf(cluster, upgrading(talos.StepWaiting, plugintest.NeededByUnit))

	assert.Equal(t, []ClusterRow{{
		Name:     "plant",
		Upgrades: []Upgrade{{Title: "Talos v1.13.9", Phase: "Waiting", What: "3 of 8 machines done. mixer-1: why", Done: 3, Total: 8}},
		Backup:   &Backup{Taken: now.Add(-time.Hour).UnixMilli()},
	}}, clusterRows(s))
	rows := machineRows(s)
	require.Len(t, rows, 1)
	assert.Equal(t, &Operation{
		State: "Upgrade to Talos v1.13.9: Waits for consent",
		Effects: []string{
			"Unit site-a/mixing is Running.",
			"These Units move to other nodes without a hold: site-a/filling.",
		},
		Command: "kubectl fieldplane -n site-a consent machine " + plugintest.UUID,
	}, rows[0].Operation)
	assert.Empty(t, clusterRows(plantOf(plugintest.PlantCluster())))
}

// Req: L-01, L-03
func TestMaintenanceIsAnAlarmIfItNeedsAUser(t *testing.T) {
	silent := func(step talos.OperationStep) *talos.TalosMachine {
		machine := upgrading(step)
		machine.Status.Conditions = []metav1.Condition{{Type: talos.ConditionReady, Reason: talos.ReasonUnreachable}}
		return machine
	}
	notBackedUp := plugintest.PlantCluster(func(c *talos.TalosCluster) {
		c.Status.Conditions = []metav1.Condition{{Type: talos.ConditionBackedUp, Status: metav1.ConditionFalse, Message: "no space"}}
	})
	for name, test := range map[string]struct {
		site *snapshot
		want []string
	}{
		"queued":            {plantOf(upgrading(talos.StepWaiting), clusterIn(talos.UpgradeWaiting)), nil},
		"planned reboot":    {plantOf(silent(talos.StepRebooting)), nil},
		"dead while queued": {plantOf(silent(talos.StepWaiting)), []string{"mixer-1 does not answer."}},
		"consent":           {plantOf(upgrading(talos.StepWaiting, plugintest.NeededByUnit)), []string{"mixer-1 waits for consent."}},
		"machine failed": {
			plantOf(upgrading(talos.StepFailed, func(o *talos.MachineOperation) { o.Message = "no image" }),
				clusterIn(talos.UpgradeFailed)),
			[]string{"mixer-1 needs help. Upgrade to Talos v1.13.9 failed. No image"},
		},
		"only the cluster failed": {
			plantOf(upgrading(talos.StepWaiting), clusterIn(talos.UpgradeFailed)),
			[]string{"Cluster plant has stopped its upgrade to Talos v1.13.9. 3 of 8 machines done. mixer-1: why"},
		},
		"backup failed": {plantOf(notBackedUp), []string{"Cluster plant was not backed up. No space"}},
	} {
		var have []string
		for _, alarm := range alarmsOf(test.site, now).list {
			have = append(have, alarm.Subject+" "+alarm.What)
		}
		assert.Equal(t, test.want, have, name)
	}
}
