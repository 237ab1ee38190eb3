// Package devices has simulated devices that behave the same over Modbus, OPC UA, EtherNet/IP and S7. They have quirks and faults on
// request, and record what happens to their values. They run on loopback sockets, or in a testnet.Network with virtual time.
package devices

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/s7test"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
)

// Protocols returns the protocols of the devices.
func Protocols() []v1alpha1.Protocol {
	return []v1alpha1.Protocol{v1alpha1.ProtocolModbus, v1alpha1.ProtocolOPCUA, v1alpha1.ProtocolEtherNetIP, v1alpha1.ProtocolS7}
}

// Options describe a device.
type Options struct {
	Protocol v1alpha1.Protocol
	// Network is the network in memory, or nil for a real socket.
	Network *testnet.Network
	// Host is the IP address of the device. The default is 127.0.0.1.
	Host string
	// Points has the type of each point: bool, int16 or float32. Points count from 0, are writable, and start with the value 0.
	Points []v1alpha1.DataType
	// Scattered puts Modbus points so far apart that each needs its own request. Over S7, each group has its own block.
	Scattered bool
	// Family is that of an S7 device. It must report its mode and identity, which a LOGO! does not.
	Family s7test.Family
	// ByIndex makes OPC UA addresses name their namespace by index instead of URI.
	ByIndex bool
	// TokenLifetime limits the security tokens of an OPC UA server in memory.
	TokenLifetime time.Duration
	// OneConnection makes the device close every connection except the first. Spec declares that.
	OneConnection bool
	// DefaultConnections leaves maxConnections out of Spec, so that runtimes use a gateway through the probe.
	DefaultConnections bool
	// Watchdogs has the points that must change within each WatchdogTime.
	Watchdogs []int
	// FallsBack has the points that return to FallbackValue after FallbackTime without a write.
	FallsBack []int
	// BreaksHigh makes ReportNoValue show the highest int16, as a Siemens input with a broken wire does.
	BreaksHigh bool
	// Quirks apply only to Modbus. Spec has the settings for them.
	Quirks Quirks
}

// port is the TCP port of a simulator.
type port interface {
	Start() error
	StartIn(*testnet.Network) error
	Stop()
	Close() error
}

// simulator makes a Device available over one protocol.
type simulator interface {
	port
	spec(maxConnections *int32) v1alpha1.IOModuleSpec
	Endpoint() string
	address(point int) string
	setIdentity(identity)
	setUnresponsive(on bool)
	setDelay(time.Duration)
	limitConnections(n int)
}

// Mode shows whether a device runs its program. It responds in each mode. Only Modbus does not report the mode.
type Mode int

// The modes.
const (
	Running Mode = iota
	Stopped
	Faulted
)

// identity is what a device reports about itself. The numbers of the product and the firmware start at 0.
type identity struct {
	product, firmware int
	mode              Mode
}

func (i identity) productName() string { return fmt.Sprintf("Drive %d", 100+i.product) }
func (i identity) revision() string    { return fmt.Sprintf("1.%d", i.firmware) }

// Device is a device with numbered points. Its methods may be called concurrently.
type Device struct {
	options   Options
	simulator simulator

	mu        sync.Mutex
	points    []point
	record    []Entry
	identity  identity
	reordered bool
	// readbackDelay is the time until reads show a write.
	readbackDelay time.Duration
}

// Endpoint returns the URL of the device. Devices on one line have the same.
func (d *Device) Endpoint() string { return d.simulator.Endpoint() }

// anyPort makes a simulator choose a free port.
func (d *Device) anyPort() string { return cmp.Or(d.options.Host, "127.0.0.1") + ":0" }

// Start starts a device. The caller closes it.
func Start(options Options) (*Device, error) {
	d := newDevice(options)
	var err error
	switch options.Protocol {
	case v1alpha1.ProtocolModbus:
		d.simulator = newModbus(d)
	case v1alpha1.ProtocolOPCUA:
		d.simulator, err = newOPCUA(d)
	case v1alpha1.ProtocolEtherNetIP:
		d.simulator = newEtherNetIP(d)
	case v1alpha1.ProtocolS7:
		d.simulator = newS7(d)
	default:
		err = fmt.Errorf("protocol %q has no simulator", options.Protocol)
	}
	if err != nil {
		return nil, err
	}
	d.simulator.setIdentity(identity{})
	if options.OneConnection {
		d.simulator.limitConnections(1)
	}
	if options.Network != nil {
		return d, d.simulator.StartIn(options.Network)
	}
	return d, d.simulator.Start()
}

func newDevice(options Options) *Device {
	return &Device{options: options, points: make([]point, len(options.Points))}
}

// Close stops the device and frees its port.
func (d *Device) Close() {
	_ = d.simulator.Close()
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, p := range d.points {
		if p.fallback != nil {
			p.fallback.Stop()
		}
	}
}

// Options returns the description of the device.
func (d *Device) Options() Options { return d.options }

// Spec returns the specification of an IOModule for the device, without channels and defaults.
func (d *Device) Spec() v1alpha1.IOModuleSpec {
	if d.options.DefaultConnections {
		return d.simulator.spec(nil)
	}
	if d.options.OneConnection {
		return d.simulator.spec(new(int32(1)))
	}
	return d.simulator.spec(new(int32(8)))
}

// Address returns the address of a point for a tag or channel.
func (d *Device) Address(point int) string { return d.simulator.address(point) }

// Tag returns a read-only tag for a point. module is the name of the device's IOModule.
func (d *Device) Tag(name, module string, point int) v1alpha1.Tag {
	return v1alpha1.Tag{
		Name:        name,
		IOModuleRef: v1alpha1.IOModuleReference{Name: module},
		Address:     d.Address(point),
		DataType:    d.options.Points[point],
		Access:      v1alpha1.AccessRead,
	}
}

// Record returns all entries of the device's record, oldest first.
func (d *Device) Record() []Entry {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.record)
}

// PowerOff resets all connections and refuses new ones. The values stay: use Set for a device that loses them.
func (d *Device) PowerOff() { d.simulator.Stop() }

// PowerOn ends PowerOff.
func (d *Device) PowerOn() error { return d.simulator.Start() }

// Restart switches the device off for a time, and sets the values of some points. It returns when the device is on again.
func (d *Device) Restart(downtime time.Duration, values map[int]float64) error {
	d.PowerOff()
	for point := range d.options.Points {
		if value, ok := values[point]; ok {
			d.Set(point, value)
		}
	}
	time.Sleep(downtime)
	return d.PowerOn()
}

// Blackhole makes the device accept connections and lose all requests. Lost requests are not in the record.
func (d *Device) Blackhole(on bool) { d.simulator.setUnresponsive(on) }

// Delay delays every reply.
func (d *Device) Delay(delay time.Duration) { d.simulator.setDelay(delay) }

// Replace restarts the device as another product with the same points and values. Product 0 is the original one.
func (d *Device) Replace(product int) error {
	return d.restartWith(func() { d.identity.product = product })
}

// UpdateFirmware restarts the device with its next revision.
func (d *Device) UpdateFirmware() error {
	return d.restartWith(func() { d.identity.firmware++ })
}

// ReorderNamespaces restarts an OPC UA server with its two namespaces swapped. The other namespace belongs to another machine, which has
// nodes with the same names. Writes to them are in the record as Misdirected.
func (d *Device) ReorderNamespaces() error {
	return d.restartWith(func() { d.reordered = !d.reordered })
}

// SetMode changes the mode. Connections stay open.
func (d *Device) SetMode(mode Mode) { d.change(func() { d.identity.mode = mode }) }

// Halted reports whether the device does not run its program.
func (d *Device) Halted() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.identity.mode != Running
}

func (d *Device) restartWith(change func()) error {
	d.PowerOff()
	d.change(change)
	return d.PowerOn()
}

func (d *Device) change(change func()) {
	d.mu.Lock()
	change()
	identity := d.identity
	d.mu.Unlock()
	d.simulator.setIdentity(identity)
}
