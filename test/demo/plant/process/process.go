// Package process moves the values of the example plant. It has a tank with a pump and a valve, a PackML machine, a drive, a press,
// an oven, a filler and a pumping station. Each is a small model that advances by one scan. Process connects the models to the devices.
package process

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/s7test"
)

// scan is the cycle of all models. A model does not see a value that is overwritten within one scan.
const scan = 100 * time.Millisecond

// Devices are the devices that the process reads and sets.
type Devices struct {
	Mixer, Tank, Pump, Valve, Fan, Oven *modbustest.Unit
	Well                                *modbustest.Unit
	StationPumps                        [2]*modbustest.Unit
	Packer                              *ethernetiptest.Device
	Press                               *opcuatest.Server
	Filler                              *s7test.Device
	// SetPackerFault sets or clears the major fault in the identity of the packer's PLC.
	SetPackerFault func(on bool)
}

// State is the true state of the equipment.
type State struct {
	Tank    Tank
	Packer  Machine
	Fan     Drive
	Oven    Oven
	Station Station
}

// Process is a running process.
type Process struct {
	devices Devices
	stop    context.CancelFunc
	running sync.WaitGroup

	mu    sync.Mutex
	state State
	// seconds is the time since the start, in whole scans.
	seconds float64
	strokes float64
	bottles float64
	// watchdogs are those of the devices that have no model of their own.
	watchdogs struct{ mixer, tank, pump, valve, press watchdog }
}

// Run puts the devices at rest, and runs the process until Close.
func Run(d Devices) *Process {
	d.Mixer.SetHolding(1, 0)
	d.Tank.SetCoil(0, false, false)
	d.Pump.SetCoil(0, false, false).SetHolding(0, 20)
	d.Valve.SetHolding(0, 0)
	d.Oven.SetCoil(0, false).SetDiscrete(0, false)
	d.Fan.SetHolding(controlWord, 0).SetHolding(speedSetpoint, 1200)
	for _, unit := range []*modbustest.Unit{d.Mixer, d.Tank, d.Pump, d.Valve, d.Fan} {
		unit.SetHolding(watchdogRegister, 0)
	}
	for _, drive := range d.StationPumps {
		drive.SetCoil(0, false).SetHolding(watchdogRegister, 0)
	}
	d.Packer.Set(packing+"BatchSize", int32(100_000))
	d.Press.Set("Press/Force/Setpoint", 0.0)
	d.Filler.Set(s7test.DB(1), fillerSpeed, 0, 120)

	ctx, stop := context.WithCancel(context.Background())
	p := &Process{devices: d, stop: stop, state: State{
		Tank:    Tank{Temperature: ambient},
		Packer:  Machine{State: Idle},
		Oven:    Oven{Temperature: ambient},
		Station: Station{Level: normalLevel},
	}}
	p.scan()
	p.running.Go(func() {
		ticker := time.NewTicker(scan)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
				p.scan()
			}
		}
	})
	return p
}

// Close ends the process and waits for it.
func (p *Process) Close() {
	p.stop()
	p.running.Wait()
}

// State returns the present state.
func (p *Process) State() State {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state
}

// Do acts at the equipment, for example "tank overfill". It returns when the tank is no longer filled or drained manually.
func (p *Process) Do(ctx context.Context, action string) error {
	actions := map[string]func(*State){
		"tank prefill":  func(s *State) { s.Tank.Level = prefill },
		"tank overfill": func(s *State) { s.Tank.byHand = overfilling },
		"tank drain":    func(s *State) { s.Tank.byHand = draining },
		"packer hold":   func(s *State) { s.Packer.execute(Hold) },
		"packer unhold": func(s *State) { s.Packer.execute(Unhold) },
		"packer local":  func(s *State) { s.Packer.local = true },
		"packer remote": func(s *State) { s.Packer.local = false },
		"packer halt":   func(s *State) { s.Packer.halted = true },
		"packer fault":  func(s *State) { s.Packer.faulted = true },
		"packer run":    func(s *State) { s.Packer.resume() },
		"fan overload":  func(s *State) { s.Fan.State = Fault },
		"oven open":     func(s *State) { s.Oven.DoorOpen = true },
		"oven close":    func(s *State) { s.Oven.DoorOpen = false },
		"well drain":    func(s *State) { s.Station.dry = true },
		"well fill":     func(s *State) { s.Station.dry = false },
		"pump-1 trip":   func(s *State) { s.Station.Pumps[0].tripped = true },
		"pump-1 reset":  func(s *State) { s.Station.Pumps[0].tripped = false },
	}
	act, ok := actions[action]
	if !ok {
		return fmt.Errorf("no action %q, only %s", action, strings.Join(slices.Sorted(maps.Keys(actions)), ", "))
	}
	p.mu.Lock()
	act(&p.state)
	p.devices.SetPackerFault(p.state.Packer.faulted)
	p.devices.Oven.SetDiscrete(0, p.state.Oven.DoorOpen)
	p.mu.Unlock()
	for p.State().Tank.byHand != untouched {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(scan):
		}
	}
	return nil
}

func (p *Process) scan() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.seconds += scan.Seconds()
	p.scanWatchdogs()
	p.scanTank()
	p.scanPacker()
	p.scanFan()
	p.scanPress()
	p.scanOven()
	p.scanFiller()
	p.scanStation()
}

// watchdogRegister is the holding register in which each Modbus device expects its watchdog.
const watchdogRegister = 100

func watchdogOf(unit *modbustest.Unit) int32 { return int32(unit.Holding(watchdogRegister)) }

// scanWatchdogs clears the outputs of each device at the tank while its watchdog is expired.
func (p *Process) scanWatchdogs() {
	d := p.devices
	if p.watchdogs.mixer.expired(watchdogOf(d.Mixer), WatchdogTime) {
		d.Mixer.SetHolding(1, 0)
	}
	if p.watchdogs.tank.expired(watchdogOf(d.Tank), WatchdogTime) {
		d.Tank.SetCoil(0, false, false)
	}
	if p.watchdogs.pump.expired(watchdogOf(d.Pump), WatchdogTime) {
		d.Pump.SetCoil(0, false, false)
	}
	if p.watchdogs.valve.expired(watchdogOf(d.Valve), valveWatchdogTime) {
		d.Valve.SetHolding(0, 0)
	}
}

func (p *Process) scanTank() {
	d := p.devices
	tank := &p.state.Tank
	tank.step(tankOutputs{
		pump:       d.Pump.Coil(0),
		clearMeter: d.Pump.Coil(1),
		speed:      float64(d.Pump.Holding(0)),
		valve:      float64(d.Valve.Holding(0)),
		heater:     d.Tank.Coil(0),
		drain:      d.Tank.Coil(1),
	})
	d.Pump.SetInput(0, tenths(tank.Flow), tenths(tank.Dosed))
	d.Valve.SetInput(0, uint16(tank.Valve)).SetDiscrete(0, tank.Valve == 0)
	d.Tank.SetInput(0, tenths(tank.Level))
	d.Mixer.SetHolding(0, tenths(tank.Temperature))
}

// packing is the program of the packer that has the PackML tags.
const packing = "Program:Packing."

func (p *Process) scanPacker() {
	plc := p.devices.Packer
	machine := &p.state.Packer
	if machine.halted || machine.faulted {
		return
	}
	read := func(tag string) int32 { return int32(binary.LittleEndian.Uint32(plc.Bytes(packing + tag))) }
	if command := Command(read("CntrlCmd")); command != 0 {
		plc.Set(packing+"CntrlCmd", int32(0))
		if !machine.local {
			machine.execute(command)
		}
	}
	machine.step(read("BatchSize"), read("Watchdog"))
	plc.Set(packing+"StateCurrent", int32(machine.State))
	plc.Set(packing+"Cartons", machine.Cartons)
	plc.Set(packing+"Heartbeat", int32(p.heartbeat()))
}

// heartbeat returns a number that changes in each scan.
func (p *Process) heartbeat() int64 { return int64(math.Round(p.seconds / scan.Seconds())) }

// Holding registers of the fan's drive. Except for the heartbeat, they are those of an Altivar ATV320.
const (
	driveHeartbeat = 101
	controlWord    = 8501
	speedSetpoint  = 8602
	statusWord     = 3201
	motorCurrent   = 3204
	actualSpeed    = 8604
)

func (p *Process) scanFan() {
	device := p.devices.Fan
	drive := &p.state.Fan
	drive.step(device.Holding(controlWord), float64(device.Holding(speedSetpoint)), watchdogOf(device))
	device.SetHolding(driveHeartbeat, uint16(p.heartbeat()))
	device.SetHolding(statusWord, drive.status())
	device.SetHolding(actualSpeed, uint16(drive.Speed*p.wave(0.004, 7)))
	device.SetHolding(motorCurrent, tenths(drive.Speed/200*p.wave(0.08, 23)))
}

// scanPress lets the press work while it has a setpoint. The oil of cylinder 3 is too warm, so the demo has an alarm.
func (p *Process) scanPress() {
	const cycleTime = 4.2
	press := p.devices.Press
	var alive int32
	if press.Value("Press/Watchdog") == true {
		alive = 1
	}
	if p.watchdogs.press.expired(alive, WatchdogTime) {
		press.Set("Press/Force/Setpoint", 0.0)
	}
	setpoint, _ := press.Value("Press/Force/Setpoint").(float64)
	state := "Stopped"
	if setpoint > 0 {
		state = "Running"
		p.strokes += scan.Seconds() / cycleTime
	}
	press.Set("Press/State", state)
	press.Set("Press/Cycles", math.Floor(p.strokes))
	press.Set("Press/Force", math.Round(setpoint*p.wave(0.03, 17)))
	press.Set("Press/Cylinders/3/Temperature", math.Round(670*p.wave(0.04, 90))/10)
}

func (p *Process) scanOven() {
	device := p.devices.Oven
	oven := &p.state.Oven
	oven.step(device.Coil(0))
	device.SetInput(0, tenths(oven.Temperature))
}

// OvenDisplay describes what a person sees at the oven.
func (p *Process) OvenDisplay() string {
	oven := p.State().Oven
	return oven.display(p.devices.Oven.Coil(0))
}

// wave returns a factor that swings around 1, with a period in seconds.
func (p *Process) wave(swing, period float64) float64 {
	return 1 + swing*math.Sin(2*math.Pi*p.seconds/period)
}

// approach moves a value towards a target for one scan, at a rate per second.
func approach(value, target, rate float64) float64 {
	most := rate * scan.Seconds()
	return min(max(target, value-most), value+most)
}

func tenths(value float64) uint16 { return uint16(min(math.Round(10*value), math.MaxUint16)) }
