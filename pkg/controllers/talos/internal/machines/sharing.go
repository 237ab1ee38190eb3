package machines

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/identity"
)

// Sharing is the hardware that a machine has in common with another machine.
type Sharing struct {
	// Machine is the UUID of the other machine. Messages show it, because both machines may have the same serial number.
	Machine string
	// Serial is the common serial number, if any.
	Serial string
	// MACs are the common MAC addresses, sorted.
	MACs []string
	// Swapped is true if the UUIDs differ only in the byte order.
	Swapped bool
}

// EarlierSharers returns the machines of a namespace that were registered earlier and have the same serial number, MAC address or, in the
// other byte order, UUID. So only the later one of two machines reports the problem.
func EarlierSharers(machine *v1alpha1.TalosMachine, namespace []*v1alpha1.TalosMachine) []Sharing {
	earlier := xslices.Filter(namespace, func(other *v1alpha1.TalosMachine) bool {
		return other.Namespace == machine.Namespace && Earlier(other, machine)
	})
	slices.SortFunc(earlier, CompareRegistration)
	var out []Sharing
	for _, other := range earlier {
		if sharing := share(machine.Spec.Identity, other.Spec.Identity); sharing.exists() {
			sharing.Machine = other.Name
			out = append(out, sharing)
		}
	}
	return out
}

// Earlier reports whether a machine was registered before another one: by creationTimestamp, then by name.
func Earlier(a, b *v1alpha1.TalosMachine) bool { return CompareRegistration(a, b) < 0 }

// CompareRegistration orders machines by their creation, and then by name.
func CompareRegistration(a, b *v1alpha1.TalosMachine) int {
	return cmp.Or(a.CreationTimestamp.Time.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
}

// SharedParts returns the parts of an identity that no other machine may have, as keys of an index. Machines of a namespace share hardware
// if they have a common key.
func SharedParts(machine *v1alpha1.TalosMachine) []string {
	id := machine.Spec.Identity
	var keys []string
	if swapped := identity.SwappedUUID(id.UUID); swapped != "" {
		// Use the smaller of the two spellings, so that both byte orders give the same key.
		keys = append(keys, "uuid "+min(id.UUID, swapped))
	}
	if serial := identity.Serial(id.Serial); serial != "" {
		keys = append(keys, "serial "+serial)
	}
	for _, mac := range id.MACAddresses {
		keys = append(keys, "mac "+strings.ToLower(mac))
	}
	return keys
}

func share(a, b v1alpha1.MachineIdentity) Sharing {
	var out Sharing
	// A placeholder serial number, which many machines have, does not count as shared: identity.Serial turns it into "".
	if serial := identity.Serial(a.Serial); serial == identity.Serial(b.Serial) {
		out.Serial = serial
	}
	otherMACs := sets.New(xslices.Map(b.MACAddresses, strings.ToLower)...)
	out.MACs = xslices.Filter(xslices.Map(a.MACAddresses, strings.ToLower), otherMACs.Has)
	slices.Sort(out.MACs)
	out.MACs = slices.Compact(out.MACs)
	otherUUID := b.UUID != "" && b.UUID != a.UUID
	out.Swapped = otherUUID && identity.SwappedUUID(a.UUID) == b.UUID
	return out
}

func (s Sharing) exists() bool {
	commonPart := s.Serial != "" || len(s.MACs) > 0
	return commonPart || s.Swapped
}

// String returns, for example, `the serial number "S" of machine M`.
func (s Sharing) String() string {
	const maxListedMACs = 4
	var parts []string
	if s.Serial != "" {
		parts = append(parts, fmt.Sprintf("the serial number %q", s.Serial))
	}
	switch n := len(s.MACs); {
	case n == 1:
		parts = append(parts, "the MAC address "+s.MACs[0])
	case n > 1 && n <= maxListedMACs:
		parts = append(parts, "the MAC addresses "+strings.Join(s.MACs, ", "))
	case n > maxListedMACs:
		parts = append(parts, fmt.Sprintf("%d MAC addresses, such as %s,", n, s.MACs[0]))
	}
	if s.Swapped {
		parts = append(parts, "the UUID, with its first three fields in the other byte order,")
	}
	return strings.Join(parts, " and ") + " of machine " + s.Machine
}

// ExplainSharing describes shared hardware for conditions and Events. It names only the first machines.
func ExplainSharing(shared []Sharing) string {
	const named = 8
	texts := xslices.Map(shared[:min(len(shared), named)], Sharing.String)
	if len(shared) > named {
		texts = append(texts, "and parts of others")
	}
	return "it has " + strings.Join(texts, "; ")
}
