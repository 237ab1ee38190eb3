package machines

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// Req: L-06
func TestResetListsEffectsAndAsksForTheName(t *testing.T) {
	s := newSession(member()).AnswerRemovals(t, v1alpha1.RemovalRequestStatus{
		Erased: []string{"the partition STATE", "the Node mixer-1"}, Kept: []string{"the volume data"},
		Assessment: v1alpha1.Assessment{Warnings: plugintest.MovingUnit()},
	}).ThenMachine(t, plugintest.Removed)
	s.Input = "mixer-1\n"
	s.Run(t, "machine", "erase", "4c4c", "--wait").WantOK(t)

	require.Equal(t, []string{"reset"}, stores(s))
	assert.Equal(t, plugintest.UUID, s.Stores()[0].(clienttesting.CreateActionImpl).Object.(*v1alpha1.RemovalRequest).Spec.Confirm)
	_, have, _ := strings.Cut(s.Out, "First seen:     5m ago\n")
	plugintest.WantText(t, have, `
This is erased or deleted:
* the partition STATE
* the Node mixer-1

This is kept:
* the volume data

Effects on Units and the cluster:
* these Units move to other nodes without a hold: site-a/filling

This cannot be undone. To erase the machine, type its name (mixer-1): `+
		`The removal of talosmachine.talos.fieldplane.dev/4c4c4544-004d-4b10-8056-b4c04f4a3133 from its cluster was requested.
talosmachine.talos.fieldplane.dev/4c4c4544-004d-4b10-8056-b4c04f4a3133 is out of its cluster after 0s.
`)
	assert.Equal(t, "0s  Removing\n", s.ErrOut)
}

// Req: L-06
func TestResetRefuses(t *testing.T) {
	for _, test := range []struct {
		name, flags, input string
		refusals           []string
		want               string
	}{
		{name: "yes is no name", input: "yes\n", want: `"yes" is not the name of this machine`},
		{name: "empty answer", input: "\n", want: `"" is not the name`},
		{name: "part of the UUID", flags: "--confirm 4c4c", want: `"4c4c" is not the name`},
		{name: "no terminal", want: "--confirm " + plugintest.UUID},
		{name: "no --yes", flags: "--yes", want: "unknown flag: --yes"},
		{name: "two machines", flags: "mixer-2", want: "takes one machine"},
		{name: "needed", flags: "--confirm mixer-1", refusals: []string{"a Unit needs it\x1b"}, want: "* a Unit needs it\uFFFD\n"},
		{name: "needed in a dry run", flags: "--dry-run", refusals: []string{"it has the store"}, want: "* it has the store"},
	} {
		t.Run(test.name, func(t *testing.T) {
			var answer v1alpha1.RemovalRequestStatus
			for _, refusal := range test.refusals {
				answer.Blockers = append(answer.Blockers, v1alpha1.Blocker{Message: refusal})
			}
			s := newSession(member()).AnswerRemovals(t, answer)
			s.Input = test.input
			s.NoTerminal = test.input == ""
			wantNothingStored(t, s.Run(t, strings.Fields("machine erase mixer-1 "+test.flags)...), test.want)
		})
	}
}

// Req: L-06
func TestResetIsRequestedOnlyIfItIsDue(t *testing.T) {
	const reset = v1alpha1.OperationReset
	for _, test := range []struct {
		name, flags string
		machine     *v1alpha1.TalosMachine
		stored      []string
	}{
		{"dry run", "--dry-run --wait", member(), nil},
		{"done", "", member(plugintest.Removed), nil},
		{"under way", "", member(plugintest.InOperation(reset, v1alpha1.StepDraining)), nil},
		{"failed", "", member(plugintest.InOperation(reset, v1alpha1.StepFailed)), []string{"reset"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(test.machine).AnswerRemovals(t, v1alpha1.RemovalRequestStatus{})
			s.Run(t, strings.Fields("machine erase mixer-1 --confirm 7mk1j33 "+test.flags)...).WantOK(t)
			assert.Equal(t, test.stored, stores(s))
		})
	}
}

// Req: L-06
func TestResetWaitReportsAnIncompleteRemoval(t *testing.T) {
	for want, edit := range map[string]func(*v1alpha1.TalosMachine){
		"then run: kubectl fieldplane -n site-a machine erase 4c4c": plugintest.InOperation(v1alpha1.OperationReset, v1alpha1.StepFailed),
		"the operation has ended, but":                              func(m *v1alpha1.TalosMachine) { m.Status.Operation = nil },
		"still in its cluster after 1m0s":                           func(m *v1alpha1.TalosMachine) { m.Spec.Approved = new(false) },
	} {
		s := newSession(member()).AnswerRemovals(t, v1alpha1.RemovalRequestStatus{}).ThenMachine(t, edit)
		s.Run(t, "machine", "erase", "mixer-1", "--confirm", "mixer-1", "--wait", "--timeout", "1m")
		assert.Equal(t, terminal.ExitUnfinished, s.Code)
		assert.Contains(t, s.ErrOut, want)
	}
}
