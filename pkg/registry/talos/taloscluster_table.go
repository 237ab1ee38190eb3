package talos

import (
	"fmt"
	"strconv"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

type clusterTable = object.Table[*talos.TalosCluster]

// newClusterTable defines the columns of kubectl get talosclusters.
func newClusterTable(clock clock.PassiveClock) clusterTable {
	table := clusterTable{Clock: clock}
	table.Columns = []object.Column[*talos.TalosCluster]{
		{
			Name:        "Endpoint",
			Description: "Kubernetes API of the cluster.",
			Wide:        true,
			Cell:        func(c *talos.TalosCluster) any { return c.Spec.ControlPlaneEndpoint },
		},
		{
			Name:        "Machines",
			Description: "Number of machines.",
			Type:        "integer",
			Cell:        func(c *talos.TalosCluster) any { return int64(c.Status.Machines.Total) },
		},
		{
			Name:        "Pending",
			Description: "Machines that wait for approval.",
			Type:        "integer",
			Cell:        func(c *talos.TalosCluster) any { return int64(c.Status.Machines.Pending) },
		},
		{
			Name:        "Running",
			Description: "Machines that run.",
			Type:        "integer",
			Cell:        func(c *talos.TalosCluster) any { return int64(c.Status.Machines.Running) },
		},
		{
			Name:        "Failed",
			Description: "Machines that failed.",
			Type:        "integer",
			Cell:        func(c *talos.TalosCluster) any { return int64(c.Status.Machines.Failed) },
		},
		{
			Name:        "Reason",
			Description: "What the cluster waits for, or its problem.",
			Cell:        func(c *talos.TalosCluster) any { return clusterReason(c) },
		},
		{
			Name:        "Upgrade",
			Description: "Progress of an unfinished upgrade: machines for Talos, steps for Kubernetes.",
			Cell:        func(c *talos.TalosCluster) any { return upgradeCell(c.Status.Upgrade) },
		},
		{
			Name:        "Search",
			Description: "Time since the last search, or the progress of the current one.",
			Cell:        func(c *talos.TalosCluster) any { return sweepCell(table, c) },
		},
		{
			Name:        "Answered",
			Description: "Machines that responded in the last search.",
			Wide:        true,
			Cell:        func(c *talos.TalosCluster) any { return answered(c) },
		},
		{
			Name:        "Contract",
			Description: "Talos version whose format and defaults the generated configuration has.",
			Wide:        true,
			Cell:        func(c *talos.TalosCluster) any { return c.Spec.VersionContract },
		},
		{
			Name:        "Kubernetes",
			Description: "Kubernetes version.",
			Wide:        true,
			Cell:        func(c *talos.TalosCluster) any { return c.Spec.KubernetesVersion },
		},
		{Name: "Weak", Description: "Machines with an incomplete identity.", Wide: true, Cell: func(c *talos.TalosCluster) any {
			return findings(c, func(d *talos.DiscoveryStatus) int { return len(d.Weak) })
		}},
		{
			Name:        "Collisions",
			Description: "Machines whose identity conflicts with that of another machine.",
			Wide:        true,
			Cell: func(c *talos.TalosCluster) any {
				return findings(c, func(d *talos.DiscoveryStatus) int { return len(d.Collisions) })
			},
		},
		{
			Name:        "Paused",
			Description: "Whether all work on the cluster is stopped.",
			Wide:        true,
			Cell:        func(c *talos.TalosCluster) any { return strconv.FormatBool(c.Spec.Paused) },
		},
	}
	return table
}

// clusterReason returns the most important problem of the cluster. A cluster can be ready while it waits for its first control plane.
func clusterReason(c *talos.TalosCluster) string {
	if c.Spec.Paused {
		return talos.ReasonPaused
	}
	for _, kind := range []string{talos.ConditionReady, talos.ConditionBootstrapped} {
		condition := meta.FindStatusCondition(c.Status.Conditions, kind)
		if condition != nil && condition.Status == metav1.ConditionFalse {
			return condition.Reason
		}
	}
	return ""
}

// upgradeCell returns a string such as Talos:3/8:Waiting. If both upgrades are unfinished, it shows Talos, unless Talos waits and
// Kubernetes does not.
func upgradeCell(status *talos.ClusterUpgradeStatus) string {
	if status == nil {
		return ""
	}
	unfinished := func(progress *talos.UpgradeProgress) bool {
		return progress != nil && progress.Phase != talos.UpgradeComplete
	}
	name := "Talos"
	shown := status.Talos
	talosWaits := unfinished(status.Talos) && status.Talos.Phase == talos.UpgradeWaiting
	kubernetesActive := unfinished(status.Kubernetes) && status.Kubernetes.Phase != talos.UpgradeWaiting
	kubernetesGoesFirst := talosWaits && kubernetesActive
	if !unfinished(status.Talos) || kubernetesGoesFirst {
		name = "Kubernetes"
		shown = status.Kubernetes
	}
	if !unfinished(shown) {
		return ""
	}
	text := fmt.Sprintf("%s:%d/%d", name, shown.Done, shown.Total)
	if shown.Phase != talos.UpgradeRunning {
		text += ":" + string(shown.Phase)
	}
	return text
}

func sweepCell(table clusterTable, c *talos.TalosCluster) string {
	discovery := c.Status.Discovery
	switch {
	case discovery == nil:
		return ""
	case discovery.CompletedAt != nil:
		return table.Since(*discovery.CompletedAt)
	case discovery.StartedAt != nil:
		return fmt.Sprintf("%d/%d", discovery.Asked, discovery.Candidates)
	}
	return ""
}

func answered(c *talos.TalosCluster) string {
	if c.Status.Discovery == nil {
		return ""
	}
	return fmt.Sprintf("%d/%d", c.Status.Discovery.Answered, c.Status.Discovery.Candidates)
}

func findings(c *talos.TalosCluster, count func(*talos.DiscoveryStatus) int) string {
	if c.Status.Discovery == nil {
		return ""
	}
	return strconv.Itoa(count(c.Status.Discovery))
}
