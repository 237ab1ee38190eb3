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
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Req: T-13
func TestRejectAndUnreject(t *testing.T) {
	for _, test := range []struct {
		name string
		edit func(*v1alpha1.TalosMachine)
		args []string
		// want is the stored reason. It is empty if the machine is neither approved nor rejected.
		want string
	}{
		{
			"pending machine", func(*v1alpha1.TalosMachine) {},
			[]string{"machine", "reject", plugintest.UUID, "--reason", " returned to the supplier "}, "returned to the supplier",
		},
		{
			"new reason for a rejected machine", plugintest.RejectedMachine,
			[]string{"machine", "reject", strings.ToUpper(plugintest.UUID), "--reason", "stolen"}, "stolen",
		},
		{"withdrawn rejection", plugintest.RejectedMachine, []string{"machine", "withdraw", plugintest.UUID}, ""},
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
		})
	}
}

// Req: T-13, T-17
func TestWithdrawExplainsConsequences(t *testing.T) {
	at := new(metav1.NewTime(plugintest.Now()))
	for _, test := range []struct {
		name  string
		edit  func(*v1alpha1.TalosMachine)
		args  []string
		input string
	}{
		{name: "configuration not sent", edit: func(*v1alpha1.TalosMachine) {}, input: "y\n"},
		{name: "configuration being sent", edit: func(m *v1alpha1.TalosMachine) {
			m.Status.Configuration = &v1alpha1.MachineConfiguration{IntendedAt: at}
		}, args: []string{"--yes"}},
		{name: "running machine", edit: func(m *v1alpha1.TalosMachine) {
			m.Status.Configuration = &v1alpha1.MachineConfiguration{IntendedAt: at, AppliedAt: at}
			m.Status.NodeName = "mixer-1"
		}, args: []string{"-y"}},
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
			assert.Equal(t, frontend.WithoutApproval(plugintest.PendingMachine(asWorker)).Spec, sent.Spec)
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
	}{
		{name: "reject without a reason", args: []string{"machine", "reject", plugintest.UUID}},
		{name: "reject with a blank reason", args: []string{"machine", "reject", plugintest.UUID, "--reason", " \t"}},
		{name: "reject an unknown machine", args: []string{"machine", "reject", plugintest.SecondUUID, "--reason", "scrap"}},
		{name: "reject without a machine", args: []string{"machine", "reject", "--reason", "scrap"}},
		{
			name: "withdraw without a terminal and without --yes", edit: asWorker, args: []string{"machine", "withdraw", plugintest.UUID},
			input: "y\n", noTerminal: true,
		},
		{name: "withdraw after the answer no", edit: asWorker, args: []string{"machine", "withdraw", plugintest.UUID}, input: "no\n"},
	} {
		t.Run(test.name, func(t *testing.T) {
			machine := plugintest.PendingMachine()
			if test.edit != nil {
				test.edit(machine)
			}
			s := newSession(machine)
			s.Input = test.input
			s.NoTerminal = test.noTerminal
			s.Run(t, test.args...).WantRefused(t)
		})
	}
}

// Req: T-13, A-12
func TestRefusedRejectionNamesWithdraw(t *testing.T) {
	s := newSession(plugintest.PendingMachine(func(m *v1alpha1.TalosMachine) { plugintest.ApproveAs(m, v1alpha1.RoleWorker) }))
	s.Run(t, "machine", "reject", plugintest.UUID, "--reason", "scrap").Approval(t)
	s.Client.ClearActions()
	s.WantRefused(t)
}

// Req: T-13
func TestRejectAndWithdrawSkipUnchangedValues(t *testing.T) {
	assert.Empty(t, newSession(plugintest.PendingMachine()).Run(t, "machine", "withdraw", plugintest.UUID).WantOK(t).Writes())
	s := newSession(plugintest.PendingMachine(plugintest.RejectedMachine)).Run(t, "machine", "reject", plugintest.UUID, "--reason",
		"scrap").WantOK(t)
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
		for name, answer := range map[string]error{
			"conflict":     apierrors.NewConflict(group, plugintest.UUID, errors.New("modified")),
			"missing verb": apierrors.NewForbidden(group, plugintest.UUID, errors.New("needs the verb approve")),
			"no response":  errors.New("i/o timeout"),
		} {
			t.Run(command+", "+name, func(t *testing.T) {
				args := strings.Fields("machine " + command + " " + plugintest.UUID)
				s := newSession(plugintest.PendingMachine(edit)).FailApproval(answer).Run(t, args...)
				s.Approval(t)
				s.Client.ClearActions()
				s.WantRefused(t)
			})
		}
	}
}
