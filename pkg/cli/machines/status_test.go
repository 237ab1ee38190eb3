package machines

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate/statetest"
)

// Req: T-18a
func TestListAndStatusShowEachMachineState(t *testing.T) {
	for _, tc := range statetest.Cases() {
		t.Run(tc.Name, func(t *testing.T) {
			row, shown := MachineRow(tc.Machine)
			assert.Equal(t, tc.NeedsUser || tc.Busy, shown)

			s := newSession(tc.Machine)
			s.Run(t, "machine", "list", "--no-headers", "-o", "wide").WantOK(t)
			for _, text := range []string{row.State, s.Out} {
				assert.Contains(t, text, tc.Phase)
				for word := range strings.SplitSeq(tc.Reason, ":") {
					assert.Contains(t, text, word)
				}
				// The column WAITS FOR has only the word "approval" for a new machine.
				if tc.Reason != "" {
					assert.Contains(t, text, tc.NextStep)
				}
			}
		})
	}
}

func TestOperationsAreShownUnlessTheyOnlyQueue(t *testing.T) {
	unreachable := func(m *v1alpha1.TalosMachine) {
		m.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionUnknown, Message: "no answer"}}
	}
	const upgrade = v1alpha1.OperationUpgrade
	for want, machine := range map[string]*v1alpha1.TalosMachine{
		"Running Upgrade to Talos v1.13.9: Waiting": member(plugintest.InOperation(upgrade, v1alpha1.StepWaiting)),
		"Running consent: Upgrade to Talos v1.13.9: Unit site-a/mixing is Running": member(
			plugintest.InOperation(upgrade, v1alpha1.StepWaiting, plugintest.NeededByUnit)),
		"Running Upgrade to Talos v1.13.9: Rebooting": member(plugintest.InOperation(upgrade, v1alpha1.StepRebooting), unreachable),
		"Running Upgrade to Talos v1.13.9: Failed":    member(plugintest.InOperation(upgrade, v1alpha1.StepFailed)),
		"Running Reset: Waiting":                      member(plugintest.InOperation(v1alpha1.OperationReset, v1alpha1.StepWaiting)),
	} {
		row, shown := MachineRow(machine)
		assert.Equal(t, want, row.State)
		assert.Equal(t, want != "Running Upgrade to Talos v1.13.9: Waiting", shown, want)
	}
}

func TestClusterIsShownDuringAnUpgrade(t *testing.T) {
	row, shown := ClusterRow(plugintest.PlantCluster(talosUpgrade(v1alpha1.UpgradeFailed, "no image")))
	assert.True(t, shown)
	assert.Equal(t, "UpgradeFailed", row.State)

	_, shown = ClusterRow(plugintest.PlantCluster(plugintest.Upgraded))
	assert.False(t, shown)
}

func TestClusterIsShownAfterAFailedBackup(t *testing.T) {
	for reason, want := range map[string]bool{v1alpha1.ReasonBackupSecretInvalid: true, v1alpha1.ReasonFirstBackup: false} {
		cluster := plugintest.PlantCluster()
		cluster.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionBackedUp, Status: metav1.ConditionFalse, Reason: reason}}
		_, shown := ClusterRow(cluster)
		assert.Equal(t, want, shown, reason)
	}
}
