package runtimetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// Runaway is a motor that ignores all writes. Its PLC cuts it only while its watchdog has expired. The lock of the device guards it.
type Runaway struct {
	*FakeDevice
	// Repaired is true if the motor no longer starts.
	Repaired, running bool
	starts            int
}

// RunAway runs a Unit with a runaway motor, which the tags m/state and m/pump show.
func (s *Site) RunAway(logic string, tags ...string) *Runaway {
	motor := &Runaway{FakeDevice: s.Device("uid-plc")}
	show := func(running bool) {
		motor.running = running
		motor.Values["pump"] = running
		motor.Values["state"] = map[bool]uint16{true: Executes, false: Stopped}[running]
	}
	show(true)
	s.SwitchedOn("pump", "true")
	timeout := time.AfterFunc(time.Hour, func() { motor.With(func(*FakeDevice) { show(false) }) })
	motor.OnWrite = func(address string, _ any) {
		if address == "alive" {
			timeout.Reset(3 * time.Second)
			if !motor.running && !motor.Repaired {
				motor.starts++
				motor.running = true
			}
		}
		show(motor.running)
	}
	s.RunDevices([]string{ModuleEntry("plc", 1)}, logic, append(tags, TagEntry("m/alive", "plc", WatchdogBit))...)
	return motor
}

// Expect checks that the motor stands still, and how often it has started.
func (m *Runaway) Expect(t *testing.T, starts int, step string) {
	t.Helper()
	m.With(func(*FakeDevice) {
		assert.False(t, m.running, "%s: the motor runs", step)
		assert.Equal(t, starts, m.starts, "%s: starts of the motor", step)
	})
}

// States of the machine of commandMachine.
const (
	Executes = uint16(6)
	Stopped  = uint16(11)
)
