package machines

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

// member returns the running worker mixer-1.
func member(edits ...func(*v1alpha1.TalosMachine)) *v1alpha1.TalosMachine {
	return plugintest.PendingMachine(append([]func(*v1alpha1.TalosMachine){plugintest.Member}, edits...)...)
}

// stores describes the writes that are not dry runs: a patch by its body, others by their subresource.
func stores(s *plugintest.Session) []string {
	var texts []string
	for _, action := range s.Stores() {
		if patch, ok := action.(clienttesting.PatchActionImpl); ok {
			texts = append(texts, string(patch.Patch))
		} else {
			texts = append(texts, action.GetSubresource())
		}
	}
	return texts
}

// wantNothingStored expects an error and only dry runs.
func wantNothingStored(t *testing.T, s *plugintest.Session) {
	t.Helper()
	assert.Equal(t, terminal.ExitFailed, s.Code, s.Out)
	assert.Empty(t, stores(s))
}

// needing returns an assessment with overridable blockers.
func needing(consent v1alpha1.Consent, reasons ...string) v1alpha1.Assessment {
	assessment := v1alpha1.Assessment{RequiredConsent: &consent}
	for _, reason := range reasons {
		assessment.Blockers = append(assessment.Blockers, v1alpha1.Blocker{Reason: reason, Overridable: true, Message: "about " + reason})
	}
	return assessment
}

// Req: A-08
func TestTextsOfOperationsAreCleanAndFit(t *testing.T) {
	const escape = "\x1b[2J\r\u202e"
	hostile := escape + strings.Repeat("a long text ", 30)
	list := []string{hostile, hostile}
	blockers := []v1alpha1.Blocker{{Reason: escape, Message: hostile}}
	moving := v1alpha1.Blocker{Reason: v1alpha1.ReasonUnitMoves, Object: &v1alpha1.BlockerObject{Namespace: escape, Name: hostile}}
	assessment := v1alpha1.Assessment{
		Blockers:        []v1alpha1.Blocker{{Message: hostile, Overridable: true}},
		Warnings:        []v1alpha1.Blocker{moving, {Message: hostile}, {Message: hostile, Overridable: true}},
		RequiredConsent: &v1alpha1.Consent{Namespaces: []string{escape}, SkipDrain: true},
	}
	for _, step := range []v1alpha1.OperationStep{v1alpha1.StepWaiting, v1alpha1.StepFailed} {
		for _, command := range []string{
			"cluster upgrade plant --talos-version v1.13.10 --kubernetes-version v1.35.2 --dry-run",
			"cluster status plant --wait --timeout 1s",
			"machine consent 4c4c --skip-drain",
			"machine erase 4c4c",
			"machine replace 4c4c --with 5d5d --install-disk /dev/sda",
		} {
			t.Run(string(step)+" "+command, func(t *testing.T) {
				machine := member(plugintest.InOperation(v1alpha1.OperationUpgrade, step, func(o *v1alpha1.MachineOperation) {
					o.Message = hostile
					o.Assessment = assessment
					o.Consent = &v1alpha1.Consent{User: escape, Reason: hostile}
				}))
				machine.Spec.Network.Hostname = ""
				machine.Spec.Identity.Serial = escape
				machine.Status.NodeName = escape
				machine.Status.KubernetesVersion = hostile
				spare := plugintest.SpareMachine(func(m *v1alpha1.TalosMachine) { m.Spec.Identity.Serial = escape })
				s := newSession(machine, spare, oldCluster(talosUpgrade(v1alpha1.UpgradePhase(step), hostile)))
				s.HandleUpgrades(v1alpha1.UpgradePlanStatus{
					Machines:   []v1alpha1.PlannedMachine{{Name: plugintest.UUID, Image: hostile, Assessment: assessment}},
					Kubernetes: &v1alpha1.KubernetesPlan{Steps: list, PinnedImages: list, Manifests: list},
					Blockers:   blockers,
					Warnings:   blockers,
				})
				s.HandleRemovals(t, v1alpha1.RemovalRequestStatus{Erased: list, Kept: list, Assessment: assessment})
				s.Input = escape[:4] + "\n"
				s.UseTerminal(terminal.DefaultWidth, terminal.DefaultHeight)
				s.Display.Colours = false
				s.RunUnrecorded(strings.Fields(command)...)

				assert.Contains(t, s.Out, "a long text", s.ErrOut)
				assert.False(t, strings.ContainsAny(s.Out+s.ErrOut, "\x1b\r\u202e"), "%q", s.Out+s.ErrOut)
				for line := range strings.SplitSeq(s.Out, "\n") {
					assert.LessOrEqual(t, terminal.TextWidth(line), terminal.DefaultWidth, line)
				}
			})
		}
	}
}

func TestAdviceAfterFailureNamesWhatContinues(t *testing.T) {
	for _, kind := range []v1alpha1.OperationType{
		v1alpha1.OperationConfigure, v1alpha1.OperationUpgrade, v1alpha1.OperationReboot, v1alpha1.OperationReset,
		v1alpha1.OperationReplace,
	} {
		machine := member()
		machine.Status.Operation = &v1alpha1.MachineOperation{Type: kind, Step: v1alpha1.StepFailed}
		golden.Record(t, string(kind)+": "+frontend.OperationOf(machine).Advice)
		machine.Status.Operation.Step = v1alpha1.StepWaiting
		assert.Empty(t, frontend.OperationOf(machine).Advice, kind)
	}
}
