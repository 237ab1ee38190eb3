package plantconfig

import (
	"net"
	"net/netip"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
)

// SameDevice reports whether two specifications of an IOModule name the same device, so that its state stays valid. It compares only the
// protocol and the access settings. If any edit reset the state, an edit could hide a fault.
func SameDevice(a, b *v1alpha1.IOModuleSpec) bool {
	return a.Protocol == b.Protocol && equality.Semantic.DeepEqual(accessOf(a), accessOf(b))
}

// accessOf returns the connection settings that identify the device and the access to it.
func accessOf(spec *v1alpha1.IOModuleSpec) any {
	network := protocol.NetworkOf(spec)
	if network == nil {
		return nil
	}
	hostPort, _ := protocol.Connection(spec)
	return network.Access(spec, hostPort)
}

// probeOf returns spec.probe with its defaults.
func probeOf(spec *v1alpha1.IOModuleSpec) v1alpha1.ProbeSettings {
	settings := ptr.Deref(spec.Probe, v1alpha1.ProbeSettings{})
	v1alpha1.SetDefaults_ProbeSettings(&settings)
	return settings
}

// locationOf returns the same text for all notations of an address.
func locationOf(address string, module *v1alpha1.IOModuleSpec) string {
	return protocol.Of(module).AddressKey(module, address)
}

// canonicalHostPort returns the same text for all endpoints that may reach one port, as far as that is known without DNS.
func canonicalHostPort(spec *v1alpha1.IOModuleSpec) string {
	hostPort, _ := protocol.Connection(spec)
	return canonical(hostPort)
}

// canonical normalizes the host of host:port. It removes a trailing dot and a needless IPv6 zone, and writes localhost, 0.0.0.0, :: and
// ::1 as 127.0.0.1.
func canonical(hostPort string) string {
	host, port, err := net.SplitHostPort(hostPort)
	if err != nil {
		return hostPort
	}
	host = strings.TrimSuffix(host, ".")
	address, err := netip.ParseAddr(host)
	if err == nil && !address.IsLinkLocalUnicast() {
		address = address.WithZone("")
		host = address.String()
	}
	reachesOwnHost := address.IsUnspecified() || address == netip.IPv6Loopback()
	if strings.HasSuffix("."+host, ".localhost") || reachesOwnHost {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port)
}
