package isa88

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// expected repeats the table by hand. Each cell is the next state; "–" is refused, "no-op" is allowed and changes nothing. The column SC
// (state complete) is the next state without a command.
const expected = `
state       START    HOLD     RESTART     STOP      ABORT     RESET      CLEAR  SC
Idle        Starting –        –           Stopping  Aborting  –          –      –
Starting    –        Holding  –           Stopping  Aborting  –          –      Running
Running     –        Holding  –           Stopping  Aborting  –          –      Completing
Holding     –        no-op    –           Stopping  Aborting  –          no-op  Held
Held        –        no-op    Restarting  Stopping  Aborting  –          no-op  –
Restarting  –        Holding  –           Stopping  Aborting  –          –      Running
Completing  –        Holding  –           Stopping  Aborting  –          no-op  Complete
Complete    –        –        –           Stopping  Aborting  Resetting  no-op  –
Stopping    –        –        –           no-op     Aborting  –          no-op  Stopped
Stopped     –        –        –           no-op     Aborting  Resetting  no-op  –
Aborting    –        –        –           –         no-op     –          no-op  Aborted
Aborted     –        –        –           –         no-op     Resetting  no-op  –
Resetting   –        Holding  –           Stopping  Aborting  –          –      Idle
`

// Req: P-16
func TestTableHasExpectedStates(t *testing.T) {
	lines := strings.Split(strings.TrimSpace(expected), "\n")
	commands := strings.Fields(lines[0])[1:8]
	cells := 0
	completions := 0
	var states []State
	for _, line := range lines[1:] {
		row := strings.Fields(line)
		state := State(row[0])
		states = append(states, state)
		for i, name := range commands {
			want := State(row[1+i])
			wantOK := row[1+i] != "–"
			switch {
			case !wantOK:
				want = ""
			case want == "no-op":
				want = state
			}
			cells++
			got, ok := Next(state, Command(name))
			assert.Equal(t, want, got, "%s in %s", name, state)
			assert.Equal(t, wantOK, ok, "%s in %s", name, state)
			assert.Equal(t, wantOK, slices.Contains(Allowed(state), Command(name)), "%s in %s", name, state)
		}
		want := State(row[8])
		wantOK := row[8] != "–"
		if !wantOK {
			want = ""
		} else {
			completions++
		}
		got, ok := Completed(state)
		assert.Equal(t, want, got, state)
		assert.Equal(t, wantOK, ok, state)
	}
	assert.Equal(t, 13*7, cells)
	assert.Equal(t, 8, completions)
	assert.Equal(t, States(), states, "want the states of the table")
	var all []string
	for _, c := range Commands() {
		all = append(all, string(c))
	}
	assert.Equal(t, commands, all, "want the commands of the table")
}

// Req: P-16, P-16a, P-16b
func TestStateProperties(t *testing.T) {
	for _, tc := range []struct {
		state                       State
		holdable, active, transient bool
	}{
		{state: Idle},
		{state: Starting, holdable: true, active: true, transient: true},
		{state: Running, holdable: true, active: true},
		{state: Holding, active: true, transient: true},
		{state: Held, active: true},
		{state: Restarting, holdable: true, active: true, transient: true},
		{state: Completing, active: true, transient: true},
		{state: Complete},
		{state: Stopping, active: true, transient: true},
		{state: Stopped},
		{state: Aborting, active: true, transient: true},
		{state: Aborted},
		{state: Resetting, active: true, transient: true},
		{state: "Unknown", active: true},
	} {
		assert.Equal(t, tc.holdable, Holdable(tc.state), tc.state)
		assert.Equal(t, tc.active, Active(tc.state), tc.state)
		assert.Equal(t, tc.transient, Transient(tc.state), tc.state)
	}
}

// Req: E-02, E-03
func TestStatesOfSafeValuesAndSetpoints(t *testing.T) {
	where := func(is func(State) bool) []State {
		return slices.DeleteFunc(States(), func(s State) bool { return !is(s) })
	}
	assert.Equal(t, []State{Holding, Held, Completing, Complete, Stopping, Stopped, Aborting, Aborted}, where(Holds))
	assert.Equal(t, []State{Idle, Held}, where(AcceptsSetpoints))
}

// Req: P-16
func TestOnlyStartAndRestartLeadToRunning(t *testing.T) {
	for _, state := range States() {
		for _, command := range Commands() {
			next, ok := Next(state, command)
			leads := ok && next != state && (next == Running || next == Starting || next == Restarting)
			want := (command == Start && state == Idle) || (command == Restart && state == Held)
			assert.Equal(t, want, leads, "%s in %s leads to %s", command, state, next)
		}
		if next, ok := Completed(state); ok {
			assert.Equal(t, state == Starting || state == Restarting, next == Running, state)
		}
	}
}

// Req: E-11
func TestManualRunsBeginOnlyAtRest(t *testing.T) {
	allowed := map[Command][]State{}
	for _, state := range append(States(), "Unknown") {
		for _, command := range Commands() {
			if AllowsManual(state, command) {
				allowed[command] = append(allowed[command], state)
			}
		}
	}
	assert.Equal(t, map[Command][]State{Start: {Idle, Complete, Stopped, Aborted}, Restart: {Held}}, allowed)
}

func TestUnknownStatesAndCommandsAreRefused(t *testing.T) {
	next, ok := Next("Unknown", Start)
	require.False(t, ok, "START in an unknown state")
	assert.Empty(t, next, "START in an unknown state")
	next, ok = Next(Idle, "PAUSE")
	require.False(t, ok, "PAUSE in Idle")
	assert.Empty(t, next, "PAUSE in Idle")
	assert.Empty(t, Allowed("Unknown"), "unknown state")
}
