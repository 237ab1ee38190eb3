package process

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
)

func during(duration time.Duration, step func()) {
	for range duration / scan {
		step()
	}
}

func TestDriveNeedsItsCommandsInOrder(t *testing.T) {
	for name, c := range map[string]struct {
		from     Drive
		commands []uint16
		want     DriveState
	}{
		"in order":                  {commands: []uint16{6, 7, 15}, want: OperationEnabled},
		"only the last":             {commands: []uint16{15}, want: SwitchOnDisabled},
		"without shutdown":          {commands: []uint16{7, 15}, want: SwitchOnDisabled},
		"without switch on":         {commands: []uint16{6, 15}, want: ReadyToSwitchOn},
		"stop on the ramp":          {commands: []uint16{6, 7, 15, 7}, want: SwitchedOn},
		"no start after quick stop": {commands: []uint16{6, 7, 15, 2, 15}, want: SwitchOnDisabled},
		"no start in a fault":       {from: Drive{State: Fault}, commands: []uint16{0, 6, 7, 15}, want: Fault},
		"reset bit stays set":       {from: Drive{State: Fault, lastControl: 128}, commands: []uint16{128}, want: Fault},
		"reset bit rises":           {from: Drive{State: Fault, lastControl: 128}, commands: []uint16{0, 128}, want: SwitchOnDisabled},
	} {
		drive := c.from
		for _, command := range c.commands {
			during(2*time.Second, func() { drive.step(command, 1200, 0) })
		}
		assert.Equal(t, c.want, drive.State, name)
		assert.Equal(t, c.want == OperationEnabled, drive.Speed > 0, name)
	}
}

func TestMachineAbortsWhenItsWatchdogStandsStill(t *testing.T) {
	machine := Machine{State: Execute}
	during(time.Hour, func() { machine.step(100_000, machine.watchdog.last+1) })
	assert.Equal(t, Execute, machine.State)
	during(WatchdogTime+actingTime, func() { machine.step(100_000, machine.watchdog.last) })
	assert.Equal(t, Aborted, machine.State)
}

func TestWatchdogTripsOnlyAnEnabledDrive(t *testing.T) {
	var drive Drive
	during(time.Hour, func() { drive.step(0, 1200, 1) })
	assert.Equal(t, SwitchOnDisabled, drive.State)
	for _, command := range []uint16{6, 7, 15} {
		during(time.Minute, func() { drive.step(command, 1200, drive.watchdog.last+1) })
	}
	assert.Equal(t, OperationEnabled, drive.State)
	during(WatchdogTime, func() { drive.step(15, 1200, drive.watchdog.last) })
	assert.Equal(t, Fault, drive.State)
}

func TestWatchdogsSwitchOffTankAndPress(t *testing.T) {
	bus := modbustest.New("127.0.0.1:0")
	press, err := opcuatest.New(opcuatest.Options{Address: "127.0.0.1:0", Variables: []opcuatest.Variable{
		{Path: "Press/State", Value: ""}, {Path: "Press/Cycles", Value: 0.0}, {Path: "Press/Cylinders/3/Temperature", Value: 0.0},
		{Path: "Press/Force", Value: 0.0}, {Path: "Press/Force/Setpoint", Value: 815.0}, {Path: "Press/Watchdog", Value: true},
	}})
	require.NoError(t, err)
	d := Devices{Mixer: bus.Unit(1), Tank: bus.Unit(2), Pump: bus.Unit(3), Valve: bus.Unit(4), Press: press}
	d.Mixer.SetHolding(1, 1450).SetHolding(watchdogRegister, 1)
	d.Tank.SetCoil(0, true, true).SetHolding(watchdogRegister, 1)
	d.Pump.SetCoil(0, true).SetHolding(0, 100).SetHolding(watchdogRegister, 1)
	d.Valve.SetHolding(0, 100).SetHolding(watchdogRegister, 1)
	p := Process{devices: d, state: State{Tank: Tank{Valve: 100}}}
	scanAll := func() {
		p.scanWatchdogs()
		p.scanTank()
		p.scanPress()
	}
	outputs := func() []any {
		return []any{d.Mixer.Holding(1), d.Tank.Coil(0), d.Tank.Coil(1), d.Pump.Coil(0), d.Valve.Holding(0), press.Value("Press/Force")}
	}

	during(WatchdogTime, scanAll)
	for i, value := range outputs() {
		assert.NotZero(t, value, "output %d before the timeout", i)
	}
	during(10*time.Second, scanAll)
	for i, value := range outputs() {
		assert.Zero(t, value, "output %d after the timeout", i)
	}
	assert.Zero(t, p.state.Tank.Surges)

	d.Valve.SetHolding(watchdogRegister, 2).SetHolding(0, 100)
	during(5*time.Second, scanAll)
	assert.EqualValues(t, 100, p.state.Tank.Valve, "a new value of the watchdog frees the output")
}

func TestValveThatClosesTooEarlyCausesSurges(t *testing.T) {
	for pause, surges := range map[time.Duration]bool{0: true, time.Second: true, 2 * time.Second: false} {
		var tank Tank
		during(2*time.Second, func() { tank.step(tankOutputs{valve: 100}) })
		during(5*time.Second, func() { tank.step(tankOutputs{valve: 100, pump: true, speed: 100}) })
		during(pause, func() { tank.step(tankOutputs{valve: 100}) })
		during(2*time.Second, func() { tank.step(tankOutputs{}) })
		assert.Equal(t, surges, tank.Surges > 0, "the valve closes %s after the pump has stopped", pause)
		assert.Zero(t, tank.Valve)
	}
}
