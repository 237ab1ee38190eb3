package chain

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/test/harness"
	"github.com/fieldplane/fieldplane/test/plant/talosnode"
)

// Req: T-02, T-05, T-12, T-13, T-15, T-18, A-06
func TestDeclaredRangeBecomesRunningCluster(t *testing.T) {
	t.Parallel()
	f := newFleet(t, "control", "worker", "waiting")
	checkUntouched := f.expectUntouched(t, "waiting")
	phases := map[string]history{}
	for _, name := range []string{"control", "worker"} {
		f.waitForPending(t, f.node(name))
		phases[name] = record(t, f.uuid(name), f.machines.Watch, func(m *v1alpha1.TalosMachine) string { return string(m.Status.Phase) })
	}
	harness.Within(onlineLimit).Until(t, func() string {
		for name, lines := range phases {
			if len(lines()) == 0 {
				return "nothing of " + name + " was seen yet"
			}
		}
		return ""
	})

	args := func(name, role string) []string {
		return []string{
			"machine", "approve", f.uuid(name), "-n", f.namespace, "--yes", "--role", role, "--install-disk", talosDisk, "--hostname", name,
		}
	}
	assert.Contains(t, mustPlugin(t, args("worker", "worker")...), "waits for a control plane")
	f.waitForCondition(t, runningLimit, "worker", "Ready", "False NoControlPlane")
	assert.Contains(t, mustPlugin(t, "machine", "list", "worker", "-n", f.namespace), "a control plane")
	assert.Contains(t, mustPlugin(t, "status", "-n", f.namespace), "a control plane")
	mustPlugin(t, append(args("control", "controlplane"), "--fingerprint", f.node("control").Fingerprint())...)
	for _, name := range []string{"control", "worker"} {
		m := f.waitForRunning(t, name)
		phases[name].expectLines(t, "Pending", "Approved", "Configuring", "Installing", "Running")
		assert.Equal(t, "v1.13.9", m.Status.TalosVersion, name)
		assert.Equal(t, hashOf(f.node(name)), m.Status.ConfigHash, name)
		assert.Equal(t, m.Status.ConfigHash, m.Status.Configuration.Hash, name)
		for kind, want := range map[string]string{
			"Drifted": "False AsSent", "RebootRequired": "False NotRequired", "BackInMaintenance": "",
		} {
			assert.Equal(t, want, condition(m.Status.Conditions, kind), "%s: %s", name, kind)
		}
		assert.True(t, strings.HasSuffix(f.node(name).Hostname(), name), "%s has the host name %s", name, f.node(name).Hostname())
	}

	b := f.waitForBootstrap(t)
	assert.Equal(t, f.uuid("control"), b.MachineName)
	assert.Equal(t, host(f.node("control")), b.Endpoint)
	require.NotNil(t, b.IntendedAt)
	assert.False(t, b.CompletedAt.Before(b.IntendedAt), b)
	harness.WatchUntil(t, onlineLimit, clusterName, f.clusters.Watch, func(cluster *v1alpha1.TalosCluster) string {
		if n := cluster.Status.Machines; n != (v1alpha1.MachineCounts{Total: 3, Pending: 1, Approved: 2, Running: 2}) {
			return fmt.Sprintf("counts are %+v", n)
		}
		return ""
	})

	// Later sweeps and checks must repeat nothing.
	f.sweepAgain(t)
	f.wake(t)
	f.waitForSweep(t)
	for name, want := range map[string]int{"control": 1, "worker": 0, "waiting": 0} {
		assert.Equal(t, want, f.node(name).Bootstraps(), name)
		assert.LessOrEqual(t, f.node(name).Reboots(), 0, name)
	}
	assert.Equal(t, 1, f.bootstrapCalls())
	sentOnce(t, f.node("control"), v1alpha1.RoleControlPlane)
	sentOnce(t, f.node("worker"), v1alpha1.RoleWorker)
	checkUntouched()

	// Check what users see.
	table := env.MustKubectl(t, "", "get", "talosmachines", "-n", f.namespace, "-o", "wide")
	assert.True(t, containsAll(table, "Running", "Pending", "controlplane", "worker"), "kubectl get shows\n%s", table)
	for _, name := range []string{"control", "worker"} {
		waitForEvent(t, f.namespace, "TalosMachine", f.uuid(name), corev1.EventTypeNormal, "Applied")
	}
}

// Req: T-18a. Whoever looks at a machine that is away sees that nobody knows, and not that all is well.
func TestUnreachableMachineIsNotReadyUntilItReturns(t *testing.T) {
	t.Parallel()
	f := newFleet(t, "control", "worker")
	f.run(t, "control", "worker")
	f.fault(t, "worker", talosnode.FaultClosed)
	f.wake(t)
	m := f.waitForCondition(t, changeLimit, "worker", "Ready", "Unknown Unreachable")
	assert.Equal(t, v1alpha1.MachineRunning, m.Status.Phase)
	assert.NotNil(t, m.Status.Configuration.AppliedAt)
	waitForEvent(t, f.namespace, "TalosMachine", m.Name, corev1.EventTypeWarning, "Unreachable")
	f.heal(t, "worker")
	f.wake(t)
	f.waitForCondition(t, changeLimit, "worker", "Ready", "True Ready")

	// Another machine of the cluster answers at its address.
	require.NoError(t, f.plant.Swap("control", "worker"))
	f.wake(t)
	f.waitForCondition(t, changeLimit, "worker", "Ready", "Unknown IdentityMismatch")
	require.NoError(t, f.plant.Swap("control", "worker"))
	f.wake(t)
	f.waitForRunning(t, "worker")
	sentOnce(t, f.node("worker"), v1alpha1.RoleWorker)
	sentOnce(t, f.node("control"), v1alpha1.RoleControlPlane)
}
