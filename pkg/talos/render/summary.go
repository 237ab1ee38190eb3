package render

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// Summary has the values of a configuration that must fit the machine and its cluster.
type Summary struct {
	// KubernetesVersion is the version of the API server on a control plane, otherwise of the kubelet. It is "" if the image has none.
	KubernetesVersion string
	// InstallImage is the installer image.
	InstallImage string
	// Images are the images of Kubernetes and etcd that Talos runs.
	Images []Image
	// AddOnImages are the images of kube-proxy, CoreDNS and Flannel, if a control plane installs them.
	AddOnImages []string
	// Network is nil if the text is not a configuration.
	Network *v1alpha1.ClusterNetwork
	Claims  []Claim
	// MACs are the addresses by which the configuration selects links, in lower case.
	MACs []string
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
		InstallImage:      node.Install().Image(),
		Images:            []Image{{Name: node.Kubelet().Image(), System: true}},
		Network: &v1alpha1.ClusterNetwork{
			PodSubnets:     subnets(cluster.Network().PodCIDRs()),
			ServiceSubnets: subnets(cluster.Network().ServiceCIDRs()),
		},
		Claims: claimsOf(config),
		MACs:   selectedMACs(config),
	}
	if domain := cluster.Network().DNSDomain(); len(validation.IsDNS1123Subdomain(domain)) == 0 {
		summary.Network.DNSDomain = domain
	}
	if !node.Type().IsControlPlane() {
		summary.WorkerTaints = len(node.NodeTaints()) > 0
		return summary
	}
	summary.KubernetesVersion = ImageVersion(cluster.APIServer().Image())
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

var (
	macField      = regexp.MustCompile(`\.(deviceSelector|deviceSelectors\[\])\.(hardwareAddr|permanentAddr)$`)
	macValue      = regexp.MustCompile(`^([0-9a-f]{2}(?::[0-9a-f]{2}){5})$`)
	macExpression = regexp.MustCompile(`^mac\(link\.(?:permanent|hardware)_addr\) *== *["']([0-9a-f:]{17})["']$`)
)

// selectedMACs returns the addresses of selectors that match exactly one MAC address.
func selectedMACs(config []byte) []string {
	settings, _ := setting.List(config)
	var out []string
	for _, s := range settings {
		pattern := macExpression
		if macField.MatchString(s.Path) {
			pattern = macValue
		}
		if match := pattern.FindStringSubmatch(strings.ToLower(strings.TrimSpace(s.Value))); match != nil {
			out = append(out, match[1])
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

// Preview renders a configuration without the cluster's bundle, and returns its summary. It leaves out patches whose Secret is not
// available, and ignores in.Machines, so that the result has the final version of the kubelet.
func Preview(in Input) (Summary, error) {
	patches := slices.DeleteFunc(PatchesOf(in.Cluster, in.Machine), func(patch Patch) bool {
		return patch.fromSecret() && in.Secrets[*patch.SecretRef].Text == nil
	})
	result, err := render(Input{Cluster: in.Cluster, Machine: in.Machine, Secrets: in.Secrets, Bundle: placeholderBundle()}, patches)
	if err != nil {
		return Summary{}, err
	}
	return Summarize(result.config), nil
}

// placeholderBundle returns a bundle without keys. Rendering copies the values and does not use them.
func placeholderBundle() *secrets.Bundle {
	const text = "<from the bundle>"
	pair := func() *x509.PEMEncodedCertificateAndKey {
		return &x509.PEMEncodedCertificateAndKey{Crt: []byte(text), Key: []byte(text)}
	}
	return &secrets.Bundle{
		Clock:      secrets.NewClock(),
		Cluster:    &secrets.Cluster{ID: text, Secret: text},
		Secrets:    &secrets.Secrets{BootstrapToken: text, SecretboxEncryptionSecret: text},
		TrustdInfo: &secrets.TrustdInfo{Token: text},
		Certs: &secrets.Certs{
			Etcd: pair(), K8s: pair(), K8sAggregator: pair(), OS: pair(), K8sServiceAccount: &x509.PEMEncodedKey{Key: []byte(text)},
		},
	}
}
