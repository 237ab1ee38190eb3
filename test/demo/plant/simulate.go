package plant

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/s7test"
	"github.com/fieldplane/fieldplane/test/demo/plant/sandbox"
)

var errNoSimulation = errors.New("no manifests are simulated: run plant simulate -f DIR first")

// simulation has the devices for the manifests of a user.
type simulation struct {
	mu sync.Mutex
	// sandbox is nil while nothing is simulated.
	sandbox *sandbox.Sandbox
	// modules has the IOModules by NAMESPACE/NAME.
	modules map[string]*simulatedModule
}

// simulatedModule adds the faults of one IOModule to those of its device, which other IOModules may share.
type simulatedModule struct {
	*sandbox.Module

	device device
	// fault concerns only this IOModule.
	fault string
}

// replace starts the devices of the sites instead of the previous ones, and returns the objects for the cluster.
func (s *simulation) replace(sites []*sandbox.Site) ([]*sandbox.Site, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sandbox != nil {
		s.sandbox.Close()
	}
	s.sandbox = nil
	s.modules = map[string]*simulatedModule{}
	if len(sites) == 0 {
		return nil, nil
	}
	var err error
	if s.sandbox, err = sandbox.Start(sites); err != nil {
		return nil, err
	}
	devices := map[sandbox.Server]device{}
	for name, module := range s.sandbox.Modules {
		if devices[module.Server] == nil {
			devices[module.Server] = withFaults(module.Server)
		}
		s.modules[name] = &simulatedModule{Module: module, device: devices[module.Server]}
	}
	return s.sandbox.Sites, nil
}

func withFaults(server sandbox.Server) device {
	switch server := server.(type) {
	case *modbustest.Device:
		return newModbusDevice(server)
	case *opcuatest.Server:
		return newOPCUADevice(server)
	case *ethernetiptest.Device:
		return newEtherNetIPDevice(server)
	default:
		return newS7Device(server.(*s7test.Device))
	}
}

func (s *simulation) get(name string) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sandbox == nil {
		return "", errNoSimulation
	}
	return s.sandbox.Get(name)
}

func (s *simulation) set(name, value string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sandbox == nil {
		return errNoSimulation
	}
	return s.sandbox.Set(name, value)
}

func (s *simulation) list() []Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []Status
	for _, name := range slices.Sorted(maps.Keys(s.modules)) {
		status := s.modules[name].device.status()
		status.Name = name
		status.Fault = cmp.Or(status.Fault, s.modules[name].fault)
		all = append(all, status)
	}
	return all
}

// inject replaces the fault of an IOModule, and reports whether the simulation has that name.
func (s *simulation) inject(name, fault string) (found bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	full, err := sandbox.FullName(s.modules, name)
	if full == "" {
		return err != nil, err
	}
	if err := s.modules[full].inject(fault); err != nil {
		return true, fmt.Errorf("%s: %w", name, err)
	}
	return true, nil
}

func (m *simulatedModule) inject(fault string) error {
	if fault == "halt" && m.Spec.Heartbeat == nil {
		return errors.New("halt stops the heartbeat, but the IOModule has none: set spec.heartbeat")
	}
	gateway, isModbus := m.Server.(*modbustest.Device)
	moduleFaults := []string{"halt"}
	if isModbus {
		moduleFaults = append(moduleFaults, "silent", "exception")
	}
	var ofModule, ofDevice string
	if slices.Contains(moduleFaults, fault) {
		ofModule = fault
	} else {
		ofDevice = fault
	}
	if err := m.device.inject(ofDevice); err != nil {
		return err
	}
	m.fault = ofModule
	m.Halted.Store(fault == "halt")
	if isModbus {
		gateway.Unit(byte(*m.Spec.Modbus.UnitID)).Unresponsive(fault == "silent").Fail(exceptionOf(fault))
	}
	return nil
}
