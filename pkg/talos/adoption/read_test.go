package adoption

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func parseAll(texts ...string) []netip.Addr {
	var out []netip.Addr
	for _, text := range texts {
		out = append(out, netip.MustParseAddr(text))
	}
	return out
}

// Req: L-05
func TestVirtualAddressIsNeverTheEndpoint(t *testing.T) {
	current := parseAll("10.9.0.1", "192.0.2.5", "192.0.2.31", "2001:db8::1")
	for _, config := range []string{
		`machine: {network: {interfaces: [{interface: eth0, vip: {ip: 192.0.2.5}}]}}`,
		`machine: {network: {interfaces: [{interface: eth0, vlans: [{vlanId: 7, vip: {ip: 192.0.2.5}}]}]}}`,
		`{kind: Layer2VIPConfig, name: 192.0.2.5, link: eth0}`,
		`{kind: HCloudVIPConfig, name: 192.0.2.5, link: eth0}`,
	} {
		have := nearestFirst(fixedAddresses(current, []byte(config)), parseAll("192.0.2.5"))
		assert.Equal(t, parseAll("192.0.2.31", "10.9.0.1"), have, config)
	}
}

func TestEndpointsMayHavePortsAndNames(t *testing.T) {
	for endpoint, want := range map[string]string{
		"192.0.2.1":               "192.0.2.1:50000",
		"https://192.0.2.1:50001": "192.0.2.1:50001",
		"2001:db8::1":             "[2001:db8::1]:50000",
		"[2001:db8::1]:443":       "[2001:db8::1]:443",
		"localhost:443":           "127.0.0.1:443",
	} {
		have, err := resolve(t.Context(), endpoint)
		require.NoError(t, err, endpoint)
		assert.Contains(t, have, netip.MustParseAddrPort(want), endpoint)
	}
}

func TestBadTalosconfigIsRefusedWithoutItsKey(t *testing.T) {
	for text, want := range map[string]string{
		`contexts: s3cr3t`:                                  "not a talosconfig",
		`{context: a, contexts: {b: null}}`:                 `no context "a". Choose one with --talos-context: b`,
		`{context: a, contexts: {a: null}}`:                 "ca is not a certificate",
		`{context: a, contexts: {a: {ca: s3cr3t, key: b}}}`: "ca is not a certificate",
	} {
		_, err := Read(t.Context(), Source{Talosconfig: []byte(text)})
		require.ErrorContains(t, err, want)
		assert.NotContains(t, err.Error(), "s3cr3t")
	}
}
