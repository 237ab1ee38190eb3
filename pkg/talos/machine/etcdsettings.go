package machine

import (
	"context"
	"net/netip"
	"slices"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/net"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
)

// etcdIsStale reports whether etcd lacks the settings of the running configuration. Talos 1.15 restarts etcd with new settings. But if it
// cannot use them, such as a subnet in which the node has no address, etcd keeps running, and does not start after the next boot.
//
// Older versions and nodes without a started etcd have no ServiceSpec. The error then matches apid.NotProvided.
func (s *session) etcdIsStale(ctx context.Context) (bool, error) {
	service, err := safe.StateGetByID[*etcd.ServiceSpec](ctx, s.cosi, etcd.ServiceSpecID)
	if err != nil {
		return false, err
	}
	requested, err := safe.StateGetByID[*etcd.Config](ctx, s.cosi, etcd.ConfigID)
	if err != nil {
		return false, err
	}
	resolved, err := safe.StateGetByID[*etcd.Spec](ctx, s.cosi, etcd.SpecID)
	if err != nil {
		return false, err
	}
	return !etcdHasSettings(requested.TypedSpec(), resolved.TypedSpec(), service.TypedSpec()), nil
}

func etcdHasSettings(requested *etcd.ConfigSpec, resolved *etcd.SpecSpec, service *etcd.ServiceSpecSpec) bool {
	for name, flag := range requested.ExtraArgs {
		for _, value := range flag.Values {
			if !slices.Contains(service.Args, "--"+name+"="+value) {
				return false
			}
		}
	}
	return service.Image == requested.Image &&
		areInSubnets(resolved.AdvertisedAddresses, requested.AdvertiseValidSubnets) &&
		areInSubnets(resolved.ListenPeerAddresses, requested.ListenValidSubnets)
}

// areInSubnets reports whether a list of subnets, which may have exclusions, allows all addresses. An empty list allows any address.
func areInSubnets(addresses []netip.Addr, subnets []string) bool {
	allowed, err := net.FilterIPs(addresses, subnets)
	isRefused := func(address netip.Addr) bool { return !slices.Contains(allowed, address) }
	return len(subnets) == 0 || err == nil && !slices.ContainsFunc(addresses, isRefused)
}
