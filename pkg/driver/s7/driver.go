package s7

import (
	"cmp"
	"context"
	"net"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/backoff"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/line"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/plans"
)

// Dial opens a connection; network is always "tcp".
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// Driver opens devices. Devices with the same host:port and TSAPs share a connection.
type Driver struct {
	dial      Dial
	connects  *driver.ConnectLimit
	endpoints driver.Shared[key, *endpoint]
	plans     plans.Cache[struct{}, []channelValue]
	samples   driver.SamplePool
}

// key has everything that devices must have in common to share a connection.
type key struct {
	address       string
	local, remote TSAP
}

// New returns a driver that connects with dial, within the limit of connects.
func New(dial Dial, connects *driver.ConnectLimit) *Driver {
	return &Driver{dial: dial, connects: connects}
}

// Open checks the configuration and returns the device without connecting. Errors have ReasonConfigurationError.
func (d *Driver) Open(c Config) (driver.Device, error) {
	hostPort, err := ParseEndpoint(c.Endpoint)
	if err != nil {
		return nil, err
	}
	local, remote, err := c.TSAPs()
	if err != nil {
		return nil, err
	}
	checked, err := checkedPositions(c.Channels)
	if err != nil {
		return nil, err
	}
	timeout := cmp.Or(max(c.Timeout, 0), defaultTimeout)
	dev := &device{driver: d, module: line.Module{Timeout: timeout}, maxGap: max(c.MaxReadGap, 0), declared: c.Channels, checked: checked}
	dev.reads = backoff.Tracker{Timeout: timeout, Ask: dev.check}
	dev.lists = backoff.Tracker{Timeout: timeout, Ask: justResponded}
	k := key{hostPort, local, remote}
	dev.endpoint, dev.release = d.endpoints.Acquire(k, func() *endpoint {
		e := &endpoint{key: k, cpu: c.CPU()}
		e.Dialer = line.Dialer{Address: hostPort, Dial: d.dial, Limit: d.connects}
		e.pduSize.Store(usualPDU)
		return e
	})
	return dev, nil
}

// Endpoints returns the number of connections that exist, or would exist if the devices responded.
func (d *Driver) Endpoints() int { return d.endpoints.Len() }
