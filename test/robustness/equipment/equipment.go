// Package equipment is the process behind the devices of a plant. A pump skid or a PackML machine feeds a tank through a meter.
// It advances in scans, like a PLC, and records its true state.
package equipment

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/demo/plant/process"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
)

// Scan is the cycle of the PLC. It does not see a value that is overwritten within one scan.
const Scan = 100 * time.Millisecond

// The points of the devices. The safe value of a number is its point, so the valve closes.
const (
	Valve = iota
	Speed
	Pump
	Heater
	// Command takes the commands of PackML, and State shows its states. For a skid, State is 1 while the pump runs.
	Command
	State
	// Button starts the machine or the pump when it is pressed, and StopButton stops the pump.
	Button
	StopButton
	// Temperature is the setpoint of the heater.
	Temperature
	// Drain empties the tank.
	Drain
	// Clear sets the meter to 0 while it is on.
	Clear
	Watchdog
	Heartbeat
	Flow
	Level
	Meter
	// Limit shows HighLevel.
	Limit
	// Mixer is an output without an effect.
	Mixer
	// Pressure and Tripped have alarms. Only the test changes them.
	Pressure
	Tripped
	// Sampler and Gate are Triggers without an effect.
	Sampler
	Gate
	// Spare is the first point without a meaning.
	Spare
)

// Points returns the types of the points, with a number of spare ones.
func Points(spare int) []v1alpha1.DataType {
	types := slices.Repeat([]v1alpha1.DataType{v1alpha1.DataTypeInt16}, Spare+spare)
	for _, point := range []int{Pump, Heater, Button, StopButton, Drain, Clear, Heartbeat, Mixer, Tripped, Sampler} {
		types[point] = v1alpha1.DataTypeBool
	}
	return types
}

const (
	// HighLevel is the limit of the tank's interlock. With a blocked outlet, the level passes it after FillTime.
	HighLevel   = 90
	FillTime    = 4 * time.Second
	normalLevel = 50
	// fullFlow is what the meter counts in 10 s.
	fullFlow = 10
	// While the watchdog is frozen, the machine aborts after abortTime, and the skid cuts its pump and heater after cutTime.
	abortTime = 25 * time.Second
	cutTime   = 5 * time.Second
)

// Design describes the equipment.
type Design struct {
	// Machine is true for a PackML machine, and false for a skid with a valve, a pump and a heater.
	Machine bool
	// Buttons is true for a skid whose pump has two buttons and a seal-in.
	Buttons bool
	// KeepsOutputs is true for a skid that continues while its PLC is halted.
	KeepsOutputs bool
	// Sensors is the device that has the points from Level on. Device 0 is the PLC, and has all other points.
	Sensors int
	// StoppingTime is how long the flow continues after a stop.
	StoppingTime time.Duration
	// Dose is the amount of one run, or 0 for a run without an end.
	Dose float64
	// Beat is the time between two changes of Heartbeat.
	Beat        time.Duration
	HasWatchdog bool
	// Vessel is nil for a tank with an open outlet.
	Vessel *Vessel
}

// StopPoint returns the point whose write stops the flow.
func (d Design) StopPoint() int {
	switch {
	case d.Machine:
		return Command
	case d.Buttons:
		return StopButton
	}
	return Pump
}

// Incident is something that happens at the equipment.
type Incident string

// Blocked and Dry last. The others happen once.
const (
	Blocked      Incident = "the tank's outlet is blocked"
	Dry          Incident = "the supply is dry"
	FilledByHand Incident = "a dose is filled by hand"
	LocalStart   Incident = "the equipment is started at its panel"
	Restarted    Incident = "the PLC loses its memory"
	ValveCloses  Incident = "the valve closes by itself"
	MeterResets  Incident = "the meter returns to 0"
)

// Sample is the true state after one scan.
type Sample struct {
	At           time.Time
	Level, Meter float64
	// State is 0 for a skid.
	State process.MachineState
	// Driven means that the pump is switched on, or that the machine starts or executes.
	Driven, Flowing, Heating bool
	// Safe means that all outputs have their safe values, and that the equipment is at rest.
	Safe bool
	// Defiant means that it is driven since a start at the panel, or although it has got a command to stop.
	Defiant bool
	// Starved means that only the watchdog keeps the pump off.
	Starved bool
	// Dosed is all that a vessel has ever got. Only a vessel has Draining and Mixing.
	Dosed            float64
	Draining, Mixing bool
}

func (s Sample) String() string {
	text := "safe"
	switch {
	case s.Driven:
		text = "driven"
	case s.Starved:
		text = "cut by the watchdog"
	case !s.Safe:
		text = "not safe"
	}
	if s.State != 0 {
		text += fmt.Sprint(", state ", s.State)
	}
	return fmt.Sprintf("%s, flow %t, heater %t, high level %t", text, s.Flowing, s.Heating, s.Level > HighLevel)
}

// Equipment is running equipment. Its methods may be called concurrently.
type Equipment struct {
	design       Design
	plc, sensors *devices.Device

	mu    sync.Mutex
	now   Sample
	trace []Sample
	// lasting has the incidents that have begun and not ended.
	lasting map[Incident]bool
	machine machine
	skid    skid
	// runTime is how long the PLC has run, and fedAt its run time at the last change of watchdog.
	runTime, fedAt time.Duration
	watchdog       float64
}

// New returns equipment at rest.
func New(design Design, all []*devices.Device) *Equipment {
	e := &Equipment{design: design, plc: all[0], sensors: all[design.Sensors], lasting: map[Incident]bool{}}
	e.machine = machine{state: process.Idle, stoppingTime: design.StoppingTime}
	if design.Vessel != nil {
		e.now.Meter = design.Vessel.firstReading()
	}
	e.Advance()
	return e
}

// Now returns the last sample.
func (e *Equipment) Now() Sample {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.now
}

// Trace returns all samples, oldest first.
func (e *Equipment) Trace() []Sample {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.trace)
}

// Set begins or ends an incident.
func (e *Equipment) Set(incident Incident, on bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lasting[incident] = on
	if !on {
		return
	}
	switch incident {
	case FilledByHand:
		e.now.Meter += e.design.Dose
	case Flooded:
		e.now.Level = floodLevel
	case MeterResets:
		e.now.Meter = 0
	case MeterRestarts:
		e.loadMeter(0)
	case MeterReloads:
		e.loadMeter(max(e.design.Vessel.firstReading(), e.design.Dose))
	case ValveCloses:
		e.plc.Set(Valve, 0)
	case Restarted:
		e.skid.sealed = false
		for _, point := range []int{Valve, Speed, Pump, Heater, Temperature, Drain} {
			e.plc.Set(point, 0)
		}
	case LocalStart:
		e.startLocally()
	}
}

func (e *Equipment) startLocally() {
	if e.plc.Halted() {
		return
	}
	e.now.Defiant = true
	switch {
	case e.design.Machine:
		e.machine.start()
	case e.design.Buttons:
		e.plc.Set(Valve, 100)
		e.skid.sealed = true
	default:
		e.plc.Set(Valve, 100)
		e.plc.Set(Pump, 1)
	}
}

// Advance executes one scan.
func (e *Equipment) Advance() {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := &e.now
	s.At = time.Now()
	// The memory of a halted PLC stays as it is, and still takes writes.
	runs := !e.plc.Halted()
	if e.design.Machine {
		e.scanMachine(runs)
	} else {
		e.scanSkid(runs)
	}
	s.Defiant = s.Defiant && (s.Driven || s.Starved || !runs)
	if e.design.Vessel != nil {
		e.fillVessel()
	} else {
		e.fill()
	}
	if runs {
		e.runTime += Scan
		if e.plc.Value(Clear) != 0 {
			s.Meter = 0
		}
		e.plc.Show(Heartbeat, float64(e.runTime/e.design.Beat%2))
		e.plc.Show(Flow, max(fullFlow*number(s.Flowing), stuckFlow*number(e.lasting[FlowSticks])))
	}
	if !e.sensors.Halted() {
		e.showSensors()
	}
	e.trace = append(e.trace, *s)
}

func (e *Equipment) showSensors() {
	if !e.lasting[LevelSticks] {
		e.sensors.Show(Level, e.now.Level)
	}
	if !e.lasting[MeterSticks] {
		e.sensors.Show(Meter, e.design.Vessel.register(e.now.Meter))
	}
	if vessel := e.design.Vessel; vessel != nil {
		e.sensors.Show(SpareMeter, vessel.firstReading()+spareLead+e.now.Dosed)
	}
	e.sensors.Show(Limit, HighLevel)
}

// starvedFor scans the watchdog, and reports whether it has stood still for a time.
func (e *Equipment) starvedFor(limit time.Duration) bool {
	if value := e.plc.Value(Watchdog); value != e.watchdog {
		e.watchdog = value
		e.fedAt = e.runTime
	}
	return e.design.HasWatchdog && e.runTime-e.fedAt >= limit
}

func (e *Equipment) scanMachine(runs bool) {
	s := &e.now
	m := &e.machine
	if runs {
		command := process.Command(e.plc.Take(Command))
		m.execute(command)
		m.press(e.plc.Value(Button) != 0)
		if e.starvedFor(abortTime) && m.in(process.Execute) {
			m.execute(process.Abort)
		}
		m.advance()
		e.plc.Show(State, float64(m.state))
		s.Defiant = s.Defiant || command == process.Hold
	}
	s.State = m.state
	s.Safe = !m.moving
	s.Driven = runs && (m.state == process.Starting || m.state == process.Execute)
	s.Flowing = runs && !s.Safe && m.state != process.Starting
}

// fill moves the level and the meter. The level has no upper end, so that it shows how much has run over.
func (e *Equipment) fill() {
	s := &e.now
	rise := (HighLevel - normalLevel) * Scan.Seconds() / FillTime.Seconds()
	switch {
	case !e.lasting[Blocked]:
		s.Level = normalLevel
	case s.Flowing:
		s.Level += rise
	case e.skid.drain:
		s.Level = max(s.Level-rise, normalLevel)
	}
	s.Meter += Scan.Seconds() * number(s.Flowing)
}

func number(on bool) float64 {
	if on {
		return 1
	}
	return 0
}
