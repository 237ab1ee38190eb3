package protocol

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Dial opens a connection; network is always "tcp".
type Dial = func(ctx context.Context, network, address string) (net.Conn, error)

// Environment has the dependencies of a driver.
type Environment struct {
	Dial     Dial
	Connects *driver.ConnectLimit
	// Credentials returns the content of a key of the Secret with the devices' credentials.
	Credentials func(key string) ([]byte, error)
	// Serial is the first serial number of connections. It must differ between processes.
	Serial uint32
}

// Driver opens the devices of one protocol. The zero value reports NotSupported.
type Driver struct {
	// Endpoints returns the number of connections that the driver has when all devices respond.
	Endpoints func() int
	open      func(spec *v1alpha1.IOModuleSpec) (driver.Device, error)
}

// Open creates the device of an IOModule without connecting. The defaults of spec must be set. Its errors are *driver.Error.
func (d Driver) Open(spec *v1alpha1.IOModuleSpec) (driver.Device, error) {
	if d.open == nil {
		return nil, &driver.Error{Reason: driver.ReasonNotSupported, Err: fmt.Errorf("spec.protocol %q is not supported", spec.Protocol)}
	}
	if row := Of(spec); row.Network != nil && !row.HasSettings(spec) {
		return nil, driver.ConfigurationError("spec.%s is missing: protocol %[1]s needs it", row.Name)
	}
	device, err := d.open(spec)
	if err == nil {
		return device, nil
	}
	if _, ok := errors.AsType[*driver.Error](err); !ok {
		err = driver.ConfigurationError("%w", err)
	}
	return nil, err
}
