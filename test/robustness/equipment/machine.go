package equipment

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/test/demo/plant/process"
)

// actingTime is how long the machine starts, or changes between two states of rest. As in PackML, it ignores Hold while it starts.
const actingTime = 500 * time.Millisecond

// SafeStates returns the states in which the machine is at rest.
func SafeStates() []process.MachineState {
	return []process.MachineState{process.Stopped, process.Idle, process.Aborted, process.Held}
}

// machine has a part of the states of PackML.
type machine struct {
	state        process.MachineState
	stoppingTime time.Duration
	// next is the state that follows when remaining has passed, or 0.
	next      process.MachineState
	remaining time.Duration

	moving  bool
	pressed bool
}

func (m *machine) in(states ...process.MachineState) bool { return slices.Contains(states, m.state) }

// execute ignores a command that the state does not allow.
func (m *machine) execute(command process.Command) {
	switch {
	case command == process.Start && m.in(process.Idle), command == process.Unhold && m.in(process.Held):
		m.start()
	case command == process.Hold && m.in(process.Execute):
		m.stop(process.Holding, process.Held)
	case command == process.Stop && !m.in(process.Aborting, process.Aborted):
		m.stop(process.Stopping, process.Stopped)
	case command == process.Abort:
		m.stop(process.Aborting, process.Aborted)
	case command == process.Reset && m.in(SafeStates()...):
		m.state = process.Idle
	}
}

func (m *machine) start() {
	if m.in(process.Idle, process.Held) {
		m.state = process.Starting
		m.next = process.Execute
		m.remaining = actingTime
		m.moving = true
	}
}

// stop does not begin the stopping time again. As in PackML, a machine at rest also passes through the state during.
func (m *machine) stop(during, end process.MachineState) {
	switch {
	case m.in(end):
		return
	case m.in(process.Starting, process.Execute):
		m.remaining = m.stoppingTime
	case !m.moving:
		m.remaining = actingTime
	}
	m.state = during
	m.next = end
}

func (m *machine) press(pressed bool) {
	if pressed && !m.pressed {
		m.start()
	}
	m.pressed = pressed
}

func (m *machine) advance() {
	m.remaining -= Scan
	if m.next != 0 && m.remaining <= 0 {
		m.state = m.next
		m.next = 0
		m.moving = m.in(process.Execute)
	}
}
