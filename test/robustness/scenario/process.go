package scenario

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/demo/plant/process"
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
	meterTag = "meter"
	limitTag = "limit"
	flowTag  = "flow"
	speedTag = "speed"
	valveTag = "valve"
	drainTag = "drain"
	// startTag switches the pump on. Only a pump with buttons has stopTag.
	startTag = "start"
	stopTag  = "stop"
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
		device.chooseFamily(r)
		plant.Devices = append(plant.Devices, device)
	}
	e := engineer{Unit: Unit{Namespace: "north", Name: "unit0"}, r: r, design: design}
	e.Sequences = map[v1alpha1.SequenceName][]v1alpha1.Step{}
	e.declareTank()
	// Modbus has no way to report a stopped program.
	if plant.Devices[0].Protocol == v1alpha1.ProtocolModbus || oneIn(r, 3) {
		plant.Devices[0].Heartbeat = new(equipment.Heartbeat)
	}
	if design.HasWatchdog {
		e.declare(Tag{Name: "watchdog", Point: equipment.Watchdog, Access: v1alpha1.AccessWrite, Role: v1alpha1.TagRoleWatchdog})
	}
	if design.Machine {
		e.declareMachine()
	} else {
		e.declareSkid()
	}
	e.SafeWithin = pick(r, nil, duration(design.StoppingTime+3*time.Second))
	if mistake != nil {
		mistake(&e)
	}
	plant.Units = []Unit{e.Unit}
	return plant
}

func (e *engineer) declareTank() {
	high := v1alpha1.TagCondition{Tag: e.input(levelTag, e.design.Sensors, equipment.Level), Above: new(float64(equipment.HighLevel))}
	if oneIn(e.r, 3) {
		high.Above = nil
		high.AboveTag = e.input(limitTag, e.design.Sensors, equipment.Limit)
	}
	high.For = pick(e.r, nil, nil, duration(2*time.Second))
	if (e.design.Dose == 0 || e.design.Dose > 2*longDelay.Seconds()) && oneIn(e.r, 3) {
		high.For = duration(longDelay)
	}
	e.interlock(levelTag, high, v1alpha1.ArmedAlways)
	if e.design.Dose == 0 {
		return
	}
	full := v1alpha1.TagCondition{Tag: e.input(meterTag, e.design.Sensors, equipment.Meter), Above: new(e.design.Dose)}
	if oneIn(e.r, 2) {
		full = v1alpha1.TagCondition{Tag: full.Tag, AboveParameter: e.parameter("size", *full.Above)}
	}
	e.CompleteWhen = &v1alpha1.CompleteWhen{TagCondition: full, Counter: v1alpha1.CounterBatch}
	if e.design.Machine || e.design.Buttons {
		e.add(v1alpha1.SequenceReset, write(e.event("clear", v1alpha1.TagRoleTrigger, equipment.Clear, pulseTime), true))
		return
	}
	signal := e.output("clear", 0, equipment.Clear)
	e.add(v1alpha1.SequenceReset, write(signal, true), v1alpha1.Step{Wait: duration(pulseTime)}, write(signal, false))
}

func (e *engineer) declareMachine() {
	command := e.event("command", v1alpha1.TagRoleCommand, equipment.Command, 0)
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
		press := []v1alpha1.Step{e.press(startTag, equipment.Button), executes}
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
	if oneIn(e.r, 3) {
		delete(e.Sequences, v1alpha1.SequenceAbort)
	}
	if e.design.Dose > 0 && oneIn(e.r, 2) {
		e.add(v1alpha1.SequenceComplete, write(command, process.Stop))
	}
}

func (e *engineer) declareSkid() {
	heater := e.output("heater", 0, equipment.Heater)
	flow := e.input(flowTag, 0, equipment.Flow)
	state := e.input(stateTag, 0, equipment.State)
	noFlow := v1alpha1.TagCondition{Tag: flow, Below: new(1.0)}
	var pumpOn, pumpOff v1alpha1.Step
	if e.design.Buttons {
		pumpOn = e.press(startTag, equipment.Button)
		pumpOff = e.press(stopTag, equipment.StopButton)
		e.SafeWhen = []v1alpha1.TagCondition{noFlow, {Tag: state, In: []string{"0"}}}
	} else {
		pump := e.output(startTag, 0, equipment.Pump)
		pumpOn = write(pump, true)
		pumpOff = write(pump, false)
		e.SafeWhen = pick(e.r, nil, []v1alpha1.TagCondition{noFlow})
	}
	valve := e.output(valveTag, 0, equipment.Valve)
	e.Interlocks[0].Allows = []string{e.output(drainTag, 0, equipment.Drain)}
	e.output(speedTag, 0, equipment.Speed)
	if e.design.Sensors != 0 {
		e.output(mixerTag, e.design.Sensors, equipment.Mixer)
	}
	setpoint := e.declare(Tag{
		Name: setpointTag, Point: equipment.Temperature, Access: v1alpha1.AccessReadWrite, Role: v1alpha1.TagRoleSetpoint,
	})
	e.declareDryRun(noFlow, state)

	flows := until(v1alpha1.TagCondition{Tag: flow, Above: new(1.0)}, 3*time.Second)
	start := []v1alpha1.Step{write(valve, 100), {Wait: duration(valveTime)}, pumpOn, flows, write(heater, true)}
	if oneIn(e.r, 3) {
		recipe := &v1alpha1.WriteStep{Tag: setpoint, ValueParameter: e.parameter("temperature", 200)}
		start = slices.Insert(start, 0, v1alpha1.Step{Write: recipe})
	}
	e.add(v1alpha1.SequenceStart, start...)
	e.add(v1alpha1.SequenceRestart, start...)
	for _, name := range v1alpha1.SequenceNames() {
		if needed := e.design.Buttons && name == v1alpha1.SequenceStop; needed || (name.EndsWithSafeValues() && oneIn(e.r, 2)) {
			e.add(name, write(heater, false), pumpOff, until(noFlow, e.design.StoppingTime+2*time.Second), write(valve, 0))
		}
	}
}

// declareDryRun gives most skids an interlock for a pump without flow.
func (e *engineer) declareDryRun(dry v1alpha1.TagCondition, state string) {
	dry.For = duration(3 * time.Second)
	switch e.r.IntN(3) {
	case 0:
		dry.And = []v1alpha1.TagComparison{{Tag: state, In: []string{"1"}}}
		e.interlock(flowTag, dry, v1alpha1.ArmedAlways)
	case 1:
		e.interlock(flowTag, dry, v1alpha1.ArmedRunning)
		e.Interlocks[len(e.Interlocks)-1].Manual = v1alpha1.ManualIgnore
	}
}

// declare, input, event and output declare a tag, and return its name in conditions and steps.
func (e *engineer) declare(tag Tag) string {
	tag.Period = cmp.Or(tag.Period, time.Second)
	e.LogicTags = append(e.LogicTags, tag)
	return e.path(tag)
}

func (e *engineer) input(name string, device, point int) string {
	return e.declare(Tag{Name: name, Device: device, Point: point, Access: v1alpha1.AccessRead})
}

func (e *engineer) event(name string, role v1alpha1.TagRole, point int, pulse time.Duration) string {
	access := pick(e.r, v1alpha1.AccessReadWrite, v1alpha1.AccessWrite)
	return e.declare(Tag{Name: name, Point: point, Access: access, Role: role, Pulse: pulse, Period: time.Minute})
}

func (e *engineer) output(name string, device, point int) string {
	tag := Tag{Name: name, Device: device, Point: point, Access: v1alpha1.AccessReadWrite, Period: 2 * time.Second}
	e.Tags = append(e.Tags, tag)
	return e.path(tag)
}

// press declares a button, and returns the step that presses it.
func (e *engineer) press(name string, point int) v1alpha1.Step {
	return write(e.event(name, v1alpha1.TagRoleCommand, point, pulseTime), true)
}

// parameter declares a parameter for which each START asks a value, and returns its name.
func (e *engineer) parameter(name string, asked float64) string {
	allowed := &v1alpha1.ValueRange{Low: new(1.0), High: new(2 * asked)}
	e.Parameters = append(e.Parameters, v1alpha1.UnitParameter{Name: name, Default: pick(e.r, allowed.Low, allowed.High), Range: allowed})
	e.Asked = append(e.Asked, v1alpha1.ParameterValue{Name: name, Value: asked})
	return name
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
