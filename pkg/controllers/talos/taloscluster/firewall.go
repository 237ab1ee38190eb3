package taloscluster

import (
	"fmt"
	"net/netip"
	"net/url"
	"slices"

	"github.com/siderolabs/gen/xslices"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/pkg/talos/addresses"
)

// service is a TCP port of a machine, with the clients that need it.
type service struct {
	name    string
	port    int
	clients []netip.Prefix
}

// checkServicesStayOpen returns a message if a new firewall would lock out the server or the cluster, and otherwise "". The server could
// not undo such a change. Clients that the running firewall already blocks are ignored: they must have another route, such as NAT or
// KubeSpan.
func checkServicesStayOpen(s *observedState, m *member) string {
	for _, needed := range s.servicesOf(m) {
		for _, client := range needed.clients {
			if m.running.summary.Firewall.Admits(client, needed.port) && !m.desired.summary.Firewall.Admits(client, needed.port) {
				return fmt.Sprintf(
					"the configuration is not sent: its firewall blocks TCP port %d (%s) from %s. Allow that in a NetworkRuleConfig",
					needed.port, needed.name, client)
			}
		}
	}
	for _, address := range s.neededAddressesOf(m) {
		if link := m.desired.summary.Firewall.DroppingLink(address); link != "" && m.running.summary.Firewall.DroppingLink(address) == "" {
			return fmt.Sprintf("the configuration is not sent: NetworkLinkIngressConfig/%s may drop the packets for %s. "+
				"Add that address to its destinationAddresses", link, address)
		}
	}
	return ""
}

// neededAddressesOf lists the addresses at which the server and the other machines reach a machine.
func (s *observedState) neededAddressesOf(m *member) []netip.Addr {
	needed := xslices.Map(networksOf([]*member{m}), netip.Prefix.Addr)
	if endpoint, err := url.Parse(s.cluster.Spec.ControlPlaneEndpoint); err == nil {
		if address, _ := netip.ParseAddr(endpoint.Hostname()); m.desired.summary.Firewall.Serves(address) {
			needed = append(needed, address)
		}
	}
	return needed
}

// servicesOf lists the ports of a machine that the server and the other machines use.
func (s *observedState) servicesOf(m *member) []service {
	isPeer := func(other *member) bool { return other != m && other.managed() }
	controlPlanes := networksOf(s.where(func(other *member) bool { return isPeer(other) && other.controlPlane() }))
	workers := networksOf(s.where(func(other *member) bool { return isPeer(other) && !other.controlPlane() }))
	pods := m.podNetworks()
	// The server may move to any Node. From another Node it connects with that Node's address, and from this one with its pod's address.
	var servers []netip.Prefix
	for _, node := range s.hostNodes {
		if node.Name != m.hostNode {
			servers = append(servers, networksOfNode(node)...)
		}
	}
	slices.SortFunc(servers, netip.Prefix.Compare)
	if m.hostNode != "" {
		servers = append(servers, pods...)
	}

	talosAPI := service{"the Talos API", constants.ApidPort, servers}
	kubelet := service{"the kubelet", constants.KubeletPort, controlPlanes}
	if !m.controlPlane() {
		return []service{talosAPI, kubelet}
	}
	return []service{
		talosAPI,
		{"the API server", m.desired.summary.APIServerPort, slices.Concat(servers, controlPlanes, workers, pods)},
		{"trustd", constants.TrustdPort, workers},
		kubelet,
		{"etcd", constants.EtcdClientPort, controlPlanes},
		{"etcd", constants.EtcdPeerPort, controlPlanes},
	}
}

// podNetworks returns the IPv4 subnets of the cluster's pods.
func (m *member) podNetworks() []netip.Prefix {
	if m.desired.summary.Network == nil {
		return nil
	}
	var networks []netip.Prefix
	for _, text := range m.desired.summary.Network.PodSubnets {
		if subnet, err := netip.ParsePrefix(text); err == nil && subnet.Addr().Is4() {
			networks = append(networks, subnet)
		}
	}
	return networks
}

// networksOf returns the addresses of machines in their cluster. Without a Node, that is the first known address.
func networksOf(members []*member) []netip.Prefix {
	var networks []netip.Prefix
	for _, m := range members {
		if m.node != nil {
			networks = append(networks, networksOfNode(m.node)...)
		} else if known := addresses.Of(m.TalosMachine); len(known) > 0 {
			networks = append(networks, netip.PrefixFrom(known[0], known[0].BitLen()))
		}
	}
	return networks
}

// networksOfNode returns the internal IPv4 addresses of a Node.
func networksOfNode(node *corev1.Node) []netip.Prefix {
	var networks []netip.Prefix
	for _, reported := range node.Status.Addresses {
		if address, _ := netip.ParseAddr(reported.Address); address.Is4() && reported.Type == corev1.NodeInternalIP {
			networks = append(networks, netip.PrefixFrom(address, address.BitLen()))
		}
	}
	return networks
}
