package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/plant/process"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
)

const (
	// spareTags is the number of tags that keep a slow line busy for more than 8 s.
	spareTags = 140
	slowDelay = 60 * time.Millisecond
	// pulseTime is how long a sequence presses a button.
	pulseTime = time.Second
	// valveTime is how long a sequence waits between the valve and the pump.
	valveTime = 2 * time.Second
	// longDelay is a delay of an interlock that is longer than a change of runtime.
	longDelay = 30 * time.Second
)

// The names of tags that only a process has.
const (
	meterTag    = "meter"
	flowTag     = "flow"
	speedTag    = "speed"
	startTag    = "start"
	stopTag     = "stop"
	watchdogTag = "watchdog"
)

// engineer declares the Unit of some equipment, as the documentation advises.
type engineer struct {
	Unit
	r      *rand.Rand
	design equipment.Design
}

func generateDesign(r *rand.Rand) equipment.Design {
	design := equipment.Design{
		Machine:      oneIn(r, 3),
		Sensors:      r.IntN(2),
		StoppingTime: pick(r, 500*time.Millisecond, 2*time.Second, 6*time.Second),
		Dose:         pick(r, 0.0, 20, 20, 300, 300),
		Beat:         pick(r, 500*time.Millisecond, 500*time.Millisecond, time.Second),
	}
	design.Buttons = !design.Machine && oneIn(r, 2)
	design.KeepsOutputs = !design.Machine && oneIn(r, 2)
	design.HasWatchdog = (design.Machine || design.Buttons) && !oneIn(r, 3)
	return design
}

// generateProcess returns the plant of some equipment. mistake changes its declaration, and may be nil.
func generateProcess(r *rand.Rand, design equipment.Design, mistake func(*engineer)) Plant {
	plant := Plant{Equipment: &design, UnitLast: mistake != nil || oneIn(r, 2)}
	for line := range design.Sensors + 1 {
		device := Device{Line: line, Delay: pick(r, 2*time.Millisecond, 10*time.Millisecond), Declared: pick(r, InTags, InModule)}
		device.Options = devices.Options{Protocol: pick(r, devices.Protocols()...), Points: equipment.Points(0), OneConnection: oneIn(r, 6)}
		if line == design.Sensors && oneIn(r, 6) {
			device = Device{Line: line, Delay: slowDelay, Declared: InTags}
			device.Options = devices.Options{Protocol: v1alpha1.ProtocolModbus, Points: equipment.Points(spareTags), Scattered: true}
		}
		device.chooseFraming()
		plant.Devices = append(plant.Devices, device)
	}
	e := engineer{Unit: Unit{Namespace: "north", Name: "unit0"}, r: r, design: design}
	e.Sequences = map[v1alpha1.SequenceName][]v1alpha1.Step{}
	e.declareTank()
	// Modbus has no way to report a stopped program.
	if plant.Devices[0].Protocol == v1alpha1.ProtocolModbus || oneIn(r, 3) {
		stalled := v1alpha1.TagCondition{Tag: e.input(heartbeatTag, 0, equipment.Heartbeat), UnchangedFor: duration(5 * time.Second)}
		e.interlock(heartbeatTag, stalled, v1alpha1.ArmedAlways)
	}
	if e.design.HasWatchdog {
		watchdog := Tag{Name: watchdogTag, Point: equipment.Watchdog, Access: v1alpha1.AccessWrite, Period: time.Second}
		e.LogicTags = append(e.LogicTags, watchdog)
	}
	if design.Machine {
		e.declareMachine()
	} else {
		e.declareSkid()
	}
	e.SafeWithin = pick(r, nil, duration(design.StoppingTime+3*time.Second))
	if e.SafeWhen == nil {
		e.SafeWithin = nil
	}
	if mistake != nil {
		mistake(&e)
	}
	plant.Units = []Unit{e.Unit}
	return plant
}

func (e *engineer) declareTank() {
	high := v1alpha1.TagCondition{Tag: e.input(levelTag, e.design.Sensors, equipment.Level), Above: new(float64(equipment.HighLevel))}
	high.For = pick(e.r, nil, nil, duration(2*time.Second))
	if (e.design.Dose == 0 || e.design.Dose > 2*longDelay.Seconds()) && oneIn(e.r, 3) {
		high.For = duration(longDelay)
	}
	e.interlock(levelTag, high, v1alpha1.ArmedAlways)
	if e.design.Dose > 0 {
		e.CompleteWhen = &v1alpha1.TagCondition{Tag: e.input(meterTag, e.design.Sensors, equipment.Meter), Above: new(e.design.Dose - 1)}
		e.Sequences[v1alpha1.SequenceReset] = pulse(e.command("clear", equipment.Clear))
	}
}

func (e *engineer) declareMachine() {
	command := e.command(commandTag, equipment.Command)
	state := e.input(stateTag, 0, equipment.State)
	isIn := func(states ...process.MachineState) v1alpha1.TagCondition {
		condition := v1alpha1.TagCondition{Tag: state}
		for _, s := range states {
			condition.In = append(condition.In, strconv.Itoa(int(s)))
		}
		return condition
	}
	atRest := isIn(equipment.SafeStates()...)
	e.SafeWhen = []v1alpha1.TagCondition{atRest}

	executes := until(isIn(process.Execute), 4*time.Second)
	e.add(v1alpha1.SequenceReset, write(command, process.Reset), until(isIn(process.Idle), 4*time.Second))
	if oneIn(e.r, 2) {
		press := append(pulse(e.command("button", equipment.Button)), executes)
		e.add(v1alpha1.SequenceStart, press...)
		e.add(v1alpha1.SequenceRestart, press...)
	} else {
		e.add(v1alpha1.SequenceStart, write(command, process.Start), executes)
		e.add(v1alpha1.SequenceRestart, write(command, process.Unhold), executes)
	}
	wait := pick(e.r, nil, nil, []v1alpha1.Step{until(atRest, e.design.StoppingTime+2*time.Second)})
	for name, value := range map[v1alpha1.SequenceName]process.Command{
		v1alpha1.SequenceHold: process.Hold, v1alpha1.SequenceStop: process.Stop, v1alpha1.SequenceAbort: process.Abort,
	} {
		e.add(name, write(command, value))
		e.add(name, wait...)
	}
	// Without a complete sequence, the stop commands end the dose.
	if e.design.Dose > 0 && oneIn(e.r, 2) {
		e.add(v1alpha1.SequenceComplete, write(command, process.Stop))
	}
}

func (e *engineer) declareSkid() {
	heater := e.output("heater", 0, equipment.Heater)
	var pumpOn, pumpOff []v1alpha1.Step
	flow := e.input(flowTag, 0, equipment.Flow)
	noFlow := v1alpha1.TagCondition{Tag: flow, Below: new(1.0)}
	if e.design.Buttons || oneIn(e.r, 2) {
		e.SafeWhen = []v1alpha1.TagCondition{noFlow}
	}
	if e.design.Buttons {
		pumpOn = pulse(e.command(startTag, equipment.Button))
		pumpOff = pulse(e.command(stopTag, equipment.StopButton))
		e.SafeWhen = append(e.SafeWhen, v1alpha1.TagCondition{Tag: e.input(stateTag, 0, equipment.State), In: []string{"0"}})
	} else {
		pump := e.output("pump", 0, equipment.Pump)
		pumpOn = []v1alpha1.Step{write(pump, true)}
		pumpOff = []v1alpha1.Step{write(pump, false)}
	}
	valve := e.output("valve", 0, equipment.Valve)
	e.output(speedTag, 0, equipment.Speed)
	if e.design.Sensors != 0 {
		e.output("mixer", e.design.Sensors, equipment.Mixer)
	}
	e.LogicTags = append(e.LogicTags, Tag{Name: parameterTag, Point: equipment.Temperature, Access: v1alpha1.AccessReadWrite, Period: time.Second})

	flows := until(v1alpha1.TagCondition{Tag: flow, Above: new(1.0)}, 3*time.Second)
	opens := []v1alpha1.Step{write(valve, 100), {Wait: duration(valveTime)}}
	start := slices.Concat(opens, pumpOn, []v1alpha1.Step{flows, write(heater, true)})
	e.add(v1alpha1.SequenceStart, start...)
	e.add(v1alpha1.SequenceRestart, start...)
	if !oneIn(e.r, 3) {
		dry := noFlow
		dry.For = duration(3 * time.Second)
		e.interlock(flowTag, dry, v1alpha1.ArmedRunning)
	}
	stop := slices.Concat([]v1alpha1.Step{write(heater, false)}, pumpOff, []v1alpha1.Step{until(noFlow, e.design.StoppingTime+2*time.Second), write(valve, 0)})
	for _, name := range []v1alpha1.SequenceName{v1alpha1.SequenceHold, v1alpha1.SequenceStop, v1alpha1.SequenceAbort, v1alpha1.SequenceComplete} {
		if e.design.Buttons || oneIn(e.r, 2) {
			e.add(name, stop...)
		}
	}
}

// input, command and output declare a tag, and return its name in conditions and steps.
func (e *engineer) input(name string, device, point int) string {
	tag := Tag{Name: name, Device: device, Point: point, Access: v1alpha1.AccessRead, Period: time.Second}
	e.LogicTags = append(e.LogicTags, tag)
	return e.path(tag)
}

func (e *engineer) command(name string, point int) string {
	tag := Tag{Name: name, Point: point, Access: pick(e.r, v1alpha1.AccessReadWrite, v1alpha1.AccessWrite), Period: time.Minute}
	e.LogicTags = append(e.LogicTags, tag)
	return e.path(tag)
}

func (e *engineer) output(name string, device, point int) string {
	tag := Tag{Name: name, Device: device, Point: point, Access: v1alpha1.AccessReadWrite, Period: 2 * time.Second}
	e.Tags = append(e.Tags, tag)
	return e.path(tag)
}

func (e *engineer) interlock(name string, condition v1alpha1.TagCondition, armed v1alpha1.InterlockArming) {
	e.Interlocks = append(e.Interlocks, Interlock{Interlock: v1alpha1.Interlock{Name: name, TagCondition: condition, Armed: armed}})
}

func (e *engineer) add(name v1alpha1.SequenceName, steps ...v1alpha1.Step) {
	e.Sequences[name] = append(e.Sequences[name], steps...)
}

func write(tag string, value any) v1alpha1.Step {
	if command, ok := value.(process.Command); ok {
		value = int(command)
	}
	return v1alpha1.Step{Write: &v1alpha1.WriteStep{Tag: tag, Value: fmt.Sprint(value)}}
}

func until(condition v1alpha1.TagCondition, timeout time.Duration) v1alpha1.Step {
	return v1alpha1.Step{Until: &v1alpha1.UntilStep{TagCondition: condition, Timeout: duration(timeout)}}
}

func pulse(tag string) []v1alpha1.Step {
	return []v1alpha1.Step{write(tag, true), {Wait: duration(pulseTime)}, write(tag, false)}
}
