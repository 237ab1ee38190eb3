package render

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Summary has the values of a configuration that must fit the machine and its cluster.
type Summary struct {
	// KubernetesVersion is the version of the API server on a control plane, otherwise of the kubelet. It is "" if the image has none.
	KubernetesVersion string
	// Components has the image of each component of Kubernetes that the configuration enables.
	Components map[Component]string
	// InstallImage is the installer image.
	InstallImage string
	// Images are the images of Kubernetes and etcd that Talos runs.
	Images []Image
	// AddOnImages are the images of kube-proxy, CoreDNS and Flannel, if a control plane installs them.
	AddOnImages []string
	// Network is nil if the text is not a configuration.
	Network *v1alpha1.ClusterNetwork
	// Firewall decides who can connect to the machine.
	Firewall Firewall
	// APIServerPort is the port of the API server on a control plane.
	APIServerPort int
	// WorkerTaints reports whether a worker has machine.nodeTaints, which it cannot apply.
	WorkerTaints bool
}

// Image is a container image. Talos runs a system image outside of Kubernetes.
type Image struct {
	Name   string
	System bool
}

// Summarize returns the summary of a configuration. The text may come from a machine.
func Summarize(config []byte) Summary {
	provider, err := configloader.NewFromBytes(config)
	if err != nil || provider.RawV1Alpha1() == nil {
		return Summary{}
	}
	node := provider.Machine()
	cluster := provider.Cluster()
	summary := Summary{
		KubernetesVersion: ImageVersion(node.Kubelet().Image()),
		Components:        componentImages(provider),
		InstallImage:      node.Install().Image(),
		Images:            []Image{{Name: node.Kubelet().Image(), System: true}},
		Firewall:          firewallOf(provider),
		Network: &v1alpha1.ClusterNetwork{
			PodSubnets:     subnets(cluster.Network().PodCIDRs()),
			ServiceSubnets: subnets(cluster.Network().ServiceCIDRs()),
		},
	}
	if domain := cluster.Network().DNSDomain(); len(validation.IsDNS1123Subdomain(domain)) == 0 {
		summary.Network.DNSDomain = domain
	}
	if !node.Type().IsControlPlane() {
		summary.WorkerTaints = len(node.NodeTaints()) > 0
		return summary
	}
	summary.KubernetesVersion = ImageVersion(cluster.APIServer().Image())
	summary.APIServerPort = cluster.LocalAPIServerPort()
	summary.Images = append(summary.Images,
		Image{Name: cluster.APIServer().Image()},
		Image{Name: cluster.ControllerManager().Image()},
		Image{Name: cluster.Scheduler().Image()},
		Image{Name: cluster.Etcd().Image(), System: true},
	)
	if cluster.Proxy().Enabled() {
		summary.AddOnImages = append(summary.AddOnImages, cluster.Proxy().Image())
	}
	if cluster.CoreDNS().Enabled() {
		summary.AddOnImages = append(summary.AddOnImages, cluster.CoreDNS().Image())
	}
	if cluster.Network().CNI().Name() == constants.FlannelCNI {
		summary.AddOnImages = append(summary.AddOnImages, "ghcr.io/siderolabs/flannel:"+constants.FlannelVersion)
	}
	return summary
}

// maxSubnets is the number of subnets that Kubernetes accepts: one for each IP family.
const maxSubnets = 2

func subnets(texts []string) []string {
	var out []string
	for _, text := range texts {
		if prefix, err := netip.ParsePrefix(text); err == nil && len(out) < maxSubnets {
			out = append(out, prefix.String())
		}
	}
	return out
}

// CheckNetwork checks that a configuration keeps the networks of a running cluster. It may add a subnet of the other IP family.
// Kubernetes cannot move pods, Services or DNS names to other networks.
func CheckNetwork(running, wanted *v1alpha1.ClusterNetwork) error {
	extends := func(before, after []string) bool {
		return len(after) >= len(before) && slices.Equal(before, after[:len(before)])
	}
	refuse := func(field string, values ...string) error {
		return fmt.Errorf("cluster.network.%s must stay %s: a running cluster cannot change it", field, strings.Join(values, ", "))
	}
	switch {
	case running == nil || wanted == nil:
		return nil
	case !extends(running.ServiceSubnets, wanted.ServiceSubnets):
		return refuse("serviceSubnets", running.ServiceSubnets...)
	case !extends(running.PodSubnets, wanted.PodSubnets):
		return refuse("podSubnets", running.PodSubnets...)
	case running.DNSDomain != wanted.DNSDomain:
		return refuse("dnsDomain", running.DNSDomain)
	}
	return nil
}
