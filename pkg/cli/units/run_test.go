package units

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Req: E-10
func TestCommandsShowAndSendTheirParameters(t *testing.T) {
	for _, test := range []struct {
		args string
		sent []v1alpha1.ParameterValue
	}{
		{"start mixer", nil},
		{"start mixer --set size=12.5", []v1alpha1.ParameterValue{{Name: "size", Value: 12.5}}},
		{"restart mixer", nil},
		{"restart mixer --set size=30", []v1alpha1.ParameterValue{{Name: "size", Value: 30}}},
	} {
		s := newSession(plugintest.Mixer(plugintest.WithSize, plugintest.InRunOfSize(40), plugintest.InState(v1alpha1.UnitHeld)))
		s.HandleUnits(plugintest.Done(v1alpha1.UnitRunning), nil, nil).Run(t, strings.Fields(test.args)...).WantOK(t)
		require.Len(t, s.Commands(), 1, test.args)
		assert.Equal(t, test.sent, s.Commands()[0].Parameters, test.args)
		assert.False(t, s.Commands()[0].Manual, test.args)
	}
}

// Req: E-10, E-11
func TestMalformedRunFlagsSendNothing(t *testing.T) {
	for _, flags := range []string{"--set size", "--set =1", "--set size=40l", "--set size=NaN", "--set a=1 --set a=2", "--for 5m"} {
		s := newSession(plugintest.Mixer()).Run(t, strings.Fields("start mixer "+flags)...)
		s.WantRefused(t)
		assert.Empty(t, s.Commands(), flags)
	}
}

// Req: E-10
func TestStartRefusesAmbiguousNumbers(t *testing.T) {
	wide := func(u *v1alpha1.Unit) {
		u.Spec.Parameters[0].Range = &v1alpha1.ValueRange{Low: new(1.0), High: new(5000.0)}
	}
	for text, sent := range map[string]bool{"1.000": false, "1,000": false, "12,5": false, "1.0000": true, "1000": true, "5.125": true} {
		t.Run(text, func(t *testing.T) {
			s := newSession(plugintest.Mixer(plugintest.WithSize, wide)).HandleUnits(plugintest.Done(v1alpha1.UnitRunning), nil, nil)
			s.Run(t, "start", "mixer", "--set", "size="+text)
			assert.Equal(t, sent, len(s.Commands()) == 1)
			assert.Equal(t, sent, strings.HasSuffix(s.Out, " l\n"), s.Out)
		})
	}
}

// Req: E-11
func TestManualStartShowsEndAndToleratedInterlocks(t *testing.T) {
	for args, want := range map[string]time.Duration{
		"start mixer --manual": 15 * time.Minute, "restart mixer --manual --for 90s": 90 * time.Second,
	} {
		t.Run(args, func(t *testing.T) {
			s := newSession(plugintest.Mixer(plugintest.WithLogic, plugintest.Overfilled, plugintest.HeldByInterlock("overfill")))
			s.HandleUnits(plugintest.RespondWith(v1alpha1.CommandAccepted, v1alpha1.UnitHeld), nil, nil)
			s.ThenUnit(t, plugintest.InManualRun("overfill"), func(u *v1alpha1.Unit) {
				u.Status.LastCommand = plugintest.Recorded(v1alpha1.CommandStart, v1alpha1.CommandDone, "")
			})
			s.Run(t, strings.Fields(args)...).WantOK(t)
			require.Len(t, s.Commands(), 1)
			assert.True(t, s.Commands()[0].Manual)
			assert.Equal(t, want, s.Commands()[0].ManualFor.Duration)
			assert.Contains(t, s.ErrOut, "MANUAL until")
			assert.Contains(t, s.ErrOut, "tank/drain")
		})
	}
}

// Req: E-11
func TestRowMarksOnlyARunningManualRun(t *testing.T) {
	unit := plugintest.Mixer(plugintest.WithLogic, plugintest.Overfilled, plugintest.InManualRun("overfill"))
	assert.Contains(t, Row(unit, nil, plugintest.Now()).State, "MANUAL")
	assert.Contains(t, Row(unit, nil, plugintest.Now()).State, "overfill tolerated")
	unit.Status.State = v1alpha1.UnitHeld
	assert.NotContains(t, Row(unit, nil, plugintest.Now()).State, "MANUAL")
	assert.Contains(t, Row(unit, nil, plugintest.Now()).State, "overfill tripped")
}

// Req: E-10, E-11
func TestRunFlagsAreCompleted(t *testing.T) {
	complete := func(args ...string) string {
		s := newSession(plugintest.Mixer(plugintest.WithSize, plugintest.InState(v1alpha1.UnitStopped), plugintest.Unblocked))
		return s.RunUnrecorded(append([]string{"__complete", "start"}, args...)...).Out
	}
	assert.Contains(t, complete("mixer", "--set", ""), "size=\t10 to 80 l")
	assert.Contains(t, complete("--manual", ""), "mixer")
	assert.NotContains(t, complete(""), "mixer")
}

// Req: E-10, E-11
func TestDetailsShowWholeConditions(t *testing.T) {
	unit := plugintest.Mixer(plugintest.WithLogic, plugintest.WithSize, plugintest.Overfilled, plugintest.InState(v1alpha1.UnitIdle))
	unit.Spec.Interlocks[1].And = []v1alpha1.TagComparison{{Tag: "plc/state", In: []string{"6"}}, {Tag: "tank/level", BelowTag: "tank/low"}}
	texts := frontend.Texts{{ControlModule: "plc", Name: "state"}: {"6": "Execute"}}
	shown := fmt.Sprint(Details(texts.Label(unit), plugintest.Now()))
	for _, want := range []string{"60 l (10 to 80 l)", "and plc/state is 6 (Execute)", "and tank/level is below tank/low"} {
		assert.Contains(t, shown, want)
	}
}

// Req: E-13
func TestManualResetBeginsNoManualRun(t *testing.T) {
	s := newSession(plugintest.Mixer(plugintest.WithLogic))
	s.HandleUnits(plugintest.RespondWith(v1alpha1.CommandDone, v1alpha1.UnitIdle), nil, nil)
	s.Run(t, "reset", "mixer", "--manual").WantOK(t)
	require.Len(t, s.Commands(), 1)
	assert.True(t, s.Commands()[0].Manual)
	assert.Nil(t, s.Commands()[0].ManualFor)
}
