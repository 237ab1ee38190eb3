package isa88

import (
	"slices"
	"strings"
	"testing"
)

// expected repeats the table by hand. Each cell is the next state; "–" is refused, "no-op" is allowed and changes nothing. The column SC
// (state complete) is the next state without a command.
const expected = `
state       START    PAUSE    RESUME   HOLD     RESTART     STOP      ABORT     RESET      SC
Idle        Running  –        –        –        –           Stopping  Aborting  –          –
Running     –        Pausing  –        Holding  –           Stopping  Aborting  –          Completing
Pausing     –        –        –        Holding  –           Stopping  Aborting  –          Paused
Paused      –        –        Running  Holding  –           Stopping  Aborting  –          –
Holding     –        –        –        no-op    –           Stopping  Aborting  –          Held
Held        –        –        –        no-op    Restarting  Stopping  Aborting  –          –
Restarting  –        –        –        Holding  –           Stopping  Aborting  –          Running
Completing  –        –        –        –        –           Stopping  Aborting  –          Complete
Complete    –        –        –        –        –           –         –         Resetting  –
Stopping    –        –        –        –        –           no-op     Aborting  –          Stopped
Stopped     –        –        –        –        –           no-op     Aborting  Resetting  –
Aborting    –        –        –        –        –           –         no-op     –          Aborted
Aborted     –        –        –        –        –           –         no-op     Resetting  –
Resetting   –        –        –        –        –           –         –         –          Idle
`

// Req: P-16
func TestTableHasExpectedStates(t *testing.T) {
	lines := strings.Split(strings.TrimSpace(expected), "\n")
	commands := strings.Fields(lines[0])[1:9]
	cells, completions := 0, 0
	var states []State
	for _, line := range lines[1:] {
		row := strings.Fields(line)
		state := State(row[0])
		states = append(states, state)
		for i, name := range commands {
			want, wantOK := State(row[1+i]), row[1+i] != "–"
			switch {
			case !wantOK:
				want = ""
			case want == "no-op":
				want = state
			}
			cells++
			if got, ok := Next(state, Command(name)); got != want || ok != wantOK {
				t.Errorf("%s in %s: next state %q, allowed %v; want %q, %v", name, state, got, ok, want, wantOK)
			}
			if listed := slices.Contains(Allowed(state), Command(name)); listed != wantOK {
				t.Errorf("%s in %s: Allowed lists it: %v", name, state, listed)
			}
		}
		want, wantOK := State(row[9]), row[9] != "–"
		if !wantOK {
			want = ""
		} else {
			completions++
		}
		if got, ok := Completed(state); got != want || ok != wantOK {
			t.Errorf("%s: next state %q, %v; want %q, %v", state, got, ok, want, wantOK)
		}
	}
	if cells != 14*8 || completions != 8 {
		t.Errorf("have %d cells and %d completions, want 112 and 8", cells, completions)
	}
	if !slices.Equal(states, States()) {
		t.Errorf("have states %v, want the states of the table", States())
	}
	var all []string
	for _, c := range Commands() {
		all = append(all, string(c))
	}
	if !slices.Equal(all, commands) {
		t.Errorf("have commands %v, want the commands of the table", all)
	}
}

// Req: P-16, P-16a, P-16b
func TestStateProperties(t *testing.T) {
	for _, tc := range []struct {
		state                       State
		holdable, active, transient bool
	}{
		{state: Idle},
		{state: Running, holdable: true, active: true},
		{state: Pausing, holdable: true, active: true, transient: true},
		{state: Paused, holdable: true, active: true},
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
		if got := Holdable(tc.state); got != tc.holdable {
			t.Errorf("Holdable(%s) = %v", tc.state, got)
		}
		if got := Active(tc.state); got != tc.active {
			t.Errorf("Active(%s) = %v", tc.state, got)
		}
		if got := Transient(tc.state); got != tc.transient {
			t.Errorf("Transient(%s) = %v", tc.state, got)
		}
	}
}

// Req: P-16
func TestOnlyStartResumeRestartLeadToRunning(t *testing.T) {
	for _, state := range States() {
		for _, command := range Commands() {
			next, ok := Next(state, command)
			leads := ok && next != state && (next == Running || next == Restarting)
			if want := command == Start && state == Idle || command == Resume && state == Paused || command == Restart && state == Held; leads != want {
				t.Errorf("%s in %s leads to %s", command, state, next)
			}
		}
		if next, ok := Completed(state); ok && (next == Running) != (state == Restarting) {
			t.Errorf("%s completes to %s", state, next)
		}
	}
}

func TestUnknownStatesAndCommandsAreRefused(t *testing.T) {
	if next, ok := Next("Unknown", Start); ok || next != "" {
		t.Errorf("START in an unknown state: have %s, want a refusal", next)
	}
	if next, ok := Next(Idle, "AUTOMATIC"); ok || next != "" {
		t.Errorf("AUTOMATIC in Idle: have %s, want a refusal", next)
	}
	if got := Allowed("Unknown"); len(got) != 0 {
		t.Errorf("unknown state: have allowed commands %v, want none", got)
	}
}
