package protocol

import (
	"fmt"
	"net"
	"strings"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// NetworkOf returns the network functions of an IOModule's protocol, or nil if the IOModule has no connection settings.
func NetworkOf(spec *v1alpha1.IOModuleSpec) *Network {
	if row := Of(spec); row.HasSettings(spec) {
		return row.Network
	}
	return nil
}

// SettingsOf returns the connection settings of an IOModule. They are empty for a simulation.
func SettingsOf(spec *v1alpha1.IOModuleSpec) Settings {
	if network := NetworkOf(spec); network != nil {
		return network.Settings(spec)
	}
	return Settings{}
}

// Subscribes reports whether the driver subscribes to the values of an IOModule.
func Subscribes(spec *v1alpha1.IOModuleSpec) bool {
	return Of(spec).Subscribes && !SettingsOf(spec).WithoutSubscriptions
}

// Connection returns the host:port of an IOModule's device and its connection limit, or 0 without a limit. The host:port is empty for a
// simulation and for an invalid endpoint.
func Connection(spec *v1alpha1.IOModuleSpec) (hostPort string, limit int) {
	network := NetworkOf(spec)
	if network == nil {
		return "", 0
	}
	settings := network.Settings(spec)
	hostPort, _ = network.ParseEndpoint(settings.Endpoint)
	// Remove a final dot, so that "plc." and "plc" count as the same host.
	if host, port, err := net.SplitHostPort(hostPort); err == nil {
		hostPort = net.JoinHostPort(strings.TrimSuffix(host, "."), port)
	}
	if settings.RequestDelay > 0 || settings.UnnumberedReplies {
		// Allow only one connection, because two could not keep a pause between their requests, and could get each other's replies.
		return hostPort, 1
	}
	return hostPort, int(ptr.Deref(settings.MaxConnections, 0))
}

// DeviceKey identifies the device of an IOModule, as far as a scan can tell devices apart.
func DeviceKey(spec *v1alpha1.IOModuleSpec) string {
	hostPort, _ := Connection(spec)
	return fmt.Sprintf("%s %s %d", spec.Protocol, hostPort, SettingsOf(spec).UnitID)
}

// SpecFor returns the specification of a new IOModule for a device.
func SpecFor(device *v1alpha1.FoundDevice) v1alpha1.IOModuleSpec {
	spec := v1alpha1.IOModuleSpec{Protocol: device.Protocol}
	if network := Of(&spec).Network; network != nil {
		network.Configure(&spec, device)
	}
	return spec
}

// ApplyProfile adds the connection settings of a profile to an IOModule. It does not change memory that spec points to.
func ApplyProfile(spec *v1alpha1.IOModuleSpec, profile *v1alpha1.DeviceProfileSpec) {
	network := NetworkOf(spec)
	supportsProfiles := network != nil && network.Profile != nil
	if supportsProfiles && network.Profile.HasSettings(profile) {
		network.Profile.Apply(spec, profile)
	}
}

// singleDevice is for protocols with one device at each host and port.
func singleDevice(*v1alpha1.IOModuleSpec) string { return "" }
