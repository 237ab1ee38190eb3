// Package ranges parses the declared ranges in which the server looks for machines and field devices (requirements T-01 and F-08).
package ranges

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// The limits of a declaration. Together they limit a sweep to MaxCandidates connections.
const (
	MaxAddresses  = 64
	MaxCIDRs      = 4
	MinPrefixBits = 24
	MaxCandidates = MaxAddresses + MaxCIDRs*(1<<(32-MinPrefixBits))

	// TalosPort is the port of Talos's API.
	TalosPort = 50000
)

// The names of the two lists in a specification.
const (
	ListAddresses = "addresses"
	ListCIDRs     = "cidrs"
)

// EntryError is an error in one declared entry.
type EntryError struct {
	// List is ListAddresses or ListCIDRs.
	List string
	// Index is the entry's position in List, or -1 if the list itself is invalid.
	Index int
	// Value is the declared entry, shortened if it is very long. For a list, it is the length.
	Value string
	// Rule is the rule that the entry breaks, if possible with a correction.
	Rule string
}

func (e EntryError) Error() string {
	if e.Index < 0 {
		return fmt.Sprintf("%s: has %s entries: %s", e.List, e.Value, e.Rule)
	}
	return fmt.Sprintf("%s[%d]: %q: %s", e.List, e.Index, e.Value, e.Rule)
}

// Errors contains all errors of a declaration, in the order of the lists.
type Errors []EntryError

func (e Errors) Error() string {
	return strings.Join(xslices.Map(e, EntryError.Error), "; ")
}

// Set is a valid declaration. Its zero value is empty.
type Set struct {
	addresses []netip.Addr
	prefixes  []netip.Prefix
}

// Validate returns all errors in the two lists, or nil.
func Validate(addresses, cidrs []string) Errors {
	_, errs := parse(addresses, cidrs)
	return errs
}

// Parse returns the declared set, or an error of type Errors.
func Parse(addresses, cidrs []string) (Set, error) {
	set, errs := parse(addresses, cidrs)
	if len(errs) > 0 {
		return Set{}, errs
	}
	return set, nil
}

func parse(addresses, cidrs []string) (Set, Errors) {
	var (
		set  Set
		errs Errors
	)
	errs = append(errs, checkLength(ListAddresses, len(addresses), MaxAddresses)...)
	// Check only as many entries as are allowed, so that a very long list costs no more than a valid one.
	for i, text := range addresses[:min(len(addresses), MaxAddresses)] {
		addr, rule := parseAddress(text)
		if rule != "" {
			errs = append(errs, EntryError{List: ListAddresses, Index: i, Value: shorten(text), Rule: rule})
			continue
		}
		set.addresses = append(set.addresses, addr)
	}

	errs = append(errs, checkLength(ListCIDRs, len(cidrs), MaxCIDRs)...)
	for i, text := range cidrs[:min(len(cidrs), MaxCIDRs)] {
		prefix, rule := parseCIDR(text)
		if rule != "" {
			errs = append(errs, EntryError{List: ListCIDRs, Index: i, Value: shorten(text), Rule: rule})
			continue
		}
		set.prefixes = append(set.prefixes, prefix)
	}
	return set, errs
}

func checkLength(list string, have, most int) Errors {
	if have <= most {
		return nil
	}
	return Errors{{List: list, Index: -1, Value: strconv.Itoa(have), Rule: fmt.Sprintf("must have at most %d entries", most)}}
}

// parseAddress returns an address, or the rule that the text breaks.
func parseAddress(text string) (netip.Addr, string) {
	addr, err := netip.ParseAddr(text)
	switch {
	case err != nil && strings.Contains(text, "/"):
		return addr, "must be a single IPv4 address; a range in CIDR form belongs in cidrs"
	case err != nil && hasPort(text):
		return addr, "must be an IPv4 address without a port"
	case err != nil:
		return addr, "must be an IPv4 address in dotted-decimal form without leading zeros, such as 192.0.2.10; names are not resolved"
	case addr.Is4In6():
		return addr, fmt.Sprintf("must be an IPv4 address, not an IPv4-mapped IPv6 one; write %s", addr.Unmap())
	case !addr.Is4():
		return addr, "must be an IPv4 address; IPv6 is not supported"
	}
	return addr, checkUnicast(addr)
}

func hasPort(text string) bool {
	_, err := netip.ParseAddrPort(text)
	return err == nil
}

func checkUnicast(addr netip.Addr) string {
	switch {
	case addr.IsUnspecified():
		return "must be the address of another host; 0.0.0.0 is the unspecified address"
	case addr.IsMulticast():
		return "must be the address of another host; 224.0.0.0/4 is multicast"
	case addr == broadcast():
		return "must be the address of another host; 255.255.255.255 is the broadcast address"
	}
	return ""
}

// CheckRemote returns an error message if a connection to the address would reach the server's own host or link instead of
// another host, otherwise "". allowLoopback allows loopback addresses, which simulated machines and devices have.
func CheckRemote(addr netip.Addr, allowLoopback bool) string {
	switch {
	case addr.IsLoopback() && !allowLoopback:
		return "must be the address of another host; 127.0.0.0/8 is the server's own host"
	case addr.IsLinkLocalUnicast():
		return "must be the address of another host; 169.254.0.0/16 is link-local and used by cloud metadata services"
	}
	return checkUnicast(addr)
}

func broadcast() netip.Addr { return netip.AddrFrom4([4]byte{255, 255, 255, 255}) }

// parseCIDR returns a prefix, or the rule that the text breaks. It refuses host bits, because a user who writes
// 192.0.2.7/24 may mean one host and not 256.
func parseCIDR(text string) (netip.Prefix, string) {
	prefix, err := netip.ParsePrefix(text)
	switch {
	case err != nil && !strings.Contains(text, "/"):
		return prefix, "must be an IPv4 range in CIDR form, such as 192.0.2.0/28; a single address belongs in addresses"
	case err != nil:
		return prefix, "must be an IPv4 range in CIDR form without leading zeros, such as 192.0.2.0/28"
	case prefix.Addr().Is4In6():
		return prefix, "must be an IPv4 range, not an IPv4-mapped IPv6 one"
	case !prefix.Addr().Is4():
		return prefix, "must be an IPv4 range; IPv6 is not supported"
	case prefix.Bits() < MinPrefixBits:
		return prefix, fmt.Sprintf("must be /%d or smaller, at most %d addresses; /%d has %d",
			MinPrefixBits, 1<<(32-MinPrefixBits), prefix.Bits(), uint64(1)<<(32-prefix.Bits()))
	case prefix.Masked() != prefix:
		return prefix, fmt.Sprintf("must not have host bits set; write %s for the range or put %s in addresses",
			prefix.Masked(), prefix.Addr())
	}

	for _, end := range []netip.Addr{prefix.Addr(), lastOf(prefix)} {
		if checkUnicast(end) != "" {
			return prefix, "must contain only addresses of hosts; " + end.String() + " is not one"
		}
	}
	return prefix, ""
}

// lastOf returns the last address of a range: the first one with all host bits set.
func lastOf(prefix netip.Prefix) netip.Addr {
	first := prefix.Addr().As4()
	var last [4]byte
	binary.BigEndian.PutUint32(last[:], binary.BigEndian.Uint32(first[:])|uint32(1<<(32-prefix.Bits())-1))
	return netip.AddrFrom4(last)
}

// shorten limits the length of an entry in a message.
func shorten(text string) string {
	const longest = 64
	if len(text) <= longest {
		return strings.ToValidUTF8(text, "�")
	}
	return texts.CutBytes(text, longest) + "…"
}

// Empty reports whether the declaration is empty.
func (s Set) Empty() bool { return len(s.addresses) == 0 && len(s.prefixes) == 0 }

// Candidates returns each declared address once, at most MaxCandidates: first the addresses, then all addresses of the
// CIDRs, including network and broadcast addresses.
func (s Set) Candidates() []netip.Addr {
	var out []netip.Addr
	seen := make(map[netip.Addr]struct{})
	add := func(addr netip.Addr) {
		if _, dup := seen[addr]; !dup {
			seen[addr] = struct{}{}
			out = append(out, addr)
		}
	}
	for _, addr := range s.addresses {
		add(addr)
	}
	for _, prefix := range s.prefixes {
		for addr := prefix.Addr(); prefix.Contains(addr); addr = addr.Next() {
			add(addr)
		}
	}
	return out
}

// Contains reports whether an endpoint is one of the candidates. An endpoint is an IPv4 address, optionally with Talos's
// API port.
func (s Set) Contains(endpoint string) bool {
	addr, err := netip.ParseAddr(endpoint)
	if err != nil {
		withPort, err := netip.ParseAddrPort(endpoint)
		if err != nil || withPort.Port() != TalosPort {
			return false
		}
		addr = withPort.Addr()
	}
	if slices.Contains(s.addresses, addr) {
		return true
	}
	return slices.ContainsFunc(s.prefixes, func(prefix netip.Prefix) bool { return prefix.Contains(addr) })
}
