package render

import (
	"fmt"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
)

// ValidateRetarget checks a change of spec.kubernetesVersion while an earlier upgrade is not complete.
//
// An upgrade changes one component after the other: first the API servers, then the controller managers, and last the kubelets. So the
// kubelets limit how far the user can go forward. Going back to the previous minor version is possible only until the controller managers
// get the new one. The versions come from the cluster's status, because the status of the machines may not show the progress yet.
func ValidateRetarget(cluster *v1alpha1.TalosCluster, to string, machines []*v1alpha1.TalosMachine) error {
	if !Upgrading(cluster) {
		return nil
	}

	versions := VersionsOf(cluster)
	switch {
	case MinorOf(to) > MinorOf(versions.Kubelet)+1:
		return fmt.Errorf("must be at most one minor version above %s, which the kubelets have: wait until the upgrade is complete",
			versions.Kubelet)
	case MinorOf(to) < MinorOf(versions.ControllerManager):
		return fmt.Errorf("must not have a lower minor version than %s, which the control planes have: Kubernetes cannot be downgraded",
			versions.ControllerManager)
	case MinorOf(to) >= MinorOf(versions.APIServer) || UpgradeFailed(cluster):
		return nil
	}
	// The user goes back to an older minor version during the step of the API servers. Refuse that while a control plane is being changed,
	// because it may already run the new API server, although its status does not show that yet.
	for _, machine := range machines {
		operation := machine.Status.Operation
		isChanging := operation.Underway() && operation.Change != nil
		if machine.Spec.Role == v1alpha1.RoleControlPlane && isChanging {
			return fmt.Errorf("must not have a lower minor version than %s while TalosMachine %s starts that API server. "+
				"You can go back if this step fails", versions.APIServer, machinename.Of(machine))
		}
	}
	return nil
}

// UpgradeFailed reports whether a Kubernetes upgrade has stopped at a failed step.
func UpgradeFailed(cluster *v1alpha1.TalosCluster) bool {
	hasProgress := Upgrading(cluster) && cluster.Status.Upgrade.Kubernetes != nil
	return hasProgress && cluster.Status.Upgrade.Kubernetes.Phase == v1alpha1.UpgradeFailed
}
