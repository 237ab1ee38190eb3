package machines

import (
	"cmp"
	"context"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

func getCluster(ctx context.Context, t frontend.Target, name string) (*v1alpha1.TalosCluster, error) {
	cluster, err := t.Client.TalosV1alpha1().TalosClusters(t.Namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, frontend.MachineRequest{Operation: "read the cluster", Namespace: t.Namespace, Cluster: name}.Explain(err)
	}
	return cluster, nil
}

// pollCluster reads a cluster, and does not explain errors.
func pollCluster(ctx context.Context, t frontend.Target, name string) (*v1alpha1.TalosCluster, error) {
	return t.Client.TalosV1alpha1().TalosClusters(t.Namespace).Get(ctx, name, metav1.GetOptions{})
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
