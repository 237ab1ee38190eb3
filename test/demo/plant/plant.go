// Package plant simulates a plant on loopback addresses: Talos nodes in maintenance mode, and Modbus, OPC UA,
// EtherNet/IP and S7 devices. Callers can inject faults. Tests run a plant in their own process; `make run` runs one with a
// control API.
package plant

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/s7test"
	"github.com/fieldplane/fieldplane/test/demo/plant/process"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

// Plant is a running plant.
type Plant struct {
	names   []string
	nodes   map[string]*talosnode.Node
	devices map[string]device
	// process is nil unless this is the example plant.
	process *process.Process

	simulation simulation
}

// Status describes a member of the plant.
type Status struct {
	Name    string `json:"name"`
	Kind    string `json:"kind"`
	Address string `json:"address"`
	// State is the stage of a Talos node, and "on" for a device.
	State string `json:"state"`
	// MachineStage is the stage that a Talos node reports. Waits is what a node that is not running waits for.
	MachineStage string `json:"machineStage,omitempty"`
	Waits        string `json:"waits,omitempty"`
	Fault        string `json:"fault,omitempty"`
	// UUID and Fingerprint identify a Talos node, as on its console. For an OPC UA server, Fingerprint is the
	// thumbprint of its certificate.
	UUID        string `json:"uuid,omitempty"`
	Fingerprint string `json:"fingerprint,omitempty"`
	// Display is what a person sees at the oven of the example plant.
	Display string `json:"display,omitempty"`
	// EtcdMembers are the host names of the members of a control plane's etcd.
	EtcdMembers []string `json:"etcdMembers,omitempty"`
	// Bootstraps and Reboots count how often a Talos node accepted these commands.
	Bootstraps int `json:"bootstraps,omitempty"`
	Reboots    int `json:"reboots,omitempty"`
	// Asked counts the identity readings of a Talos node or the requests to a device.
	Asked int `json:"asked"`
}

// Start runs a plant until Close. It logs events to logf, which may be nil.
func Start(spec Spec, logf func(format string, args ...any)) (*Plant, error) {
	p := &Plant{nodes: make(map[string]*talosnode.Node), devices: make(map[string]device)}

	if err := p.start(spec, logf); err != nil {
		p.Close()

		return nil, err
	}

	return p, nil
}

func (p *Plant) start(spec Spec, logf func(format string, args ...any)) error {
	var trustd talosnode.Trustd

	for _, s := range spec.Talos {
		if err := p.registerName(s.Name); err != nil {
			return err
		}

		address, err := loopback(s.Address, talosPort)
		if err != nil {
			return fmt.Errorf("talos %s: %w", s.Name, err)
		}

		node, err := talosnode.Start(talosnode.Options{
			Name: s.Name, Address: address, Hardware: s.Hardware, TalosVersion: s.Talos, Trustd: &trustd, Logf: logf,
			Install: s.Install.Duration, Reboot: s.Reboot.Duration, Boot: s.Boot.Duration, EtcdJoin: s.EtcdJoin.Duration,
			PodDelay: s.PodDelay.Duration, PodStart: s.PodStart.Duration, InstalledOn: s.InstalledOn, Build: s.Build,
			NoSMBIOSReads: s.NoSMBIOSReads, MissingImages: s.MissingImages, NoDHCPHostname: s.NoDHCPHostname,
		})
		if err != nil {
			return err
		}

		p.nodes[s.Name] = node
	}

	for _, s := range spec.Modbus {
		if err := p.add("modbus", s.Name, func() (device, error) { return startModbus(s) }); err != nil {
			return err
		}
	}

	for _, s := range spec.OPCUA {
		if err := p.add("opcua", s.Name, func() (device, error) { return startOPCUA(s) }); err != nil {
			return err
		}
	}

	for _, s := range spec.EtherNetIP {
		if err := p.add("ethernetip", s.Name, func() (device, error) { return startEtherNetIP(s) }); err != nil {
			return err
		}
	}

	for _, s := range spec.S7 {
		if err := p.add("s7", s.Name, func() (device, error) { return startS7(s) }); err != nil {
			return err
		}
	}

	if spec.process {
		p.process = process.Run(process.Devices{
			Mixer: p.Modbus("mixer").Unit(1), Tank: p.Modbus("tank").Unit(1), Fan: p.Modbus("fan").Unit(1),
			Pump: p.Modbus("gateway").Unit(1), Valve: p.Modbus("gateway").Unit(2), Oven: p.Modbus("oven").Unit(1),
			Packer: p.EtherNetIP("packer"), Press: p.OPCUA("press"), Filler: p.S7("filler"),
			Well: p.Modbus("well").Unit(1), StationPumps: [2]*modbustest.Unit{p.Modbus("pump-1").Unit(1), p.Modbus("pump-2").Unit(1)},
			SetPackerFault: p.devices["packer"].(*etherNetIPDevice).setMajorFault,
		})
	}

	return nil
}

func (p *Plant) add(kind, name string, start func() (device, error)) error {
	if err := p.registerName(name); err != nil {
		return err
	}

	d, err := start()
	if err != nil {
		return fmt.Errorf("%s %s: %w", kind, name, err)
	}

	p.devices[name] = d

	return nil
}

const talosPort = 50000

func (p *Plant) registerName(name string) error {
	if name == "" || slices.Contains(p.names, name) {
		return fmt.Errorf("plant member name %q is empty or not unique", name)
	}

	p.names = append(p.names, name)

	return nil
}

// Close stops all members of the plant and waits for them.
func (p *Plant) Close() {
	if p.process != nil {
		p.process.Close()
	}

	_, _ = p.simulation.replace(nil) // Only the start of devices can fail.

	var wait sync.WaitGroup

	for _, node := range p.nodes {
		wait.Go(node.Close)
	}

	for _, device := range p.devices {
		wait.Go(device.stop)
	}

	wait.Wait()
}

// Node returns a Talos node by name, or nil.
func (p *Plant) Node(name string) *talosnode.Node { return p.nodes[name] }

// Modbus returns a Modbus device by name, or nil.
func (p *Plant) Modbus(name string) *modbustest.Device {
	if d, ok := p.devices[name].(*modbusDevice); ok {
		return d.device
	}

	return nil
}

// OPCUA returns an OPC UA server by name, or nil.
func (p *Plant) OPCUA(name string) *opcuatest.Server {
	if d, ok := p.devices[name].(*opcuaDevice); ok {
		return d.server
	}

	return nil
}

// EtherNetIP returns an EtherNet/IP controller by name, or nil.
func (p *Plant) EtherNetIP(name string) *ethernetiptest.Device {
	if d, ok := p.devices[name].(*etherNetIPDevice); ok {
		return d.device
	}

	return nil
}

// S7 returns a Siemens PLC by name, or nil.
func (p *Plant) S7(name string) *s7test.Device {
	if d, ok := p.devices[name].(*s7Device); ok {
		return d.device
	}

	return nil
}

// List returns the status of all members, in the order of the Spec, and then that of the simulated IOModules.
func (p *Plant) List() []Status {
	var out []Status

	for _, name := range p.names {
		if node := p.nodes[name]; node != nil {
			hw := node.Hardware()
			out = append(out, Status{
				Name: name, Kind: "talos", Address: node.Address(), State: string(node.Stage()), MachineStage: node.MachineStage(),
				Waits: node.Waits(), Fault: string(node.Fault()), UUID: cmp.Or(hw.MetaUUID, hw.UUID), Fingerprint: node.Fingerprint(),
				EtcdMembers: node.EtcdMembers(), Bootstraps: node.Bootstraps(), Reboots: node.Reboots(), Asked: len(node.Identities()),
			})
		}

		if device := p.devices[name]; device != nil {
			status := device.status()
			status.Name = name
			if name == "oven" && p.process != nil {
				status.Display = p.process.OvenDisplay()
			}
			out = append(out, status)
		}
	}

	return append(out, p.simulation.list()...)
}

// Configurations returns a record of every configuration that each Talos node has received: size, role and response.
func (p *Plant) Configurations() map[string][]talosnode.Received {
	out := make(map[string][]talosnode.Received, len(p.nodes))
	for name, node := range p.nodes {
		out[name] = node.Configurations()
	}

	return out
}

// Fault injects a fault into a member of the plant. It replaces the member's current fault. A simulated IOModule hides a member with
// the same name.
func (p *Plant) Fault(name, mode string) error {
	if mode == "" {
		return errors.New("no fault named")
	}

	if found, err := p.simulation.inject(name, mode); found {
		return err
	}

	if node := p.nodes[name]; node != nil {
		return node.Inject(talosnode.Fault(mode))
	}

	if device := p.devices[name]; device != nil {
		return device.inject(mode)
	}

	return p.unknown(name)
}

// Heal removes the fault of a member.
func (p *Plant) Heal(name string) error {
	if found, err := p.simulation.inject(name, ""); found {
		return err
	}

	if node := p.nodes[name]; node != nil {
		return node.Heal()
	}

	if device := p.devices[name]; device != nil {
		return device.inject("")
	}

	return p.unknown(name)
}

// Equipment returns the true state of the equipment of the example plant.
func (p *Plant) Equipment() process.State { return p.process.State() }

// Do acts at the equipment of the example plant. For example, it drains the tank.
func (p *Plant) Do(ctx context.Context, name, action string) error {
	if p.process == nil {
		return errors.New("this plant has no process: only the example plant has one")
	}

	return p.process.Do(ctx, name+" "+action)
}

// Wipe returns a Talos node to maintenance mode.
func (p *Plant) Wipe(name string) error { return p.withNode(name, (*talosnode.Node).Wipe) }

// PowerCycle switches a Talos node off and on again.
func (p *Plant) PowerCycle(name string) error { return p.withNode(name, (*talosnode.Node).PowerCycle) }

// Patch applies a strategic merge patch to the running configuration of a Talos node, without the knowledge of
// fieldplane.
func (p *Plant) Patch(name, patch string) error {
	return p.withNode(name, func(node *talosnode.Node) error { return node.PatchConfiguration([]byte(patch)) })
}

// SetUUID overrides a Talos node's UUID in META. An empty text removes the override.
func (p *Plant) SetUUID(name, text string) error {
	return p.withNode(name, func(node *talosnode.Node) error { return node.SetMetaUUID(text) })
}

// Swap exchanges the addresses of two Talos nodes.
func (p *Plant) Swap(name, other string) error {
	return p.withNode(name, func(a *talosnode.Node) error {
		return p.withNode(other, func(b *talosnode.Node) error { return talosnode.Swap(a, b) })
	})
}

func (p *Plant) withNode(name string, do func(*talosnode.Node) error) error {
	if node := p.nodes[name]; node != nil {
		return do(node)
	}

	if p.devices[name] != nil {
		return fmt.Errorf("%q is not a Talos node", name)
	}

	return p.unknown(name)
}

func (p *Plant) unknown(name string) error {
	var names []string
	for _, member := range p.List() {
		names = append(names, member.Name)
	}

	return fmt.Errorf("no %q in this plant, only %s", name, strings.Join(names, ", "))
}
