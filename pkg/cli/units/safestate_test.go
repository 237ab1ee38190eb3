package units

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

var holdingCommands = map[string]v1alpha1.UnitState{"hold": v1alpha1.UnitHeld, "stop": v1alpha1.UnitStopped, "abort": v1alpha1.UnitAborted}

func safeState(status metav1.ConditionStatus, reason string) func(*v1alpha1.Unit) {
	message := "pump/speed"
	if reason == v1alpha1.ReasonNotSupervised {
		message = "equipment is not supervised: " + message
	}
	return plugintest.UnitCondition(v1alpha1.ConditionSafeState, status, reason, message)
}

func confirmed(u *v1alpha1.Unit) { safeState(metav1.ConditionTrue, v1alpha1.ReasonConfirmed)(u) }

// Req: S-02, S-13
func TestExitCodeFollowsConditionAfterCommand(t *testing.T) {
	for command, state := range holdingCommands {
		t.Run(command, func(t *testing.T) {
			for _, test := range []struct {
				result func(*v1alpha1.Unit)
				code   int
			}{
				{confirmed, terminal.ExitDone},
				{safeState(metav1.ConditionTrue, "SafeValuesSent"), terminal.ExitDone},
				{safeState(metav1.ConditionTrue, "NothingToStop"), terminal.ExitDone},
				{safeState(metav1.ConditionFalse, "NotReached"), terminal.ExitUnfinished},
				{safeState(metav1.ConditionFalse, "NewReason"), terminal.ExitUnfinished},
				{safeState(metav1.ConditionUnknown, "NotSupervised"), terminal.ExitUnfinished},
				{safeState(metav1.ConditionUnknown, "RuntimeUnreachable"), terminal.ExitUnfinished},
				{func(u *v1alpha1.Unit) { u.Status = plugintest.Mixer().Status }, terminal.ExitUnfinished},
			} {
				// The condition of an earlier command is still True.
				s := newSession(plugintest.Mixer(plugintest.InState(state), confirmed))
				s.HandleUnits(plugintest.RespondWith(v1alpha1.CommandAccepted, state), nil, nil).ThenUnit(t)
				s.ThenUnit(t, safeState(metav1.ConditionUnknown, v1alpha1.ReasonPending), func(u *v1alpha1.Unit) {
					u.Status.LastCommand = plugintest.Recorded(v1alpha1.UnitCommandName(strings.ToUpper(command)), v1alpha1.CommandDone, "")
				})
				s.ThenUnit(t).ThenUnit(t, test.result).Run(t, command, "mixer")
				assert.Equal(t, test.code, s.Code, command)
				assert.Equal(t, test.code != terminal.ExitDone, strings.Contains(s.ErrOut, "locally"), command)
			}
		})
	}
}

// Req: E-05
func TestCommandsWaitForSafeWithin(t *testing.T) {
	pending := safeState(metav1.ConditionUnknown, v1alpha1.ReasonPending)
	for command, final := range holdingCommands {
		t.Run(command, func(t *testing.T) {
			// A first command waits in the transient state, and a repeated one in the final state.
			for _, state := range []v1alpha1.UnitState{transientStates[command], final} {
				s := newSession(plugintest.Mixer(plugintest.WithSafeWhen, plugintest.InState(state), pending))
				s.HandleUnits(plugintest.Done(state), nil, nil).Run(t, command, "mixer")
				assert.Equal(t, terminal.ExitUnfinished, s.Code, state)
				assert.Equal(t, 5*time.Minute+frontend.CommandTimeout, s.Clock.Since(plugintest.Now()), state)
			}
		})
	}
}

// Req: E-05
func TestNotSupervisedEndsTheWait(t *testing.T) {
	unsupervised := safeState(metav1.ConditionUnknown, v1alpha1.ReasonNotSupervised)
	s := newSession(plugintest.Mixer(plugintest.WithSafeWhen, plugintest.InState(v1alpha1.UnitHeld), unsupervised))
	s.HandleUnits(plugintest.Done(v1alpha1.UnitHeld), nil, nil).Run(t, "hold", "mixer")
	assert.Equal(t, terminal.ExitUnfinished, s.Code)
	assert.Zero(t, s.Clock.Since(plugintest.Now()))
}

// Req: E-05
func TestUnsafeEquipmentIsShownWhileWaiting(t *testing.T) {
	refused := safeState(metav1.ConditionFalse, v1alpha1.ReasonSafeValuesRefused)
	s := newSession(plugintest.Mixer(plugintest.WithSafeWhen, plugintest.InState(v1alpha1.UnitHolding), refused))
	s.HandleUnits(plugintest.Done(v1alpha1.UnitHolding), nil, nil).ThenUnit(t).ThenUnit(t)
	s.ThenUnit(t, plugintest.InState(v1alpha1.UnitHeld), confirmed).Run(t, "hold", "mixer").WantOK(t)
}

// Req: E-05, E-06
func TestStartFollowsCompletionToSafeState(t *testing.T) {
	for _, command := range []string{"start", "restart"} {
		for _, test := range []struct {
			result func(*v1alpha1.Unit)
			code   int
		}{
			{confirmed, terminal.ExitDone},
			{plugintest.NotReached, terminal.ExitUnfinished},
			{plugintest.HeldByFault("plc-1"), terminal.ExitUnfinished},
		} {
			s := atSecondStep(command)
			done := plugintest.AtStep(v1alpha1.SequenceComplete, v1alpha1.SequenceDone, 3)
			s.ThenUnit(t, plugintest.InState(v1alpha1.UnitCompleting), done)
			s.ThenUnit(t, plugintest.InState(v1alpha1.UnitComplete), test.result).Run(t, command, "mixer")
			assert.Equal(t, test.code, s.Code, command)
		}
	}
}

// Req: S-13
func TestEveryFailureAdvisesLocalStop(t *testing.T) {
	for command, state := range holdingCommands {
		for _, verb := range []string{"create", "get"} {
			for _, failure := range []error{
				context.DeadlineExceeded,
				apierrors.NewInternalError(errors.New("database space exceeded")),
				apierrors.NewTooManyRequests("slowly", 1),
				apierrors.NewUnauthorized("expired"),
				apierrors.NewForbidden(v1alpha1.Resource("units"), "mixer", errors.New("no")),
			} {
				s := newSession(plugintest.Mixer(plugintest.InState(state), confirmed)).HandleUnits(plugintest.Done(state), nil, nil)
				s.Fail(verb, "units", failure)
				s.RunUnrecorded(command, "mixer")
				assert.NotEqual(t, terminal.ExitDone, s.Code, "%s, %s fails with %v", command, verb, failure)
				assert.True(t, strings.HasSuffix(s.ErrOut, StopLocally+"\n"), "%s, %s fails with %v: %s", command, verb, failure, s.ErrOut)
			}
		}
	}
}

// Req: S-13
func TestUnsafeUnitComesFirst(t *testing.T) {
	for _, state := range holdingCommands {
		unit := plugintest.Mixer(plugintest.InState(state), safeState(metav1.ConditionFalse, "SafeValuesNotKept"))
		row := Row(unit, nil, plugintest.Now())
		assert.Equal(t, RankAlarm, row.Rank, state)
		assert.Contains(t, row.State, "SafeValuesNotKept", state)
	}
}

func TestEachWarningHasItsOwnLine(t *testing.T) {
	s := newSession(plugintest.Mixer()).HandleUnits(func(c *v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error) {
		c.Status.State = v1alpha1.UnitRunning
		c.Status.Record = plugintest.Recorded(v1alpha1.CommandStart, v1alpha1.CommandDone, "Idle → Running")
		c.Status.Record.Warnings = []v1alpha1.CommandWarning{{Message: "one"}, {Message: "two"}}
		return c, nil
	}, nil, nil)
	s.Run(t, "start", "mixer").WantOK(t)
}

// Req: E-08
func TestOnlySafeWhenShowsSafe(t *testing.T) {
	for want, edit := range map[string]func(*v1alpha1.Unit){
		"safe": plugintest.WithSafeWhen, "outputs have their safe values": func(*v1alpha1.Unit) {},
	} {
		s := newSession(plugintest.Mixer(plugintest.InState(v1alpha1.UnitHeld), confirmed, edit))
		s.HandleUnits(plugintest.Done(v1alpha1.UnitHeld), nil, nil).RunUnrecorded("hold", "mixer")
		assert.Contains(t, s.Out, want)
		assert.Equal(t, want == "safe", strings.Contains(strings.ReplaceAll(s.Out, "safe values", ""), "safe"))
	}
}

func TestSafeStateIsSaidOnce(t *testing.T) {
	const message = "the outputs have their safe values"
	held := plugintest.UnitCondition(v1alpha1.ConditionSafeState, metav1.ConditionTrue, v1alpha1.ReasonSafeValuesConfirmed, message)
	assert.Equal(t, message, describeSafeState(plugintest.Mixer(held)))
}

func TestConditionListsItsValuesWithCommas(t *testing.T) {
	unit := plugintest.Mixer()
	unit.Spec.SafeWhen = []v1alpha1.TagCondition{{Tag: "plc/state", In: []string{"2", "4", "9"}}}
	assert.Contains(t, Details(unit, plugintest.Now()), newDetail("Safe when", "plc/state is 2, 4 or 9", terminal.Plain))
}
