//go:build extended

package chain

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// backLimit is the time until a wiped machine is detected. It may take a minute to leave maintenance mode, plus the time to the next check.
const backLimit = 150 * time.Second

// Req: T-06, T-12, T-13, T-18
func TestWipedMachineNeedsRenewedApproval(t *testing.T) {
	t.Parallel()
	f := newFleet(t, "control", "worker")
	f.run(t, "control", "worker")
	require.NoError(t, f.plant.Wipe("worker"))
	harness.Within(backLimit).Until(t, func() string {
		if have := condition(f.get(t, "worker").Status.Conditions, "BackInMaintenance"); !strings.HasPrefix(have, "True ") {
			f.sweepAgain(t)
			return fmt.Sprintf("BackInMaintenance is %q", have)
		}
		return ""
	})
	f.wake(t)
	m := f.waitForCondition(t, changeLimit, "worker", "Ready", "False BackInMaintenance")
	assert.Equal(t, v1alpha1.MachineFailed, m.Status.Phase)
	require.NotNil(t, m.Status.Configuration)
	assert.NotNil(t, m.Status.Configuration.AppliedAt)
	assert.Equal(t, "True BackInMaintenance", condition(m.Status.Conditions, "BackInMaintenance"))
	assert.NotEmpty(t, condition(m.Status.Conditions, "Configured"))
	waitForEvent(t, f.namespace, "TalosMachine", m.Name, corev1.EventTypeWarning, "BackInMaintenance")

	// Later sweeps and checks must send nothing.
	f.sweepAgain(t)
	f.sweepAgain(t)
	f.wake(t)
	f.waitForSweep(t)
	sentOnce(t, f.node("worker"), v1alpha1.RoleWorker)
	output := mustPlugin(t, "machine", "list", "--pending", "-o", "wide", "-n", f.namespace)
	assert.Contains(t, output, m.Name, "what waits")
	assert.NotContains(t, output, f.uuid("control"), "what waits")

	// The same command without --renew is no new approval, because it would erase the disk again.
	args := []string{
		"machine", "approve", m.Name, "-n", f.namespace, "--role", "worker", "--install-disk", talosDisk, "--hostname", "worker", "--yes",
	}
	output, err := plugin(t, args...)
	assert.Error(t, err, "approved again without --renew")
	assert.Contains(t, output, "--renew", "approved again without --renew")
	// The same applies to a repeated patch.
	_, err = env.Kubectl(t, "", "patch", "talosmachine", m.Name, "-n", f.namespace, "--subresource=approval", "--type=merge", "-p",
		`{"spec":{"approved":true}}`)
	assert.NoError(t, err)
	f.sweepAgain(t)
	sentOnce(t, f.node("worker"), v1alpha1.RoleWorker)

	mustPlugin(t, append(args, "--renew")...)
	m = f.waitForRunning(t, "worker")
	assert.Empty(t, condition(m.Status.Conditions, "BackInMaintenance"), "a stale BackInMaintenance is left")
	assert.True(t, m.Status.Configuration.IntendedAt.After(m.Status.Approval.ApprovedAt.Add(-time.Second)),
		"configured at %s, approved at %s", m.Status.Configuration.IntendedAt, m.Status.Approval.ApprovedAt)
	f.sweepAgain(t)
	got := sent(f.node("worker"))
	require.Len(t, got, 2)
	assert.True(t, got[1].Accepted)
	assert.False(t, got[1].Authenticated)
	assert.Equal(t, string(v1alpha1.RoleWorker), got[1].Role)
	sentOnce(t, f.node("control"), v1alpha1.RoleControlPlane)
	assert.Equal(t, 1, f.bootstrapCalls())
}
