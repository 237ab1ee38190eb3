package effect

import (
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// holds evaluates the condition of a rule for a field that differs between the running and the desired configuration. Package kinds has
// the rules, which decide whether a change is live, needs a reboot, or is refused.
func (c *comparison) holds(condition kinds.Condition, field kinds.Field) bool {
	keepsDocument := c.running.hasDocumentOf(field) && c.desired.hasDocumentOf(field)
	switch condition {
	case kinds.Always:
		return true
	case kinds.AddsDocument:
		return !c.running.hasDocumentOf(field)
	case kinds.RemovesDocument:
		return !c.desired.hasDocumentOf(field)
	case kinds.KeepsDocument:
		return keepsDocument
	case kinds.SetsInvalidQuantity:
		isQuantity := strings.HasSuffix(field.Path, ".cpu") || strings.HasSuffix(field.Path, ".memory")
		return isQuantity && c.desired.has(field, isInvalidQuantity)
	case kinds.SetsNoExecute:
		return c.desired.has(field, func(taint string) bool { return strings.HasSuffix(taint, "NoExecute") })
	case kinds.ChangesHostnameOfDHCP:
		return keepsDocument && c.running.NetworkHostnameConfig().Hostname() == ""
	case kinds.ChangesKeys:
		return !reflect.DeepEqual(c.running.keys[field.Kind], c.desired.keys[field.Kind])
	case kinds.LosesVolumeKeys:
		volume := render.VolumeID(field.Kind, field.Name)
		return render.LosesAllKeys(c.running.summary.VolumeKeys[volume], c.desired.summary.VolumeKeys[volume])
	case kinds.AddsTPMKey:
		volume := render.VolumeID(field.Kind, field.Name)
		return render.HasTPMKey(c.desired.summary.VolumeKeys[volume]) && !render.HasTPMKey(c.running.summary.VolumeKeys[volume])
	case kinds.EtcdFollowsChanges:
		// Without settings, Talos would stop etcd instead of restarting it.
		return render.IsAtLeast(c.talosVersion, "v1.15.0") && c.desired.EtcdMemberConfig() != nil
	default:
		// The other conditions do not depend on the field, so factsOf has evaluated them once.
		return c.facts[condition]
	}
}

func isInvalidQuantity(text string) bool {
	_, err := resource.ParseQuantity(text)
	return text != "" && err != nil
}

// factsOf evaluates the conditions that depend only on the meaning of both configurations.
func factsOf(running, desired *configuration) map[kinds.Condition]bool {
	// Removing the settings of the cluster's networks counts as a change of them, because Talos 1.14 has no default.
	losesNetwork := running.K8sNetworkConfig() != nil && desired.K8sNetworkConfig() == nil
	kubeSpan := running.NetworkKubeSpanConfig()
	return map[kinds.Condition]bool{
		kinds.ChangesHostname:        running.hostname() != desired.hostname(),
		kinds.ChangesRegistration:    running.registration() != desired.registration(),
		kinds.ChangesInstallDisk:     render.InstallDiskOf(running) != render.InstallDiskOf(desired),
		kinds.ChangesAPIServerPort:   running.K8sAPIServerConfig().APIPort() != desired.K8sAPIServerConfig().APIPort(),
		kinds.ChangesKubePrismPort:   running.kubePrismPort() != 0 && running.kubePrismPort() != desired.kubePrismPort(),
		kinds.MovesClusterNetwork:    losesNetwork || render.CheckNetwork(running.summary.Network, desired.summary.Network) != nil,
		kinds.RemovesEndpointAddress: running.hasAddress(desired.endpoint()) && !desired.hasAddress(desired.endpoint()),
		kinds.CutsOffMachine:         running.mayReachEndpoint() && !desired.mayReachEndpoint(),
		kinds.UsesKubeSpan:           kubeSpan != nil && kubeSpan.Enabled(),
		kinds.OnlyAddsModules:        onlyAddsModules(running.modules(), desired.modules()),
	}
}

// hostname returns the host name, or the way in which Talos finds one.
func (c *configuration) hostname() string {
	if name := c.NetworkHostnameConfig().Hostname(); name != "" {
		return name
	}
	return "auto: " + c.NetworkHostnameConfig().AutoHostname().String()
}

// registration returns the settings that decide whether the kubelet registers a Node, and with which name.
func (c *configuration) registration() [2]bool {
	return [2]bool{c.K8sNodeConfig().SkipNodeRegistration(), c.K8sNodeConfig().RegisterWithFQDN()}
}

// kubePrismPort returns 0 if KubePrism is disabled.
func (c *configuration) kubePrismPort() int {
	if kubePrism := c.K8sKubePrismConfig(); kubePrism != nil {
		return kubePrism.Port()
	}
	return 0
}

// modules returns the parameters of each kernel module.
func (c *configuration) modules() map[string][]string {
	modules := map[string][]string{}
	for _, module := range c.KernelModuleConfigs() {
		modules[module.Name()] = append(modules[module.Name()], module.Parameters()...)
	}
	return modules
}

// onlyAddsModules reports whether the only change of kernel modules is new ones without parameters. Parameters need a reboot, because the
// kernel may already have loaded the module without them.
func onlyAddsModules(running, desired map[string][]string) bool {
	// Remove the new modules without parameters. The rest must equal the running modules.
	kept := maps.Clone(desired)
	maps.DeleteFunc(kept, func(name string, parameters []string) bool {
		_, isLoaded := running[name]
		return !isLoaded && len(parameters) == 0
	})
	return len(kept) < len(desired) && maps.EqualFunc(running, kept, slices.Equal)
}

// endpoint returns the address of the cluster's Kubernetes API. It is not valid if the endpoint has a DNS name.
func (c *configuration) endpoint() netip.Addr {
	cluster := c.K8sClusterConfig()
	if cluster == nil || cluster.ClusterEndpoint() == nil {
		return netip.Addr{}
	}
	address, _ := netip.ParseAddr(cluster.ClusterEndpoint().Hostname())
	return address
}

func (c *configuration) hasAddress(address netip.Addr) bool {
	return address.IsValid() && slices.ContainsFunc(c.claims, func(claim render.Claim) bool { return claim.Prefix.Addr() == address })
}

// mayReachEndpoint reports whether the machine can have a route to the cluster's Kubernetes API.
func (c *configuration) mayReachEndpoint() bool {
	learnsRoutes := c.mayUseDHCP() || len(c.NetworkBGPInstanceConfigs()) > 0
	if c.hasGateway || learnsRoutes {
		return true
	}
	endpoint := c.endpoint()
	return slices.ContainsFunc(c.claims, func(claim render.Claim) bool {
		if !endpoint.IsValid() {
			return claim.Prefix.IsValid() // A DNS name may be in any network of the machine.
		}
		return claim.Prefix.Contains(endpoint)
	})
}

// mayUseDHCP reports whether a link may get its address by DHCP. Talos does that for all links until a document configures one.
func (c *configuration) mayUseDHCP() bool {
	inMainDocument := c.has(kinds.Of(kinds.Main, "", "machine.network.interfaces[].dhcp"), func(text string) bool { return text == "true" })
	requested := inMainDocument || len(c.NetworkDHCPConfigs()) > 0
	return requested || c.RunDefaultDHCPOperators()
}
