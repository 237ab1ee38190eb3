package machines

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

// unresponsiveMachine returns the server's error if the machine does not respond.
func unresponsiveMachine() error {
	err := apierrors.NewServiceUnavailable("the machine did not send its configuration: nothing answers")
	err.ErrStatus.Details = &metav1.StatusDetails{Causes: []metav1.StatusCause{{Type: v1alpha1.CauseMachineUnresponsive}}}
	return err
}

// Req: T-15
func TestConfigPrintsServerResponse(t *testing.T) {
	for _, test := range []struct {
		name, answer string
		args         []string
		asked        string
	}{
		{
			name: "configuration", answer: "machine:\n  token: '***'\n", args: []string{"machine", "config", plugintest.UUID},
			asked: "site-a/" + plugintest.UUID + " diff=false",
		},
		{
			name: "difference without control characters", answer: "-  hostname: a\x1b[2K\r\n+  hostname: b",
			args:  []string{"machine", "config", strings.ToUpper(plugintest.UUID), "--diff"},
			asked: "site-a/" + plugintest.UUID + " diff=true",
		},
		{
			name: "no difference", args: []string{"machine", "config", plugintest.UUID, "--diff", "-n", "site-b"},
			asked: "site-b/" + plugintest.UUID + " diff=true",
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession()
			s.Configuration = test.answer
			s.Run(t, test.args...).WantOK(t)
			assert.Equal(t, []string{test.asked}, s.Requests)
		})
	}
}

// Req: T-15
func TestConfigShowsServerErrors(t *testing.T) {
	group := v1alpha1.Resource("talosmachines")
	for name, answer := range map[string]error{
		"unknown machine":    apierrors.NewNotFound(group, plugintest.UUID),
		"unknown cluster":    apierrors.NewNotFound(v1alpha1.Resource("talosclusters"), "plant"),
		"missing permission": apierrors.NewForbidden(v1alpha1.Resource("talosmachines/config"), plugintest.UUID, errors.New("no")),
		"no role":            apierrors.NewConflict(group, plugintest.UUID, errors.New("render: machine role is not set")),
		"server unavailable": apierrors.NewServiceUnavailable("192.0.2.10 does not answer"),
		"silent machine":     unresponsiveMachine(),
		"not served":         apierrors.NewGenericServerResponse(404, "get", group, plugintest.UUID, "404 page not found", 0, true),
	} {
		t.Run(name, func(t *testing.T) {
			s := newSession()
			s.ConfigurationErr = answer
			s.Run(t, "machine", "config", plugintest.UUID, "--diff").WantRefused(t)
		})
	}
}
