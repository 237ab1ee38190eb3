//go:build extended

package chain

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// waitForChange waits until a node's configuration contains a text and its machine is up to date. These machines have no Kubernetes API
// that shows their health, so it gives consent to each change.
func (f fleet) waitForChange(t *testing.T, name, text string) *v1alpha1.TalosMachine {
	t.Helper()
	harness.Within(changeLimit).Until(t, func() string {
		list, err := f.machines.List(t.Context(), metav1.ListOptions{})
		require.NoError(t, err)
		var output string
		for _, m := range list.Items {
			if op := m.Status.Operation; op.Is(v1alpha1.OperationConfigure) && op.BlockedBy(v1alpha1.ReasonHealthUnknown) {
				// That fails if the operation has gone on meanwhile.
				output, _ = plugin(t, "machine", "consent", m.Name, "-n", f.namespace, "--skip-drain", "--yes")
			}
		}
		if !strings.Contains(string(f.node(name).Configuration()), text) {
			return fmt.Sprintf("%s does not run with %q: the operation is %+v %s", name, text, f.get(t, name).Status.Operation, output)
		}
		return ""
	})
	return f.waitForMachine(t, changeLimit, name, func(m *v1alpha1.TalosMachine) string {
		switch {
		case m.Status.ConfigHash != hashOf(f.node(name)):
			return fmt.Sprintf("the hash of %s is %s, not %s", name, m.Status.ConfigHash, hashOf(f.node(name)))
		case condition(m.Status.Conditions, "UpToDate") != "True UpToDate":
			return fmt.Sprintf("UpToDate is %q", condition(m.Status.Conditions, "UpToDate"))
		}
		return ""
	})
}

// skipDrain waits until a reboot needs consent, and gives it. These machines have no Kubernetes API, so the server cannot drain them.
func (f fleet) skipDrain(t *testing.T, name string) {
	t.Helper()
	f.waitForMachine(t, changeLimit, name, func(m *v1alpha1.TalosMachine) string {
		if op := m.Status.Operation; op == nil || !op.BlockedBy(v1alpha1.ReasonDrainImpossible) {
			return "the reboot does not wait for a drain"
		}
		return ""
	})
	f.expectNoReboot(t)
	mustPlugin(t, "machine", "consent", f.uuid(name), "-n", f.namespace, "--skip-drain", "--yes")
}

// expectNoReboot fails the test if a node was rebooted.
func (f fleet) expectNoReboot(t *testing.T) {
	t.Helper()
	for _, name := range f.names {
		n := f.node(name).Reboots()
		calls := f.node(name).Calls("Reboot")
		assert.LessOrEqual(t, n, 0, name)
		assert.LessOrEqual(t, calls, 0, name)
	}
}

// Req: T-18a, A-06
func TestRebootWaitsForCommand(t *testing.T) {
	t.Parallel()
	f := newFleet(t, "control", "worker")
	f.run(t, "control", "worker")
	f.edit(t, "worker", fmt.Sprintf(`{"configPatches":[{"inline":%q}]}`, document("UdevRulesConfig", `rules: ['SUBSYSTEM=="tty"']`)))
	m := f.waitForCondition(t, changeLimit, "worker", "RebootRequired", "True RebootRequired")
	assert.Equal(t, "False RebootRequired", condition(m.Status.Conditions, "UpToDate"))
	require.NotEmpty(t, m.Status.PendingConfigHash)
	assert.Nil(t, m.Status.Operation)
	waitForEvent(t, f.namespace, "TalosMachine", m.Name, corev1.EventTypeNormal, "RebootRequired")
	// The server does not reboot the machine without a command.
	f.wake(t)
	f.waitForSweep(t)
	f.sweepAgain(t)
	sentOnce(t, f.node("worker"), v1alpha1.RoleWorker)
	f.expectNoReboot(t)
	output := mustPlugin(t, "machine", "config", m.Name, "-n", f.namespace, "--diff")
	assert.Contains(t, output, `+`)
	assert.Contains(t, output, "SUBSYSTEM")
	_, err := f.machines.RequestReboot(t.Context(), m.Name,
		&v1alpha1.RebootRequest{Spec: v1alpha1.RebootRequestSpec{Hash: f.get(t, "control").Status.ConfigHash}}, metav1.CreateOptions{})
	assert.Error(t, err, "a reboot into another configuration was accepted")

	// The reboot also waits until the cluster is no longer paused.
	f.editCluster(t, `{"paused":true}`)
	mustPlugin(t, "machine", "reboot", m.Name, "-n", f.namespace, "--yes")
	f.waitForCondition(t, changeLimit, "worker", "Paused", "True Paused")
	sentOnce(t, f.node("worker"), v1alpha1.RoleWorker)
	f.expectNoReboot(t)
	f.editCluster(t, `{"paused":false}`)

	assert.Equal(t, "kubernetes-admin", f.get(t, "worker").Status.Operation.RequestedBy)
	f.skipDrain(t, "worker")

	m = f.waitForChange(t, "worker", "SUBSYSTEM")
	assert.Nil(t, m.Status.Operation)
	assert.Equal(t, "False AsExpected", condition(m.Status.Conditions, "RebootRequired"))
	f.wake(t)
	f.waitForSweep(t)
	n := f.node("worker").Reboots()
	calls := f.node("worker").Calls("Reboot")
	assert.Equal(t, 1, n)
	assert.Equal(t, 1, calls)
	got := sent(f.node("worker"))
	require.Len(t, got, 2)
	assert.Equal(t, "STAGED", got[1].Mode)
	assert.True(t, got[1].Authenticated)
	assert.True(t, got[1].Accepted)
	sentOnce(t, f.node("control"), v1alpha1.RoleControlPlane)
	assert.LessOrEqual(t, f.node("control").Reboots(), 0)
}

// The cluster has the format of Talos 1.13. Other tests change the new documents manually.
//
// Req: T-15, T-18a, L-09
func TestManualChangeIsReportedAndKept(t *testing.T) {
	t.Parallel()
	names := []string{"control", "worker"}
	f := newFleetOf(t, newNodes(t, func(spec *plant.TalosSpec) { spec.Talos = "v1.13.9" }, names...), names...)
	f.run(t, "control", "worker")
	for _, name := range f.names {
		require.NoError(t, f.plant.Patch(name, "machine:\n  nodeLabels:\n    changed: by-hand\n"))
	}
	// The message reports that a secret was changed, but does not show it.
	const changeKey = "cluster:\n  secretboxEncryptionSecret: %s\n"
	require.NoError(t, f.plant.Patch("control", fmt.Sprintf(changeKey, "bm90LXRoZS1zZWNyZXQtb2YtdGhlLWJ1bmRsZS1hdC1hbGw=")))
	f.wake(t)
	for name, upToDate := range map[string]string{"control": "False BundleRotated", "worker": "False DriftNotAccepted"} {
		m := f.waitForCondition(t, changeLimit, name, "Drifted", "True ChangedOnTheMachine")
		text := fmt.Sprint(m.Status.Conditions)
		assert.Contains(t, text, "machine.nodeLabels.changed", name)
		assert.NotContains(t, text, "by-hand", name)
		assert.NotContains(t, text, "bm90LXRoZS1zZWNyZXQ", name)
		for _, c := range m.Status.Conditions {
			if c.Type == "Drifted" {
				assert.LessOrEqual(t, len(c.Message), 1024, name)
			}
		}
		assert.Equal(t, upToDate, condition(m.Status.Conditions, "UpToDate"), name)
		line := waitForEvent(t, f.namespace, "TalosMachine", m.Name, corev1.EventTypeWarning, "ChangedOnTheMachine")
		assert.NotContains(t, line, "bm90LXRoZS1zZWNyZXQ", "the event shows a secret")
	}
	output := mustPlugin(t, "machine", "config", f.uuid("worker"), "-n", f.namespace, "--diff")
	assert.Contains(t, output, "-")
	assert.Contains(t, output, "by-hand")
	f.wake(t)
	f.waitForSweep(t)
	for name, role := range map[string]v1alpha1.MachineRole{"control": v1alpha1.RoleControlPlane, "worker": v1alpha1.RoleWorker} {
		sentOnce(t, f.node(name), role)
		assert.Contains(t, string(f.node(name).Configuration()), "by-hand", "what was changed on %s is gone", name)
	}

	// The change can be undone on the machine. An approver can also let the server overwrite it.
	require.NoError(t, f.plant.Patch("worker", "machine:\n  nodeLabels:\n    changed:\n      $patch: delete\n"))
	f.wake(t)
	f.waitForCondition(t, changeLimit, "worker", "Drifted", "False AsExpected")
	drift := f.get(t, "control").Status.Drift
	f.edit(t, "control", `{"nodeLabels":{"line":"mixing"}}`)
	f.waitForMachine(t, changeLimit, "control", func(m *v1alpha1.TalosMachine) string {
		if m.Status.Drift == drift || m.Status.Drift == "" {
			return "the difference does not include the label yet"
		}
		return ""
	})
	sentOnce(t, f.node("control"), v1alpha1.RoleControlPlane)
	output, _ = plugin(t, "machine", "revert", f.uuid("control"), "-n", f.namespace)
	assert.True(t, containsAll(output, "changed: by-hand", "line: mixing", "secretboxEncryptionSecret: '*** (another value)'"), output)
	mustPlugin(t, "machine", "revert", f.uuid("control"), "-n", f.namespace, "--yes")
	// With another key, the machine could not read the Secrets that it has written since.
	f.wake(t)
	f.waitForSweep(t)
	f.waitForCondition(t, changeLimit, "control", "UpToDate", "False BundleRotated")
	sentOnce(t, f.node("control"), v1alpha1.RoleControlPlane)
	bundle, err := render.ParseBundle(secretsBundle())
	require.NoError(t, err)
	require.NoError(t, f.plant.Patch("control", fmt.Sprintf(changeKey, bundle.Secrets.SecretboxEncryptionSecret)))
	f.wake(t)
	f.waitForCondition(t, changeLimit, "control", "UpToDate", "False DriftNotAccepted")
	mustPlugin(t, "machine", "revert", f.uuid("control"), "-n", f.namespace, "--yes")
	f.waitForChange(t, "control", "line: mixing")
	f.waitForCondition(t, changeLimit, "control", "Drifted", "False AsExpected")
	assert.NotContains(t, string(f.node("control").Configuration()), "by-hand", "what was changed by hand is still there")
	f.expectNoReboot(t)
}
