package process

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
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
			during(2*time.Second, func() { drive.step(command, 1200) })
		}
		assert.Equal(t, c.want, drive.State, name)
		assert.Equal(t, c.want == OperationEnabled, drive.Speed > 0, name)
	}
}

func TestMachineAbortsWhenItsWatchdogStandsStill(t *testing.T) {
	machine := Machine{State: Execute}
	during(time.Hour, func() { machine.step(100_000, machine.Watchdog+1) })
	assert.Equal(t, Execute, machine.State)
	during(watchdogTime+actingTime, func() { machine.step(100_000, machine.Watchdog) })
	assert.Equal(t, Aborted, machine.State)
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
