package frontend

import (
	"fmt"
	"net/url"
	"strings"
)

// StationPrefix begins the names of a station's objects. A station is a screen of a control room with its own ServiceAccount.
const StationPrefix = "station-"

// StationOfUser returns the namespace and the name of the station that a user name belongs to.
func StationOfUser(user string) (namespace, name string, isStation bool) {
	account, isAccount := strings.CutPrefix(user, "system:serviceaccount:")
	namespace, name, hasPrefix := strings.Cut(account, ":"+StationPrefix)
	return namespace, name, isAccount && hasPrefix
}

// ConsoleOrigin returns the address of a shared console as a browser sends it, such as https://console.example.com.
func ConsoleOrigin(address string) (string, error) {
	parsed, err := url.Parse(address)
	hasHost := err == nil && parsed.Hostname() != ""
	if !hasHost || !strings.EqualFold(strings.TrimSuffix(address, "/"), "https://"+parsed.Host) {
		return "", fmt.Errorf("%q must have the form https://HOST or https://HOST:PORT", address)
	}
	return "https://" + strings.TrimSuffix(strings.ToLower(parsed.Host), ":443"), nil
}
