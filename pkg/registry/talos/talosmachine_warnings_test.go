package talos

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/warning"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/access"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

// Req: A-14, L-03, L-06
func TestOperationsWarnOnlyWhenTheyAreNew(t *testing.T) {
	reboot := func(spec talos.RebootRequestSpec) func(*world, []string) error {
		return func(w *world, dryRun []string) error {
			_, err := w.post(&Reboot{w.operations()}, &talos.RebootRequest{Spec: spec}, dryRun)
			return err
		}
	}
	remove := func(kind talos.OperationType) func(*world, []string) error {
		return func(w *world, dryRun []string) error {
			_, err := w.remove(kind, uuid, dryRun...)
			return err
		}
	}
	consent := func(consent talos.Consent) func(*world, []string) error {
		return func(w *world, dryRun []string) error { return w.consent(storedID, consent, dryRun...) }
	}
	everything := talos.Consent{Namespaces: []string{"site-a"}, AcceptQuorumLoss: true, SkipDrain: true}
	withoutHold := func(kind talos.OperationType) *talos.MachineOperation {
		operation := inStep(kind, talos.StepWaiting)
		operation.Assessment = needsConsent(talos.ReasonHoldUnavailable)
		return operation
	}
	for name, test := range map[string]struct {
		role      talos.MachineRole
		operation *talos.MachineOperation
		send      func(w *world, dryRun []string) error
	}{
		"reboot without a hash": {talos.RoleWorker, nil, reboot(talos.RebootRequestSpec{})},
		"reboot of a control plane": {
			talos.RoleControlPlane, nil, reboot(talos.RebootRequestSpec{Hash: "h2", AcceptQuorumLoss: true}),
		},
		"reset":                 {talos.RoleWorker, nil, remove(talos.OperationReset)},
		"replace":               {talos.RoleWorker, nil, remove(talos.OperationReplace)},
		"consent to an upgrade": {talos.RoleWorker, withoutHold(talos.OperationUpgrade), consent(everything)},
		"consent to a change":   {talos.RoleWorker, withoutHold(talos.OperationConfigure), consent(everything)},
		"late withdrawal":       {talos.RoleWorker, inStep(talos.OperationUpgrade, talos.StepDraining), consent(talos.Consent{})},
	} {
		t.Run(name, func(t *testing.T) {
			w := running(test.operation)
			w.machine.Spec.Role = test.role
			w.effects.Assessment = needsConsent(talos.ReasonQuorumLoss)
			w.effects.Blockers[0].Message = "about the quorum"
			w.effects.Warnings = []talos.Blocker{
				{Reason: talos.ReasonUnitMoves, Object: &talos.BlockerObject{Kind: "Unit", Namespace: "site-a", Name: "filling"}},
			}
			require.NoError(t, test.send(w, dryRun))
			previewed := w.warnings
			require.NotEmpty(t, previewed)
			golden.Record(t, strings.Join(previewed, "\n"))
			require.NoError(t, test.send(w, nil))
			assert.Equal(t, previewed, w.warnings)
			require.NoError(t, test.send(w, nil))
			assert.Empty(t, w.warnings, "the repeated request")
		})
	}
}

// Req: L-03
func TestTimelyWithdrawalOfConsentDoesNotWarn(t *testing.T) {
	w := running(inStep(talos.OperationUpgrade, talos.StepWaiting))
	require.NoError(t, w.consent(storedID, talos.Consent{}))
	assert.Empty(t, w.warnings)
}

// Req: L-09
func TestFailedCheckDoesNotStopAReboot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, silent := range []bool{false, true} {
			w := running(nil)
			w.machine.Spec.Role = talos.RoleWorker
			w.silent = silent
			w.checkErr = errors.New("no bundle")
			started := time.Now()
			require.NoError(t, w.reboot(talos.RebootRequestSpec{Hash: "h2"}))
			assert.LessOrEqual(t, time.Since(started), maxRebootCheckTime)
			assert.True(t, w.machine.Status.Operation.Is(talos.OperationReboot))
			assert.Empty(t, w.warnings)
		}
	})
}

// Req: L-04
func TestIssuedCertificateHasAWarning(t *testing.T) {
	key, err := access.NewKey()
	require.NoError(t, err)
	for want, dryRun := range [][]string{dryRun, nil} {
		w := &world{}
		issuer := &recordingIssuer{certificate: "PEM"}
		storage := &Access{subresource: talos.SubresourceKubeconfig, issuer: issuer, journal: issuer}
		request := &talos.AccessRequest{Spec: talos.AccessRequestSpec{PublicKey: string(key.PublicPEM)}}
		ctx := warning.WithWarningRecorder(as("ada", "create", ""), w)
		_, err := storage.Create(ctx, "plant", request, rest.ValidateAllObjectFunc, &metav1.CreateOptions{DryRun: dryRun})
		require.NoError(t, err)
		assert.Len(t, w.warnings, want)
	}
}
