package machines

import (
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

func TestProblemsOfRunningMachinesAreShown(t *testing.T) {
	for _, tc := range []struct {
		kind   string
		status metav1.ConditionStatus
		reason string
		shown  bool
	}{
		{v1alpha1.ConditionReady, metav1.ConditionTrue, v1alpha1.ReasonReady, false},
		{v1alpha1.ConditionReady, metav1.ConditionUnknown, v1alpha1.ReasonUnreachable, true},
		{v1alpha1.ConditionReady, metav1.ConditionFalse, v1alpha1.ReasonNotReady, true},
		{v1alpha1.ConditionUpToDate, metav1.ConditionFalse, v1alpha1.ReasonDriftNotAccepted, true},
		{v1alpha1.ConditionUpToDate, metav1.ConditionFalse, v1alpha1.ReasonImagePullFailed, true},
		{v1alpha1.ConditionUpToDate, metav1.ConditionFalse, v1alpha1.ReasonUpdating, false},
		{v1alpha1.ConditionUpToDate, metav1.ConditionFalse, v1alpha1.ReasonWaitingForLock, false},
		{v1alpha1.ConditionTaintsApplied, metav1.ConditionFalse, v1alpha1.ReasonRefused, true},
		{v1alpha1.ConditionTaintsApplied, metav1.ConditionUnknown, v1alpha1.ReasonUnreachable, false},
	} {
		t.Run(tc.kind+" "+tc.reason, func(t *testing.T) {
			machine := plugintest.PendingMachine()
			plugintest.ApproveAs(machine, v1alpha1.RoleWorker)
			machine.Status.Phase = v1alpha1.MachineRunning
			machine.Status.Conditions = []metav1.Condition{{Type: tc.kind, Status: tc.status, Reason: tc.reason, Message: "why"}}

			row, shown := MachineRow(machine)
			assert.Equal(t, tc.shown, shown)
			assert.Equal(t, tc.shown, row.State == "Running "+tc.reason+": why")
			assert.Equal(t, tc.shown, frontend.Summarize(machine).Problem == "why")
		})
	}
}

func TestOperationsAreShownUnlessTheyOnlyQueue(t *testing.T) {
	unreachable := func(m *v1alpha1.TalosMachine) {
		m.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionUnknown, Message: "no answer"}}
	}
	const upgrade = v1alpha1.OperationUpgrade
	for want, machine := range map[string]*v1alpha1.TalosMachine{
		"Running": member(plugintest.InOperation(upgrade, v1alpha1.StepWaiting)),
		"Running consent: Upgrade to Talos v1.13.9: Unit site-a/mixing is Running": member(
			plugintest.InOperation(upgrade, v1alpha1.StepWaiting, plugintest.NeededByUnit)),
		"Running Upgrade to Talos v1.13.9: Rebooting": member(plugintest.InOperation(upgrade, v1alpha1.StepRebooting), unreachable),
		"Running Upgrade to Talos v1.13.9 failed":     member(plugintest.InOperation(upgrade, v1alpha1.StepFailed)),
		"Running Reset: Waiting":                      member(plugintest.InOperation(v1alpha1.OperationReset, v1alpha1.StepWaiting)),
	} {
		row, shown := MachineRow(machine)
		assert.Equal(t, want, row.State)
		assert.Equal(t, want != "Running", shown, want)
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
