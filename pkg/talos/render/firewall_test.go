package render

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Req: L-11
func TestLinkFilterMustAcceptTheAddress(t *testing.T) {
	const (
		static  = "kind: LinkConfig, name: eth0, addresses: [{address: 192.0.2.1/24}]"
		dhcp    = "kind: DHCPv4Config, name: eth0"
		devices = "kind: LinkConfig, name: eth1, addresses: [{address: 10.0.0.1/24}]"
		others  = ", destinationAddresses: [10.0.0.0/24]"
	)
	for name, test := range map[string]struct {
		links  []string
		filter string
		drops  bool
	}{
		"static address":         {[]string{static}, "eth0" + others, true},
		"address from DHCP":      {[]string{dhcp}, "eth0" + others, true},
		"default DHCP":           {nil, "eth0" + others, true},
		"another name":           {[]string{static}, "enp1s0" + others, true},
		"virtual address":        {[]string{devices, "kind: Layer2VIPConfig, name: 192.0.2.1, link: eth1"}, "eth1" + others, true},
		"no list":                {[]string{static}, "eth0", false},
		"listed network":         {[]string{static}, "eth0, destinationAddresses: [192.0.2.0/24]", false},
		"other link":             {[]string{static, devices}, "eth1" + others, false},
		"other link beside DHCP": {[]string{dhcp, devices}, "eth1" + others, false},
		"other link with DHCP":   {[]string{static, "kind: DHCPv4Config, name: eth1"}, "eth1" + others, false},
	} {
		var text strings.Builder
		for _, fields := range append(test.links, "kind: NetworkLinkIngressConfig, name: "+test.filter) {
			text.WriteString("---\n{apiVersion: v1alpha1, " + fields + "}\n")
		}
		provider, err := configloader.NewFromBytes([]byte(text.String()))
		require.NoError(t, err, name)
		assert.Equal(t, test.drops, firewallOf(provider).DroppingLink(netip.MustParseAddr("192.0.2.1")) != "", name)
	}
}
