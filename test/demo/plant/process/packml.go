package process

import (
	"slices"
	"time"
)

// MachineState is a state of PackML (ISA-TR88.00.02), with its number. This machine is never suspended.
type MachineState int32

// The states.
const (
	Clearing   MachineState = 1
	Stopped    MachineState = 2
	Starting   MachineState = 3
	Idle       MachineState = 4
	Execute    MachineState = 6
	Stopping   MachineState = 7
	Aborting   MachineState = 8
	Aborted    MachineState = 9
	Holding    MachineState = 10
	Held       MachineState = 11
	Unholding  MachineState = 12
	Resetting  MachineState = 15
	Completing MachineState = 16
	Complete   MachineState = 17
)

// Command is a command of PackML, with its number.
type Command int32

// The commands.
const (
	Reset  Command = 1
	Start  Command = 2
	Stop   Command = 3
	Hold   Command = 4
	Unhold Command = 5
	Abort  Command = 8
	Clear  Command = 9
)

const (
	// actingTime is how long a state that ends in -ing takes.
	actingTime = 500 * time.Millisecond
	cartonTime = 500 * time.Millisecond
)

// Machine is a PackML machine that packs cartons.
type Machine struct {
	State   MachineState
	Cartons int32

	// halted is true while the PLC does not run its program. It still responds.
	halted bool
	// faulted is true while the PLC has a major fault. It does not run its program, and reports that.
	faulted bool
	// local is true while the machine obeys only its panel.
	local    bool
	inState  time.Duration
	watchdog watchdog
}

// execute ignores a command that the state does not allow.
func (m *Machine) execute(command Command) {
	in := func(states ...MachineState) bool { return slices.Contains(states, m.State) }
	switch {
	case command == Reset && in(Stopped, Complete):
		m.enter(Resetting)
		m.Cartons = 0
	case command == Start && in(Idle):
		m.enter(Starting)
	case command == Hold && in(Execute):
		m.enter(Holding)
	case command == Unhold && in(Held):
		m.enter(Unholding)
	case command == Stop && !in(Stopping, Stopped, Aborting, Aborted, Clearing):
		m.enter(Stopping)
	case command == Abort && !in(Aborting, Aborted):
		m.enter(Aborting)
	case command == Clear && in(Aborted):
		m.enter(Clearing)
	}
}

// resume lets the PLC run its program again. After a major fault, the machine is aborted.
func (m *Machine) resume() {
	if m.faulted {
		m.enter(Aborted)
	}
	m.halted = false
	m.faulted = false
}

func (m *Machine) enter(state MachineState) {
	m.State = state
	m.inState = 0
}

func (m *Machine) step(batchSize, watchdog int32) {
	m.inState += scan
	abandoned := m.watchdog.expired(watchdog, WatchdogTime)
	switch {
	case m.State != Execute:
		if m.inState == actingTime {
			m.State = m.State.done()
			m.inState = 0
		}
	case abandoned:
		m.enter(Aborting)
	case m.Cartons >= batchSize:
		m.enter(Completing)
	case m.inState%cartonTime == 0:
		m.Cartons++
	}
}

// done returns the state that follows an acting state. Other states stay.
func (s MachineState) done() MachineState {
	switch s {
	case Starting, Unholding:
		return Execute
	case Stopping, Clearing:
		return Stopped
	case Holding:
		return Held
	case Aborting:
		return Aborted
	case Resetting:
		return Idle
	case Completing:
		return Complete
	default:
		return s
	}
}
