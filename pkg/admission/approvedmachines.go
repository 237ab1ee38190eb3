package admission

import (
	"context"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// approvedMachineNames returns the names of a cluster's approved machines, sorted.
func approvedMachineNames(ctx context.Context, client versioned.Interface, namespace, cluster string) ([]string, error) {
	machines, err := approvedMachines(ctx, client, namespace, cluster)
	var names []string
	for _, machine := range machines {
		names = append(names, machine.Name)
	}
	slices.Sort(names)
	return names, err
}

// approvedMachines returns a cluster's approved machines. It reads them live, because an informer could lack the latest approval.
func approvedMachines(ctx context.Context, client versioned.Interface, namespace, cluster string) ([]*v1alpha1.TalosMachine, error) {
	list, err := client.TalosV1alpha1().TalosMachines(namespace).List(ctx, metav1.ListOptions{
		FieldSelector: fields.AndSelectors(
			fields.OneTermEqualSelector(v1alpha1.MachineClusterRefField, cluster),
			fields.OneTermEqualSelector(v1alpha1.MachineApprovedField, "true"),
		).String(),
	})
	if err != nil {
		return nil, err
	}
	var machines []*v1alpha1.TalosMachine
	for i := range list.Items {
		if machine := &list.Items[i]; machine.Spec.ClusterRef.Name == cluster && ptr.Deref(machine.Spec.Approved, false) {
			machines = append(machines, machine)
		}
	}
	return machines, nil
}

// formatNames formats names for a message. It shows at most three.
func formatNames(names []string) string {
	return shortlist.Join(names, 3)
}
