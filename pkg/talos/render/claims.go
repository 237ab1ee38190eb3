package render

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// Claim is a host name or an address that a configuration gives to its machine.
type Claim struct {
	// What is "host name" or "address".
	What string
	// Value is a host name without its domain, because that is the name of the Node, or an address without its prefix length.
	Value string
	// Prefix is the address with the length of its network. It is not valid for a host name.
	Prefix netip.Prefix
	// Shared is true for a virtual or an anycast address. Several machines may share it, but none may have it as its own.
	Shared bool
}

// The values of Claim.Shared.
const (
	ownAddress    = false
	sharedAddress = true
)

func (c Claim) sameValue(other Claim) bool { return c.What == other.What && c.Value == other.Value }

// Same reports whether two claims are for the same value, and of the same type.
func (c Claim) Same(other Claim) bool {
	return c.sameValue(other) && c.Shared == other.Shared
}

// Exclusive reports whether only one machine may make the claim.
func (c Claim) Exclusive() bool { return !c.Shared }

// FieldIn returns the field of a machine that makes the claim.
func (c Claim) FieldIn(spec *v1alpha1.TalosMachineSpec) string {
	if network := spec.Network; network != nil {
		// Convert each value of the spec to a list of at most one claim, so that it is compared in the same form as c.
		if slices.ContainsFunc(appendHostname(nil, network.Hostname), c.Same) {
			return "spec.network.hostname"
		}
		for i, link := range network.Links {
			for j, address := range link.Addresses {
				if slices.ContainsFunc(appendAddress(nil, address, ownAddress), c.Same) {
					return fmt.Sprintf("spec.network.links[%d].addresses[%d]", i, j)
				}
			}
		}
	}
	return "spec.configPatches"
}

// IsVirtualAddress reports whether a setting is an address that moves between machines.
func IsVirtualAddress(s setting.Setting) bool {
	return s.Field().Decisions().Claim == kinds.VirtualAddress
}

// ClaimsOf returns the host name and the static and virtual addresses in a configuration.
func ClaimsOf(config []byte) []Claim {
	settings, _ := setting.Locate(config)
	anycast := anycastLinks(settings)
	var out []Claim
	for _, s := range settings {
		switch s.Field().Decisions().Claim {
		case kinds.Hostname:
			out = appendHostname(out, s.Value)
		case kinds.VirtualAddress, kinds.AnycastAddress:
			out = appendAddress(out, s.Value, sharedAddress)
		case kinds.Address:
			// An address on a loopback or dummy link is an anycast address, which several machines may share.
			isOnLink := func(link string) bool { return strings.HasPrefix(s.Location, link) }
			out = appendAddress(out, s.Value, slices.ContainsFunc(anycast, isOnLink))
		}
	}
	return out
}

// anycastLinks returns the locations of the loopback and dummy links in the main document, such as machine.network.interfaces[2].
func anycastLinks(settings []setting.Located) []string {
	var links []string
	for _, s := range settings {
		isLoopback := s.Setting == setting.Setting{Path: "machine.network.interfaces[].interface", Value: "lo"}
		isDummy := s.Setting == setting.Setting{Path: "machine.network.interfaces[].dummy", Value: "true"}
		if isLoopback || isDummy {
			item, _, _ := strings.Cut(s.Location, "]")
			links = append(links, item+"]")
		}
	}
	return links
}

func appendHostname(claims []Claim, hostname string) []Claim {
	if hostname == "" {
		return claims
	}
	name, _, _ := strings.Cut(strings.ToLower(hostname), ".")
	return append(claims, Claim{What: "host name", Value: name})
}

// appendAddress appends an address, which may have a prefix length.
func appendAddress(claims []Claim, text string, shared bool) []Claim {
	prefix, err := netip.ParsePrefix(text)
	if err != nil {
		address, _ := netip.ParseAddr(text)
		prefix = netip.PrefixFrom(address, address.BitLen())
	}
	// Skip link-local addresses, because machines on different links may have the same one.
	if !prefix.IsValid() || prefix.Addr().IsLinkLocalUnicast() {
		return claims
	}
	return append(claims, Claim{What: "address", Value: prefix.Addr().Unmap().String(), Prefix: prefix, Shared: shared})
}
