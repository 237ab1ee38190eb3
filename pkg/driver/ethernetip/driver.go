package ethernetip

import (
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/backoff"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/line"
)

// Driver opens devices. Devices with the same host:port and route share a connection.
type Driver struct {
	dial     Dial
	connects *driver.ConnectLimit
	serial   uint32

	endpoints driver.Shared[key, *endpoint]
	// opened is the first connection number of the next endpoint.
	opened uint32
}

// key has everything that devices must have in common to share a connection.
type key struct {
	address string
	route   string
	// identityOnly devices have their own connection, so that other devices cannot delay them or make them fail.
	identityOnly bool
}

// New returns a driver that connects with dial, within the limit of connects. The serial number distinguishes its connections from those of
// other clients and of earlier runs of this program. It may be random.
func New(dial Dial, connects *driver.ConnectLimit, serial uint32) *Driver {
	return &Driver{dial: dial, connects: connects, serial: serial}
}

// Open checks the configuration and returns the device without connecting. Errors have ReasonConfigurationError.
func (d *Driver) Open(c Config) (driver.Device, error) {
	address, err := ParseEndpoint(c.Endpoint)
	if err != nil {
		return nil, err
	}
	route, err := ParsePath(c.Path, c.Endpoint)
	if err != nil {
		return nil, driver.ConfigurationError("path %q %w", c.Path, err)
	}
	dev := &device{Module: line.Module{Timeout: c.Timeout}, identityOnly: c.IdentityOnly}
	if dev.Timeout <= 0 {
		dev.Timeout = defaultTimeout
	}
	for _, channel := range c.Channels {
		if err := checkChannel(channel); err != nil {
			return nil, err
		}
		dev.declared = append(dev.declared, channel)
	}
	dev.tracker = &backoff.Tracker{Timeout: dev.Timeout, Ask: dev.check}

	k := key{address: address, route: string(route), identityOnly: c.IdentityOnly}
	if c.IdentityOnly {
		k.route = ""
	}
	dev.endpoint, dev.release = d.endpoints.Acquire(k, func() *endpoint {
		e := newEndpoint(address, c.Path, route, d)
		// Two endpoints of the same device must not use the same connection numbers.
		e.connections = uint16(d.opened)
		const numbersPerEndpoint = 0x1003 // odd, so that the 16 bits repeat as late as possible
		d.opened += numbersPerEndpoint
		return e
	})
	return dev, nil
}

// Endpoints returns the number of connections that exist, or would exist if the devices responded.
func (d *Driver) Endpoints() int { return d.endpoints.Len() }
