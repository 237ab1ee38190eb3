package plantconfig

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// MaxIdentityField is the number of characters of an identity's field that are stored and compared.
const MaxIdentityField = 128

// Identities are the devices that may respond at the endpoint of an IOModule. If there are none, any device may.
type Identities []v1alpha1.DeviceIdentity

// IdentitiesOf returns the allowed identities of a device. baseline may be nil.
func IdentitiesOf(spec *v1alpha1.IOModuleSpec, baseline *v1alpha1.DeviceBaseline) Identities {
	if baseline == nil || baseline.Identity == nil {
		return spec.AllowedIdentities
	}
	return append(Identities{*baseline.Identity}, spec.AllowedIdentities...)
}

// Allow reports whether a device may respond. It ignores the revision, and fields that are empty on either side.
func (all Identities) Allow(device v1alpha1.DeviceIdentity) bool {
	// Try without normalizing first, because a runtime calls this at each read and the texts are usually equal already.
	if len(all) == 0 || identitiesMatch(all[0], device) {
		return true
	}
	device = NormalIdentity(device)
	return slices.ContainsFunc(all, func(allowed v1alpha1.DeviceIdentity) bool { return identitiesMatch(NormalIdentity(allowed), device) })
}

func identitiesMatch(a, b v1alpha1.DeviceIdentity) bool {
	matches := func(a, b string) bool {
		unknown := a == "" || b == ""
		return unknown || a == b
	}
	sameModel := matches(a.Vendor, b.Vendor) && matches(a.Product, b.Product)
	return sameModel && matches(a.Serial, b.Serial)
}

// String names the first identity for messages, and counts the others.
func (all Identities) String() string {
	switch len(all) {
	case 0:
		return "any device"
	case 1:
		return DescribeIdentity(all[0])
	default:
		return fmt.Sprintf("%s or %d more", DescribeIdentity(all[0]), len(all)-1)
	}
}

// DescribeIdentity returns an identity for messages, such as "Acme IO-8 (serial 47)".
func DescribeIdentity(identity v1alpha1.DeviceIdentity) string {
	identity = NormalIdentity(identity)
	name := cmp.Or(strings.TrimSpace(identity.Vendor+" "+identity.Product), "a device")
	if identity.Serial == "" {
		return name
	}
	return fmt.Sprintf("%s (serial %s)", name, identity.Serial)
}

// NormalIdentity returns the form in which identities are compared. It is the same for a driver's result and for its copy in a status.
func NormalIdentity(identity v1alpha1.DeviceIdentity) v1alpha1.DeviceIdentity {
	normal := func(text string) string {
		return strings.TrimSpace(texts.FilterRunes(text, MaxIdentityField, texts.IsValidPrint))
	}
	return v1alpha1.DeviceIdentity{Vendor: normal(identity.Vendor), Product: normal(identity.Product), Serial: normal(identity.Serial)}
}

func unprintable(r rune) bool { return !texts.IsValidPrint(r) }
