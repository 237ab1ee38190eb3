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
}

func firewallOf(provider config.Config) Firewall {
	settings := provider.NetworkRules()
	return Firewall{blocksByDefault: settings.DefaultAction() == nethelpers.DefaultActionBlock, rules: settings.Rules()}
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
