package units

import (
	"context"
	"errors"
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

// Req: E-01
func TestBypassChangesOnlyItsInterlock(t *testing.T) {
	s := newSession(plugintest.Mixer(plugintest.WithLogic, plugintest.Overfilled))
	stored := func() v1alpha1.UnitSpec {
		unit, err := s.Client.PhysicalV1alpha1().Units("site-a").Get(t.Context(), "mixer", metav1.GetOptions{})
		require.NoError(t, err)
		return unit.Spec
	}
	s.Run(t, "bypass", "mixer", "overfill", "--for", "2h", "--reason", " new sensor ").WantOK(t)
	plugintest.WantContains(t, s.Out, "mixer: interlock overfill is bypassed until ", "(120m left): new sensor\n")
	plugintest.WantText(t, s.ErrOut, "WARNING: the interlock is tripped: tank/level is 93 %, above 90\n")
	want := plugintest.Mixer(plugintest.WithLogic, plugintest.Bypassed(2*time.Hour)).Spec
	want.Interlocks[0].Bypass.Until.Time = want.Interlocks[0].Bypass.Until.Local()
	assert.Equal(t, want, stored())

	s.Run(t, "bypass", "mixer", "overfill", "--end").WantOK(t)
	plugintest.WantContains(t, s.Out, "interlock overfill is in effect\n")
	assert.Equal(t, plugintest.Mixer(plugintest.WithLogic).Spec, stored())
}

func TestInvalidBypassIsNotSent(t *testing.T) {
	for args, want := range map[string]string{
		"":                                "one interlock",
		"overfill --reason x":             "needs --for",
		"overfill --reason x --for -1h":   "needs --for",
		"overfill --end --for 1h":         "--end cannot be used",
		"overflow --for 1h --reason test": `has no interlock "overflow"`,
	} {
		s := newSession(plugintest.Mixer(plugintest.WithLogic)).Run(t, strings.Fields("bypass mixer "+args)...)
		assert.Equal(t, terminal.ExitFailed, s.Code, args)
		assert.Contains(t, s.ErrOut, want)
		for _, action := range s.Client.Actions() {
			assert.Equal(t, "get", action.GetVerb(), args)
		}
	}
}

func TestFailedBypassIsExplained(t *testing.T) {
	for _, test := range []struct {
		err  error
		code int
		want string
	}{
		{apierrors.NewForbidden(v1alpha1.Resource("units"), "mixer", errors.New("no")), terminal.ExitFailed, "fieldplane-unit-override"},
		{context.DeadlineExceeded, terminal.ExitUnfinished, "it is unknown whether the bypass was changed"},
	} {
		s := newSession(plugintest.Mixer(plugintest.WithLogic))
		s.Client.PrependReactor("patch", "units", func(clienttesting.Action) (bool, runtime.Object, error) { return true, nil, test.err })
		s.Run(t, "bypass", "mixer", "overfill", "--for", "1h", "--reason", "test")
		assert.Equal(t, test.code, s.Code)
		assert.Contains(t, s.ErrOut, test.want)
	}
}

func TestCompletionOffersInterlocks(t *testing.T) {
	other := plugintest.Mixer(func(u *v1alpha1.Unit) { u.Name = "other" })
	for args, want := range map[string]string{
		"":            "mixer\tRunning\n:4",
		"mixer":       "overfill\ttank/level is above 90\ndry-run\tpump-3/flow is below 1\n:4",
		"--end mixer": "overfill\ttank/level is above 90\n:4",
	} {
		s := newSession(plugintest.Mixer(plugintest.WithLogic, plugintest.Bypassed(time.Hour)), other)
		s.Run(t, append(strings.Fields("__complete bypass "+args), "")...).WantOK(t)
		assert.True(t, strings.HasPrefix(s.Out, want), "%s: %q", args, s.Out)
	}
}
