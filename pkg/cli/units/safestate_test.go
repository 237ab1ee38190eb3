package units

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/internal/plugintest"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

var holdingCommands = map[string]v1alpha1.UnitState{"hold": v1alpha1.UnitHeld, "stop": v1alpha1.UnitStopped, "abort": v1alpha1.UnitAborted}

func holdValues(status metav1.ConditionStatus, reason string) func(*v1alpha1.Unit) {
	return plugintest.UnitCondition(v1alpha1.ConditionHoldValuesWritten, status, reason, "pump/speed")
}

func taken(u *v1alpha1.Unit) { holdValues(metav1.ConditionTrue, "HoldValuesTaken")(u) }

// Req: S-02, S-13
func TestExitCodeFollowsConditionAfterCommand(t *testing.T) {
	for command, state := range holdingCommands {
		for _, test := range []struct {
			result func(*v1alpha1.Unit)
			code   int
			want   string
		}{
			{taken, terminal.ExitDone, "HoldValuesTaken: pump/speed"},
			{holdValues(metav1.ConditionTrue, "HoldValuesSent"), terminal.ExitDone, "HoldValuesSent: pump/speed"},
			{holdValues(metav1.ConditionTrue, "NoHoldValues"), terminal.ExitDone, "WARNING: the Unit has no hold values"},
			{holdValues(metav1.ConditionFalse, "HoldValuesNotKept"), terminal.ExitUnfinished, "HoldValuesNotKept: pump/speed"},
			{holdValues(metav1.ConditionFalse, "NewReason"), terminal.ExitUnfinished, "NewReason: pump/speed"},
			{holdValues(metav1.ConditionUnknown, "RuntimeUnreachable"), terminal.ExitUnfinished, "not confirmed: pump/speed"},
			{func(u *v1alpha1.Unit) { u.Status = plugintest.Mixer().Status }, terminal.ExitUnfinished, "the Unit is Running now"},
		} {
			// The condition of an earlier command is still True.
			s := newSession(plugintest.Mixer(plugintest.InState(state), taken))
			s.AnswerUnits(plugintest.AnsweredWith(v1alpha1.CommandAccepted, state), nil, nil).ThenUnit(t)
			s.ThenUnit(t, holdValues(metav1.ConditionUnknown, "HoldValuesPending"), func(u *v1alpha1.Unit) {
				u.Status.LastCommand = plugintest.Recorded(v1alpha1.UnitCommandName(strings.ToUpper(command)), v1alpha1.CommandDone, "")
			})
			s.ThenUnit(t).ThenUnit(t, test.result).Run(t, command, "mixer")
			plugintest.WantContains(t, s.Out+s.ErrOut, test.want)
			assert.Equal(t, test.code, s.Code, command)
			assert.Equal(t, test.code != terminal.ExitDone, strings.Contains(s.ErrOut, StopLocally), command)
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
				s := newSession(plugintest.Mixer(plugintest.InState(state), taken)).AnswerUnits(plugintest.Done(state), nil, nil)
				s.Client.PrependReactor(verb, "units", func(clienttesting.Action) (bool, runtime.Object, error) {
					return true, nil, failure
				})
				s.Run(t, command, "mixer")
				assert.NotEqual(t, terminal.ExitDone, s.Code, "%s, %s fails with %v", command, verb, failure)
				assert.True(t, strings.HasSuffix(s.ErrOut, StopLocally+"\n"), "%s, %s fails with %v: %s", command, verb, failure, s.ErrOut)
			}
		}
	}
}

// Req: S-13
func TestUnitWithoutItsHoldValuesComesFirst(t *testing.T) {
	for _, state := range holdingCommands {
		row := Row(plugintest.Mixer(plugintest.InState(state), holdValues(metav1.ConditionFalse, "HoldValuesNotKept")), plugintest.Now())
		assert.Equal(t, RankAlarm, row.Rank, state)
		assert.Contains(t, row.State, "HoldValuesNotKept", state)
	}
}

func TestEachWarningHasItsOwnLine(t *testing.T) {
	s := newSession(plugintest.Mixer()).AnswerUnits(func(c *v1alpha1.UnitCommand) (*v1alpha1.UnitCommand, error) {
		c.Status.State = v1alpha1.UnitRunning
		c.Status.Record = plugintest.Recorded(v1alpha1.CommandStart, v1alpha1.CommandDone, "Idle → Running; warning: one; warning: two")
		return c, nil
	}, nil, nil)
	s.Run(t, "start", "mixer").WantOK(t)
	plugintest.WantContains(t, s.Out, "(Idle → Running)\n")
	plugintest.WantText(t, s.ErrOut, "WARNING: one\nWARNING: two\n")
}
