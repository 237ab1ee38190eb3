package protocol

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/address"
)

// ethernetipRow connects the API with the driver for EtherNet/IP. The type Protocol explains each field.
var ethernetipRow = Protocol{
	Name:        v1alpha1.ProtocolEtherNetIP,
	HasSettings: func(spec *v1alpha1.IOModuleSpec) bool { return spec.Ethernetip != nil },
	NewDriver: func(env Environment) Driver {
		client := ethernetip.New(env.Dial, env.Connects, env.Serial)
		open := func(spec *v1alpha1.IOModuleSpec) (driver.Device, error) { return openEtherNetIP(client, spec) }
		return Driver{open: open, Endpoints: client.Endpoints}
	},
	ValidateAddress: validateEtherNetIPAddress,
	AddressKey:      func(_ *v1alpha1.IOModuleSpec, text string) string { return address.Key(text) },
	PartAddress:     ethernetipPartAddress,
	Outputs: func(_ *v1alpha1.IOModuleSpec, channel driver.Channel) ([]driver.Output, error) {
		return address.Outputs(channel)
	},
	Memory:            nil,
	Registers:         nil,
	Blocks:            nil,
	ReportsChannels:   true,
	ReportsProperties: false,
	ReportsState:      true,
	Subscribes:        false,
	ValueTime:         8 * time.Microsecond,
	Network: &Network{
		Settings: func(spec *v1alpha1.IOModuleSpec) Settings {
			connection := spec.Ethernetip
			return Settings{
				Endpoint: connection.Endpoint, MaxConnections: connection.MaxConnections,
				IdentityOnly: ptr.Deref(connection.IdentityOnly, false),
			}
		},
		ParseEndpoint: ethernetip.ParseEndpoint,
		Validate:      validateEtherNetIP,
		Profile: &Profile{
			HasSettings: func(profile *v1alpha1.DeviceProfileSpec) bool { return profile.Ethernetip != nil },
			Apply:       applyEtherNetIPProfile,
			Validate:    func(*v1alpha1.IOModuleSpec, *field.Path) field.ErrorList { return nil },
		},
		OutputDevice: routeKey,
		IdentityDevice: func(spec *v1alpha1.IOModuleSpec) string {
			// In these cases, the device at the endpoint reports its own identity, so no route is needed to tell it from others.
			if spec.Ethernetip.Path == "" || ptr.Deref(spec.Ethernetip.IdentityOnly, false) {
				return ""
			}
			return routeKey(spec)
		},
		Access: func(spec *v1alpha1.IOModuleSpec, hostPort string) any {
			// Normalize the settings, so that equivalent ones compare as equal. MaxConnections does not affect which device is reached.
			access := *spec.Ethernetip
			access.Endpoint = cmp.Or(hostPort, access.Endpoint)
			access.IdentityOnly = new(ptr.Deref(access.IdentityOnly, false))
			access.MaxConnections = nil
			return access
		},
		WriteTarget: func(spec *v1alpha1.IOModuleSpec) string {
			hostPort, _ := ethernetip.ParseEndpoint(spec.Ethernetip.Endpoint)
			return hostPort + " " + spec.Ethernetip.Path
		},
		DescribeUnit:     func(spec *v1alpha1.IOModuleSpec) string { return "path " + cmp.Or(spec.Ethernetip.Path, "not needed") },
		DescribeSecurity: nil,
		Advise:           adviseEtherNetIP,
		Scan:             scanEtherNetIP,
		ScansUnitIDs:     false,
		Configure: func(spec *v1alpha1.IOModuleSpec, device *v1alpha1.FoundDevice) {
			spec.Ethernetip = &v1alpha1.EtherNetIPConnection{Endpoint: device.Endpoint}
			if device.Identity != nil && logixProduct.MatchString(device.Identity.Product) {
				spec.Ethernetip.Path = firstSlot
			}
		},
	},
}

// firstSlot is the path to slot 0 of the backplane, the usual place of a Logix controller.
const firstSlot = "1,0"

// logixProduct matches the controllers and Ethernet modules of ControlLogix and CompactLogix, which need a path.
// Their product names begin with a catalog number, such as 1756-L83E (controller) or 1756-EN2T (Ethernet module).
var logixProduct = regexp.MustCompile(`^(1756|1768|1769|5069)-(L|EN)`)

// routeKey returns the same text for all notations of a path. Without a path, the controller is in slot 0 of its own backplane.
func routeKey(spec *v1alpha1.IOModuleSpec) string {
	route, _ := ethernetip.ParsePath(cmp.Or(spec.Ethernetip.Path, firstSlot), spec.Ethernetip.Endpoint)
	return fmt.Sprintf("route %x", route)
}

func adviseEtherNetIP(_ *v1alpha1.IOModuleSpec, reason driver.Reason) string {
	if reason == driver.ReasonUnitNotResponding {
		return "Correct spec.ethernetip.path, or check the CPU and the modules on the way to it."
	}
	return ""
}

// ethernetipPartAddress returns the address of a part of a channel, such as "[2]" or ".3", or else the validation rule that the part
// breaks.
func ethernetipPartAddress(_ *v1alpha1.IOModuleSpec, channel driver.Channel, part string) (text, rule string) {
	// An address with a slash names a CIP attribute. Refuse an index, because there it would select a byte and not an element.
	if strings.HasPrefix(part, "[") && strings.Contains(channel.Address, "/") {
		return "", fmt.Sprintf("must not have an element: in attribute %s, [6] means byte 6. Use address instead of channel",
			channel.Address)
	}
	return channel.Address + part, ""
}

func applyEtherNetIPProfile(spec *v1alpha1.IOModuleSpec, profile *v1alpha1.DeviceProfileSpec) {
	merged := *spec.Ethernetip
	merged.IdentityOnly = cmp.Or(merged.IdentityOnly, profile.Ethernetip.IdentityOnly)
	merged.MaxConnections = cmp.Or(merged.MaxConnections, profile.Ethernetip.MaxConnections)
	spec.Ethernetip = &merged
}

func validateEtherNetIP(spec *v1alpha1.IOModuleSpec, path *field.Path) field.ErrorList {
	connection := spec.Ethernetip
	errs := validateEndpoint(path.Child("endpoint"), connection.Endpoint, schemeTCP)
	if _, err := ethernetip.ParsePath(connection.Path, connection.Endpoint); err != nil {
		errs = append(errs, field.Invalid(path.Child("path"), connection.Path, err.Error()))
	}
	return errs
}

func validateEtherNetIPAddress(spec *v1alpha1.IOModuleSpec, channel driver.Channel, path *field.Path) field.ErrorList {
	if spec.Ethernetip != nil && ptr.Deref(spec.Ethernetip.IdentityOnly, false) {
		return field.ErrorList{field.Invalid(path.Child("address"), channel.Address,
			"cannot be read, because ethernetip.identityOnly is set: remove one of the two")}
	}
	return addressValidator(address.Check)(spec, channel, path)
}

func openEtherNetIP(client *ethernetip.Driver, spec *v1alpha1.IOModuleSpec) (driver.Device, error) {
	connection := spec.Ethernetip
	return client.Open(ethernetip.Config{
		Endpoint:     connection.Endpoint,
		Path:         connection.Path,
		IdentityOnly: ptr.Deref(connection.IdentityOnly, false),
		Timeout:      spec.Probe.Timeout.Duration,
		Channels:     readableFirst(declaredChannels(spec)),
	})
}

// readableFirst moves the first readable channel to the front: the driver reads the first channel to check whether the device responds.
func readableFirst(channels []driver.Channel) []driver.Channel {
	for i, c := range channels {
		if c.Access != driver.AccessWrite {
			copy(channels[1:], channels[:i])
			channels[0] = c
			break
		}
	}
	return channels
}

func scanEtherNetIP(ctx context.Context, target ScanTarget) []v1alpha1.FoundDevice {
	const clientSerial = 1 // Any number will do, because a scan opens no CIP connection.
	client := ethernetip.New(target.connect, driver.NewConnectLimit(1), clientSerial)
	endpoint := "tcp://" + target.HostPort
	device, err := client.Open(ethernetip.Config{Endpoint: endpoint, IdentityOnly: true, Timeout: scanTimeout})
	if err != nil {
		return nil
	}
	defer func() { _ = device.Close() }()
	identity, err := device.Identify(ctx)
	if err != nil {
		return nil
	}
	return []v1alpha1.FoundDevice{{Protocol: v1alpha1.ProtocolEtherNetIP, Endpoint: endpoint, Identity: identityOf(identity)}}
}
