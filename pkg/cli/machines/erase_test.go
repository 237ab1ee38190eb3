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
	s := newSession(member()).HandleRemovals(t, v1alpha1.RemovalRequestStatus{
		Erased: []string{"the partition STATE", "the Node mixer-1"}, Kept: []string{"the volume data"},
		Assessment: v1alpha1.Assessment{Warnings: plugintest.MovingUnit()},
	}).ThenMachine(t, plugintest.Removed)
	s.Input = "mixer-1\n"
	s.Run(t, "machine", "erase", "4c4c", "--wait").WantOK(t)

	require.Equal(t, []string{"reset"}, stores(s))
	assert.Equal(t, plugintest.UUID, s.Stores()[0].(clienttesting.CreateActionImpl).Object.(*v1alpha1.RemovalRequest).Spec.Confirm)
}

// Req: L-06
func TestResetRefuses(t *testing.T) {
	for _, test := range []struct {
		name, flags, input string
		refusals           []string
	}{
		{name: "yes is no name", input: "yes\n"},
		{name: "empty answer", input: "\n"},
		{name: "part of the UUID", flags: "--confirm 4c4c"},
		{name: "no terminal"},
		{name: "no --yes", flags: "--yes"},
		{name: "two machines", flags: "mixer-2"},
		{name: "needed", flags: "--confirm mixer-1", refusals: []string{"a Unit needs it\x1b"}},
		{name: "needed in a dry run", flags: "--dry-run", refusals: []string{"it has the store"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			var answer v1alpha1.RemovalRequestStatus
			for _, refusal := range test.refusals {
				answer.Blockers = append(answer.Blockers, v1alpha1.Blocker{Message: refusal})
			}
			s := newSession(member()).HandleRemovals(t, answer)
			s.Input = test.input
			s.NoTerminal = test.input == ""
			wantNothingStored(t, s.Run(t, strings.Fields("machine erase mixer-1 "+test.flags)...))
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
			s := newSession(test.machine).HandleRemovals(t, v1alpha1.RemovalRequestStatus{})
			s.Run(t, strings.Fields("machine erase mixer-1 --confirm 7mk1j33 "+test.flags)...).WantOK(t)
			assert.Equal(t, test.stored, stores(s))
		})
	}
}

// Req: L-06
func TestResetWaitReportsAnIncompleteRemoval(t *testing.T) {
	for name, edit := range map[string]func(*v1alpha1.TalosMachine){
		"failure":           plugintest.InOperation(v1alpha1.OperationReset, v1alpha1.StepFailed),
		"operation removed": func(m *v1alpha1.TalosMachine) { m.Status.Operation = nil },
		"timeout":           func(m *v1alpha1.TalosMachine) { m.Spec.Approved = new(false) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newSession(member()).HandleRemovals(t, v1alpha1.RemovalRequestStatus{}).ThenMachine(t, edit)
			s.Run(t, "machine", "erase", "mixer-1", "--confirm", "mixer-1", "--wait", "--timeout", "1m")
			assert.Equal(t, terminal.ExitUnfinished, s.Code)
		})
	}
}
