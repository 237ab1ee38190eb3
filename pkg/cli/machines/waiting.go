package machines

import (
	"cmp"
	"context"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// waitingFor returns what a machine waits for, or why it was rejected.
func waitingFor(machine *v1alpha1.TalosMachine) string {
	if machine.Spec.Rejected != nil {
		return "nothing, rejected: " + machine.Spec.Rejected.Reason
	}
	waits, _, _ := attention(machine)
	joining := v1alpha1.IsApproved(machine) && machine.Status.Phase != v1alpha1.MachineRunning
	if waits == "" && joining {
		if v1alpha1.IsConfigured(machine) {
			return "its installation"
		}
		return frontend.JoinParts("its configuration", frontend.JoinBlockers(machine.Status.Blockers))
	}
	return waits
}

// listMachines returns all machines, sorted by namespace and name.
func listMachines(ctx context.Context, t frontend.Target) ([]v1alpha1.TalosMachine, error) {
	list, err := t.Client.TalosV1alpha1().TalosMachines(t.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, frontend.MachineRequest{Operation: "list machines", Namespace: t.Namespace}.Explain(err)
	}
	slices.SortStableFunc(list.Items, func(a, b v1alpha1.TalosMachine) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	return list.Items, nil
}
