package talos

import (
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// InstallClusters adds the resource talosclusters and its subresources to a group.
func InstallClusters(group object.Group, issuer Issuer, planner Planner, recorder journal.Recorder) error {
	err := object.Install(group, object.Kind{
		Resource:   talos.Resource("talosclusters"),
		ShortNames: []string{"tc"},
		Empty:      &talos.TalosCluster{},
		EmptyList:  &talos.TalosClusterList{},
		Attributes: object.Attributes(object.NoFields[*talos.TalosCluster]),
		Table:      newClusterTable(group.Clock),
	}, clusterParts())
	if err != nil {
		return err
	}
	status := group.Served["talosclusters/status"].(*object.Subresource)
	group.Served["talosclusters/discover"] = &Discover{status: status, clock: group.Clock}
	group.Served["talosclusters/backup"] = &Backup{status: status, clock: group.Clock}
	group.Served["talosclusters/upgradeplan"] = &UpgradePlan{clusters: status, planner: planner}
	for _, subresource := range []string{talos.SubresourceKubeconfig, talos.SubresourceTalosconfig} {
		group.Served["talosclusters/"+subresource] = &Access{subresource: subresource, issuer: issuer, journal: recorder}
	}
	return nil
}
