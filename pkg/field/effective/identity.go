package effective

import (
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Identities are the devices that may answer at the endpoint of a module. If there are none, any device may.
type Identities []v1alpha1.DeviceIdentity

// IdentitiesOf returns the allowed identities of a module. baseline may be nil.
func IdentitiesOf(spec *v1alpha1.IOModuleSpec, baseline *v1alpha1.DeviceBaseline) Identities {
	if baseline == nil || baseline.Identity == nil {
		return spec.AllowedIdentities
	}
	return append(Identities{*baseline.Identity}, spec.AllowedIdentities...)
}

// Allow reports whether a device may answer. It ignores the revision, and fields that are empty on either side.
func (all Identities) Allow(device v1alpha1.DeviceIdentity) bool {
	matches := func(a, b string) bool { return a == "" || b == "" || a == b }
	return len(all) == 0 || slices.ContainsFunc(all, func(allowed v1alpha1.DeviceIdentity) bool {
		return matches(allowed.Vendor, device.Vendor) && matches(allowed.Product, device.Product) && matches(allowed.Serial, device.Serial)
	})
}
