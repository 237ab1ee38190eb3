package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/s7test"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
)

// pointsPerUnit is the number of points that each device has for each Unit. The last one is an input.
const pointsPerUnit = devices.GroupSize

// Plant is the equipment of a scenario. It is healthy and correctly declared.
type Plant struct {
	Devices []Device
	Units   []Unit
	// SlowLink gives all IOModules and tags the settings for mobile radio.
	SlowLink bool
	// Equipment is the process behind the devices. If it is nil, only the test changes their values.
	Equipment *equipment.Design
	// UnitLast creates the only Unit after its tags, so that the server can check their use.
	UnitLast bool
	// OnlyRanges declares only the range of level and flow, so that a broken wire gives an implausible reading.
	OnlyRanges bool
	// FaultTime is that of all IOModules, or 0 for the default.
	FaultTime time.Duration
}

// Declaration is the kind of object that has the addresses of a device.
type Declaration string

// The declarations.
const (
	InTags    Declaration = "tags"
	InModule  Declaration = "module"
	InProfile Declaration = "profile"
)

// Device is a device of a plant.
type Device struct {
	devices.Options
	// Line is the index of the device's Modbus gateway, or its own index.
	Line     int
	Delay    time.Duration
	Declared Declaration
	// Heartbeat is the point that the IOModule declares as its heartbeat, or nil.
	Heartbeat *int
	// Counting has the points that count up by themselves.
	Counting []int
	// MonitorOnly is that of the device's ControlModules.
	MonitorOnly bool
}

// Unit is a Unit with one ControlModule for each of its devices.
type Unit struct {
	Namespace, Name string
	Tags            []Tag
	// LogicTags are the tags that only Units with Logic have. They have no safe values.
	LogicTags []Tag
	// AlarmTags are the inputs that excursions change.
	AlarmTags []Tag
	Logic
	// Publish may be nil.
	Publish *v1alpha1.UnitPublish
}

func (u Unit) allTags() []Tag { return slices.Concat(u.Tags, u.LogicTags, u.AlarmTags) }

func (u Unit) hasLogic() bool { return len(u.LogicTags) > 0 }

// Tag is a tag for a point. In Unit.Tags, those that can be written have a safe value.
type Tag struct {
	Name          string
	Device, Point int
	Access        v1alpha1.Access
	Period        time.Duration
	OnDifference  v1alpha1.DifferencePolicy
	// Role is empty for inputs and Outputs.
	Role v1alpha1.TagRole
	// Pulse is 0 for a tag that is no button.
	Pulse time.Duration
	// RefreshPeriod is 0 for a point that keeps its value.
	RefreshPeriod time.Duration
	// Alarm may be nil.
	Alarm *v1alpha1.TagAlarm
}

func generatePlant(r *rand.Rand) Plant {
	plant := draftPlant(r)
	plant.completeRestarts()
	return plant
}

// draftPlant returns a plant that still needs completeRestarts.
func draftPlant(r *rand.Rand) Plant {
	var plant Plant
	namespaces := pick(r, []string{"north"}, []string{"north"}, []string{"north", "north"}, []string{"north", "south"})
	for range pick(r, 1, 2, 2, 3) {
		plant.addDevice(r, namespaces)
	}
	for _, namespace := range namespaces {
		plant.addUnit(r, namespace)
	}
	return plant
}

func (p *Plant) addDevice(r *rand.Rand, namespaces []string) {
	device := Device{
		Line:     len(p.Devices),
		Delay:    pick(r, 2*time.Millisecond, 10*time.Millisecond, 120*time.Millisecond),
		Declared: pick(r, InTags, InTags, InModule, InProfile),
	}
	device.Protocol = pick(r, append(devices.Protocols(), v1alpha1.ProtocolModbus)...)
	// A slow line has no time for many requests.
	device.Scattered = oneIn(r, 2) && device.Delay < 100*time.Millisecond
	device.ByIndex = oneIn(r, 2)
	// Each namespace has its own probe, and so needs its own connection.
	device.OneConnection = oneIn(r, 4) && !slices.Contains(namespaces, "south")
	for range pointsPerUnit * len(namespaces) {
		device.Points = append(device.Points, pick(r, v1alpha1.DataTypeInt16, v1alpha1.DataTypeFloat32, v1alpha1.DataTypeBool))
	}
	if device.Protocol == v1alpha1.ProtocolModbus && oneIn(r, 2) {
		device.addQuirks(r)
	}
	device.chooseFraming()
	device.chooseFamily(r)
	if len(p.Devices) == 1 && p.Devices[0].Protocol == v1alpha1.ProtocolModbus && oneIn(r, 2) {
		p.Devices[0].Delay = min(p.Devices[0].Delay, 10*time.Millisecond)
		device = p.Devices[0]
	}
	p.Devices = append(p.Devices, device)
}

// chooseFraming puts the slower Modbus devices with one connection behind a serial server.
func (d *Device) chooseFraming() {
	d.Quirks.RTU = d.Protocol == v1alpha1.ProtocolModbus && d.OneConnection && d.Delay >= 10*time.Millisecond
}

func (d *Device) chooseFamily(r *rand.Rand) {
	if d.Protocol == v1alpha1.ProtocolS7 {
		d.Family = pick(r, s7test.S7300, s7test.S7400, s7test.S71200, s7test.S71500)
	}
}

func (d *Device) addQuirks(r *rand.Rand) {
	d.Quirks = devices.Quirks{MultipleOnly: oneIn(r, 2), Bits: oneIn(r, 2), Blocks: oneIn(r, 2), MaxRead: pick(r, 0, 4)}
	d.Scattered = d.Scattered && !d.Quirks.Blocks
	// A slow line has no time for the additional requests.
	d.Delay = min(d.Delay, 10*time.Millisecond)
	// Two clients cannot keep a pause between their requests.
	if d.OneConnection {
		d.Quirks.Pause = pick(r, 0, 20*time.Millisecond, 50*time.Millisecond)
	}
}

func (p *Plant) addUnit(r *rand.Rand, namespace string) {
	unit := Unit{Namespace: namespace, Name: fmt.Sprint("unit", len(p.Units))}
	first := pointsPerUnit * len(p.Units)
	if namespace == "south" && oneIn(r, 2) {
		// Tenants do not know each other, and can declare the same outputs.
		first = 0
	}
	for device := range p.Devices {
		for i, letter := range r.Perm(pointsPerUnit) {
			tag := Tag{Name: fmt.Sprintf("%c%d", 'a'+letter, first+i), Device: device, Point: first + i, Access: v1alpha1.AccessRead}
			tag.Period = pick(r, time.Second, time.Second, 2*time.Second, time.Minute)
			if i < pointsPerUnit-1 {
				tag.Access = v1alpha1.AccessReadWrite
				switch r.IntN(8) {
				case 0:
					if p.Devices[device].Rewritten(tag.Point) == nil {
						tag.Access = v1alpha1.AccessWrite
					}
				case 1:
					tag.OnDifference = pick(r, v1alpha1.DifferenceReport, v1alpha1.DifferenceAccept)
				}
			}
			unit.Tags = append(unit.Tags, tag)
		}
	}
	if oneIn(r, 2) {
		p.addLogic(r, &unit)
	}
	p.Units = append(p.Units, unit)
}

func (p Plant) String() string {
	var text strings.Builder
	if p.Equipment != nil {
		fmt.Fprintf(&text, "equipment: %+v, only ranges %t\n", *p.Equipment, p.OnlyRanges)
	}
	if p.Equipment != nil && p.Equipment.Vessel != nil {
		fmt.Fprintf(&text, "vessel: %+v\n", *p.Equipment.Vessel)
	}
	fmt.Fprintf(&text, "fault time: %s\n", p.faultTime())
	for i, d := range p.Devices {
		if p.Equipment != nil {
			d.Points = nil
		}
		kind := string(d.Protocol)
		if d.Protocol == v1alpha1.ProtocolS7 {
			kind = d.Family.String()
		}
		fmt.Fprintf(&text, "device%d: %s %v, line %d, delay %s, addresses in %s, scattered %t, by index %t, one connection %t, %+v\n",
			i, kind, d.Points, d.Line, d.Delay, d.Declared, d.Scattered, d.ByIndex, d.OneConnection, d.Quirks)
		fmt.Fprintf(&text, "  heartbeat %t, monitor only %t, breaks high %t\n", d.Heartbeat != nil, d.MonitorOnly, d.BreaksHigh)
	}
	for _, unit := range p.Units {
		fmt.Fprintf(&text, "%s/%s: %v\n%s", unit.Namespace, unit.Name, unit.allTags(), unit.describe())
		if unit.Publish != nil {
			fmt.Fprintf(&text, "publishes %s to %s by MQTT %s\n", unit.Publish.Format, unit.Publish.Broker, unit.Publish.ProtocolVersion)
		}
	}
	return text.String()
}

func (t Tag) String() string {
	text := fmt.Sprintf("device%d/%s at %d %s %s %s%s", t.Device, t.Name, t.Point, t.Access, t.Period, t.OnDifference, t.Role)
	text = strings.TrimSpace(text)
	if t.RefreshPeriod > 0 {
		text += fmt.Sprint(" refreshed each ", t.RefreshPeriod)
	}
	if t.Alarm != nil {
		text += fmt.Sprint(" alarm after ", t.Alarm.EffectiveDelay())
	}
	return text + ";"
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func oneIn(r *rand.Rand, n int) bool { return r.IntN(n) == 0 }
