package protocol

import (
	"net/netip"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"
)

// URL schemes of endpoints.
const (
	schemeTCP    = "tcp"
	schemeOPCTCP = "opc.tcp"
)

// validateEndpoint checks SCHEME://HOST[:PORT], with an optional path for opc.tcp. The field's required tag reports an absent endpoint.
func validateEndpoint(path *field.Path, endpoint, scheme string) field.ErrorList {
	if endpoint == "" {
		return nil
	}
	form := scheme + "://HOST[:PORT]"
	if scheme == schemeOPCTCP {
		form += "[/PATH]"
	}
	refuse := func(rule string) field.ErrorList {
		return field.ErrorList{field.Invalid(path, endpoint, "must be "+form+": "+rule)}
	}

	u, err := url.Parse(endpoint)
	switch {
	case err != nil:
		return refuse("it is not a URL")
	case u.Scheme != scheme:
		return refuse("it must begin with " + scheme + "://")
	case u.Opaque != "" || u.Host == "":
		return refuse("it has no host")
	case u.User != nil:
		return refuse("it must not contain a user or password")
	case hasQuery(u) || strings.Contains(endpoint, "#"):
		return refuse("nothing may follow")
	case u.Path != "" && scheme != schemeOPCTCP:
		return refuse("nothing may follow the port")
	case strings.HasSuffix(u.Host, ":"):
		return refuse("the port is empty")
	}
	if port := u.Port(); port != "" {
		if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
			return refuse("the port must be between 1 and 65535")
		}
	}
	if rule := checkHost(u.Hostname()); rule != "" {
		return refuse(rule)
	}
	return nil
}

// hasQuery reports whether a URL has a query, even an empty one.
func hasQuery(u *url.URL) bool { return u.RawQuery != "" || u.ForceQuery }

// hostName matches labels of 1 to 63 characters, separated by dots, with an optional final dot. A label neither begins nor ends with a
// hyphen. Underscores and capitals are allowed, because they are common in the names of devices.
var hostName = regexp.MustCompile(`^[A-Za-z0-9_]([A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?(\.[A-Za-z0-9_]([A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?)*\.?$`)

// checkHost returns the rule that a host breaks, or "".
func checkHost(host string) string {
	if addr, err := netip.ParseAddr(host); err == nil {
		switch {
		case addr.Zone() != "":
			return "the host must not have a zone, because zones differ between nodes"
		case addr.IsUnspecified(), addr.IsMulticast(), addr == netip.AddrFrom4([4]byte{255, 255, 255, 255}):
			return "the host must be the address of one device"
		}
		return ""
	}
	if len(host) > 253 || !hostName.MatchString(host) {
		return "the host must be an IP address or a host name"
	}
	// Reject a name whose last label is a number, such as 10.0.0.256 or 10.1. It matches hostName, but no DNS server resolves it.
	lastDot := strings.LastIndexByte(strings.TrimSuffix(host, "."), '.')
	lastLabel := host[lastDot+1:]
	if strings.Trim(lastLabel, "0123456789.") == "" {
		return "the host is neither an IP address nor a host name"
	}
	return ""
}
