package effect

import (
	"cmp"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// Condition limits a rule to some changes of its paths. The zero value is no limit.
type Condition struct {
	// Text completes the sentence "The rule applies if".
	Text  string
	holds func(*comparison, location) bool
}

func addsDocument(c *comparison, l location) bool { return !c.running.hasDocument(l.document) }

func removesDocument(c *comparison, l location) bool { return !c.desired.hasDocument(l.document) }

func keepsDocument(c *comparison, l location) bool {
	return !addsDocument(c, l) && !removesDocument(c, l)
}

// setsValue reports whether the desired configuration has a value or a list at the path.
func setsValue(c *comparison, l location) bool {
	return len(c.desired.values[l.shown])+len(c.desired.values[l.shown+"[]"]) > 0
}

func setsInvalidQuantity(c *comparison, l location) bool {
	isQuantity := strings.HasSuffix(l.shown, ".cpu") || strings.HasSuffix(l.shown, ".memory")
	value := c.desired.value(l.shown)
	_, err := resource.ParseQuantity(value)
	return isQuantity && value != "" && err != nil
}

func changesHostname(c *comparison, _ location) bool {
	return c.running.hostname() != c.desired.hostname()
}

func changesHostnameFromDHCP(c *comparison, l location) bool {
	return keepsDocument(c, l) && c.running.staticHostname() == ""
}

func (c *configuration) staticHostname() string {
	return cmp.Or(c.value("HostnameConfig.hostname"), c.value("machine.network.hostname"))
}

// hostname returns the host name, or the way in which Talos finds one.
func (c *configuration) hostname() string {
	switch {
	case c.staticHostname() != "":
		return c.staticHostname()
	case c.hasDocument("HostnameConfig"):
		return "auto: " + cmp.Or(c.value("HostnameConfig.auto"), "off")
	case c.value("machine.features.stableHostname") == "true":
		return "auto: stable"
	default:
		return "auto: from the address"
	}
}

func movesClusterNetwork(c *comparison, _ location) bool {
	return render.CheckNetwork(render.Summarize(c.running.known).Network, render.Summarize(c.desired.known).Network) != nil
}

func usesKubePrism(c *comparison, _ location) bool {
	return c.running.value("machine.features.kubePrism.enabled") == "true"
}

func usesKubeSpan(c *comparison, _ location) bool {
	return c.running.value("KubeSpanConfig.enabled") == "true" || c.running.value("machine.network.kubespan.enabled") == "true"
}

func addsNoExecuteTaint(c *comparison, l location) bool {
	return strings.HasSuffix(c.desired.value(l.shown), "NoExecute")
}

// onlyAddsModules is false for a module with parameters, because the kernel may have loaded it without them.
func onlyAddsModules(c *comparison, _ location) bool {
	const names, parameters = "machine.kernel.modules[].name", "machine.kernel.modules[].parameters[]"
	isRemoved := func(name string) bool { return !slices.Contains(c.desired.values[names], name) }
	sameParameters := slices.Equal(c.running.values[parameters], c.desired.values[parameters])
	addsNames := len(c.desired.values[names]) > len(c.running.values[names])
	return addsNames && sameParameters && !slices.ContainsFunc(c.running.values[names], isRemoved)
}

// endpoint returns the address of the cluster's Kubernetes API. It is not valid if the endpoint has a DNS name.
func (c *configuration) endpoint() netip.Addr {
	endpoint, err := url.Parse(c.value("cluster.controlPlane.endpoint"))
	if err != nil {
		return netip.Addr{}
	}
	address, _ := netip.ParseAddr(endpoint.Hostname())
	return address
}

func removesEndpointAddress(c *comparison, _ location) bool {
	endpoint := c.desired.endpoint()
	isEndpoint := func(claim render.Claim) bool { return endpoint.IsValid() && claim.Prefix.Addr() == endpoint }
	return slices.ContainsFunc(c.running.claims, isEndpoint) && !slices.ContainsFunc(c.desired.claims, isEndpoint)
}

func cutsOffMachine(c *comparison, _ location) bool {
	return c.running.mayReachEndpoint() && !c.desired.mayReachEndpoint()
}

func (c *configuration) mayReachEndpoint() bool {
	if c.hasGateway || c.mayUseDHCP() {
		return true
	}
	endpoint := c.endpoint()
	return slices.ContainsFunc(c.claims, func(claim render.Claim) bool {
		return claim.Prefix.Contains(endpoint) || (claim.Prefix.IsValid() && !endpoint.IsValid())
	})
}

// mayUseDHCP reports whether a link may get its address by DHCP. Talos does that for all links until a document configures one.
func (c *configuration) mayUseDHCP() bool {
	configuresLink := false
	for _, kind := range c.kinds {
		if kind == "DHCPv4Config" || kind == "DHCPv6Config" {
			return true
		}
		configuresLink = configuresLink || slices.Contains(render.LinkKinds(), kind)
	}
	return !configuresLink || slices.Contains(c.values["machine.network.interfaces[].dhcp"], "true")
}
