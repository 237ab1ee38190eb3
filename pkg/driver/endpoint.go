package driver

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
)

// ParseEndpoint returns the host:port of an endpoint SCHEME://HOST[:PORT]. withPath allows a path after it. The error explains what to
// write.
func ParseEndpoint(endpoint, scheme, defaultPort string, withPath bool) (string, error) {
	form := scheme + "://host:port"
	u, err := url.Parse(endpoint)
	if err != nil {
		return "", ConfigurationError("endpoint %q is not a URL: write %s", endpoint, form)
	}
	if u.Scheme != scheme {
		return "", ConfigurationError("endpoint %q must begin with %s://", endpoint, scheme)
	}
	if withPath {
		form += "/path"
	}
	host := u.Hostname()
	port := u.Port()
	if host == "" || hasExtraParts(u, withPath) {
		return "", ConfigurationError("endpoint %q must have the form %s", endpoint, form)
	}
	if port == "" {
		if strings.HasSuffix(u.Host, ":") {
			return "", ConfigurationError("endpoint %q has an empty port", endpoint)
		}
		port = defaultPort
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || n == 0 {
		return "", ConfigurationError("endpoint %q: port %s must be from 1 to 65535", endpoint, port)
	}
	// Use the same text for all notations of an address, so that IOModules with the same device can be found.
	if address, err := netip.ParseAddr(host); err == nil {
		host = address.Unmap().String()
	}
	return net.JoinHostPort(strings.ToLower(host), strconv.FormatUint(n, 10)), nil
}

// hasExtraParts reports whether a URL has more than a scheme, a host, a port, and a path if withPath allows one.
func hasExtraParts(u *url.URL, withPath bool) bool {
	if u.Path != "" && !withPath {
		return true
	}
	return u.User != nil || u.RawQuery+u.Fragment+u.Opaque != ""
}

// ConfigurationError returns an error of the IOModule's specification.
func ConfigurationError(format string, args ...any) *Error {
	return &Error{Reason: ReasonConfigurationError, Err: fmt.Errorf(format, args...)}
}
