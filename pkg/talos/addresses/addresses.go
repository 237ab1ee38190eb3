// Package addresses lists the addresses at which a configured machine may respond.
package addresses

import (
	"net/netip"
	"slices"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Max is the maximum number of addresses to try per machine, because each unresponsive address costs time.
const Max = 4

// Of returns spec.endpoint, followed by the IPv4 addresses in the machine's approved network configuration. Reading from a machine
// at any of them is safe, because it must prove its identity. Configuration is sent only to spec.endpoint.
func Of(machine *v1alpha1.TalosMachine) []netip.Addr {
	var out []netip.Addr
	add := func(addr netip.Addr, err error) {
		if err != nil || !addr.Is4() {
			return
		}
		if len(out) < Max && !slices.Contains(out, addr) {
			out = append(out, addr)
		}
	}
	add(netip.ParseAddr(machine.Spec.Endpoint))
	if machine.Spec.Network == nil {
		return out
	}
	for _, link := range machine.Spec.Network.Links {
		for _, address := range link.Addresses {
			prefix, err := netip.ParsePrefix(address)
			add(prefix.Addr(), err)
		}
	}
	return out
}
