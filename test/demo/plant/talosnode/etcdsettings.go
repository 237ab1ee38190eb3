package talosnode

import (
	"net/netip"
	"slices"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/siderolabs/talos/pkg/machinery/config/config"
	etcdresource "github.com/siderolabs/talos/pkg/machinery/resources/etcd"
)

// From Talos 1.15 on, etcd follows the configuration without a reboot, and without regard for the quorum.

// etcdGracePeriod is the time for which Talos keeps the static pods of the control plane without a healthy etcd.
const etcdGracePeriod = 30 * time.Second

// followEtcdSettingsLocked restarts etcd if its settings have changed. Talos keeps the previous ones if it cannot use the new ones.
func (n *Node) followEtcdSettingsLocked() {
	e := &n.system.etcd
	wanted := n.active.EtcdMemberConfig()

	if wanted == nil || n.options.Trustd.isLearner(n) || n.running.reservedFlag(ProgramEtcd, wanted.ExtraArgs()) != "" {
		return
	}

	if n.lacksEtcdAddressLocked() {
		return
	}

	restarts := wanted.Image() != e.settings.Image() || !slices.Equal(flags(wanted.ExtraArgs()), flags(e.settings.ExtraArgs())) ||
		!slices.Equal(wanted.ListenSubnets(), e.settings.ListenSubnets())
	e.settings = wanted

	if restarts {
		n.restarts[ProgramEtcd]++
		e.startsAt = n.wakeAfterLocked(n.options.PodStart)
	}

	if e.awaitsSettings && n.etcdCanStartLocked() {
		e.awaitsSettings = false
		n.bootstraps++
		n.options.Trustd.bootstrap(n, n.tokenLocked(), n.hostnameLocked(), n.address.IP.String())
	}
}

// lacksEtcdAddressLocked reports whether the configuration has new subnets for etcd that lack the node's address. The subnets of the boot
// always count as matching, because the node has only a loopback address.
func (n *Node) lacksEtcdAddressLocked() bool {
	hasAddress := func(subnet string) bool {
		prefix, err := netip.ParsePrefix(subnet)

		return err == nil && prefix.Contains(n.address.AddrPort().Addr().Unmap())
	}
	lacks := func(subnets func(config.EtcdMemberConfig) []string) bool {
		wanted := subnets(n.active.EtcdMemberConfig())

		return len(wanted) > 0 && !slices.Equal(wanted, subnets(n.system.startedWith.EtcdMemberConfig())) &&
			!slices.ContainsFunc(wanted, hasAddress)
	}

	return lacks(config.EtcdMemberConfig.AdvertisedSubnets) || lacks(config.EtcdMemberConfig.ListenSubnets)
}

// keepsPodsLocked reports whether Talos still waits for the return of etcd.
func (n *Node) keepsPodsLocked() bool {
	downAt := n.system.etcd.downAt

	return !downAt.IsZero() && !n.reachedLocked(downAt.Add(etcdGracePeriod))
}

// etcdResourcesLocked returns the settings of etcd as requested, and as they are in effect. It lists only addresses that do not fit.
func (n *Node) etcdResourcesLocked() []resource.Resource {
	settings := n.system.etcd.settings
	if !n.running.since(15) || settings == nil || n.active.EtcdMemberConfig() == nil || n.etcdStateLocked() == (serviceState{}) {
		return nil
	}

	wanted := n.active.EtcdMemberConfig()
	requested := etcdresource.NewConfig(etcdresource.NamespaceName, etcdresource.ConfigID)
	*requested.TypedSpec() = etcdresource.ConfigSpec{
		Image: wanted.Image(), AdvertiseValidSubnets: wanted.AdvertisedSubnets(), ListenValidSubnets: wanted.ListenSubnets(),
		ExtraArgs: map[string]etcdresource.ArgValues{},
	}

	for name, values := range wanted.ExtraArgs() {
		requested.TypedSpec().ExtraArgs[name] = etcdresource.ArgValues{Values: values}
	}

	resolved := etcdresource.NewSpec(etcdresource.NamespaceName, etcdresource.SpecID)
	if n.lacksEtcdAddressLocked() {
		own := []netip.Addr{n.address.AddrPort().Addr().Unmap()}
		resolved.TypedSpec().AdvertisedAddresses = own
		resolved.TypedSpec().ListenPeerAddresses = own
	}

	service := etcdresource.NewServiceSpec()
	service.TypedSpec().Image = settings.Image()
	service.TypedSpec().Args = flags(settings.ExtraArgs())

	return []resource.Resource{requested, resolved, service}
}
