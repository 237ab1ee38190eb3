package restored

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/retry"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// clusters pauses the upgrades that the restored state could start or continue. It returns the number of changed clusters.
func (p *Processor) clusters(ctx context.Context, mark Mark) (int, error) {
	names, err := listNames(ctx, p.Client.TalosV1alpha1().TalosClusters(metav1.NamespaceAll).List, mayUpgrade)
	if err != nil {
		return 0, fmt.Errorf("talosclusters: %w", err)
	}
	return changeEach(ctx, names, func(ctx context.Context, name types.NamespacedName) (bool, error) { return p.pause(ctx, name, mark) })
}

// mayUpgrade reports whether the server could change the version of a machine. A complete upgrade of Talos counts too: if the machines got
// a newer version after the snapshot, the server would install the old one again.
func mayUpgrade(cluster *v1alpha1.TalosCluster) bool {
	hasUpgrade := cluster.Spec.Upgrade.TalosVersion != "" || cluster.UpgradeUnfinished()
	return hasUpgrade && !cluster.Spec.Upgrade.PauseBeforeNextMachine
}

func (p *Processor) pause(ctx context.Context, name types.NamespacedName, mark Mark) (bool, error) {
	clusters := p.Client.TalosV1alpha1().TalosClusters(name.Namespace)
	paused := false
	err := retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		cluster, err := clusters.Get(ctx, name.Name, metav1.GetOptions{})
		if err != nil || !mayUpgrade(cluster) {
			return err
		}
		cluster.Spec.Upgrade.PauseBeforeNextMachine = true
		if cluster, err = clusters.Update(ctx, cluster, metav1.UpdateOptions{FieldManager: fieldManager}); err != nil {
			return err
		}
		paused = true
		p.sendEvent("TalosCluster", cluster, v1alpha1.SchemeGroupVersion.String(),
			mark.String()+". Upgrades are paused. Compare the versions with those of the machines, "+
				"then set spec.upgrade.pauseBeforeNextMachine to false")
		return nil
	})
	if err != nil && !apierrors.IsNotFound(err) {
		return false, fmt.Errorf("TalosCluster %s: %w", name, err)
	}
	return paused, nil
}
