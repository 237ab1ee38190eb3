package protocol

import (
	"time"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/simulation"
)

// simulationRow connects the API with the driver for simulated devices. The type Protocol explains each field.
var simulationRow = Protocol{
	Name:            v1alpha1.ProtocolSimulation,
	HasSettings:     func(spec *v1alpha1.IOModuleSpec) bool { return spec.Simulation != nil },
	NewDriver:       func(Environment) Driver { return Driver{open: openSimulation, Endpoints: func() int { return 0 }} },
	ValidateAddress: func(*v1alpha1.IOModuleSpec, driver.Channel, *field.Path) field.ErrorList { return nil },
	AddressKey:      func(_ *v1alpha1.IOModuleSpec, text string) string { return text },
	PartAddress:     appendPart,
	Outputs: func(_ *v1alpha1.IOModuleSpec, channel driver.Channel) ([]driver.Output, error) {
		return []driver.Output{{Location: channel.Address}}, nil
	},
	Memory:            nil,
	Registers:         nil,
	Blocks:            nil,
	ReportsChannels:   false,
	ReportsProperties: false,
	ReportsState:      false,
	Subscribes:        false,
	ValueTime:         2 * time.Microsecond,
	Network:           nil,
}

func openSimulation(spec *v1alpha1.IOModuleSpec) (driver.Device, error) {
	c := simulation.Config{Channels: declaredChannels(spec)}
	if spec.Simulation != nil && spec.Simulation.Seed != nil {
		c.Seed = *spec.Simulation.Seed
	}
	return simulation.Open(c)
}
