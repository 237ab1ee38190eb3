// Package talosrules checks the rules of the talos group that markers in v1alpha1 cannot express: those that concern several
// fields, and the syntax of addresses, versions and sizes. Each error names the field, the value and the rule (requirement A-04).
// Markers check required fields, lengths, enums, immutable fields and unique list items.
// Admission checks discovery ranges and configuration patches.
package talosrules

import (
	"net/netip"
	"regexp"
	"strings"

	kubevalidation "k8s.io/apimachinery/pkg/util/validation"
)

var (
	// uuid is an SMBIOS UUID in lower case. It is the name of a machine.
	uuid = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)
	// mac is a MAC address of six bytes. Only one notation is valid, so that equal addresses are equal strings.
	mac = regexp.MustCompile(`^[0-9a-f]{2}(:[0-9a-f]{2}){5}$`)
)

// checkMAC returns the rule that a MAC address breaks, or "".
func checkMAC(text string) string {
	switch {
	case !mac.MatchString(text):
		return `must be six bytes in lower-case hexadecimal, such as "b4:45:06:aa:00:02"`
	case text == "00:00:00:00:00:00":
		return "must not be all zeros: a network card without an address reports this"
	case strings.ContainsRune("13579bdf", rune(text[1])): // An odd first byte marks a multicast address.
		return "must not be a multicast address"
	}
	return ""
}

// checkHost returns the rule that a host breaks, or "". A host is an IP address or a DNS name.
func checkHost(host string) string {
	if addr, err := netip.ParseAddr(host); err == nil {
		return checkUnicast(addr)
	}
	if len(kubevalidation.IsDNS1123Subdomain(host)) > 0 {
		return "the host must be an IP address or a lower-case DNS name"
	}
	// Refuse a name whose last label is a number. 10.0.0.256 and 10.1 have the syntax of DNS names, but no DNS server resolves them.
	if last := host[strings.LastIndexByte(host, '.')+1:]; strings.Trim(last, "0123456789") == "" {
		return "the host is neither an IP address nor a DNS name"
	}
	return ""
}

func checkUnicast(addr netip.Addr) string {
	switch {
	case addr.Zone() != "":
		return "must not have a zone"
	case addr.Is4In6():
		return "must not be an IPv4-mapped IPv6 address; write " + addr.Unmap().String()
	case addr.IsUnspecified(), addr.IsMulticast(), addr == netip.AddrFrom4([4]byte{255, 255, 255, 255}):
		return "must be the address of one machine"
	}
	return ""
}
