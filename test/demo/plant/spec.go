package plant

import (
	"fmt"
	"net"
	"os"
	"strconv"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

// Spec describes a plant. Its file format is YAML or JSON.
type Spec struct {
	Talos      []TalosSpec      `json:"talos,omitempty"`
	Modbus     []ModbusSpec     `json:"modbus,omitempty"`
	OPCUA      []OPCUASpec      `json:"opcua,omitempty"`
	EtherNetIP []EtherNetIPSpec `json:"ethernetip,omitempty"`
	S7         []S7Spec         `json:"s7,omitempty"`

	// process is true for the example plant, whose values move.
	process bool
}

// TalosSpec describes a Talos node that starts in maintenance mode.
type TalosSpec struct {
	Name string `json:"name"`
	// Address is a loopback address. The default port is 50000.
	Address string `json:"address"`
	// Talos is the version of the boot medium, v1.15.0 by default. Maintenance mode behaves differently before v1.13.
	Talos string `json:"talos,omitempty"`

	talosnode.Build `json:",inline"`

	// InstalledOn is the path of a disk that has Talos already.
	InstalledOn string `json:"installedOn,omitempty"`
	// NoDHCPHostname means that DHCP gives no host name.
	NoDHCPHostname bool `json:"noDHCPHostname,omitempty"`

	// The durations are those of talosnode.Options. If zero, its defaults apply.
	Install  metav1.Duration `json:"install,omitzero"`
	Reboot   metav1.Duration `json:"reboot,omitzero"`
	Boot     metav1.Duration `json:"boot,omitzero"`
	EtcdJoin metav1.Duration `json:"etcdJoin,omitzero"`
	PodDelay metav1.Duration `json:"podDelay,omitzero"`
	PodStart metav1.Duration `json:"podStart,omitzero"`
	// NoSMBIOSReads is the number of first readings that find no system information.
	NoSMBIOSReads int `json:"noSMBIOSReads,omitempty"`
	// MissingImages are images that do not exist. Images of Kubernetes with a patch version above 20 never exist.
	MissingImages []string `json:"missingImages,omitempty"`

	talosnode.Hardware `json:",inline"`
}

// ModbusSpec describes a Modbus TCP device.
type ModbusSpec struct {
	Name string `json:"name"`
	// Address is a loopback address with port.
	Address string       `json:"address"`
	Units   []ModbusUnit `json:"units"`
	// MaxClients is the maximum number of connections. The device closes further ones. 0 means no limit.
	MaxClients int `json:"maxClients,omitempty"`
	// RequestDelay and ConnectDelay are how long the device ignores requests after a response and after a connect.
	RequestDelay metav1.Duration `json:"requestDelay,omitzero"`
	ConnectDelay metav1.Duration `json:"connectDelay,omitzero"`
	// MaxRead is the maximum number of registers or bits in a read. Reads of undeclared addresses always fail.
	MaxRead int `json:"maxRead,omitempty"`
}

// ModbusUnit is one unit id of a device.
type ModbusUnit struct {
	ID uint8 `json:"id"`
	// Vendor, Product and Revision are the device identification (function 43/14). If all are empty, the unit has none.
	Vendor   string `json:"vendor,omitempty"`
	Product  string `json:"product,omitempty"`
	Revision string `json:"revision,omitempty"`

	Registers []ModbusRegisters `json:"registers,omitempty"`

	// Unsupported maps function codes to their exceptions. With 0, the unit does not reply.
	Unsupported map[uint8]uint8 `json:"unsupported,omitempty"`
	// WriteBlocks are accepted only as a whole.
	WriteBlocks []modbustest.Block `json:"writeBlocks,omitempty"`
	// BitsFromZero makes the unit ignore the address in reads of coils and discrete inputs.
	BitsFromZero bool `json:"bitsFromZero,omitempty"`
}

// ModbusRegisters is a range of consecutive registers.
type ModbusRegisters struct {
	// Table is holding, input, coil or discrete.
	Table   string   `json:"table"`
	Address uint16   `json:"address"`
	Values  []uint16 `json:"values"`
}

// OPCUASpec describes an OPC UA server with the security policies None and Basic256Sha256. opcuatest.Thumbprint is the
// thumbprint of its certificate.
type OPCUASpec struct {
	Name string `json:"name"`
	// Address is a loopback address with port.
	Address string `json:"address"`
	Product string `json:"product,omitempty"`
	// Users maps user names to passwords. If empty, anonymous users may read.
	Users     map[string]string `json:"users,omitempty"`
	Variables []OPCUAVariable   `json:"variables,omitempty"`
}

// OPCUAVariable is a variable of a server.
type OPCUAVariable struct {
	// Path is the path below Objects, such as Line/Mixer/Temperature.
	Path string `json:"path"`
	// Value is a bool, a string or a number. A number becomes a Double.
	Value any     `json:"value"`
	Unit  string  `json:"unit,omitempty"`
	Low   float64 `json:"low,omitempty"`
	High  float64 `json:"high,omitempty"`
	// Writable allows clients to write the variable.
	Writable bool `json:"writable,omitempty"`
}

// EtherNetIPSpec describes an EtherNet/IP controller.
type EtherNetIPSpec struct {
	Name string `json:"name"`
	// Address is a loopback address with port.
	Address string `json:"address"`
	Product string `json:"product,omitempty"`
	// Slot is the chassis slot of the CPU, which clients reach with the path "1,SLOT". If nil, clients connect
	// directly.
	Slot *uint8          `json:"slot,omitempty"`
	Tags []EtherNetIPTag `json:"tags,omitempty"`
}

// EtherNetIPTag is a tag of a controller.
type EtherNetIPTag struct {
	// Name is the tag name, with its program if it has one: Program:Main.Speed.
	Name string `json:"name"`
	// Type is BOOL, INT, DINT, REAL or STRING.
	Type string `json:"type"`
	// Size is the number of array elements; 0 means that the tag is no array.
	Size int `json:"size,omitempty"`
	// ReadOnly makes the tag read-only for clients.
	ReadOnly bool `json:"readOnly,omitempty"`
}

// Load reads a Spec from a file.
func Load(path string) (Spec, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return Spec{}, err
	}

	var spec Spec
	if err := yaml.UnmarshalStrict(data, &spec); err != nil {
		return Spec{}, fmt.Errorf("%s: %w", path, err)
	}

	return spec, nil
}

// Example returns the example plant of the project. It has a future control plane and two future workers, a virtual
// machine without a serial number, two machines with the same UUID, five Modbus devices, an OPC UA server, an
// EtherNet/IP controller and a Siemens PLC. A process moves the values of the devices.
func Example() Spec { return ExampleAt(50) }

// ExampleAt returns the example plant with Talos nodes in 127.0.<third>.0/24 and devices in the next network. Tests use
// it to avoid conflicts with a running plant. The UUIDs also depend on third, because a machine belongs to only one
// namespace.
func ExampleAt(third int) Spec {
	talos := func(last int) string { return fmt.Sprintf("127.0.%d.%d", third, last) }
	device := func(last int) string { return fmt.Sprintf("127.0.%d.%d:5020", third+1, last) }

	nic := func(mac string) []talosnode.Link {
		return []talosnode.Link{{Name: "eth0", MAC: mac, Driver: "igb"}, {Name: "lo0", Virtual: true}}
	}

	nvme := func(serial string) []talosnode.Disk {
		return []talosnode.Disk{
			{
				Path:      "/dev/nvme0n1",
				SizeBytes: 512_110_190_592,
				Model:     "SAMSUNG MZVL2512HCJQ",
				Serial:    serial,
				WWID:      "eui.00253845" + serial,
				Transport: "nvme",
			},
			{
				Path:       "/dev/sda",
				SizeBytes:  2_000_398_934_016,
				Model:      "ST2000NX0253",
				Serial:     "W" + serial,
				Transport:  "sata",
				Rotational: true,
			},
		}
	}

	box := func(uuid, serial, mac, disk string) talosnode.Hardware {
		return talosnode.Hardware{
			UUID: uuid, Serial: serial, Manufacturer: "Advantech", Product: "ARK-3534", Links: nic(mac), Disks: nvme(disk),
		}
	}

	vm := talosnode.Hardware{
		UUID: "5a0e6c1e-3c1b-4d7e-9f0a-7c5d1b2e4f60", Manufacturer: "QEMU", Product: "Standard PC (Q35 + ICH9, 2009)",
		Links: []talosnode.Link{{Name: "ens18", MAC: "bc:24:11:5e:07:44", Driver: "virtio_net"}},
		Disks: []talosnode.Disk{{Path: "/dev/vda", SizeBytes: 34_359_738_368, Transport: "virtio"}},
	}

	uuid := func(last int) string {
		return fmt.Sprintf("3f1d2c%02x-5a69-4788-9c0d-1e2f3a4b5c%02d", (third+25)&0xff, last)
	}
	sharedUUID := fmt.Sprintf("b2f8a6%02x-1c3e-4a57-8d90-6e5f7a8b9c0d", (third+162)&0xff)

	line := func(id uint8, product string, values ...uint16) ModbusUnit {
		return ModbusUnit{
			ID: id, Vendor: "fieldplane", Product: product, Revision: "1.0",
			Registers: []ModbusRegisters{
				{Table: "holding", Address: 0, Values: values},
				{Table: "input", Address: 0, Values: values},
				{Table: "coil", Address: 0, Values: []uint16{1, 0, 1, 0}},
				{Table: "discrete", Address: 0, Values: []uint16{0, 1, 0, 1}},
			},
		}
	}

	return Spec{
		process: true,
		Talos: []TalosSpec{
			{Name: "control-1", Address: talos(1), Hardware: box(uuid(1), "ADV2345001", "c4:00:ad:10:50:01", "S64KNX0T100001")},
			{Name: "worker-1", Address: talos(2), Hardware: box(uuid(2), "ADV2345002", "c4:00:ad:10:50:02", "S64KNX0T100002")},
			{
				Name:     "worker-2",
				Address:  talos(3),
				Talos:    "v1.15.0-rc.0",
				Hardware: box(uuid(3), "ADV2345003", "c4:00:ad:10:50:03", "S64KNX0T100003"),
			},
			{Name: "weak-1", Address: talos(4), Hardware: vm},
			{Name: "twin-a", Address: talos(5), Hardware: box(sharedUUID, "ADV2345005", "c4:00:ad:10:50:05", "S64KNX0T100005")},
			{Name: "twin-b", Address: talos(6), Hardware: box(sharedUUID, "ADV2345006", "c4:00:ad:10:50:06", "S64KNX0T100006")},
		},
		Modbus: []ModbusSpec{
			{Name: "mixer", Address: device(1), Units: []ModbusUnit{line(1, "Mixer", 215, 1480, 0, 37)}},
			{Name: "tank", Address: device(2), Units: []ModbusUnit{line(1, "Tank", 642, 88, 1, 0)}},
			{Name: "gateway", Address: device(3), Units: []ModbusUnit{line(1, "Pump", 55, 1), line(2, "Valve", 100, 0)}},
			{Name: "fan", Address: device(6), Units: []ModbusUnit{line(1, "Drive", 0)}},
			{Name: "oven", Address: device(7), Units: []ModbusUnit{line(1, "Oven", 0)}},
			{Name: "pump-1", Address: device(11), Units: []ModbusUnit{line(1, "Drive", 0)}},
			{Name: "pump-2", Address: device(12), Units: []ModbusUnit{line(1, "Drive", 0)}},
			{Name: "well", Address: device(13), Units: []ModbusUnit{line(1, "Level", 0)}},
		},
		OPCUA: []OPCUASpec{{
			Name: "press", Address: fmt.Sprintf("127.0.%d.4:4840", third+1), Product: "Press", Variables: pressVariables(),
		}},
		EtherNetIP: []EtherNetIPSpec{{
			Name: "packer", Address: fmt.Sprintf("127.0.%d.5:44818", third+1), Product: "1756-L83E/B", Slot: new(uint8), Tags: packerTags(),
		}},
		// Only root may listen on port 102.
		S7: []S7Spec{{
			Name: "filler", Address: fmt.Sprintf("127.0.%d.8:1102", third+1), Blocks: []S7Block{{Number: 1, Size: 8}, {Number: 2}},
		}},
	}
}

// pressVariables returns the variables of a press with four cylinders. Some variables are below objects, others below
// variables.
func pressVariables() []OPCUAVariable {
	variables := []OPCUAVariable{
		{Path: "Press/State", Value: "Running"},
		{Path: "Press/Cycles", Value: 184_302.0},
		{Path: "Press/CycleTime", Value: 4.2, Unit: "s", High: 60},
		{Path: "Press/Force", Value: 812.5, Unit: "kN", High: 1000},
		{Path: "Press/Force/Setpoint", Value: 815.0, Unit: "kN", High: 1000, Writable: true},
		{Path: "Press/Watchdog", Value: false, Writable: true},
		{Path: "Press/Doors/Front/Closed", Value: true},
		{Path: "Press/Doors/Rear/Closed", Value: true},
	}
	for i := range 4 {
		at := fmt.Sprintf("Press/Cylinders/%d/", i+1)
		variables = append(variables,
			OPCUAVariable{Path: at + "Pressure", Value: 148.0 + float64(i), Unit: "bar", High: 250},
			OPCUAVariable{Path: at + "Pressure/Limit", Value: 240.0, Unit: "bar", High: 250, Writable: true},
			OPCUAVariable{Path: at + "Position", Value: 12.5, Unit: "mm", Low: -5, High: 400},
			OPCUAVariable{Path: at + "Temperature", Value: 41.3, Unit: "°C", Low: -40, High: 150},
			OPCUAVariable{Path: at + "Valve/Open", Value: i%2 == 0},
			OPCUAVariable{Path: at + "Valve/Strokes", Value: 90_211.0},
		)
	}
	return variables
}

func packerTags() []EtherNetIPTag {
	tags := []EtherNetIPTag{
		{Name: "Running", Type: "BOOL"},
		{Name: "Speed", Type: "REAL"},
		{Name: "Batch", Type: "STRING"},
		{Name: "Rejects", Type: "DINT", Size: 8},
		{Name: "Program:Packing.Step", Type: "INT"},
		{Name: "Program:Packing.Cartons", Type: "DINT", ReadOnly: true},
		{Name: "Program:Packing.StateCurrent", Type: "DINT", ReadOnly: true},
		{Name: "Program:Packing.Heartbeat", Type: "DINT", ReadOnly: true},
		{Name: "Program:Packing.CntrlCmd", Type: "DINT"},
		{Name: "Program:Packing.BatchSize", Type: "DINT"},
		{Name: "Program:Packing.Watchdog", Type: "DINT"},
	}
	for i := range 6 {
		tags = append(tags,
			EtherNetIPTag{Name: fmt.Sprintf("Axis%d_Position", i+1), Type: "REAL"},
			EtherNetIPTag{Name: fmt.Sprintf("Axis%d_Fault", i+1), Type: "DINT", ReadOnly: true},
		)
	}
	return tags
}

// loopback ensures that address is a loopback address and adds the port if it has none.
func loopback(address string, port int) (string, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
		address = net.JoinHostPort(address, strconv.Itoa(port))
	}

	if ip := net.ParseIP(host); ip == nil || !ip.IsLoopback() {
		return "", fmt.Errorf("%q is not a loopback address", host)
	}

	return address, nil
}
