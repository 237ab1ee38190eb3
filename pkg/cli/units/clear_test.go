package units

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// Req: E-08
func TestClearNeedsConfirmation(t *testing.T) {
	s := newSession(plugintest.Mixer(plugintest.InState(v1alpha1.UnitHeld), plugintest.StopFailed, func(u *v1alpha1.Unit) {
		u.Status.UnsafeTags = []string{"pump-3/run", "pump-4/flow"}
	}))
	s.Input = "n\n"
	s.Run(t, "clear", "mixer")
	assert.Equal(t, terminal.ExitFailed, s.Code)
	assert.Empty(t, s.Commands())
}

// Req: E-08
func TestClearWaitsUntilEquipmentStandsStill(t *testing.T) {
	for name, test := range map[string]struct {
		then func(*v1alpha1.Unit)
		code int
	}{
		"proven":       {func(u *v1alpha1.Unit) { u.Status.FailedStop = nil }, terminal.ExitDone},
		"failed again": {plugintest.StopFailed, terminal.ExitUnfinished},
		"paused again": {func(u *v1alpha1.Unit) {
			u.Status.FailedStop = nil
			u.Status.Stop = &v1alpha1.UnitStop{Clear: v1alpha1.ClearNeedsOverride, Message: "not safe since CLEAR", ClearUnconfirmed: true}
		}, terminal.ExitUnfinished},
		"unproven": {func(*v1alpha1.Unit) {}, terminal.ExitUnfinished},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSession(plugintest.Mixer(plugintest.InState(v1alpha1.UnitStopped), plugintest.StopFailed))
			s.HandleUnits(plugintest.RespondWith(v1alpha1.CommandAccepted, v1alpha1.UnitStopped), nil, nil)
			s.ThenUnit(t, func(u *v1alpha1.Unit) {
				u.Status.LastCommand = plugintest.Recorded(v1alpha1.CommandClear, v1alpha1.CommandDone, "")
				u.Status.FailedStop.ClearedAt = plugintest.Ago(0)
			})
			s.ThenUnit(t, test.then).Run(t, "clear", "mixer", "--yes")
			assert.Equal(t, test.code, s.Code)
			assert.Equal(t, []v1alpha1.UnitCommandSpec{{ID: "id-1", Command: v1alpha1.CommandClear}}, s.Commands())
		})
	}
}

// Req: E-08
func TestStopCommandsFailWhileLatched(t *testing.T) {
	for command, state := range holdingCommands {
		for _, condition := range []func(*v1alpha1.Unit){plugintest.StopFailed, confirmed} {
			s := newSession(plugintest.Mixer(plugintest.WithSafeWhen, plugintest.InState(state), plugintest.StopFailed, condition))
			s.HandleUnits(plugintest.Done(state), nil, nil).RunUnrecorded(command, "mixer")
			assert.Equal(t, terminal.ExitUnfinished, s.Code, command)
			assert.Contains(t, s.ErrOut, "clear mixer", command)
		}
	}
}

// Req: S-23
func TestClearOfMovingEquipmentNeedsOverride(t *testing.T) {
	s := newSession(plugintest.Mixer(plugintest.InState(v1alpha1.UnitHeld), plugintest.StillMoves))
	s.Run(t, "clear", "mixer", "--yes")
	assert.Empty(t, s.Commands())
	s.HandleUnits(plugintest.Done(v1alpha1.UnitHeld), nil, nil)
	s.Run(t, "clear", "mixer", "--yes", "--no-wait", "--override", "--reason", "the valve needs its coupler")
	if assert.Len(t, s.Commands(), 1) {
		assert.True(t, s.Commands()[0].Override)
	}
}
