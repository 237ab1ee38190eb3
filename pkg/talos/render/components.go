package render

import (
	"cmp"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Component is a Kubernetes component that has its own image in a configuration.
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

// Upgrading reports whether a Kubernetes upgrade decides the versions of a cluster's components.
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

// AfterUpgrade returns a cluster as it is after a Kubernetes upgrade to a version. The copy is shallow.
func AfterUpgrade(cluster *v1alpha1.TalosCluster, version string) *v1alpha1.TalosCluster {
	after := *cluster
	after.Spec.KubernetesVersion = version
	after.Status.Upgrade = nil
	return &after
}

// imageScope selects the images that setImages sets.
type imageScope int

const (
	allImages imageScope = iota
	missingImages
)

// setImages gives the enabled components of a machine the images of their versions.
func setImages(provider config.Provider, versions v1alpha1.KubernetesComponents, scope imageScope) {
	for component := range componentImages(provider) {
		if field := component.ensureImageField(provider); scope == allImages || *field == "" {
			*field = component.Image(*component.In(&versions))
		}
	}
}

// ensureImageField returns the field from which Talos reads a component's image. That is in the component's own document if there is one.
// Otherwise it is in a section of the main document, which is created if necessary.
func (c Component) ensureImageField(provider config.Provider) *string {
	for _, document := range provider.Documents() {
		if component, field := imageFieldOf(document); component == c {
			return field
		}
	}
	raw := provider.RawV1Alpha1()
	switch c {
	case APIServer:
		return &ensure(&raw.ClusterConfig.APIServerConfig).ContainerImage
	case ControllerManager:
		return &ensure(&raw.ClusterConfig.ControllerManagerConfig).ContainerImage
	case Scheduler:
		return &ensure(&raw.ClusterConfig.SchedulerConfig).ContainerImage
	case Proxy:
		return &ensure(&raw.ClusterConfig.ProxyConfig).ContainerImage
	default:
		return &ensure(&raw.MachineConfig.MachineKubelet).KubeletImage
	}
}

func imageFieldOf(document any) (Component, *string) {
	switch document := document.(type) {
	case *k8s.KubeAPIServerConfigV1Alpha1:
		return APIServer, &document.PodImage
	case *k8s.KubeControllerManagerConfigV1Alpha1:
		return ControllerManager, &document.PodImage
	case *k8s.KubeSchedulerConfigV1Alpha1:
		return Scheduler, &document.PodImage
	case *k8s.KubeProxyConfigV1Alpha1:
		return Proxy, &document.ProxyImage
	case *k8s.KubeletConfigV1Alpha1:
		return Kubelet, &document.KubeletImage
	}
	return "", nil
}

// ensure returns a section of a configuration, and creates it if it is absent.
func ensure[T any](section **T) *T {
	*section = cmp.Or(*section, new(T))
	return *section
}

// componentImages returns the image of each component that a configuration enables.
func componentImages(provider config.Provider) map[Component]string {
	images := map[Component]string{Kubelet: provider.K8sKubeletConfig().Image()}
	if !provider.Machine().Type().IsControlPlane() {
		return images
	}
	images[APIServer] = provider.K8sAPIServerConfig().Image()
	if provider.K8sControllerManagerConfig().Enabled() {
		images[ControllerManager] = provider.K8sControllerManagerConfig().Image()
	}
	if provider.K8sSchedulerConfig().Enabled() {
		images[Scheduler] = provider.K8sSchedulerConfig().Image()
	}
	if provider.K8sProxyConfig().Enabled() {
		images[Proxy] = provider.K8sProxyConfig().Image()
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
