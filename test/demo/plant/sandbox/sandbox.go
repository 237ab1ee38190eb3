// Package sandbox runs the manifests of users on simulated devices (requirement U-08).
//
// SitesOf selects the objects. Start gives each tag a place in a simulator, and makes copies of the objects that name only these
// simulators. Cluster applies the copies to the demo. ApplyPolicies keeps users from changing them.
package sandbox

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/typo"
)

const (
	// listenAddress gives each simulator a free port.
	listenAddress = "127.0.51.250:0"
	// beatPeriod divides no usual period of reads, so that a reader sees both states of a toggling bit.
	beatPeriod = 370 * time.Millisecond
)

// Server is a simulated device of modbustest, opcuatest, ethernetiptest or s7test.
type Server interface {
	Start() error
	Stop()
	Addr() string
}

// simulator keeps values in the Server of one protocol.
type simulator interface {
	// place reserves the memory for a channel that has a data type. The cell is usable after finish.
	place(spec *v1alpha1.IOModuleSpec, channel driver.Channel) (cell, error)
	// finish completes the memory, and returns the server.
	finish() (Server, error)
}

// Module is an IOModule with its simulated device. IOModules with the same endpoint share the Server.
type Module struct {
	Spec   *v1alpha1.IOModuleSpec
	Server Server
	// Halted stops the heartbeat.
	Halted atomic.Bool

	name string
	// points has the declared channels, then the tags, then the heartbeat.
	points    []*point
	heartbeat *point
	cells     map[driver.Channel]cell
}

// Sandbox has the running devices.
type Sandbox struct {
	// Sites has the objects for the cluster.
	Sites []*Site
	// Modules has the IOModules with a device, by NAMESPACE/NAME.
	Modules map[string]*Module

	stop    context.CancelFunc
	beating sync.WaitGroup

	// points has the tags and channels, by NAMESPACE/CONTROLMODULE/TAG and NAMESPACE/IOMODULE/CHANNEL.
	points map[string]*point
	// mu guards all cells.
	mu sync.Mutex
}

// Start runs a simulated device for each IOModule until Close.
func Start(sites []*Site) (*Sandbox, error) {
	ctx, stop := context.WithCancel(context.Background())
	s := &Sandbox{Modules: map[string]*Module{}, points: map[string]*point{}, stop: stop}
	for _, site := range sites {
		if err := s.startSite(site); err != nil {
			s.Close()
			return nil, err
		}
	}
	s.beating.Go(func() { s.beat(ctx) })
	return s, nil
}

// Close stops the devices and waits for them.
func (s *Sandbox) Close() {
	s.stop()
	s.beating.Wait()
	for _, module := range s.Modules {
		module.Server.Stop()
	}
}

func (s *Sandbox) startSite(site *Site) error {
	modules := map[string]*Module{}
	devices := map[string][]*Module{}
	for _, declared := range site.IOModules {
		profile := find(site.Profiles, plantconfig.ProfileName(&declared.Spec))
		module := &Module{name: declared.Name, Spec: &plantconfig.WithProfile(declared, profile).Spec, cells: map[driver.Channel]cell{}}
		modules[module.name] = module
		if module.Spec.Protocol != v1alpha1.ProtocolSimulation {
			key := deviceKey(module.Spec)
			devices[key] = append(devices[key], module)
		}
	}
	points, err := collectPoints(site, modules)
	if err != nil {
		return err
	}
	for name, p := range points {
		s.points[site.Namespace+"/"+name] = p
	}
	addresses := map[string]string{}
	for _, sharing := range devices {
		server, err := s.startDevice(sharing)
		if err != nil {
			return fmt.Errorf("IOModule %s cannot be simulated: %w", sharing[0].name, err)
		}
		for _, module := range sharing {
			module.Server = server
			addresses[module.name] = server.Addr()
			s.Modules[site.Namespace+"/"+module.name] = module
		}
	}
	s.Sites = append(s.Sites, isolate(site, addresses))
	return nil
}

// deviceKey is equal for IOModules that share a simulator: those of one Modbus gateway, one CPU or one server.
func deviceKey(spec *v1alpha1.IOModuleSpec) string {
	hostPort, _ := protocol.Connection(spec)
	if spec.Protocol == v1alpha1.ProtocolModbus {
		return fmt.Sprintln(spec.Protocol, hostPort, spec.Modbus.Framing == v1alpha1.ModbusFramingRTU)
	}
	return fmt.Sprintln(spec.Protocol, hostPort, protocol.NetworkOf(spec).IdentityDevice(spec))
}

func (s *Sandbox) startDevice(modules []*Module) (Server, error) {
	device, err := s.newSimulator(modules)
	if err != nil {
		return nil, err
	}
	var points []*point
	for _, module := range modules {
		points = append(points, module.points...)
	}
	points = inferTypes(points)
	// An integer must have its place before its bits, whose addresses are longer.
	byLength := func(a, b *point) int { return len(a.Channel.Address) - len(b.Channel.Address) }
	for _, p := range slices.SortedStableFunc(slices.Values(points), byLength) {
		if err := p.place(device); err != nil {
			return nil, fmt.Errorf("%s at %s: %w", p.Channel.Name, p.Channel.Address, err)
		}
	}
	server, err := device.finish()
	if err != nil {
		return nil, err
	}
	initialize(points)
	return server, server.Start()
}

func (s *Sandbox) newSimulator(modules []*Module) (simulator, error) {
	switch name := modules[0].Spec.Protocol; name {
	case v1alpha1.ProtocolModbus:
		return newModbus(modules, &s.mu), nil
	case v1alpha1.ProtocolOPCUA:
		return newOPCUA(modules)
	case v1alpha1.ProtocolEtherNetIP:
		return newEtherNetIP(), nil
	case v1alpha1.ProtocolS7:
		return newS7(), nil
	default:
		return nil, fmt.Errorf("spec.protocol %s has no simulator: leave out its file", name)
	}
}

func (s *Sandbox) beat(ctx context.Context) {
	for count := 1; ; count++ {
		select {
		case <-ctx.Done():
			return
		case <-time.After(beatPeriod):
		}
		s.mu.Lock()
		for _, module := range s.Modules {
			if module.heartbeat != nil && !module.Halted.Load() {
				module.heartbeat.beat(count)
			}
		}
		s.mu.Unlock()
	}
}

// Get returns the value of a tag or channel at its device, in engineering units.
func (s *Sandbox) Get(name string) (string, error) {
	p, err := s.point(name)
	if err != nil {
		return "", err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	value, err := p.get()
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	return value, nil
}

// Set changes the value of a tag or channel at its device, in engineering units.
func (s *Sandbox) Set(name, value string) error {
	p, err := s.point(name)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	err = p.set(value)
	switch {
	case err == nil:
		return nil
	case p.inferred:
		return fmt.Errorf("%s: %q %w. That type is a guess: set dataType in the manifest", name, value, err)
	default:
		return fmt.Errorf("%s: %q %w", name, value, err)
	}
}

func (s *Sandbox) point(name string) (*point, error) {
	full, err := FullName(s.points, name)
	p := s.points[full]
	switch {
	case err != nil:
		return nil, err
	case p == nil:
		var known []string
		for _, key := range slices.Sorted(maps.Keys(s.points)) {
			known = append(known, withoutNamespace(key))
		}
		return nil, fmt.Errorf("%q is not a simulated CONTROLMODULE/TAG or IOMODULE/CHANNEL%s", name, typo.Hint(name, known))
	case p.module.Server == nil:
		return nil, fmt.Errorf("%s has no device: IOModule %s has the protocol simulation. Give it a real protocol", name, p.module.name)
	case p.cell().get == nil:
		return nil, fmt.Errorf("%s is an array or a structure: name a tag with one of its values", name)
	}
	return p, nil
}

// FullName returns the key NAMESPACE/NAME for a name that may lack its namespace, or "". It fails if several keys fit.
func FullName[T any](all map[string]T, name string) (string, error) {
	if _, ok := all[name]; ok {
		return name, nil
	}
	var found []string
	for key := range all {
		if withoutNamespace(key) == name {
			found = append(found, key)
		}
	}
	slices.Sort(found)
	switch len(found) {
	case 0:
		return "", nil
	case 1:
		return found[0], nil
	default:
		return "", fmt.Errorf("%s is in several namespaces: write %s", name, strings.Join(found, " or "))
	}
}

func withoutNamespace(key string) string {
	_, name, _ := strings.Cut(key, "/")
	return name
}
