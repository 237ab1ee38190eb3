package plantconfig

import (
	"cmp"
	"strings"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/address"
)

// The baseline of an IOModule is what its device reported first: its identity and, for OPC UA, its table of namespace URIs. Later reports
// are compared with the baseline, to detect a replaced device or a changed table.

// maxNamespaceBytes limits the namespaces in a baseline, which is part of a status and of config files.
const maxNamespaceBytes = 8 << 10

// NextBaseline completes a baseline with what a device reports now. It only fills gaps, such as a serial number that was unknown, and
// never replaces a value, because that would hide a replaced device. An empty baseline is nil, as argument and as result.
func NextBaseline(
	spec *v1alpha1.IOModuleSpec, baseline *v1alpha1.DeviceBaseline, identity v1alpha1.DeviceIdentity, namespaces []string,
) *v1alpha1.DeviceBaseline {
	next := ptr.Deref(baseline, v1alpha1.DeviceBaseline{})
	first := ptr.Deref(next.Identity, v1alpha1.DeviceIdentity{})
	identity = NormalIdentity(identity)
	// Fill the empty fields of the identity, unless the report is from another device.
	reportsIdentity := identity != (v1alpha1.DeviceIdentity{})
	if reportsIdentity && (Identities{first}).Allow(identity) {
		next.Identity = &v1alpha1.DeviceIdentity{
			Vendor:  cmp.Or(first.Vendor, identity.Vendor),
			Product: cmp.Or(first.Product, identity.Product),
			Serial:  cmp.Or(first.Serial, identity.Serial),
		}
	}
	// Extend the namespace table only from a device that is allowed for this IOModule.
	if spec.Protocol == v1alpha1.ProtocolOPCUA && IdentitiesOf(spec, &next).Allow(identity) {
		// Bind keeps the URI of each known index, and adds those of new indexes: [A] and the report [B, C] give [A, C].
		extended := address.Bind(next.Namespaces, StorableNamespaces(namespaces))
		// StorableNamespaces cuts a table that is too large, so an unchanged length means that the table fits.
		withinSizeLimit := len(StorableNamespaces(extended)) == len(extended)
		if withinSizeLimit {
			next.Namespaces = extended
		}
	}
	if next.Identity == nil && len(next.Namespaces) == 0 {
		return nil
	}
	return &next
}

// StorableNamespaces returns the first namespaces, up to maxNamespaceBytes. It replaces a URI with unprintable characters by "", because
// removing only these characters could give the URI of another namespace.
func StorableNamespaces(namespaces []string) []string {
	var storable []string
	size := 0
	for _, uri := range namespaces {
		size += len(uri) + len(`"",`) // JSON adds quotes and a comma.
		if size > maxNamespaceBytes {
			break
		}
		if strings.ContainsFunc(uri, unprintable) {
			uri = ""
		}
		storable = append(storable, uri)
	}
	return storable
}

// SameAddress reports whether two specifications of an IOModule reach the same device, so that its baseline stays valid. Unlike SameDevice,
// it ignores how they connect: a user who trusts a new certificate has not accepted another device.
func SameAddress(a, b *v1alpha1.IOModuleSpec) bool {
	return a.Protocol == b.Protocol && identifiedAt(a) == identifiedAt(b)
}

// identifiedAt returns the address from which an IOModule reads the identity.
func identifiedAt(spec *v1alpha1.IOModuleSpec) string {
	network := protocol.NetworkOf(spec)
	if network == nil {
		return ""
	}
	hostPort, _ := protocol.Connection(spec)
	return hostPort + " " + network.IdentityDevice(spec)
}
