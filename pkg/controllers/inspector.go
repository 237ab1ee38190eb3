package controllers

import (
	"cmp"
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/kubernetesupgrade"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/operation"
)

// Inspector answers what the controllers would do with a cluster or a machine. It changes nothing, and works on every replica.
type Inspector struct {
	operations operation.Options
	kubernetes kubernetesupgrade.Options
}

// NewInspector returns an Inspector. The caller starts the informers.
func NewInspector(d Dependencies) *Inspector {
	s := &shared{Dependencies: d}
	return &Inspector{operations: operationOptions(s), kubernetes: kubernetesUpgradeOptions(s)}
}

// PlanUpgrade returns the plan of an upgrade. Its errors have no secrets.
func (i *Inspector) PlanUpgrade(
	ctx context.Context, namespace, name string, spec v1alpha1.UpgradePlanSpec,
) (plan v1alpha1.UpgradePlanStatus, err error) {
	cluster, err := i.operations.Client.TalosV1alpha1().TalosClusters(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return plan, err
	}
	if spec.TalosVersion != "" {
		if plan, err = operation.PlanUpgrade(ctx, i.operations, cluster, spec.TalosVersion); err != nil {
			return plan, err
		}
	}
	if spec.KubernetesVersion != "" {
		var blockers []v1alpha1.Blocker
		if plan.Kubernetes, blockers, err = kubernetesupgrade.Plan(ctx, i.kubernetes, cluster, spec); err != nil {
			return plan, err
		}
		plan.Blockers = append(plan.Blockers, blockers...)
	}
	if delay := cmp.Or(cluster.PauseBlocker(), cluster.UpgradeBlocker(i.operations.Clock.Now())); delay != nil {
		plan.Warnings = []v1alpha1.Blocker{*delay}
	}
	return plan, nil
}

// CheckReboot returns what a reboot would wait for without consent, and its effects. Its errors have no secrets.
func (i *Inspector) CheckReboot(ctx context.Context, namespace, name string) (v1alpha1.Assessment, error) {
	cluster, err := i.clusterOf(ctx, namespace, name)
	if err != nil {
		return v1alpha1.Assessment{}, err
	}
	return operation.CheckReboot(ctx, i.operations, cluster, name)
}

// CheckRemoval returns the effects of a reset or a replacement, and what blocks it. Its errors have no secrets.
func (i *Inspector) CheckRemoval(
	ctx context.Context, namespace, name string, kind v1alpha1.OperationType,
) (v1alpha1.RemovalRequestStatus, error) {
	cluster, err := i.clusterOf(ctx, namespace, name)
	if err != nil {
		return v1alpha1.RemovalRequestStatus{}, err
	}
	return operation.CheckRemoval(ctx, i.operations, cluster, name, kind)
}

func (i *Inspector) clusterOf(ctx context.Context, namespace, machineName string) (*v1alpha1.TalosCluster, error) {
	client := i.operations.Client.TalosV1alpha1()
	machine, err := client.TalosMachines(namespace).Get(ctx, machineName, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	return client.TalosClusters(namespace).Get(ctx, machine.Spec.ClusterRef.Name, metav1.GetOptions{})
}
