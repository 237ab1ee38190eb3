package units

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

func TestCompletionOffersInterlocks(t *testing.T) {
	other := plugintest.Mixer(func(u *v1alpha1.Unit) { u.Name = "other" })
	for _, args := range []string{"", "mixer", "--end mixer"} {
		s := newSession(plugintest.Mixer(plugintest.WithLogic, plugintest.Bypassed(time.Hour)), other)
		s.Run(t, append(strings.Fields("__complete bypass "+args), "")...).WantOK(t)
	}
}

func TestCompletionOffersUnlockedUnits(t *testing.T) {
	other := plugintest.Mixer(plugintest.Unlocked("bob", 0), func(u *v1alpha1.Unit) { u.Name = "other" })
	for _, args := range []string{"", "--end"} {
		s := newSession(plugintest.Mixer(plugintest.Unlocked("bob", time.Hour)), other)
		s.Run(t, append(strings.Fields("__complete unlock "+args), "")...).WantOK(t)
	}
}

// Req: S-13
func TestStartAsksIfBypassedInterlockIsTrue(t *testing.T) {
	type edits = []func(*v1alpha1.Unit)
	bypassed := plugintest.Bypassed(time.Hour)
	forgotten := edits{plugintest.Overfilled, bypassed}
	badQuality := func(u *v1alpha1.Unit) { u.Status.Interlocks[0].BadQualityTag = "tank/level" }
	reminded := func(u *v1alpha1.Unit) {
		u.Status.Advice = &v1alpha1.UnitAdvice{Steps: []v1alpha1.AdviceStep{{Action: v1alpha1.AdviceCheck, Object: "overfill"}}}
	}
	for name, test := range map[string]struct {
		edits              edits
		flags, input       string
		script, asks, sent bool
	}{
		"declined":       {edits: forgotten, input: "\n", asks: true},
		"confirmed":      {edits: forgotten, input: "y\n", asks: true, sent: true},
		"manual":         {edits: forgotten, flags: "--manual", asks: true},
		"not armed yet":  {edits: edits{bypassed, reminded}, asks: true},
		"flag":           {edits: forgotten, flags: "--yes", sent: true},
		"script":         {edits: forgotten, script: true, sent: true},
		"false":          {edits: edits{bypassed}, sent: true},
		"broken sensor":  {edits: edits{plugintest.Overfilled, bypassed, badQuality}, sent: true},
		"bypass is over": {edits: edits{plugintest.Overfilled, plugintest.Bypassed(-time.Hour), reminded}, sent: true},
	} {
		for command, state := range map[string]v1alpha1.UnitState{"start": v1alpha1.UnitIdle, "restart": v1alpha1.UnitHeld} {
			t.Run(command+" "+name, func(t *testing.T) {
				s := newSession(plugintest.Mixer(append(edits{plugintest.WithLogic, plugintest.InState(state)}, test.edits...)...))
				s.HandleUnits(plugintest.Done(v1alpha1.UnitRunning), nil, nil)
				s.Input = test.input
				s.NoTerminal = test.script
				s.Run(t, strings.Fields(command+" mixer "+test.flags)...)
				assert.Equal(t, test.asks, strings.Contains(s.ErrOut, "[y/N]"))
				assert.Equal(t, test.sent, len(s.Commands()) == 1)
			})
		}
	}
}
