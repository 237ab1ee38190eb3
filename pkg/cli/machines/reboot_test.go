package machines

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

func wantReboot(t *testing.T, s *plugintest.Session) {
	t.Helper()
	writes := s.Stores()
	require.Len(t, writes, 1)
	require.True(t, writes[0].Matches("create", "talosmachines/reboot"), writes)
	create := writes[0].(clienttesting.CreateActionImpl)
	assert.Equal(t, plugintest.UUID, create.Name)
	assert.Equal(t, "site-a", create.Namespace)
	assert.Equal(t, plugintest.WaitingHash, create.Object.(*v1alpha1.RebootRequest).Spec.Hash)
}

// Req: T-18a
func TestRebootRequestsShownConfiguration(t *testing.T) {
	s := newVerboseSession(plugintest.PendingMachine(plugintest.WaitingForReboot), plugintest.PlantCluster())
	s.Input = "yes\n"
	wantReboot(t, s.Run(t, "machine", "reboot", plugintest.UUID).WantOK(t))
}

// handleReboots makes the server answer dry runs and requests of reboots.
func handleReboots(s *plugintest.Session, assessment v1alpha1.Assessment, err error) *plugintest.Session {
	s.Client.PrependReactor("create", "talosmachines", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, &v1alpha1.RebootRequest{Status: v1alpha1.RebootRequestStatus{Assessment: assessment}}, err
	})
	return s
}

// The plugin does not count the control planes: only the server's response decides.
//
// Req: A-12, L-09, T-18a
func TestRebootFollowsTheDryRunOfTheServer(t *testing.T) {
	for _, role := range []v1alpha1.MachineRole{v1alpha1.RoleWorker, v1alpha1.RoleControlPlane} {
		t.Run(string(role), func(t *testing.T) {
			machine := member(plugintest.WaitingForReboot, func(m *v1alpha1.TalosMachine) { m.Spec.Role = role })
			run := func(answer v1alpha1.Assessment, flags ...string) *plugintest.Session {
				s := handleReboots(newSession(machine), answer, nil)
				return s.Run(t, append([]string{"machine", "reboot", plugintest.UUID, "--yes"}, flags...)...)
			}
			paused := v1alpha1.Blocker{Reason: v1alpha1.ReasonPaused, Message: "the cluster is paused"}
			s := run(v1alpha1.Assessment{Blockers: []v1alpha1.Blocker{paused}, Warnings: plugintest.MovingUnit()})
			wantReboot(t, s.WantOK(t))

			s = run(needing(v1alpha1.Consent{AcceptQuorumLoss: true}, v1alpha1.ReasonQuorumLoss))
			wantNothingStored(t, s)

			s = run(v1alpha1.Assessment{}, "--accept-quorum-loss")
			wantReboot(t, s.WantOK(t))
			for _, write := range s.Writes() {
				assert.True(t, write.(clienttesting.CreateActionImpl).Object.(*v1alpha1.RebootRequest).Spec.AcceptQuorumLoss)
			}
		})
	}
}

// Req: T-18a
func TestRebootWaitsForNewConfiguration(t *testing.T) {
	in := func(step v1alpha1.OperationStep, edits ...func(*v1alpha1.MachineOperation)) func(*v1alpha1.TalosMachine) {
		return plugintest.InOperation(v1alpha1.OperationReboot, step, edits...)
	}
	rebooting := in(v1alpha1.StepRebooting)
	finished := plugintest.Rebooted
	withoutQuorum := func(o *v1alpha1.MachineOperation) {
		o.Assessment = needing(v1alpha1.Consent{AcceptQuorumLoss: true}, v1alpha1.ReasonQuorumLoss)
	}
	for _, test := range []struct {
		name string
		// first changes the machine when the server receives the request.
		first func(*v1alpha1.TalosMachine)
		then  []func(*v1alpha1.TalosMachine)
		fails bool
	}{
		{
			name: "progress is shown", first: in(v1alpha1.StepWaiting),
			then: []func(*v1alpha1.TalosMachine){in(v1alpha1.StepDraining), rebooting, finished},
		},
		{
			name: "a Unit needs the machine", first: in(v1alpha1.StepWaiting, plugintest.NeededByUnit),
			then: []func(*v1alpha1.TalosMachine){finished},
		},
		{name: "quorum without consent", first: in(v1alpha1.StepWaiting, withoutQuorum), fails: true},
		{name: "quorum with consent", first: in(v1alpha1.StepWaiting, withoutQuorum, func(o *v1alpha1.MachineOperation) {
			o.Accept(o.RequiredConsent)
		}), then: []func(*v1alpha1.TalosMachine){finished}},
		{
			name:  "drain fails",
			first: in(v1alpha1.StepFailed, func(o *v1alpha1.MachineOperation) { o.Message = "pod db-0 does not leave" }),
			fails: true,
		},
		{name: "timeout", first: rebooting, fails: true},
		{
			name: "approval withdrawn", first: in(v1alpha1.StepWaiting),
			then:  []func(*v1alpha1.TalosMachine){func(m *v1alpha1.TalosMachine) { m.Spec.Approved = new(false) }},
			fails: true,
		},
		{
			name: "request removed", first: in(v1alpha1.StepWaiting),
			then:  []func(*v1alpha1.TalosMachine){func(m *v1alpha1.TalosMachine) { m.Status.Operation = nil }},
			fails: true,
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.PendingMachine(plugintest.WaitingForReboot), plugintest.PlantCluster())
			s.NoTerminal = true
			previewed := false
			s.Client.PrependReactor("create", "talosmachines", func(clienttesting.Action) (bool, runtime.Object, error) {
				if previewed = !previewed; previewed {
					return false, nil, nil
				}
				s.ThenMachine(t, test.first)
				s.Steps[0]()
				s.Steps = nil
				for _, step := range test.then {
					s.ThenMachine(t, step)
				}
				return true, &v1alpha1.RebootRequest{}, nil
			})
			s.Run(t, "machine", "reboot", plugintest.UUID, "--yes", "--wait")
			wantReboot(t, s)
			assert.Equal(t, test.fails, s.Code != 0)
		})
	}
}

// Req: T-18a
func TestRebootIsRequestedOnce(t *testing.T) {
	for _, test := range []struct {
		name  string
		step  v1alpha1.OperationStep
		hash  string
		again bool
	}{
		{"request is queued", v1alpha1.StepWaiting, plugintest.WaitingHash, false},
		{"machine is rebooting", v1alpha1.StepRebooting, plugintest.WaitingHash, false},
		{"new request after a failure", v1alpha1.StepFailed, plugintest.WaitingHash, true},
		{"new request for another change", v1alpha1.StepWaiting, "other", true},
	} {
		t.Run(test.name, func(t *testing.T) {
			requested := plugintest.InOperation(v1alpha1.OperationReboot, test.step, func(o *v1alpha1.MachineOperation) {
				o.CreatedAt = *plugintest.Ago(time.Minute)
				o.RequestedBy = "alice"
				o.Change = &v1alpha1.MachineChange{ConfigHash: test.hash}
			})
			s := newSession(plugintest.PendingMachine(plugintest.WaitingForReboot, requested), plugintest.PlantCluster()).
				Run(t, "machine", "reboot", plugintest.UUID, "--yes").WantOK(t)
			if test.again {
				wantReboot(t, s)
				return
			}
			assert.Empty(t, s.Writes())
		})
	}
}

// The request names the running configuration, so a change that appears meanwhile is not applied.
//
// Req: L-11
func TestPlainRebootKeepsTheConfiguration(t *testing.T) {
	s := newSession(plugintest.PendingMachine(plugintest.WaitingForReboot, plugintest.Rebooted), plugintest.PlantCluster())
	wantReboot(t, s.Run(t, "machine", "reboot", plugintest.UUID, "--yes").WantOK(t))
}

// Req: T-18a
func TestRebootRefuses(t *testing.T) {
	for _, test := range []struct {
		name       string
		args       []string
		input      string
		noTerminal bool
	}{
		{name: "no terminal and no --yes", noTerminal: true, input: "y\n"},
		{name: "answer no", input: "n\n"},
		{name: "invalid timeout", args: []string{"--wait", "--timeout", "-1s"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			machine := plugintest.PendingMachine(plugintest.WaitingForReboot)
			s := newSession(machine, plugintest.PlantCluster())
			s.Input = test.input
			s.NoTerminal = test.noTerminal
			wantNothingStored(t, s.Run(t, append([]string{"machine", "reboot", plugintest.UUID}, test.args...)...))
		})
	}
	for name, answer := range map[string]error{
		"another configuration pending": apierrors.NewConflict(v1alpha1.Resource("talosmachines"), plugintest.UUID,
			errors.New("the configuration that waits for a reboot now is 77")),
		"missing permission": apierrors.NewForbidden(v1alpha1.Resource("talosmachines/reboot"), plugintest.UUID, errors.New("no")),
		"no response":        errors.New("i/o timeout"),
	} {
		t.Run(name, func(t *testing.T) {
			s := newSession(plugintest.PendingMachine(plugintest.WaitingForReboot), plugintest.PlantCluster())
			previewed := false
			s.Client.PrependReactor("create", "talosmachines", func(clienttesting.Action) (bool, runtime.Object, error) {
				previewed = !previewed
				return !previewed, nil, answer
			})
			wantReboot(t, s.Run(t, "machine", "reboot", plugintest.UUID, "--yes", "--wait"))
			s.Client.ClearActions()
			s.WantRefused(t)
		})
	}
	refusal := apierrors.NewConflict(v1alpha1.Resource("talosmachines"), plugintest.UUID, errors.New("the machine is not approved"))
	s := handleReboots(newSession(plugintest.PendingMachine()), v1alpha1.Assessment{}, refusal)
	wantNothingStored(t, s.Run(t, "machine", "reboot", plugintest.UUID, "--yes"))
}
