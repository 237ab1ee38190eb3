package units

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

var transientStates = map[string]v1alpha1.UnitState{
	"start": v1alpha1.UnitStarting, "restart": v1alpha1.UnitRestarting, "reset": v1alpha1.UnitResetting,
	"hold": v1alpha1.UnitHolding, "stop": v1alpha1.UnitStopping, "abort": v1alpha1.UnitAborting,
}

// atSecondStep returns a session in which the sequence of a command waits in its second step.
func atSecondStep(command string) *plugintest.Session {
	state := transientStates[command]
	waits := plugintest.AtStep(state.Sequence(), v1alpha1.SequenceRunning, 2)
	unit := plugintest.Mixer(plugintest.WithLogic, plugintest.InState(state), waits)
	return newSession(unit).HandleUnits(plugintest.Done(state), nil, nil)
}

// Req: E-02
func TestOnlyTerminalShowsTheSteps(t *testing.T) {
	for command, state := range transientStates {
		t.Run(command, func(t *testing.T) {
			final := destination(v1alpha1.UnitCommandName(strings.ToUpper(command)))
			s := atSecondStep(command).ThenUnit(t).ThenUnit(t)
			done := plugintest.AtStep(state.Sequence(), v1alpha1.SequenceDone, 3)
			if final == v1alpha1.UnitIdle {
				done = func(u *v1alpha1.Unit) { u.Status.Sequence = nil }
			}
			s.ThenUnit(t, plugintest.InState(final), done, confirmed)
			s.Draws = command != "start"
			s.Run(t, command, "mixer").WantOK(t)
			assert.Equal(t, s.Draws, strings.Contains(s.ErrOut, "step 2 of 3"))
		})
	}
}

// Req: E-02
func TestDefaultTimeoutAllowsForSequences(t *testing.T) {
	for command := range transientStates {
		t.Run(command, func(t *testing.T) {
			limit := 90 * time.Second
			if holdingCommands[command] != "" {
				limit += v1alpha1.DefaultSafeWithin
			}
			if command == "stop" {
				limit += time.Minute
			}
			s := atSecondStep(command).Run(t, command, "mixer")
			assert.Equal(t, terminal.ExitUnfinished, s.Code, command)
			assert.Equal(t, limit, s.Clock.Since(plugintest.Now()), command)

			s = atSecondStep(command).RunUnrecorded(command, "mixer", "--timeout", "30s")
			assert.Equal(t, 30*time.Second, s.Clock.Since(plugintest.Now()), command)
		})
	}
}

// Req: E-01, E-02, E-03
func TestStartReportsWhereItEnds(t *testing.T) {
	for _, test := range []struct {
		command string
		end     func(*v1alpha1.Unit)
	}{
		{"start", plugintest.HeldByInterlock("overfill")},
		{"start", plugintest.HeldBySequence(v1alpha1.UnitStarting)},
		{"reset", plugintest.HeldBySequence(v1alpha1.UnitResetting)},
	} {
		s := atSecondStep(test.command).ThenUnit(t, test.end).Run(t, test.command, "mixer")
		assert.Equal(t, terminal.ExitUnfinished, s.Code)
	}
}

// Req: E-02
func TestSafeStateDecidesAfterFailedSequence(t *testing.T) {
	for command, state := range holdingCommands {
		for safe, code := range map[metav1.ConditionStatus]int{
			metav1.ConditionTrue: terminal.ExitDone, metav1.ConditionFalse: terminal.ExitUnfinished,
		} {
			t.Run(command+" "+string(safe), func(t *testing.T) {
				failed := plugintest.AtStep(v1alpha1.SequenceName(command), v1alpha1.SequenceFailed, 2)
				s := atSecondStep(command).ThenUnit(t, plugintest.InState(state), failed, safeState(safe, "Reason"))
				s.Run(t, command, "mixer")
				assert.Equal(t, code, s.Code, command)
			})
		}
	}
}

// Req: E-04, E-08
func TestRolesAreShownAndCompleted(t *testing.T) {
	pump := &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "pump-3"}, Spec: v1alpha1.ControlModuleSpec{
		UnitRef: v1alpha1.UnitReference{Name: "mixer"},
		Tags: []v1alpha1.Tag{
			{Name: "speed", Access: v1alpha1.AccessReadWrite, SafeValue: new("0")},
			{Name: "temp", Access: v1alpha1.AccessReadWrite, Role: v1alpha1.TagRoleSetpoint},
			{Name: "horn", Access: v1alpha1.AccessWrite, Role: v1alpha1.TagRoleCommand},
			{Name: "alive", Access: v1alpha1.AccessWrite, Role: v1alpha1.TagRoleWatchdog},
			{Name: "flow"},
		},
	}}
	for name, test := range map[string]struct {
		edit func(*v1alpha1.Unit)
		want []string
	}{
		"Idle":      {plugintest.InState(v1alpha1.UnitIdle), []string{"temp"}},
		"Held":      {plugintest.InState(v1alpha1.UnitHeld), []string{"temp"}},
		"Stopped":   {plugintest.InState(v1alpha1.UnitStopped), nil},
		"automatic": {plugintest.InState(v1alpha1.UnitRunning), []string{"temp", "horn"}},
		"manual":    {plugintest.InManualRun(), []string{"speed", "temp", "horn"}},
	} {
		s := newSession(plugintest.Mixer(plugintest.WithLogic, test.edit), pump).RunUnrecorded("__complete", "write", "mixer", "")
		for _, tag := range pump.Spec.Tags {
			assert.Equal(t, slices.Contains(test.want, tag.Name), strings.Contains(s.Out, "pump-3/"+tag.Name+"="), "%s: %s", name, tag.Name)
		}
	}
	newSession(plugintest.Mixer(), pump).HandleUnits(nil, plugintest.MixerTags(), nil).Run(t, "tags", "mixer").WantOK(t)
}
