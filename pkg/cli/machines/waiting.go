package machines

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
)

// condition returns a condition if it is True, else nil.
func condition(machine *v1alpha1.TalosMachine, kind string) *metav1.Condition {
	if found := meta.FindStatusCondition(machine.Status.Conditions, kind); found != nil && found.Status == metav1.ConditionTrue {
		return found
	}
	return nil
}

// approvalReason returns why a machine needs an approver, or "".
func approvalReason(machine *v1alpha1.TalosMachine) string {
	var parts []string
	switch {
	case !machine.AwaitsApproval():
		return ""
	case condition(machine, v1alpha1.ConditionBackInMaintenance) != nil:
		parts = append(parts, "renewed approval: back in maintenance mode")
	case v1alpha1.IsApproved(machine):
		blocker := machine.BlockerForApprover()
		return "another approval: " + blocker.Reason + ": " + blocker.Message
	default:
		parts = append(parts, "approval")
	}
	if found := condition(machine, v1alpha1.ConditionSharesHardware); found != nil {
		parts = append(parts, "--accept-shared-hardware: "+found.Message)
	}
	return strings.Join(parts, "; ")
}

// waitingFor returns what a machine waits for, or why it was rejected.
func waitingFor(machine *v1alpha1.TalosMachine) string {
	if machine.Spec.Rejected != nil {
		return "nothing, rejected: " + machine.Spec.Rejected.Reason
	}
	waits, _, _ := attention(machine)
	if waits == "" && v1alpha1.IsApproved(machine) && machine.Status.Phase != v1alpha1.MachineRunning {
		if v1alpha1.IsConfigured(machine) {
			return "its installation"
		}
		return joinParts("its configuration", joinBlockers(machine.Status.Blockers))
	}
	return waits
}

// listMachines lists all machines by name. Approved machines can wait too, in any phase.
func listMachines(ctx context.Context, t connection.Target) ([]v1alpha1.TalosMachine, error) {
	list, err := t.Client.TalosV1alpha1().TalosMachines(t.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(list.Items, func(a, b v1alpha1.TalosMachine) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	return list.Items, nil
}
