package protocol

import (
	"errors"
	"strings"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Broker is the address of an MQTT broker. All notations of an address are equal.
type Broker struct {
	HostPort string
	TLS      bool
}

// ParseBroker parses mqtts://HOST[:PORT] or mqtt://HOST[:PORT]. The error does not quote the text, which may contain a password.
func ParseBroker(url string) (Broker, error) {
	scheme := "mqtt"
	port := "1883"
	secure := strings.HasPrefix(url, "mqtts:")
	if secure {
		scheme = "mqtts"
		port = "8883"
	}
	hostPort, err := driver.ParseEndpoint(url, scheme, port, false)
	if err != nil || strings.ContainsAny(url, "?#") {
		return Broker{}, errors.New("must be mqtts://HOST:PORT or mqtt://HOST:PORT, without user, password, path or query")
	}
	return Broker{HostPort: hostPort, TLS: secure}, nil
}

// String returns the URL.
func (b Broker) String() string {
	if b.TLS {
		return "mqtts://" + b.HostPort
	}
	return "mqtt://" + b.HostPort
}
