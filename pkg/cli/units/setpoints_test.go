package units

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// heldTags are tags. Two of them still have their hold values.
func heldTags() *v1alpha1.UnitTags {
	return &v1alpha1.UnitTags{Items: []v1alpha1.TagValue{
		{Tag: "pump-3/level", Value: ptr.To("7"), Quality: v1alpha1.QualityGood},
		{Tag: "pump-3/limit", Value: ptr.To("0"), Quality: v1alpha1.QualityGood, EngineeringUnit: "%", BeforeHold: ptr.To("35")},
		{Tag: "valve-1/open", Value: ptr.To("false"), Quality: v1alpha1.QualityGood, BeforeHold: ptr.To("true\x1b")},
	}}
}

// Req: S-07
func TestRestartListsSetpoints(t *testing.T) {
	s := newSession(plugintest.Mixer(plugintest.HeldByFault("plc-1"))).AnswerUnits(plugintest.Done(v1alpha1.UnitRunning), heldTags(), nil).
		Run(t, "restart", "mixer").WantOK(t)
	assert.Empty(t, written(s), "want none without a request")
}

// Req: S-07
func TestRestartWithoutSetpointsGivesNoAdvice(t *testing.T) {
	s := newSession(plugintest.Mixer(plugintest.HeldByFault("plc-1")))
	s.AnswerUnits(plugintest.Done(v1alpha1.UnitRunning), plugintest.MixerTags(), nil).Run(t, "restart", "mixer").WantOK(t)
	assert.NotContains(t, s.Out+s.ErrOut, "restore-setpoints")
}

// Req: S-07
func TestRestoreSetpoints(t *testing.T) {
	want := []v1alpha1.TagWrite{
		{Tag: "pump-3/limit", Value: "35"}, {Tag: "valve-1/open", Value: "true\x1b"},
	}
	for _, test := range []struct {
		name, input string
		args        []string
		tags        *v1alpha1.UnitTags
		noTerminal  bool
		code        int
		writes      []v1alpha1.TagWrite
	}{
		{"yes", "y\n", nil, heldTags(), false, terminal.ExitDone, want},
		{"no", "n\n", nil, heldTags(), false, terminal.ExitFailed, nil},
		{"--yes", "", []string{"--yes"}, heldTags(), true, terminal.ExitDone, want},
		{"no terminal", "", nil, heldTags(), true, terminal.ExitFailed, nil},
		{"nothing to restore", "", nil, &v1alpha1.UnitTags{}, false, terminal.ExitDone, nil},
		{"two Units", "", []string{"press"}, heldTags(), false, terminal.ExitFailed, nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.Mixer()).AnswerUnits(nil, test.tags, nil)
			s.Input = test.input
			s.NoTerminal = test.noTerminal
			s.Run(t, append([]string{"restore-setpoints", "mixer"}, test.args...)...)
			var writes []v1alpha1.TagWrite
			for _, sent := range written(s) {
				writes = append(writes, sent.Writes...)
				assert.Equal(t, "setpoints restored after a hold", sent.Reason)
			}
			assert.Equal(t, test.code, s.Code, "%s, %s", s.Out, s.ErrOut)
			assert.Equal(t, test.writes, writes)
		})
	}
}
