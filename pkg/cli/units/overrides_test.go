package units

import (
	"strings"
	"testing"
	"time"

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
