package scenario

import (
	"cmp"
	"math/rand/v2"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
)

// addFeatures gives the plant of a day some optional settings and equipment.
func (p *Plant) addFeatures(r *rand.Rand) {
	p.FaultTime = pick(r, 0, 0, 0, 3*time.Second, 12*time.Second)
	// The fallback time of a device must outlast each gap that is tolerated.
	if p.FaultTime <= v1alpha1.DefaultFaultTime && oneIn(r, 3) {
		p.refreshValves()
	}
	if oneIn(r, 3) {
		p.addHeartbeat(r.IntN(len(p.Devices)))
	}
	if oneIn(r, 3) {
		p.addCounter(r.IntN(len(p.Devices)))
	}
	if oneIn(r, 3) {
		p.addMeter(r)
	}
}

// faultTime returns the shortest gap that may hold a Unit.
func (p Plant) faultTime() time.Duration { return cmp.Or(p.FaultTime, v1alpha1.DefaultFaultTime) }

func (p *Plant) refreshValves() {
	for _, unit := range p.Units {
		for i, tag := range unit.Tags {
			if tag.Name == valveTag {
				unit.Tags[i].RefreshPeriod = 3 * time.Second
				p.Devices[tag.Device].FallsBack = append(p.Devices[tag.Device].FallsBack, tag.Point)
			}
		}
	}
}

func (p *Plant) addHeartbeat(index int) {
	device := &p.Devices[index]
	device.Heartbeat = new(device.addCountingPoint())
}

// addCounter gives the first Unit an amount that no day reaches.
func (p *Plant) addCounter(device int) {
	unit := &p.Units[0]
	counter := unit.addInput(meterTag, device, p.Devices[device].addCountingPoint())
	full := v1alpha1.TagCondition{Tag: counter, Above: new(30000.0)}
	unit.CompleteWhen = &v1alpha1.CompleteWhen{TagCondition: full, Counter: v1alpha1.CounterTotal}
}

// addMeter adds a last device, which all Units only monitor. If the plant has a gateway, the meter shares it with the drives.
func (p *Plant) addMeter(r *rand.Rand) {
	index := len(p.Devices)
	previous := p.Devices[index-1]
	meter := Device{Line: index, Delay: previous.Delay, Declared: InTags, MonitorOnly: true}
	meter.Protocol = pick(r, devices.Protocols()...)
	if previous.DefaultConnections {
		meter.Line = previous.Line
		meter.Protocol = previous.Protocol
	}
	meter.chooseFamily(r)
	point := meter.addCountingPoint()
	p.Devices = append(p.Devices, meter)
	for i := range p.Units {
		p.Units[i].addInput("energy", index, point)
	}
}

func (d *Device) addCountingPoint() int {
	point := len(d.Points)
	d.Points = append(d.Points, v1alpha1.DataTypeInt16)
	d.Counting = append(d.Counting, point)
	return point
}

// addInput returns the name of the new tag in conditions.
func (u *Unit) addInput(name string, device, point int) string {
	tag := Tag{Name: name, Device: device, Point: point, Access: v1alpha1.AccessRead, Period: time.Second}
	u.LogicTags = append(u.LogicTags, tag)
	return u.path(tag)
}
