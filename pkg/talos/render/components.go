package render

import (
	"fmt"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Component is a program of Kubernetes that has its own image in a configuration.
type Component string

// The components.
const (
	APIServer         Component = "kube-apiserver"
	ControllerManager Component = "kube-controller-manager"
	Scheduler         Component = "kube-scheduler"
	Proxy             Component = "kube-proxy"
	Kubelet           Component = "kubelet"
)

// Components returns all components in the order of an upgrade.
func Components() []Component {
	return []Component{APIServer, ControllerManager, Scheduler, Proxy, Kubelet}
}

// In returns the field that has the component's version.
func (c Component) In(versions *v1alpha1.KubernetesComponents) *string {
	return map[Component]*string{
		APIServer:         &versions.APIServer,
		ControllerManager: &versions.ControllerManager,
		Scheduler:         &versions.Scheduler,
		Proxy:             &versions.Proxy,
		Kubelet:           &versions.Kubelet,
	}[c]
}

// Image returns the component's image for a version, unless a patch sets another one.
func (c Component) Image(version string) string {
	return map[Component]string{
		APIServer:         constants.KubernetesAPIServerImage,
		ControllerManager: constants.KubernetesControllerManagerImage,
		Scheduler:         constants.KubernetesSchedulerImage,
		Proxy:             constants.KubeProxyImage,
		Kubelet:           constants.KubeletImage,
	}[c] + ":" + version
}

// Upgrading reports whether an upgrade of Kubernetes decides the versions of a cluster's components.
func Upgrading(cluster *v1alpha1.TalosCluster) bool {
	return cluster.Status.Upgrade != nil && cluster.Status.Upgrade.Components != nil
}

// VersionsOf returns the versions that the configurations of a cluster have now, before patches.
func VersionsOf(cluster *v1alpha1.TalosCluster) v1alpha1.KubernetesComponents {
	var versions v1alpha1.KubernetesComponents
	if Upgrading(cluster) {
		versions = *cluster.Status.Upgrade.Components
	}
	for _, component := range Components() {
		if field := component.In(&versions); *field == "" {
			*field = cluster.Spec.KubernetesVersion
		}
	}
	return versions
}

// AfterUpgrade returns a cluster as it is after an upgrade of Kubernetes to a version. The copy is shallow.
func AfterUpgrade(cluster *v1alpha1.TalosCluster, version string) *v1alpha1.TalosCluster {
	after := *cluster
	after.Spec.KubernetesVersion = version
	after.Status.Upgrade = nil
	return &after
}

// setVersions sets the images of the components in a configuration that was just generated.
func setVersions(generated config.Provider, versions v1alpha1.KubernetesComponents) {
	raw := generated.RawV1Alpha1()
	raw.MachineConfig.MachineKubelet.KubeletImage = Kubelet.Image(versions.Kubelet)
	if !generated.Machine().Type().IsControlPlane() {
		return
	}
	raw.ClusterConfig.APIServerConfig.ContainerImage = APIServer.Image(versions.APIServer)
	raw.ClusterConfig.ControllerManagerConfig.ContainerImage = ControllerManager.Image(versions.ControllerManager)
	raw.ClusterConfig.SchedulerConfig.ContainerImage = Scheduler.Image(versions.Scheduler)
	raw.ClusterConfig.ProxyConfig.ContainerImage = Proxy.Image(versions.Proxy)
}

// componentImages returns the image of each component that a configuration enables.
func componentImages(provider config.Provider) map[Component]string {
	images := map[Component]string{Kubelet: provider.Machine().Kubelet().Image()}
	if !provider.Machine().Type().IsControlPlane() {
		return images
	}
	cluster := provider.Cluster()
	images[APIServer] = cluster.APIServer().Image()
	if !provider.Machine().Controlplane().ControllerManager().Disabled() {
		images[ControllerManager] = cluster.ControllerManager().Image()
	}
	if !provider.Machine().Controlplane().Scheduler().Disabled() {
		images[Scheduler] = cluster.Scheduler().Image()
	}
	if cluster.Proxy().Enabled() {
		images[Proxy] = cluster.Proxy().Image()
	}
	return images
}

// Version returns the version in a component's image. It is "" if the configuration lacks the component, or the image has no version.
func (s Summary) Version(component Component) string {
	return ImageVersion(s.Components[component])
}

// MinorOf returns the minor version of a full version, or 0 if the text is none.
func MinorOf(text string) uint {
	parsed, err := version.ParseSemantic(text)
	if err != nil {
		return 0
	}
	return parsed.Minor()
}

// ValidateRetarget checks that an unfinished upgrade can change to another Kubernetes version. The machines may not show its progress yet.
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
	// The status of such a machine does not show the new API server yet.
	for _, machine := range machines {
		operation := machine.Status.Operation
		if machine.Spec.Role == v1alpha1.RoleControlPlane && operation.Underway() && operation.Change != nil {
			return fmt.Errorf("must not have a lower minor version than %s while TalosMachine %s starts that API server. "+
				"You can go back if this step fails", versions.APIServer, machine.Name)
		}
	}
	return nil
}

// UpgradeFailed reports whether an upgrade of Kubernetes has stopped at a failed step.
func UpgradeFailed(cluster *v1alpha1.TalosCluster) bool {
	return Upgrading(cluster) && cluster.Status.Upgrade.Kubernetes != nil &&
		cluster.Status.Upgrade.Kubernetes.Phase == v1alpha1.UpgradeFailed
}
