package device

import (
	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua"
)

// OpenModule creates the device of an IOModule with its baseline. The baseline is what the device reported first. An OPC UA driver needs
// its namespaces, because a server may number them differently after a restart.
func (d Drivers) OpenModule(m Module) (driver.Device, error) {
	device, err := d.Open(m.Spec)
	if err == nil {
		SetBaseline(device, m.Baseline)
	}
	return device, err
}

// SetBaseline passes a baseline, or nil, to an open device. It disturbs neither the connection nor running calls.
func SetBaseline(device driver.Device, baseline *v1alpha1.DeviceBaseline) {
	if server, ok := device.(opcua.Namespaced); ok && baseline != nil {
		server.BindNamespaces(baseline.Namespaces)
	}
}

// Namespaces returns the namespaces that an OPC UA server last reported, or nil.
func Namespaces(device driver.Device) []string {
	if server, ok := device.(opcua.Namespaced); ok {
		return server.Namespaces()
	}
	return nil
}
