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

// silentMachine returns the server's error if the machine does not answer.
func silentMachine() error {
	err := apierrors.NewServiceUnavailable("the machine did not send its configuration: nothing answers")
	err.ErrStatus.Details = &metav1.StatusDetails{Causes: []metav1.StatusCause{{Type: v1alpha1.CauseMachineSilent}}}
	return err
}

// Req: T-15
func TestConfigPrintsServerAnswer(t *testing.T) {
	for _, test := range []struct {
		name, answer string
		args         []string
		out, errOut  string
		asked        string
	}{
		{name: "configuration", answer: "machine:\n  token: '***'\n", args: []string{"machine", "config", plugintest.UUID},
			out: "machine:\n  token: '***'\n", asked: "site-a/" + plugintest.UUID + " diff=false"},
		{
			name:   "difference without control characters",
			answer: "-  hostname: a\x1b[2K\r\n+  hostname: b",
			args:   []string{"machine", "config", strings.ToUpper(plugintest.UUID), "--diff"},
			out:    "-  hostname: a\uFFFD[2K\n+  hostname: b\n",
			asked:  "site-a/" + plugintest.UUID + " diff=true",
		},
		{name: "no difference", args: []string{"machine", "config", plugintest.UUID, "--diff", "-n", "site-b"},
			errOut: "No difference: the machine runs what it would be sent.\n", asked: "site-b/" + plugintest.UUID + " diff=true"},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession()
			s.Configuration = test.answer
			s.Run(t, test.args...).WantOK(t)
			assert.Equal(t, test.out, s.Out)
			assert.Equal(t, test.errOut, s.ErrOut)
			assert.Equal(t, []string{test.asked}, s.Requests)
		})
	}
}

// Req: T-15
func TestConfigShowsServerErrors(t *testing.T) {
	group := v1alpha1.Resource("talosmachines")
	for _, test := range []struct {
		name       string
		answer     error
		what, todo string
	}{
		{
			"unknown machine", apierrors.NewNotFound(group, plugintest.UUID),
			"there is no machine " + plugintest.UUID, "get talosmachines -A",
		},
		{"unknown cluster", apierrors.NewNotFound(v1alpha1.Resource("talosclusters"), "plant"),
			`talosclusters.talos.fieldplane.dev "plant" not found`, "Solve the problem"},
		{
			"missing permission", apierrors.NewForbidden(v1alpha1.Resource("talosmachines/config"), plugintest.UUID, errors.New("no")),
			"forbidden",
			"the verb get on talosmachines/config, as in the ClusterRole fieldplane-talos-operator. " +
				"Ask for a RoleBinding in namespace site-a, and check with: " +
				"kubectl auth can-i get talosmachines.talos.fieldplane.dev/" + plugintest.UUID + " --subresource=config -n site-a",
		},
		{"machine without a role", apierrors.NewConflict(group, plugintest.UUID, errors.New("render: machine role is not set")),
			"machine role is not set", "Solve the problem"},
		{"server unavailable", apierrors.NewServiceUnavailable("192.0.2.10 does not answer"), "192.0.2.10 does not answer",
			"kubectl get apiservice"},
		{"no response from the machine", silentMachine(), "nothing answers", "kubectl -n site-a describe talosmachine " + plugintest.UUID},
		{"older server", apierrors.NewGenericServerResponse(404, "get", group, plugintest.UUID, "404 page not found", 0, true),
			"does not know talosmachines/config", "older than this plugin"},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession()
			s.ConfigurationErr = test.answer
			s.Run(t, "machine", "config", plugintest.UUID, "--diff").WantRefused(t, test.what, test.todo)
		})
	}
}
