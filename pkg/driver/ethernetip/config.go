// Package ethernetip reads and writes EtherNet/IP devices (requirement P-13). All IOModules with the same host:port and route share one CIP
// connection with one request at a time.
//
// CIP, the Common Industrial Protocol, defines the requests, and EtherNet/IP carries them over TCP. 1756-PM020 is Rockwell's manual for the
// access to the tags of its Logix controllers.
//
// docs/architecture/libraries/gologix.md explains which parts come from gologix.
package ethernetip

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// defaultPort is the registered port for EtherNet/IP explicit messages.
const defaultPort = "44818"

// defaultTimeout is the default request timeout.
const defaultTimeout = time.Second

// Config describes one device.
type Config struct {
	// Endpoint is tcp://host[:port]; the default port is 44818.
	Endpoint string
	// Path is the route to the CPU in pairs of port and link, such as "1,0" for slot 0 of the backplane. It is empty for a device that is
	// addressed directly.
	Path string
	// IdentityOnly reads only the identity, for devices that refuse a Forward Open.
	IdentityOnly bool
	// Timeout of one request, including the connect; the default is 1 s.
	Timeout time.Duration
	// Channels are the declared channels. Check reads the first one, or the status of the Identity object if there is none.
	Channels []driver.Channel
}

// ParseEndpoint returns the host:port of a tcp://host[:port] endpoint.
func ParseEndpoint(endpoint string) (string, error) {
	const withPath = false
	return driver.ParseEndpoint(endpoint, "tcp", defaultPort, withPath)
}
