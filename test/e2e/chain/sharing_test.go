//go:build extended

package chain

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/test/demo/plant"
)

// Req: T-05, T-13, T-18
func TestSharedSerialNeedsExplicitAcceptance(t *testing.T) {
	t.Parallel()
	var serial string
	p := newNodes(t, func(spec *plant.TalosSpec) {
		if serial == "" {
			serial = spec.Serial
		}
		spec.Serial = serial
	}, "first", "second")
	first := p.Node("first")
	second := p.Node("second")
	f := newFleetOf(t, p, "first")
	f.names = []string{"first", "second"}
	f.waitForPending(t, first)
	// Declare the second machine later, so that it gets the condition.
	f.declare(t, addresses(host(first), host(second)))
	m := f.waitForCondition(t, sweepLimit, "second", "SharesHardware", "True SharesHardware")
	text := fmt.Sprint(m.Status.Conditions)
	assert.True(t, containsAll(text, f.uuid("first"), serial),
		"the condition does not name the other machine and what they share: %s", text)
	assert.Equal(t, v1alpha1.MachinePending, m.Status.Phase)
	assert.Empty(t, condition(f.waitForPending(t, first).Status.Conditions, "SharesHardware"), "the first one is reported too")
	line := waitForEvent(t, f.namespace, "TalosCluster", clusterName, corev1.EventTypeWarning, "SharesHardware")
	assert.True(t, containsAll(line, f.uuid("first"), f.uuid("second")), "unexpected Event: %q", line)
	found := f.sweepAgain(t).Status.Discovery
	require.Len(t, found.Collisions, 1)
	assert.Equal(t, v1alpha1.FindingSharesHardware, found.Collisions[0].Reason)
	assert.Equal(t, f.uuid("first"), found.Collisions[0].MachineName)
	assert.Equal(t, host(second), found.Collisions[0].Address)

	// Both ways to approve are refused, and the error names the other machine.
	patch := func(more string, args ...string) (string, error) {
		return env.Kubectl(t, "", append([]string{"patch", "talosmachine", m.Name, "-n", f.namespace, "--type=merge", "-p",
			`{"spec":{"approved":true,"role":"worker","install":{"disk":"` + talosDisk + `"}` + more + `}}`}, args...)...)
	}
	for _, args := range [][]string{nil, {"--subresource=approval"}} {
		output, err := patch("", args...)
		assert.Error(t, err, "kubectl patch %v", args)
		assert.True(t, containsAll(output, "acceptSharedHardware", f.uuid("first")), "kubectl patch %v: %s", args, output)
	}
	approve := []string{"machine", "approve", m.Name, "-n", f.namespace, "--yes", "--role", "worker", "--install-disk", talosDisk}
	output, err := plugin(t, approve...)
	assert.Error(t, err, "approved")
	assert.True(t, containsAll(output, "--accept-shared-hardware", f.uuid("first")), "approved: %s", output)
	if m := f.get(t, "second"); m.Spec.Approved != nil && *m.Spec.Approved {
		t.Error("a machine that was refused is approved")
	}
	expectNoConfiguration(t, first, second)

	mustPlugin(t, append(approve, "--accept-shared-hardware")...)
	m = f.waitForApplied(t, m.Name)
	a := m.Status.Approval
	require.NotNil(t, a)
	assert.True(t, a.SharedHardware)
	expectOneConfiguration(t, second, v1alpha1.RoleWorker)
	// The first machine needs no acceptance.
	f.approveAs(t, "first", v1alpha1.RoleWorker)
	f.waitForApplied(t, f.uuid("first"))
	expectOneConfiguration(t, first, v1alpha1.RoleWorker)
}
