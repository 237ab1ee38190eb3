package device

import (
	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Open creates the device of an IOModule's spec without connecting. Its errors are *driver.Error.
type Open func(spec v1alpha1.IOModuleSpec) (driver.Device, error)

// Drivers has one driver for each protocol. Without a driver, devices of the protocol are NotSupported.
type Drivers map[v1alpha1.Protocol]protocol.Driver

// Dialer opens connections to devices of a protocol.
type Dialer func(name v1alpha1.Protocol) protocol.Dial

// DialAll returns a Dialer that uses dial for all protocols.
func DialAll(dial protocol.Dial) Dialer {
	return func(v1alpha1.Protocol) protocol.Dial { return dial }
}

// NewDrivers returns drivers for all protocols. They read credentials from credentialsDir. serial is the first serial number of
// connections; it must differ between processes.
func NewDrivers(dial Dialer, connects *driver.ConnectLimit, credentialsDir string, serial uint32) Drivers {
	env := protocol.Environment{
		Connects: connects, Credentials: CredentialFiles(credentialsDir).Read, Serial: serial,
	}
	drivers := Drivers{}
	for _, row := range protocol.All() {
		env.Dial = dial(row.Name)
		drivers[row.Name] = row.NewDriver(env)
	}
	return drivers
}

// Open implements Open.
func (d Drivers) Open(spec v1alpha1.IOModuleSpec) (driver.Device, error) {
	return d[spec.Protocol].Open(&spec)
}

// Endpoints returns the number of connections that the drivers have when all devices respond.
func (d Drivers) Endpoints() int {
	n := 0
	for _, client := range d {
		n += client.Endpoints()
	}
	return n
}
