package machines

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/client"
)

// Req: T-13
func TestRejectAndUnreject(t *testing.T) {
	for _, test := range []struct {
		name string
		edit func(*v1alpha1.TalosMachine)
		args []string
		// want is the stored reason. It is empty if the machine is neither approved nor rejected.
		want string
		out  []string
	}{
		{
			"pending machine", func(*v1alpha1.TalosMachine) {},
			[]string{"machine", "reject", plugintest.UUID, "--reason", " returned to the supplier "}, "returned to the supplier",
			[]string{"7MK1J33", "192.0.2.10", "\ntalosmachine.talos.fieldplane.dev/" + plugintest.UUID + " rejected\n"},
		},
		{
			"new reason for a rejected machine", plugintest.RejectedMachine,
			[]string{"machine", "reject", strings.ToUpper(plugintest.UUID), "--reason", "stolen"}, "stolen",
			[]string{"rejected: scrap", " rejected\n"},
		},
		{"withdrawn rejection", plugintest.RejectedMachine, []string{"machine", "withdraw", plugintest.UUID}, "",
			[]string{"rejected: scrap", "is no longer rejected and waits for approval\n"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.PendingMachine(test.edit))
			s.NoTerminal = true
			s.Run(t, test.args...).WantOK(t)
			sent := s.Approval(t).GetObject().(*v1alpha1.TalosMachine)
			assert.Equal(t, "4711", sent.ResourceVersion, "want that of the shown machine")
			want := plugintest.PendingMachine().Spec
			if test.want != "" {
				want.Rejected = &v1alpha1.MachineRejection{Reason: test.want}
			}
			assert.Equal(t, want, sent.Spec)
			plugintest.WantContains(t, s.Out, test.out...)
		})
	}
}

// Req: T-13, T-17
func TestWithdrawExplainsConsequences(t *testing.T) {
	at := ptr.To(metav1.NewTime(plugintest.Now()))
	for _, test := range []struct {
		name  string
		edit  func(*v1alpha1.TalosMachine)
		args  []string
		input string
		out   []string
	}{
		{name: "configuration not sent", edit: func(*v1alpha1.TalosMachine) {}, input: "y\n",
			out: []string{
				"No configuration was sent.", "Withdraw the approval? [y/N]: ", "/" + plugintest.UUID + " is no longer approved\n",
			}},
		{name: "configuration being sent", edit: func(m *v1alpha1.TalosMachine) {
			m.Status.Configuration = &v1alpha1.MachineConfiguration{IntendedAt: at}
		}, args: []string{"--yes"}, out: []string{"An attempt has already begun"}},
		{name: "running machine",
			edit: func(m *v1alpha1.TalosMachine) {
				m.Status.Configuration = &v1alpha1.MachineConfiguration{IntendedAt: at, AppliedAt: at}
				m.Status.NodeName = "mixer-1"
			},
			args: []string{"-y"},
			out: []string{
				"Node:", "This stops configuration changes, a waiting reboot", "It does not stop the machine. Node mixer-1 keeps running",
			}},
	} {
		t.Run(test.name, func(t *testing.T) {
			asWorker := func(m *v1alpha1.TalosMachine) { plugintest.ApproveAs(m, v1alpha1.RoleWorker); test.edit(m) }
			s := newSession(plugintest.PendingMachine(asWorker))
			s.Input = test.input
			s.NoTerminal = test.input == ""
			s.Run(t, append([]string{"machine", "withdraw", plugintest.UUID}, test.args...)...).WantOK(t)
			sent := s.Approval(t).GetObject().(*v1alpha1.TalosMachine)
			assert.Equal(t, "4711", sent.ResourceVersion)
			assert.False(t, v1alpha1.IsApproved(sent))
			assert.Equal(t, client.WithoutApproval(plugintest.PendingMachine(asWorker)).Spec, sent.Spec)
			plugintest.WantContains(t, s.Out, test.out...)
		})
	}
}

// Req: T-13
func TestRejectAndWithdrawRefuse(t *testing.T) {
	asWorker := func(m *v1alpha1.TalosMachine) { plugintest.ApproveAs(m, v1alpha1.RoleWorker) }
	for _, test := range []struct {
		name       string
		edit       func(*v1alpha1.TalosMachine)
		args       []string
		input      string
		noTerminal bool
		what, todo string
	}{
		{
			name: "reject without a reason",
			args: []string{"machine", "reject", plugintest.UUID},
			what: "the reason is missing",
			todo: "--reason",
		},
		{
			name: "reject with a blank reason",
			args: []string{"machine", "reject", plugintest.UUID, "--reason", " \t"},
			what: "the reason is missing",
			todo: "--reason",
		},
		{
			name: "reject an unknown machine",
			args: []string{"machine", "reject", plugintest.SecondUUID, "--reason", "scrap"},
			what: "there is no machine " + plugintest.SecondUUID,
			todo: "get talosmachines -A",
		},
		{
			name: "reject without a machine",
			args: []string{"machine", "reject", "--reason", "scrap"},
			what: "the machine is missing",
			todo: "kubectl fieldplane machine reject NAME",
		},
		{
			name:       "withdraw without a terminal and without --yes",
			edit:       asWorker,
			args:       []string{"machine", "withdraw", plugintest.UUID},
			input:      "y\n",
			noTerminal: true,
			what:       "no terminal",
			todo:       "--yes",
		},
		{
			name:  "withdraw after the answer no",
			edit:  asWorker,
			args:  []string{"machine", "withdraw", plugintest.UUID},
			input: "no\n",
			what:  "nothing was withdrawn: the answer was not yes",
			todo:  "nothing was written",
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			machine := plugintest.PendingMachine()
			if test.edit != nil {
				test.edit(machine)
			}
			s := newSession(machine)
			s.Input = test.input
			s.NoTerminal = test.noTerminal
			s.Run(t, test.args...).WantRefused(t, test.what, test.todo)
		})
	}
}

// Req: T-13, A-12
func TestRefusedRejectionNamesUnapprove(t *testing.T) {
	s := newSession(plugintest.PendingMachine(func(m *v1alpha1.TalosMachine) { plugintest.ApproveAs(m, v1alpha1.RoleWorker) }))
	s.Run(t, "machine", "reject", plugintest.UUID, "--reason", "scrap").Approval(t)
	s.Client.ClearActions()
	s.WantRefused(t, "the server refuses", "kubectl fieldplane -n site-a machine withdraw "+plugintest.UUID)
}

// Req: T-13
func TestRejectAndWithdrawSkipUnchangedValues(t *testing.T) {
	for _, args := range [][]string{{"machine", "withdraw", plugintest.UUID}, {"machine", "withdraw", plugintest.UUID}} {
		s := newSession(plugintest.PendingMachine()).Run(t, args...).WantOK(t)
		plugintest.WantContains(t, s.Out, ". Nothing to do.\n")
		assert.Empty(t, s.Writes(), args)
	}
	s := newSession(plugintest.PendingMachine(plugintest.RejectedMachine)).Run(t, "machine", "reject", plugintest.UUID, "--reason",
		"scrap").WantOK(t)
	plugintest.WantContains(t, s.Out, "already rejected for this reason. Nothing to do.\n")
	assert.Empty(t, s.Writes())
}

// Req: T-13
func TestRejectAndWithdrawShowServerErrors(t *testing.T) {
	group := v1alpha1.Resource("talosmachines")
	for command, edit := range map[string]func(*v1alpha1.TalosMachine){
		"reject --reason scrap": func(*v1alpha1.TalosMachine) {},
		"withdraw":              plugintest.RejectedMachine,
		"withdraw --yes":        func(m *v1alpha1.TalosMachine) { plugintest.ApproveAs(m, v1alpha1.RoleWorker) },
	} {
		for _, test := range []struct {
			name       string
			answer     error
			what, todo string
		}{
			{"conflict", apierrors.NewConflict(group, plugintest.UUID, errors.New("modified")),
				"changed after it was shown; nothing was written", "Run the command again"},
			{"missing verb", apierrors.NewForbidden(group, plugintest.UUID, errors.New("needs the verb approve")),
				"needs the verb approve", "fieldplane-approver"},
			{"no response", errors.New("i/o timeout"), "i/o timeout", "It is unknown whether the change was stored"},
		} {
			t.Run(command+", "+test.name, func(t *testing.T) {
				args := strings.Fields("machine " + command + " " + plugintest.UUID)
				s := newSession(plugintest.PendingMachine(edit)).AnswerApproval(test.answer).Run(t, args...)
				s.Approval(t)
				s.Client.ClearActions()
				s.WantRefused(t, test.what, test.todo)
			})
		}
	}
}
