package render

import (
	"net/netip"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
)

// Firewall is the ingress firewall of a configuration. The zero value admits all connections.
type Firewall struct {
	blocksByDefault bool
	rules           []config.NetworkRule
	// filters limit the destinations of the packets that a link accepts.
	filters []config.NetworkLinkIngressConfig
	// usesDHCP has all links that a document configures.
	usesDHCP map[string]bool
	// linkOf has the link of each static address in these documents, and of each virtual address. A deviceSelector leaves the name empty.
	linkOf map[netip.Addr]string
}

func firewallOf(provider config.Config) Firewall {
	settings := provider.NetworkRules()
	f := Firewall{
		blocksByDefault: settings.DefaultAction() == nethelpers.DefaultActionBlock,
		rules:           settings.Rules(),
		filters:         provider.NetworkLinkIngressConfigs(),
		usesDHCP:        map[string]bool{},
		linkOf:          map[netip.Addr]string{},
	}
	for _, link := range provider.NetworkCommonLinkConfigs() {
		f.usesDHCP[link.Name()] = false
		for _, address := range link.Addresses() {
			f.linkOf[address.Address().Addr()] = link.Name()
		}
	}
	for _, dhcp := range provider.NetworkDHCPConfigs() {
		f.usesDHCP[dhcp.Name()] = true
	}
	for _, virtual := range provider.NetworkVirtualIPConfigs() {
		f.linkOf[virtual.VIP()] = virtual.Link()
	}
	if main := provider.Machine(); main != nil {
		for _, device := range main.Network().Devices() {
			f.addVirtualAddress(device.VIPConfig(), device.Interface())
			for _, vlan := range device.Vlans() {
				f.addVirtualAddress(vlan.VIPConfig(), nethelpers.VLANLinkName(device.Interface(), vlan.ID()))
			}
		}
	}
	return f
}

func (f Firewall) addVirtualAddress(virtual config.VIPConfig, link string) {
	if virtual == nil {
		return
	}
	if address, err := netip.ParseAddr(virtual.IP()); err == nil {
		f.linkOf[address] = link
	}
}

// Serves reports whether the configuration gives the machine an address.
func (f Firewall) Serves(address netip.Addr) bool {
	_, serves := f.linkOf[address]
	return serves
}

// DroppingLink returns a link that may have one of the machine's addresses, but drops the packets for it. It is "" if there is none.
func (f Firewall) DroppingLink(address netip.Addr) string {
	for _, filter := range f.filters {
		// A link without a document may use DHCP by default, or be configured by another name.
		usesDHCP, isConfigured := f.usesDHCP[filter.Name()]
		mayHaveIt := !isConfigured || f.linkOf[address] == filter.Name() || usesDHCP && !f.Serves(address)
		// Without a list, Talos accepts all addresses of the machine.
		listed := filter.DestinationAddresses()
		accepts := listed == nil || slices.ContainsFunc(listed, func(network netip.Prefix) bool { return network.Contains(address) })
		if mayHaveIt && !accepts {
			return filter.Name()
		}
	}
	return ""
}

// Admits reports whether a whole network can connect to a TCP port. The meaning of a rule depends on the firewall's default action. If the
// firewall blocks by default, a rule opens its ports for the networks that it names, so one such rule is enough. If the firewall accepts
// by default, a rule closes its ports for all other networks, so each rule for the port must name the network.
func (f Firewall) Admits(source netip.Prefix, port int) bool {
	hasPort := func(ports [2]uint16) bool { return int(ports[0]) <= port && port <= int(ports[1]) }
	hasSource := func(subnet netip.Prefix) bool {
		return subnet.Bits() <= source.Bits() && subnet.Contains(source.Addr())
	}
	for _, rule := range f.rules {
		if rule.Protocol() != nethelpers.ProtocolTCP || !slices.ContainsFunc(rule.PortRanges(), hasPort) {
			continue
		}
		named := slices.ContainsFunc(rule.Subnets(), hasSource) && !slices.ContainsFunc(rule.ExceptSubnets(), source.Overlaps)
		switch {
		case f.blocksByDefault && named:
			return true
		case !f.blocksByDefault && !named:
			return false
		}
	}
	return !f.blocksByDefault
}
