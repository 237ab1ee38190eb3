package taloscluster

import (
	"context"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
)

// storeCounts stores the counts of a cluster's machines. It reads only caches, so no machine and no host cluster can delay it.
func (c *Controller) storeCounts(ctx context.Context, key types.NamespacedName) (work.Again, error) {
	cluster := c.Clusters.ByKey(key)
	if cluster == nil {
		return work.Again{}, nil
	}
	client := c.Client.TalosV1alpha1().TalosClusters(key.Namespace)
	_, err := machines.UpdateStatus(ctx, client, fieldManager, cluster, func(latest *v1alpha1.TalosCluster) (bool, error) {
		latest.Status.Machines = countsOf(machines.Of(key, c.Machines))
		return true, nil
	})
	return work.After(restInterval), err
}

func countsOf(members []*v1alpha1.TalosMachine) v1alpha1.MachineCounts {
	counts := v1alpha1.MachineCounts{Total: int32(len(members))}
	for _, m := range members {
		switch {
		case v1alpha1.IsApproved(m):
			counts.Approved++
		case m.Spec.Rejected == nil:
			counts.Pending++
		}
		switch m.Status.Phase {
		case v1alpha1.MachineRunning:
			counts.Running++
		case v1alpha1.MachineFailed:
			counts.Failed++
		}
	}
	return counts
}
