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
	want := plugintest.Mixer(plugintest.WithLogic, plugintest.Bypassed(2*time.Hour)).Spec
	want.Interlocks[0].Bypass.Until.Time = want.Interlocks[0].Bypass.Until.Local()
	assert.Equal(t, want, stored())

	s.Run(t, "bypass", "mixer", "overfill", "--end").WantOK(t)
	assert.Equal(t, plugintest.Mixer(plugintest.WithLogic).Spec, stored())
}

func TestInvalidBypassIsNotSent(t *testing.T) {
	for _, args := range []string{
		"",
		"overfill --reason x",
		"overfill --reason x --for -1h",
		"overfill --end --for 1h",
		"overflow --for 1h --reason test",
	} {
		s := newSession(plugintest.Mixer(plugintest.WithLogic)).Run(t, strings.Fields("bypass mixer "+args)...)
		assert.Equal(t, terminal.ExitFailed, s.Code, args)
		for _, action := range s.Client.Actions() {
			assert.Equal(t, "get", action.GetVerb(), args)
		}
	}
}

func TestFailedBypassIsExplained(t *testing.T) {
	for _, test := range []struct {
		err  error
		code int
	}{
		{apierrors.NewForbidden(v1alpha1.Resource("units"), "mixer", errors.New("no")), terminal.ExitFailed},
		{context.DeadlineExceeded, terminal.ExitUnfinished},
	} {
		s := newSession(plugintest.Mixer(plugintest.WithLogic))
		s.Fail("patch", "units", test.err)
		s.Run(t, "bypass", "mixer", "overfill", "--for", "1h", "--reason", "test")
		assert.Equal(t, test.code, s.Code)
	}
}

func TestCompletionOffersInterlocks(t *testing.T) {
	other := plugintest.Mixer(func(u *v1alpha1.Unit) { u.Name = "other" })
	for _, args := range []string{"", "mixer", "--end mixer"} {
		s := newSession(plugintest.Mixer(plugintest.WithLogic, plugintest.Bypassed(time.Hour)), other)
		s.Run(t, append(strings.Fields("__complete bypass "+args), "")...).WantOK(t)
	}
}
