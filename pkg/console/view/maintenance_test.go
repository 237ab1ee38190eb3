package view

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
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
		Todo:    "Let the Units finish, or stop them: the operation then continues. With consent it begins at once, and holds them.",
		Command: "kubectl fieldplane -n site-a machine consent mixer-1",
	}, rows[0].Operation)
	assert.Empty(t, clusterRows(plantOf(plugintest.PlantCluster())))
}

// Req: L-01, U-02
func TestWaitingMachinesAreNotices(t *testing.T) {
	other := plugintest.PendingMachine(func(m *talos.TalosMachine) { m.Name = "other" })
	for want, site := range map[string]*snapshot.Site{
		"[]":                              plantOf(upgrading(talos.StepWaiting)),
		"[mixer-1 waits for consent.]":    plantOf(upgrading(talos.StepWaiting, plugintest.NeededByUnit)),
		"[7MK1J33 waits for approval.]":   plantOf(plugintest.PendingMachine()),
		"[2 machines wait for approval.]": plantOf(plugintest.PendingMachine(), other),
	} {
		assert.Equal(t, want, fmt.Sprint(names(waitingMachines(site), func(n Notice) string { return n.Subject + " " + n.What })))
	}
}
