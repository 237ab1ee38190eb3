package machines

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/internal/plugintest"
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
		{v1alpha1.ConditionUpToDate, metav1.ConditionFalse, v1alpha1.ReasonWaitingForTurn, false},
		{v1alpha1.ConditionTaintsApplied, metav1.ConditionFalse, v1alpha1.ReasonRefused, true},
		{v1alpha1.ConditionTaintsApplied, metav1.ConditionUnknown, v1alpha1.ReasonUnreachable, false},
	} {
		t.Run(tc.kind+" "+tc.reason, func(t *testing.T) {
			machine := plugintest.PendingMachine()
			plugintest.ApproveAs(machine, v1alpha1.RoleWorker)
			machine.Status.Phase = v1alpha1.MachineRunning
			machine.Status.Conditions = []metav1.Condition{{Type: tc.kind, Status: tc.status, Reason: tc.reason, Message: "why"}}

			row, shown := MachineRow(machine, time.Time{})
			assert.Equal(t, tc.shown, shown)
			assert.Equal(t, tc.shown, row.State == "Running "+tc.reason+": why")
			assert.Equal(t, tc.shown, Summarize(machine).Problem == "why")
		})
	}
}
