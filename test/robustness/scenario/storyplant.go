package scenario

import (
	"cmp"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/demo/plant/process"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

const (
	storyUnit = "unit0"
	// stopPoint stands for the point that stops the equipment, which depends on the plant.
	stopPoint = -2
)

// StoryPlant is a small plant with one Unit. By default, its PLC uses Modbus, and has one Output for the pump.
type StoryPlant struct {
	Name     string
	protocol v1alpha1.Protocol
	// buttons and machine replace the Output by stop commands.
	buttons, machine bool
	writeOnly        bool
	watchdog         bool
	// heater adds an Output at the PLC, and mixer one at a second device.
	heater, mixer bool
	// resets adds a reset sequence that writes the Output of the pump.
	resets bool
}

// over returns the plant with another protocol.
func (p StoryPlant) over(protocol v1alpha1.Protocol) StoryPlant {
	p.Name += " over " + string(protocol)
	p.protocol = protocol
	return p
}

func (p StoryPlant) design() equipment.Design {
	design := equipment.Design{
		Machine: p.machine, Buttons: p.buttons, HasWatchdog: p.watchdog, StoppingTime: 2 * time.Second, Beat: time.Second,
	}
	if p.mixer {
		design.Sensors = 1
	}
	return design
}

// resolve replaces stopPoint in a fault.
func (p StoryPlant) resolve(event any) any {
	if fault, ok := event.(history.Fault); ok && fault.Point == stopPoint {
		fault.Point = p.design().StopPoint()
		return fault
	}
	return event
}

func (p StoryPlant) build() Plant {
	plant := Plant{Equipment: new(p.design()), Units: []Unit{p.unit()}}
	for line := range plant.Equipment.Sensors + 1 {
		device := Device{Line: line, Delay: 2 * time.Millisecond, Declared: InTags}
		device.Options = devices.Options{Protocol: cmp.Or(p.protocol, v1alpha1.ProtocolModbus), Points: equipment.Points(0)}
		plant.Devices = append(plant.Devices, device)
	}
	return plant
}

func (p StoryPlant) unit() Unit {
	unit := Unit{Namespace: "north", Name: storyUnit}
	unit.Sequences = map[v1alpha1.SequenceName][]v1alpha1.Step{}
	declare := func(list *[]Tag, tag Tag) string {
		tag.Period = time.Second
		*list = append(*list, tag)
		return unit.path(tag)
	}
	command := func(name string, point int, pulse time.Duration) string {
		return declare(
			&unit.LogicTags,
			Tag{Name: name, Point: point, Access: v1alpha1.AccessWrite, Role: v1alpha1.TagRoleCommand, Pulse: pulse},
		)
	}
	var start []v1alpha1.Step
	switchOn := func(name string, device, point int, access v1alpha1.Access) {
		start = append(start, write(declare(&unit.Tags, Tag{Name: name, Device: device, Point: point, Access: access}), true))
	}
	switch {
	case p.machine:
		register := command("command", equipment.Command, 0)
		start = []v1alpha1.Step{write(register, int(process.Reset)), {Wait: duration(time.Second)}, write(register, int(process.Start))}
		unit.Sequences[v1alpha1.SequenceHold] = []v1alpha1.Step{write(register, int(process.Hold))}
		unit.Sequences[v1alpha1.SequenceStop] = []v1alpha1.Step{write(register, int(process.Stop))}
		unit.Sequences[v1alpha1.SequenceAbort] = []v1alpha1.Step{write(register, int(process.Abort))}
	case p.buttons:
		// The valve is opened by hand, so only the stop button ends the flow.
		start = []v1alpha1.Step{write(command("start", equipment.Button, time.Second), true)}
		unit.Sequences[v1alpha1.SequenceStop] = []v1alpha1.Step{write(command("stop", equipment.StopButton, time.Second), true)}
	case p.writeOnly:
		switchOn("pump", 0, equipment.Pump, v1alpha1.AccessWrite)
	default:
		switchOn("pump", 0, equipment.Pump, v1alpha1.AccessReadWrite)
	}
	if p.heater {
		switchOn("heater", 0, equipment.Heater, v1alpha1.AccessReadWrite)
	}
	if p.mixer {
		switchOn("mixer", 1, equipment.Mixer, v1alpha1.AccessReadWrite)
	}
	unit.Sequences[v1alpha1.SequenceStart] = start
	unit.Sequences[v1alpha1.SequenceRestart] = start
	if p.resets {
		unit.Sequences[v1alpha1.SequenceReset] = []v1alpha1.Step{write(start[0].Write.Tag, false)}
	}
	if p.watchdog {
		declare(
			&unit.LogicTags,
			Tag{Name: "watchdog", Point: equipment.Watchdog, Access: v1alpha1.AccessWrite, Role: v1alpha1.TagRoleWatchdog},
		)
	}
	flow := declare(&unit.LogicTags, Tag{Name: "flow", Point: equipment.Flow, Access: v1alpha1.AccessRead})
	if p.machine || p.buttons || p.watchdog {
		unit.SafeWhen = []v1alpha1.TagCondition{{Tag: flow, Below: new(1.0)}}
		// The watchdog cuts the pump after 5 s, and the flow ends 2 s later.
		unit.SafeWithin = duration(10 * time.Second)
	}
	return unit
}
