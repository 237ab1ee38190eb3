package units

import (
	"errors"
	"io"
	"strings"
	"testing"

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
			s := newSession(plugintest.Mixer(plugintest.InState(test.transient))).HandleUnits(plugintest.Done(test.transient), nil, nil)
			s.NoTerminal = true
			s.Steps = append(s.Steps, func() {})
			s.ThenUnit(t, plugintest.InState(test.ends), confirmed).Run(t, test.name, "mixer", "--reason", " leak ").WantOK(t)
			name := strings.ToUpper(test.name)
			want := v1alpha1.UnitCommandSpec{ID: "id-1", Command: v1alpha1.UnitCommandName(name), Reason: "leak"}
			sent := s.Commands()
			require.Len(t, sent, 1)
			assert.Equal(t, want, sent[0])
			assert.True(t, s.Client.Actions()[0].Matches("create", "units/command"))
		})
	}
}

// Req: A-04
func TestReasonOfHoldIsCleanedAndCut(t *testing.T) {
	s := newSession(plugintest.Mixer()).HandleUnits(plugintest.Done(v1alpha1.UnitHolding), nil, nil)
	s.RunUnrecorded("hold", "mixer", "--no-wait", "--reason", "a\nb"+strings.Repeat("c", 100_000)).WantOK(t)
	assert.Equal(t, "a b"+strings.Repeat("c", 1021), s.Commands()[0].Reason)
}

func TestStartNeedsNoPermissionToReadUnits(t *testing.T) {
	s := newSession(plugintest.Mixer()).HandleUnits(plugintest.Done(v1alpha1.UnitRunning), nil, nil)
	s.Fail("get", "units", apierrors.NewForbidden(v1alpha1.Resource("units"), "mixer", errors.New("no")))
	s.Run(t, "start", "mixer").WantOK(t)
	assert.Len(t, s.Commands(), 1)
}

func TestTimeoutNamesTheUnresponsiveServer(t *testing.T) {
	s := newSession(plugintest.Mixer()).HandleUnits(plugintest.Done(v1alpha1.UnitStarting), nil, nil)
	s.Fail("get", "units", apierrors.NewServiceUnavailable("the server is down"))
	s.RunUnrecorded("start", "mixer", "--timeout", "2s")
	assert.Equal(t, terminal.ExitUnfinished, s.Code)
	assert.Contains(t, s.ErrOut, "the server is down")
}

func TestCommandOutputs(t *testing.T) {
	for _, flags := range []string{"-o json", "-o yaml", "-o name", "--no-wait -o yaml"} {
		s := newSession(plugintest.Mixer(plugintest.InState(v1alpha1.UnitHolding)))
		s.HandleUnits(plugintest.Done(v1alpha1.UnitHolding), nil, nil)
		s.ThenUnit(t, plugintest.InState(v1alpha1.UnitHeld), confirmed).Run(t, strings.Fields("hold mixer "+flags)...).WantOK(t)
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
	}{
		{"refused in this state", []string{"restart", "mixer"}, conflict},
		{"unknown Unit", []string{"hold", "mixer"}, apierrors.NewNotFound(group, "mixer")},
		{"missing permission", []string{"hold", "mixer"}, apierrors.NewForbidden(group, "mixer", errors.New("no"))},
		{"missing permission to start", []string{"reset", "mixer"}, apierrors.NewForbidden(group, "mixer", errors.New("no"))},
		{
			"missing permission to override", []string{"start", "mixer", "--override", "--reason", "r"},
			apierrors.NewForbidden(group, "mixer", errors.New("no")),
		},
		{
			"older server", []string{"hold", "mixer"},
			apierrors.NewGenericServerResponse(404, "post", group, "mixer", "404 page not found", 0, true),
		},
		{"unknown credentials", []string{"hold", "mixer"}, apierrors.NewUnauthorized("no")},
		{"invalid command", []string{"hold", "mixer"}, apierrors.NewBadRequest("no")},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.Mixer()).HandleUnits(
				func(*v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error) { return nil, test.answer }, nil, nil)
			s.Run(t, test.args...)
			assert.Equal(t, terminal.ExitFailed, s.Code)
			assert.Len(t, s.Commands(), 1)
		})
	}
}

func TestInvalidCommandIsNotSent(t *testing.T) {
	for _, args := range []string{"", "machine/a", "unit.example.org/a", "A_b", "mixer --override", "mixer --timeout 0s", "mixer -o wide"} {
		s := newSession(plugintest.Mixer()).HandleUnits(plugintest.Done(v1alpha1.UnitHeld), nil, nil)
		s.Run(t, strings.Fields("hold "+args)...).WantRefused(t)
		assert.Empty(t, s.Client.Actions())
	}
}

// Req: A-06, P-16c
func TestLostResponseRepeatsSameCommand(t *testing.T) {
	lostResponse := io.ErrUnexpectedEOF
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
	}{
		{name: "answer after three errors", args: []string{"hold", "mixer"}, answers: []error{lostResponse, down, busy, nil}, sent: 4},
		{
			name: "no answer before the timeout", args: []string{"stop", "mixer", "--timeout", "3s"},
			answers: []error{lostResponse}, sent: 6,
			code: terminal.ExitUnfinished,
		},
		{
			name: "START is repeated only while the server would execute it", args: []string{"start", "mixer"}, answers: []error{down},
			sent: 20, code: terminal.ExitUnfinished,
		},
		{
			name: "command executed, answer lost", args: []string{"start", "mixer"}, answers: []error{down},
			stored: plugintest.Recorded(v1alpha1.CommandStart, v1alpha1.CommandDone, ""), sent: 20,
		},
		{
			name: "command expired, answer lost", args: []string{"start", "mixer"}, answers: []error{down},
			stored: plugintest.Recorded(v1alpha1.CommandStart, v1alpha1.CommandExpired, "not executed within 10 s"), sent: 20,
			code: terminal.ExitFailed,
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			answers := test.answers
			s := newSession(plugintest.Mixer(confirmed, func(u *v1alpha1.Unit) {
				if test.stored != nil {
					u.Status.RecentCommands = []v1alpha1.UnitCommandRecord{{ID: "other"}, *test.stored}
				}
			})).HandleUnits(func(command *v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error) {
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
			sent := s.Commands()
			for _, command := range sent {
				assert.Equal(t, sent[0], command)
				assert.Equal(t, "id-1", command.ID)
			}
			assert.Equal(t, test.code, s.Code, "%s, %s", s.Out, s.ErrOut)
			assert.Len(t, sent, test.sent)
		})
	}

	s := newSession(plugintest.Mixer()).HandleUnits(func(*v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error) { return nil, lostResponse },
		nil, nil)
	s.Steps = append(s.Steps, func() { s.Interrupt() })
	s.Run(t, "hold", "mixer")
	assert.Equal(t, terminal.ExitUnfinished, s.Code)
}

// Req: P-16, P-16b, P-16c, S-02
func TestCommandWaitsForNewState(t *testing.T) {
	accepted := plugintest.RespondWith(v1alpha1.CommandAccepted, v1alpha1.UnitRunning)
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
	}{
		{name: "command executed", args: []string{"hold", "mixer"}, answer: accepted, then: []func(*v1alpha1.Unit){
			remembers(v1alpha1.CommandHold, v1alpha1.CommandDone, "held\x07", v1alpha1.UnitHolding),
			plugintest.InState(v1alpha1.UnitHeld),
		}},
		{name: "command refused", args: []string{"restart", "mixer"}, answer: accepted, then: []func(*v1alpha1.Unit){
			remembers(v1alpha1.CommandRestart, v1alpha1.CommandRefused, "plc-1 is Fault", v1alpha1.UnitHeld),
		}, code: terminal.ExitFailed},
		{
			name: "command superseded", args: []string{"restart", "mixer"}, answer: accepted,
			then: []func(*v1alpha1.Unit){remembers(v1alpha1.CommandRestart, v1alpha1.CommandSuperseded, "", v1alpha1.UnitHolding)},
			code: terminal.ExitFailed,
		},
		{
			name: "module fault during the command", args: []string{"restart", "mixer"}, answer: plugintest.Done(v1alpha1.UnitRestarting),
			then: []func(*v1alpha1.Unit){
				func(u *v1alpha1.Unit) { plugintest.HeldByFault("plc-1")(u); u.Status.State = v1alpha1.UnitHolding },
			},
			code: terminal.ExitFailed,
		},
		{
			name: "command from another user", args: []string{"hold", "mixer"}, answer: plugintest.Done(v1alpha1.UnitHolding),
			then: []func(*v1alpha1.Unit){func(u *v1alpha1.Unit) {
				u.Status.State = v1alpha1.UnitStopping
				u.Status.LastCommand = &v1alpha1.UnitCommandRecord{ID: "x", Command: v1alpha1.CommandStop, Actor: "bob\x1b"}
			}},
			code: terminal.ExitUnfinished,
		},
		{
			name: "timeout, reason is shown", args: []string{"hold", "mixer", "--timeout", "2s"},
			answer: plugintest.Done(v1alpha1.UnitHolding),
			then: []func(*v1alpha1.Unit){func(u *v1alpha1.Unit) {
				u.Status.State = v1alpha1.UnitHolding
				plugintest.UnitCondition(v1alpha1.ConditionSafeState, metav1.ConditionFalse, "SafeValuesRefused",
					"not taken: pump-3/speed")(u)
			}},
			code: terminal.ExitUnfinished,
		},
		{
			name: "missing safe values are shown", args: []string{"hold", "mixer"}, answer: plugintest.Done(v1alpha1.UnitHolding),
			then: []func(*v1alpha1.Unit){func(u *v1alpha1.Unit) {
				u.Status.State = v1alpha1.UnitHeld
				plugintest.UnitCondition(v1alpha1.ConditionSafeState, metav1.ConditionFalse, "SafeValuesUnreachable",
					"no path reaches the device: dosing/speed of pump-3")(u)
			}},
			code: terminal.ExitUnfinished,
		},
		{
			name: "not executed before the timeout", args: []string{"reset", "mixer", "--timeout", "1s"}, answer: accepted,
			code: terminal.ExitUnfinished,
		},
		{name: "--no-wait", args: []string{"reset", "mixer", "--no-wait"}, answer: accepted},
		{
			name: "no result from the server", args: []string{"hold", "mixer"},
			answer: func(c *v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error) { return c, nil }, code: terminal.ExitUnfinished,
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.Mixer(confirmed)).HandleUnits(test.answer, nil, nil)
			s.Draws = true
			for _, step := range test.then {
				s.ThenUnit(t, step)
			}
			s.Run(t, test.args...)
			assert.Equal(t, test.code, s.Code, "%s, %s", s.Out, s.ErrOut)
			assert.Len(t, s.Commands(), 1)
		})
	}
}

func TestWaitingSurvivesServerRestart(t *testing.T) {
	away := true
	s := newSession(plugintest.Mixer(plugintest.InState(v1alpha1.UnitHeld), confirmed))
	s.HandleUnits(plugintest.Done(v1alpha1.UnitHolding), nil, nil)
	s.Client.PrependReactor("get", "units", func(clienttesting.Action) (bool, runtime.Object, error) {
		return away, nil, apierrors.NewServiceUnavailable("away")
	})
	s.Draws = true
	s.Steps = []func(){func() {}, func() { away = false }}
	s.Run(t, "hold", "mixer").WantOK(t)

	for _, outcome := range []v1alpha1.CommandOutcome{v1alpha1.CommandDone, v1alpha1.CommandAccepted} {
		s := newSession(plugintest.Mixer(plugintest.InState(v1alpha1.UnitHolding))).HandleUnits(
			plugintest.RespondWith(outcome, v1alpha1.UnitHolding), nil, nil)
		s.Steps = []func(){func() { s.Interrupt() }}
		s.Run(t, "hold", "mixer")
		assert.Equal(t, terminal.ExitUnfinished, s.Code)
	}

	s = newSession(plugintest.Mixer()).HandleUnits(plugintest.Done(v1alpha1.UnitStarting), nil, nil)
	s.Fail("get", "units", apierrors.NewForbidden(v1alpha1.Resource("units"), "mixer", errors.New("no")))
	s.Run(t, "start", "mixer").WantOK(t)
}

// Req: A-12, P-16c
func TestOverrideShowsBlockersOfServer(t *testing.T) {
	fault := v1alpha1.UnitBlocker{Reason: "ModuleFault", Object: "plc-1", Overridable: true, Message: "plc-1 is Fault\x1b"}
	later := v1alpha1.UnitBlocker{Reason: "OfALaterVersion", Overridable: true, Message: "something else is wrong"}
	replaced := v1alpha1.UnitBlocker{Reason: "DeviceReplaced", Object: "plc-2", Message: "plc-2: another device answers"}
	unit := plugintest.Mixer(plugintest.HeldByFault("plc-1"), plugintest.Blocked(replaced, fault, later))
	unit.Status.BlockerCount += 5
	s := newSession(unit).HandleUnits(func(c *v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error) {
		c.Status.State = v1alpha1.UnitRunning
		c.Status.Record = plugintest.Recorded(v1alpha1.CommandRestart, v1alpha1.CommandDone, "")
		c.Status.Record.Blockers = []v1alpha1.UnitBlocker{fault, later}
		c.Status.Record.BlockerCount = 3
		return c, nil
	}, nil, nil)
	s.Run(t, "restart", "mixer", "--override", "--reason", "level-1 measures the same").WantOK(t)
	sent := s.Commands()
	require.Len(t, sent, 1)
	assert.True(t, sent[0].Override)
	assert.Equal(t, "level-1 measures the same", sent[0].Reason)

	// The blockers of RESTART are not those of START.
	s.Run(t, "start", "mixer", "--override", "--reason", "r")

	s = newSession(plugintest.Mixer(plugintest.InState(v1alpha1.UnitIdle))).HandleUnits(plugintest.Done(v1alpha1.UnitRunning), nil, nil)
	s.Run(t, "start", "mixer", "--override", "--reason", "r").WantOK(t)

	s.Fail("get", "units", apierrors.NewForbidden(v1alpha1.Resource("units"), "mixer", errors.New("no")))
	s.Run(t, "start", "mixer", "--override", "--reason", "r").WantOK(t)
}

// Req: E-05
func TestResetWithOverrideWarns(t *testing.T) {
	unit := plugintest.Mixer(plugintest.WithSafeWhen, plugintest.InState(v1alpha1.UnitStopped), plugintest.NotReached)
	s := newSession(unit).HandleUnits(plugintest.Done(v1alpha1.UnitIdle), nil, nil)
	s.Run(t, "reset", "mixer", "--override", "--reason", "locked out").WantOK(t)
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
	for _, command := range []string{"hold", "restart", "start", "stop", "abort", "reset", "tags", "write"} {
		newSession(objects...).Run(t, "__complete", command, "").WantOK(t)
	}
	newSession(objects...).Run(t, "__complete", "restart", "h").WantOK(t)
	newSession(objects...).Run(t, "__complete", "hold", "held", "").WantOK(t)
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
		assert.Equal(t, test.want, heldBy(plugintest.Mixer(func(u *v1alpha1.Unit) { u.Status.Hold = test.hold })))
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
		HandleUnits(plugintest.Done(v1alpha1.UnitRunning), plugintest.MixerTags(), nil)
	s.Run(t, "start", "mixer", "--batch", "B-1").WantOK(t)

	s = newSession(plugintest.Mixer(plugintest.InState(v1alpha1.UnitIdle))).
		HandleUnits(plugintest.RespondWith(v1alpha1.CommandAccepted, v1alpha1.UnitIdle), plugintest.MixerTags(), nil).
		ThenUnit(t, plugintest.InState(v1alpha1.UnitRunning), func(u *v1alpha1.Unit) {
			u.Status.LastCommand = plugintest.Recorded(v1alpha1.CommandStart, v1alpha1.CommandDone, "")
			u.Status.Run = &v1alpha1.UnitRun{ID: "of-server"}
		})
	s.Run(t, "start", "mixer").WantOK(t)
}

func TestCommandFitsTheTerminal(t *testing.T) {
	s := newSession(plugintest.Mixer()).HandleUnits(func(command *v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error) {
		response, err := plugintest.Done(v1alpha1.UnitRunning)(command)
		response.Status.Record.Warnings = []v1alpha1.CommandWarning{{Message: strings.Repeat("a long message ", 10)}}
		return response, err
	}, nil, nil)
	s.UseTerminal(80, 24)
	s.RunUnrecorded("restart", "mixer", "--override", "--reason", "trial").WantOK(t)
	assert.NotRegexp(t, ".{81}", s.Out+s.ErrOut)
}
