//go:build extended

package chain

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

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
