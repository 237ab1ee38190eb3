package machine

import (
	"net/netip"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/stretchr/testify/assert"
)

// Req: L-11
func TestEtcdWithoutItsSettingsIsStale(t *testing.T) {
	addresses := []netip.Addr{netip.MustParseAddr("192.0.2.1")}
	resolved := &etcd.SpecSpec{AdvertisedAddresses: addresses, ListenPeerAddresses: addresses}
	service := &etcd.ServiceSpecSpec{Args: []string{"--name=a", "--log-level=warn"}}
	logLevel := func(value string) map[string]etcd.ArgValues {
		return map[string]etcd.ArgValues{"log-level": {Values: []string{value}}}
	}
	for title, c := range map[string]struct {
		requested etcd.ConfigSpec
		inEffect  bool
	}{
		"defaults":            {etcd.ConfigSpec{}, true},
		"its flag":            {etcd.ConfigSpec{ExtraArgs: logLevel("warn")}, true},
		"another flag":        {etcd.ConfigSpec{ExtraArgs: logLevel("info")}, false},
		"another image":       {etcd.ConfigSpec{Image: "r.example/etcd"}, false},
		"its subnet":          {etcd.ConfigSpec{AdvertiseValidSubnets: []string{"10.0.0.0/8", "192.0.2.0/24"}}, true},
		"another subnet":      {etcd.ConfigSpec{AdvertiseValidSubnets: []string{"10.0.0.0/8"}}, false},
		"an excluded address": {etcd.ConfigSpec{ListenValidSubnets: []string{"192.0.2.0/24", "!192.0.2.1/32"}}, false},
	} {
		assert.Equal(t, c.inEffect, etcdHasSettings(&c.requested, resolved, service), title)
	}
}
