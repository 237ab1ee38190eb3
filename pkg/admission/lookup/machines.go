// Package lookup reads the objects that several admission plugins need: the machines of a cluster, and namespaces.
package lookup

import (
	"context"
	"slices"

	"github.com/siderolabs/gen/xslices"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
)

// ApprovedMachineNames returns the names of a cluster's approved machines, sorted.
func ApprovedMachineNames(ctx context.Context, client versioned.Interface, namespace, cluster string) ([]string, error) {
	machines, err := ApprovedMachines(ctx, client, namespace, cluster)
	names := xslices.Map(machines, machinename.Of)
	slices.Sort(names)
	return names, err
}

// ApprovedMachines returns a cluster's approved machines. It reads them live, because an informer could lack the latest approval.
func ApprovedMachines(ctx context.Context, client versioned.Interface, namespace, cluster string) ([]*v1alpha1.TalosMachine, error) {
	machines, err := MachinesOf(ctx, client, namespace, cluster, fields.OneTermEqualSelector(v1alpha1.MachineApprovedField, "true"))
	return slices.DeleteFunc(machines, func(machine *v1alpha1.TalosMachine) bool { return !v1alpha1.IsApproved(machine) }), err
}

// MachinesOf reads the machines of a cluster that match the selectors.
func MachinesOf(
	ctx context.Context, client versioned.Interface, namespace, cluster string, selectors ...fields.Selector,
) ([]*v1alpha1.TalosMachine, error) {
	selectors = slices.Insert(selectors, 0, fields.OneTermEqualSelector(v1alpha1.MachineClusterRefField, cluster))
	list, err := client.TalosV1alpha1().TalosMachines(namespace).List(ctx, metav1.ListOptions{
		FieldSelector: fields.AndSelectors(selectors...).String(),
	})
	if err != nil {
		return nil, err
	}
	isOfCluster := func(machine *v1alpha1.TalosMachine) bool { return machine.Spec.ClusterRef.Name == cluster }
	return xslices.Filter(xslices.Map(list.Items, ptr.To), isOfCluster), nil
}
