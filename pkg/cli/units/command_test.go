package units

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// Req: P-16, P-16b
func TestSafeCommandsAreSentAtOnce(t *testing.T) {
	for _, test := range []struct {
		name            string
		transient, ends v1alpha1.UnitState
	}{
		{"hold", v1alpha1.UnitHolding, v1alpha1.UnitHeld},
		{"stop", v1alpha1.UnitStopping, v1alpha1.UnitStopped},
		{"abort", v1alpha1.UnitAborting, v1alpha1.UnitAborted},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.Mixer(plugintest.InState(test.transient))).AnswerUnits(plugintest.Done(test.transient), nil, nil)
			s.NoTerminal = true
			s.Steps = append(s.Steps, func() {})
			s.ThenUnit(t, plugintest.InState(test.ends), confirmed).Run(t, test.name, "mixer", "--reason", " leak ").WantOK(t)
			name := strings.ToUpper(test.name)
			plugintest.WantText(t, s.Out, "unit.physical.fieldplane.dev/mixer: "+name+" executed, state "+string(test.transient)+"\n"+
				"unit.physical.fieldplane.dev/mixer is "+string(test.ends)+"\nThe equipment is safe (Confirmed): pump/speed\n")
			plugintest.WantText(t, s.ErrOut, "0s  "+string(test.transient)+"; waiting for "+string(test.ends)+"\n")
			want := v1alpha1.UnitCommandSpec{ID: "id-1", Command: v1alpha1.UnitCommandName(name), Reason: "leak"}
			sent := s.Commands()
			require.Len(t, sent, 1)
			assert.Equal(t, want, sent[0])
			assert.True(t, s.Client.Actions()[0].Matches("create", "units/command"))
		})
	}
}

// Req: P-16c
func TestStartingCommandsShowUnitFirst(t *testing.T) {
	s := newSession(plugintest.Mixer(plugintest.HeldByFault("plc-1", "plc-2", "plc-3", "plc-4"),
		plugintest.UnitCondition(v1alpha1.ConditionEquipmentHealthy, metav1.ConditionFalse, "ModuleFault", "plc-1 is Fault\x1b"),
		func(u *v1alpha1.Unit) {
			u.Status.LastCommand = &v1alpha1.UnitCommandRecord{
				Command:     v1alpha1.CommandRestart,
				Actor:       "bob",
				RequestedAt: plugintest.Ago(time.Minute),
				Outcome:     v1alpha1.CommandRefused,
				Message:     "plc-1 is Fault",
			}
		})).AnswerUnits(plugintest.Done(v1alpha1.UnitRestarting), nil, nil)
	s.NoTerminal = true
	s.ThenUnit(t, plugintest.InState(v1alpha1.UnitRestarting)).ThenUnit(t, plugintest.InState(v1alpha1.UnitRunning)).Run(t, "restart",
		"unit/mixer").WantOK(t)
	plugintest.WantText(t, s.Out, `Unit:           mixer
Namespace:      site-a
State:          Held, for 5m
Held by:        Device: plc-1, plc-2, plc-3, plc-4
Was:            Running
Equipment:      ModuleFault plc-1 is Fault`+"\uFFFD"+`
Runtime:        healthy
Last command:   RESTART of bob, 60s ago: Refused: plc-1 is Fault

unit.physical.fieldplane.dev/mixer: RESTART executed, state Restarting
unit.physical.fieldplane.dev/mixer is Running
`)
	for command, state := range map[string]v1alpha1.UnitState{
		"start": v1alpha1.UnitRunning, "reset": v1alpha1.UnitIdle,
	} {
		s := newSession(plugintest.Mixer(plugintest.InState(v1alpha1.UnitStopped))).AnswerUnits(plugintest.Done(state), nil, nil).Run(t,
			command, "mixer").WantOK(t)
		plugintest.WantContains(t, s.Out, "State:       Stopped, for 120m\n",
			"\n\nunit.physical.fieldplane.dev/mixer: "+strings.ToUpper(command)+" executed, state "+string(state)+"\n")
	}

	s = newSession(plugintest.Mixer(plugintest.InState(v1alpha1.UnitStopped),
		plugintest.UnitCondition(v1alpha1.ConditionRuntimeDeployed, metav1.ConditionFalse, "RuntimeUnschedulable",
			"no node with zone=z\x1b"))).
		AnswerUnits(plugintest.Done(v1alpha1.UnitIdle), nil, nil).Run(t, "reset", "mixer").WantOK(t)
	plugintest.WantContains(t, s.Out, "Runtime's pod:   RuntimeUnschedulable no node with zone=z\uFFFD\n")

	s = newSession(plugintest.Mixer()).AnswerUnits(plugintest.Done(v1alpha1.UnitRunning), nil, nil)
	s.Client.PrependReactor("get", "units", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, nil, apierrors.NewForbidden(v1alpha1.Resource("units"), "mixer", errors.New("no"))
	})
	s.Run(t, "start", "mixer").WantOK(t)
	plugintest.WantContains(t, s.ErrOut, "The state of mixer is not shown: you may not read Units.\n")
	assert.Len(t, s.Commands(), 1, "no command sent, want one from a user who may not read Units")
}

func TestCommandOutputs(t *testing.T) {
	for _, test := range []struct {
		name  string
		args  []string
		wants []string
	}{
		{"json", []string{"-o", "json"}, []string{`"kind": "UnitCommand"`, `"outcome": "Done"`, `"state": "Held"`}},
		{"yaml", []string{"-o", "yaml"}, []string{"kind: UnitCommand\n", "state: Held\n"}},
		{"name", []string{"-o", "name"}, []string{"unit.physical.fieldplane.dev/mixer\n"}},
		{"without waiting", []string{"--no-wait", "-o", "yaml"}, []string{"state: Holding\n"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.Mixer(plugintest.InState(v1alpha1.UnitHolding))).AnswerUnits(plugintest.Done(v1alpha1.UnitHolding),
				nil, nil)
			s.ThenUnit(t, plugintest.InState(v1alpha1.UnitHeld), confirmed)
			s.Run(t, append([]string{"hold", "mixer"}, test.args...)...).WantOK(t)
			plugintest.WantContains(t, s.Out, test.wants...)
			assert.NotContains(t, s.Out, "executed")
			assert.Contains(t, s.ErrOut, "HOLD executed, state Holding\n")
		})
	}
}

// Req: A-05, P-16c
func TestRefusedCommandShowsServerMessage(t *testing.T) {
	group := v1alpha1.Resource("units")
	conflict := apierrors.NewConflict(group, "mixer",
		errors.New("RESTART is not allowed in state Running; in state Running these are allowed: HOLD\x1b"))
	for _, test := range []struct {
		name   string
		args   []string
		answer error
		what   string
		todo   string
		code   int
	}{
		{
			"refused in this state", []string{"restart", "mixer"}, conflict,
			"the server refuses: RESTART is not allowed in state Running; in state Running these are allowed: HOLD\uFFFD",
			"Nothing changed.", 1,
		},
		{"unknown Unit", []string{"hold", "mixer"}, apierrors.NewNotFound(group, "mixer"), "there is no Unit mixer in namespace site-a",
			"kubectl get units -A", 1},
		{
			"missing permission", []string{"hold", "mixer"}, apierrors.NewForbidden(group, "mixer", errors.New("no")), "forbidden",
			"create on units/command, as in the ClusterRole fieldplane-unit-stop. Check with: " +
				"kubectl auth can-i create units.physical.fieldplane.dev/mixer --subresource=command -n site-a", 1,
		},
		{"missing permission to start", []string{"reset", "mixer"}, apierrors.NewForbidden(group, "mixer", errors.New("no")), "forbidden",
			"create and start on units/command, as in the ClusterRole fieldplane-unit-operator. Check with: kubectl auth can-i start ", 1},
		{"missing permission to override", []string{"start", "mixer", "--override", "--reason", "r"},
			apierrors.NewForbidden(group, "mixer", errors.New("no")), "forbidden", "fieldplane-unit-override", 1},
		{
			"older server", []string{"hold", "mixer"},
			apierrors.NewGenericServerResponse(404, "post", group, "mixer", "404 page not found", 0, true), "does not know units/command",
			"--version", 1,
		},
		{"unknown credentials", []string{"hold", "mixer"}, apierrors.NewUnauthorized("no"), "the server does not know you",
			"kubectl auth whoami", 1},
		{"invalid command", []string{"hold", "mixer"}, apierrors.NewBadRequest("no"), "the server refuses: no", "Nothing changed.", 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.Mixer()).AnswerUnits(
				func(*v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error) { return nil, test.answer }, nil, nil)
			s.Run(t, test.args...)
			_, text, ok := strings.Cut(s.ErrOut, "error: ")
			assert.Equal(t, test.code, s.Code)
			require.True(t, ok)
			assert.Contains(t, text, test.what)
			assert.Contains(t, text, test.todo)
			assert.Len(t, s.Commands(), 1)
		})
	}
}

func TestInvalidCommandIsNotSent(t *testing.T) {
	for _, test := range []struct {
		name       string
		args       []string
		what, todo string
	}{
		{"no Unit", []string{"hold"}, "the Unit is missing", "kubectl get units -A"},
		{"another kind", []string{"hold", "machine/a"}, `not "machine"`, "kubectl get units -A"},
		{"another API group", []string{"hold", "unit.example.org/a"}, `, not`, "kubectl get units -A"},
		{"invalid name", []string{"hold", "A_b"}, "is not the name of a Unit", "kubectl get units -A"},
		{"override of a command without checks", []string{"hold", "mixer", "--override"}, "unknown flag: --override", "hold --help"},
		{"invalid timeout", []string{"hold", "mixer", "--timeout", "0s"}, "--timeout 0s is not a valid time", "--no-wait"},
		{"unsupported output", []string{"hold", "mixer", "-o", "wide"}, "json, yaml or jsonpath", "--help"},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.Mixer()).AnswerUnits(plugintest.Done(v1alpha1.UnitHeld), nil, nil)
			s.Run(t, test.args...).WantRefused(t, test.what, test.todo)
			assert.Empty(t, s.Client.Actions())
		})
	}
}

// Req: A-06, P-16c
func TestLostAnswerRepeatsSameCommand(t *testing.T) {
	lostAnswer := io.ErrUnexpectedEOF
	busy := apierrors.NewTooManyRequests("slowly", 1)
	down := apierrors.NewServiceUnavailable("the server is down")
	for _, test := range []struct {
		name string
		args []string
		// answers are returned in order. The last one repeats.
		answers []error
		// stored is the Unit's record of the command.
		stored *v1alpha1.UnitCommandRecord
		sent   int
		code   int
		wants  []string
	}{
		{name: "answer after three errors", args: []string{"hold", "mixer"}, answers: []error{lostAnswer, down, busy, nil}, sent: 4,
			wants: []string{
				"No answer yet (unexpected EOF). Trying again with the same id, so the command is executed only once.\n",
				"(the server is down)",
			}},
		{
			name:    "no answer before the timeout",
			args:    []string{"stop", "mixer", "--timeout", "3s"},
			answers: []error{lostAnswer},
			sent:    6,
			code:    terminal.ExitUnfinished,
			wants: []string{
				"error: it is unknown whether STOP was executed: " +
					"the Unit has no record of it after 3s, so it probably never reached the server\n", "--id id-1",
			},
		},
		{
			name:    "START is repeated only while the server would execute it",
			args:    []string{"start", "mixer"},
			answers: []error{down},
			sent:    20,
			code:    terminal.ExitUnfinished,
			wants:   []string{"error: it is unknown whether START was executed: the Unit has no record of it after 30s"},
		},
		{
			name:    "command executed, answer lost",
			args:    []string{"start", "mixer"},
			answers: []error{down},
			stored:  plugintest.Recorded(v1alpha1.CommandStart, v1alpha1.CommandDone, ""),
			sent:    20,
			wants:   []string{"START executed, state Running\n"},
		},
		{
			name:    "command expired, answer lost",
			args:    []string{"start", "mixer"},
			answers: []error{down},
			stored:  plugintest.Recorded(v1alpha1.CommandStart, v1alpha1.CommandExpired, "not executed within 10 s"),
			sent:    20,
			code:    terminal.ExitFailed,
			wants: []string{
				"error: START was not executed: Expired: not executed within 10 s\n" +
					"The Unit is Running. Allowed now: HOLD, STOP, ABORT.",
			},
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			answers := test.answers
			s := newSession(plugintest.Mixer(confirmed, func(u *v1alpha1.Unit) {
				if test.stored != nil {
					u.Status.RecentCommands = []v1alpha1.UnitCommandRecord{{ID: "other"}, *test.stored}
				}
			})).AnswerUnits(func(command *v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error) {
				answer := answers[0]
				if len(answers) > 1 {
					answers = answers[1:]
				}
				if answer != nil {
					return nil, answer
				}
				return plugintest.Done(v1alpha1.UnitHeld)(command)
			}, nil, nil)
			s.Run(t, test.args...)
			plugintest.WantContains(t, s.Out+s.ErrOut, test.wants...)
			sent := s.Commands()
			for _, command := range sent {
				assert.Equal(t, sent[0], command)
				assert.Equal(t, "id-1", command.ID)
			}
			assert.Equal(t, test.code, s.Code, "%s, %s", s.Out, s.ErrOut)
			assert.Len(t, sent, test.sent)
		})
	}

	s := newSession(plugintest.Mixer()).AnswerUnits(func(*v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error) { return nil, lostAnswer },
		nil, nil)
	s.Steps = append(s.Steps, func() { s.Interrupt() })
	s.Run(t, "hold", "mixer")
	assert.Equal(t, terminal.ExitUnfinished, s.Code)
	assert.Contains(t, s.ErrOut, "interrupted")
}

// Req: P-16, P-16b, P-16c, S-02
func TestCommandWaitsForNewState(t *testing.T) {
	accepted := plugintest.AnsweredWith(v1alpha1.CommandAccepted, v1alpha1.UnitRunning)
	remembers := func(
		command v1alpha1.UnitCommandName, outcome v1alpha1.CommandOutcome, message string, state v1alpha1.UnitState,
	) func(*v1alpha1.Unit) {
		return func(u *v1alpha1.Unit) {
			u.Status.State = state
			u.Status.LastCommand = plugintest.Recorded(command, outcome, message)
		}
	}
	for _, test := range []struct {
		name   string
		args   []string
		answer func(*v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error)
		then   []func(*v1alpha1.Unit)
		code   int
		wants  []string
	}{
		{name: "command executed", args: []string{"hold", "mixer"}, answer: accepted,
			then: []func(*v1alpha1.Unit){
				remembers(v1alpha1.CommandHold, v1alpha1.CommandDone, "held\x07", v1alpha1.UnitHolding),
				plugintest.InState(v1alpha1.UnitHeld),
			},
			wants: []string{
				"\r0s  HOLD accepted; waiting for its execution", "HOLD executed, state Holding (held\uFFFD)\n", "mixer is Held\n",
			}},
		{name: "command refused",
			args:   []string{"restart", "mixer"},
			answer: accepted,
			then: []func(*v1alpha1.Unit){
				remembers(v1alpha1.CommandRestart, v1alpha1.CommandRefused, "plc-1 is Fault", v1alpha1.UnitHeld),
			},
			code: terminal.ExitFailed,
			wants: []string{
				"error: RESTART was not executed: Refused: plc-1 is Fault\nThe Unit is Held. Allowed now: HOLD, RESTART, STOP, ABORT.\n",
			}},
		{name: "command superseded",
			args:   []string{"restart", "mixer"},
			answer: accepted,
			then:   []func(*v1alpha1.Unit){remembers(v1alpha1.CommandRestart, v1alpha1.CommandSuperseded, "", v1alpha1.UnitHolding)},
			code:   terminal.ExitFailed,
			wants:  []string{"error: RESTART was not executed: Superseded\nThe Unit is Holding. Allowed now: HOLD, STOP, ABORT.\n"}},
		{name: "module fault during the command",
			args:   []string{"restart", "mixer"},
			answer: plugintest.Done(v1alpha1.UnitRestarting),
			then: []func(*v1alpha1.Unit){
				func(u *v1alpha1.Unit) { plugintest.HeldByFault("plc-1")(u); u.Status.State = v1alpha1.UnitHolding },
			},
			code: terminal.ExitFailed,
			wants: []string{
				"error: the Unit did not reach Running: it is Holding, held by Device: plc-1\nAllowed now: HOLD, STOP, ABORT.",
			}},
		{name: "command from another user", args: []string{"hold", "mixer"}, answer: plugintest.Done(v1alpha1.UnitHolding),
			then: []func(*v1alpha1.Unit){func(u *v1alpha1.Unit) {
				u.Status.State = v1alpha1.UnitStopping
				u.Status.LastCommand = &v1alpha1.UnitCommandRecord{ID: "x", Command: v1alpha1.CommandStop, Actor: "bob\x1b"}
			}}, code: terminal.ExitUnfinished,
			wants: []string{"error: the Unit did not reach Held: it is Stopping, by STOP of bob\uFFFD\n"}},
		{
			name:   "timeout, reason is shown",
			args:   []string{"hold", "mixer", "--timeout", "2s"},
			answer: plugintest.Done(v1alpha1.UnitHolding),
			then: []func(*v1alpha1.Unit){func(u *v1alpha1.Unit) {
				u.Status.State = v1alpha1.UnitHolding
				plugintest.UnitCondition(v1alpha1.ConditionSafeState, metav1.ConditionFalse, "HoldValuesRefused",
					"not taken: pump-3/speed")(u)
			}},
			code: terminal.ExitUnfinished,
			wants: []string{"\r0s  Holding; waiting for Held: HoldValuesRefused not taken: pump-3/speed",
				"error: HOLD was executed, but the Unit is still Holding after 2s: HoldValuesRefused not taken: pump-3/speed\n"},
		},
		{name: "missing hold values are shown", args: []string{"hold", "mixer"}, answer: plugintest.Done(v1alpha1.UnitHolding),
			then: []func(*v1alpha1.Unit){func(u *v1alpha1.Unit) {
				u.Status.State = v1alpha1.UnitHeld
				plugintest.UnitCondition(v1alpha1.ConditionSafeState, metav1.ConditionFalse, "HoldValuesUnreachable",
					"no path reaches the device: dosing/speed of pump-3")(u)
			}}, code: terminal.ExitUnfinished,
			wants: []string{
				"mixer is Held\n",
				"error: the Unit is Held, but NOT SAFE (HoldValuesUnreachable): no path reaches the device: dosing/speed of pump-3\n",
			}},
		{
			name:   "not executed before the timeout",
			args:   []string{"reset", "mixer", "--timeout", "1s"},
			answer: accepted,
			code:   terminal.ExitUnfinished,
			wants:  []string{"error: RESET was accepted but not executed within 1s\n"},
		},
		{
			name:   "--no-wait",
			args:   []string{"reset", "mixer", "--no-wait"},
			answer: accepted,
			wants:  []string{"RESET accepted, not executed yet\n"},
		},
		{
			name:   "no result from the server",
			args:   []string{"hold", "mixer"},
			answer: func(c *v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error) { return c, nil },
			code:   terminal.ExitUnfinished,
			wants:  []string{"returned no result for the command"},
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.Mixer(confirmed)).AnswerUnits(test.answer, nil, nil)
			s.Draws = true
			for _, step := range test.then {
				s.ThenUnit(t, step)
			}
			s.Run(t, test.args...)
			plugintest.WantContains(t, s.Out+s.ErrOut, test.wants...)
			assert.Equal(t, test.code, s.Code, "%s, %s", s.Out, s.ErrOut)
			assert.Len(t, s.Commands(), 1)
		})
	}
}

func TestWaitingSurvivesServerRestart(t *testing.T) {
	away := true
	s := newSession(plugintest.Mixer(plugintest.InState(v1alpha1.UnitHeld), confirmed))
	s.AnswerUnits(plugintest.Done(v1alpha1.UnitHolding), nil, nil)
	s.Client.PrependReactor("get", "units", func(clienttesting.Action) (bool, runtime.Object, error) {
		return away, nil, apierrors.NewServiceUnavailable("away")
	})
	s.Draws = true
	s.Steps = []func(){func() {}, func() { away = false }}
	s.Run(t, "hold", "mixer").WantOK(t)
	plugintest.WantContains(t, s.ErrOut, "\r0s  no answer from the server; trying again")
	plugintest.WantContains(t, s.Out, "mixer is Held\n")

	for _, test := range []struct {
		outcome v1alpha1.CommandOutcome
		want    string
	}{
		{v1alpha1.CommandDone,
			"error: interrupted: HOLD was executed, and the Unit was Holding on its way to Held\nThe Unit continues by itself."},
		{v1alpha1.CommandAccepted, "error: interrupted: HOLD was accepted but not executed yet\nThe command stays valid."},
	} {
		s := newSession(plugintest.Mixer(plugintest.InState(v1alpha1.UnitHolding))).AnswerUnits(
			plugintest.AnsweredWith(test.outcome, v1alpha1.UnitHolding), nil, nil)
		s.Steps = []func(){func() { s.Interrupt() }}
		s.Run(t, "hold", "mixer")
		assert.Equal(t, terminal.ExitUnfinished, s.Code)
		assert.Contains(t, s.ErrOut, test.want)
	}

	s = newSession(plugintest.Mixer()).AnswerUnits(plugintest.Done(v1alpha1.UnitStarting), nil, nil)
	s.Client.PrependReactor("get", "units", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, nil, apierrors.NewForbidden(v1alpha1.Resource("units"), "mixer", errors.New("no"))
	})
	s.Run(t, "start", "mixer").WantOK(t)
	plugintest.WantContains(t, s.ErrOut, "Not waiting for the new state: you may not read Units")
}

// Req: A-12, P-16c
func TestOverrideShowsBlockersOfServer(t *testing.T) {
	fault := v1alpha1.UnitBlocker{Reason: "ModuleFault", Object: "plc-1", Overridable: true, Message: "plc-1 is Fault\x1b"}
	later := v1alpha1.UnitBlocker{Reason: "OfALaterVersion", Overridable: true, Message: "something else is wrong"}
	exchanged := v1alpha1.UnitBlocker{Reason: "DeviceExchanged", Object: "plc-2", Message: "plc-2: another device answers"}
	unit := plugintest.Mixer(plugintest.HeldByFault("plc-1"), plugintest.Blocked(exchanged, fault, later))
	unit.Status.BlockerCount += 5
	s := newSession(unit).AnswerUnits(func(c *v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error) {
		c.Status.State = v1alpha1.UnitRunning
		c.Status.Record = plugintest.Recorded(v1alpha1.CommandRestart, v1alpha1.CommandDone, "")
		c.Status.Record.Blockers = []v1alpha1.UnitBlocker{fault, later}
		c.Status.Record.BlockerCount = 3
		return c, nil
	}, nil, nil)
	s.Run(t, "restart", "mixer", "--override", "--reason", "level-1 measures the same").WantOK(t)
	plugintest.WantText(t, s.ErrOut, `WARNING: --override starts mixer although required equipment may have a problem.
WARNING: --override does not ignore these blockers:
WARNING:   plc-2: another device answers
WARNING: --override ignores these blockers:
WARNING:   plc-1 is Fault`+"\uFFFD"+`
WARNING:   something else is wrong
WARNING: the Unit has 5 more blockers.

WARNING: recorded as ignored: plc-1 ModuleFault, OfALaterVersion and 1 more
`)
	sent := s.Commands()
	require.Len(t, sent, 1)
	assert.True(t, sent[0].Override)
	assert.Equal(t, "level-1 measures the same", sent[0].Reason)

	s.Run(t, "start", "mixer", "--override", "--reason", "r")
	assert.NotContains(t, s.ErrOut, "these blockers", "the blockers of RESTART are not those of START")

	s = newSession(plugintest.Mixer(plugintest.InState(v1alpha1.UnitIdle))).AnswerUnits(plugintest.Done(v1alpha1.UnitRunning), nil, nil)
	s.Run(t, "start", "mixer", "--override", "--reason", "r").WantOK(t)
	plugintest.WantContains(t, s.ErrOut, "WARNING: the server reports no blocker now.")

	s.Client.PrependReactor("get", "units", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, nil, apierrors.NewForbidden(v1alpha1.Resource("units"), "mixer", errors.New("no"))
	})
	s.Run(t, "start", "mixer", "--override", "--reason", "r").WantOK(t)
	plugintest.WantContains(t, s.ErrOut, "WARNING: the blockers are not shown: you may not read Units.")
}

// Req: E-05
func TestResetWithOverrideWarns(t *testing.T) {
	unit := plugintest.Mixer(plugintest.WithSafeWhen, plugintest.InState(v1alpha1.UnitStopped), plugintest.NotReached)
	s := newSession(unit).AnswerUnits(plugintest.Done(v1alpha1.UnitIdle), nil, nil)
	s.Run(t, "reset", "mixer", "--override", "--reason", "locked out").WantOK(t)
	plugintest.WantContains(t, s.Out, "NOT SAFE (NotReached): plc/state is not 2 or 17\n")
	plugintest.WantContains(t, s.ErrOut, "WARNING: --override resets mixer although its equipment may not be safe.")
	want := v1alpha1.UnitCommandSpec{ID: "id-1", Command: v1alpha1.CommandReset, Reason: "locked out", Override: true}
	assert.Equal(t, []v1alpha1.UnitCommandSpec{want}, s.Commands())
}

func TestCompletionOffersUnitsForCommand(t *testing.T) {
	named := func(name string, edits ...func(*v1alpha1.Unit)) *v1alpha1.Unit {
		return plugintest.Mixer(append(edits, func(u *v1alpha1.Unit) { u.Name = name })...)
	}
	objects := []runtime.Object{
		named("held", plugintest.HeldByFault("plc-1", "plc-2", "plc-3", "plc-4")), named("idle", plugintest.InState(v1alpha1.UnitIdle)),
		named("complete", plugintest.InState(v1alpha1.UnitComplete)),
		named("running"), named("stopped", plugintest.InState(v1alpha1.UnitStopped)),
	}
	for command, want := range map[string]string{
		"hold":    "held running",
		"restart": "held",
		"start":   "idle",
		"stop":    "complete held idle running stopped",
		"abort":   "complete held idle running stopped",
		"reset":   "complete stopped",
		"tags":    "complete held idle running stopped",
		"write":   "held idle running",
	} {
		s := newSession(objects...).Run(t, "__complete", command, "").WantOK(t)
		have, _, _ := strings.Cut(s.Out, ":4\n")
		var names []string
		for _, line := range strings.Split(strings.TrimSpace(have), "\n") {
			name, _, _ := strings.Cut(line, "\t")
			names = append(names, name)
		}
		assert.Equal(t, want, strings.Join(names, " "), command)
	}
	s := newSession(objects...).Run(t, "__complete", "restart", "h").WantOK(t)
	plugintest.WantContains(t, s.Out, "held\tHeld Device: plc-1, plc-2, plc-3 and 1 more\n")
	s = newSession(objects...).Run(t, "__complete", "hold", "held", "").WantOK(t)
	assert.True(t, strings.HasPrefix(s.Out, "running\tRunning\n:4\n"), s.Out)
}

func TestHeldByIsShort(t *testing.T) {
	operator := []v1alpha1.UnitHoldCause{
		{Cause: v1alpha1.HoldCauseOperator, Object: "alice"}, {Cause: v1alpha1.HoldCauseDevice, Object: "a"},
	}
	system := []v1alpha1.UnitHoldCause{{Cause: v1alpha1.HoldCauseSystem, Object: v1alpha1.ObjectRuntime}, operator[1]}
	for _, test := range []struct {
		hold *v1alpha1.UnitHold
		want string
	}{
		{nil, ""},
		{plugintest.Mixer(plugintest.HeldByFault("a")).Status.Hold, "Device: a"},
		{plugintest.Mixer(plugintest.HeldByFault("e", "b", "c", "d", "a")).Status.Hold, "Device: a, b, c and 2 more"},
		{&v1alpha1.UnitHold{Causes: operator[:1]}, "Operator alice"},
		{&v1alpha1.UnitHold{Causes: operator}, "Operator alice; then a"},
		{&v1alpha1.UnitHold{Causes: []v1alpha1.UnitHoldCause{{Cause: v1alpha1.HoldCauseSystem}}}, "System"},
		{&v1alpha1.UnitHold{Causes: system}, "System runtime; then a"},
	} {
		assert.Equal(t, test.want, heldBy(plugintest.Mixer(func(u *v1alpha1.Unit) { u.Status.Hold = test.hold }), shownModules))
	}
}

// TestEveryCommandHasDestination checks the state that the plugin waits for after each command.
func TestEveryCommandHasDestination(t *testing.T) {
	for command, want := range map[v1alpha1.UnitCommandName]v1alpha1.UnitState{
		v1alpha1.CommandStart:   v1alpha1.UnitRunning,
		v1alpha1.CommandHold:    v1alpha1.UnitHeld,
		v1alpha1.CommandRestart: v1alpha1.UnitRunning,
		v1alpha1.CommandStop:    v1alpha1.UnitStopped,
		v1alpha1.CommandAbort:   v1alpha1.UnitAborted,
		v1alpha1.CommandReset:   v1alpha1.UnitIdle,
	} {
		assert.Equal(t, want, destination(command), command)
	}
}

// Req: R-06
func TestStartSendsAndPrintsItsRun(t *testing.T) {
	s := newSession(plugintest.Mixer(plugintest.InState(v1alpha1.UnitIdle))).
		AnswerUnits(plugintest.Done(v1alpha1.UnitRunning), plugintest.MixerTags(), nil)
	assert.Contains(t, s.Run(t, "start", "mixer", "--run", "B-1").WantOK(t).Out, "/mixer: run B-1 has begun\n")

	s = newSession(plugintest.Mixer(plugintest.InState(v1alpha1.UnitIdle))).
		AnswerUnits(plugintest.AnsweredWith(v1alpha1.CommandAccepted, v1alpha1.UnitIdle), plugintest.MixerTags(), nil).
		ThenUnit(t, plugintest.InState(v1alpha1.UnitRunning), func(u *v1alpha1.Unit) {
			u.Status.LastCommand = plugintest.Recorded(v1alpha1.CommandStart, v1alpha1.CommandDone, "")
			u.Status.Run = &v1alpha1.UnitRun{ID: "of-server"}
		})
	assert.Contains(t, s.Run(t, "start", "mixer").WantOK(t).Out, "/mixer: run of-server has begun\n")
}

func TestCommandFitsTheTerminal(t *testing.T) {
	s := newSession(plugintest.Mixer()).AnswerUnits(func(command *v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error) {
		response, err := plugintest.Done(v1alpha1.UnitRunning)(command)
		response.Status.Record.Message = strings.Repeat("a long message ", 10)
		return response, err
	}, nil, nil)
	s.UseTerminal(80, 24)
	s.Run(t, "restart", "mixer", "--override", "--reason", "trial").WantOK(t)
	assert.NotRegexp(t, ".{81}", s.Out+s.ErrOut)
}
