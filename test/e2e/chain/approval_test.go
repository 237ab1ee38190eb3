//go:build extended

package chain

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: T-12, T-13, T-15, T-16, T-18, A-06
func TestApprovedMachineGetsOneConfiguration(t *testing.T) {
	t.Parallel()
	p := startPlant(t, plant.ExampleAt(74))
	control := p.Node("control-1")
	worker := p.Node("worker-1")
	old := p.Node("worker-2")
	waiting := p.Node("twin-a")
	c := newCell(t, addresses(host(control), host(worker), host(old), host(waiting))).withBundle(t, secretsBundle())
	for _, node := range []*talosnode.Node{control, worker, old, waiting} {
		c.waitForPending(t, node)
		expectNoConfiguration(t, node)
	}

	// The plugin shows the machine, and refuses an approval without a role.
	output, err := kubectlPlugin(t, "machine", "approve", control.Hardware().UUID, "-n", c.namespace, "--yes", "--install-disk", talosDisk)
	assert.Error(t, err, "an approval without a role")
	assert.True(t, containsAll(output, "role", control.Hardware().Serial), "an approval without a role: %s", output)
	output, err = kubectlPlugin(t, "machine", "list", "--pending", "-o", "wide", "-n", c.namespace)
	require.NoError(t, err, "what waits")
	assert.True(t, containsAll(output, control.Hardware().UUID, worker.Hardware().UUID), "what waits: %s", output)
	expectNoConfiguration(t, control)

	c.approve(t, control, v1alpha1.RoleControlPlane, "--fingerprint", control.Fingerprint(), "--hostname", "control-1")
	configured := c.waitForApplied(t, control.Hardware().UUID)
	expectOneConfiguration(t, control, v1alpha1.RoleControlPlane)
	// The running configuration is only known once the node runs.
	waitForStage(t, control, talosnode.StageRunning)
	sum := sha256.Sum256(control.Configuration())
	sent := configured.Status.Configuration
	assert.Equal(t, hex.EncodeToString(sum[:]), sent.Hash, "what was sent is not what is recorded")
	assert.Equal(t, host(control), sent.Endpoint, "what was sent is not what is recorded")
	assert.False(t, sent.AppliedAt.Before(sent.IntendedAt), "what was sent is not what is recorded: %+v", sent)
	assert.Equal(t, sent.Hash, configured.Status.ConfigHash, "what was sent is not what is recorded")
	a := configured.Status.Approval
	require.NotNil(t, a)
	require.True(t, a.Trust.HasMode(v1alpha1.TrustFingerprint), a.Trust)
	assert.NotEmpty(t, a.Trust.Fingerprint)
	assert.Equal(t, control.Hardware().Serial, a.Identity.Serial)

	// Workers join the cluster, including one with an older Talos.
	for _, node := range []*talosnode.Node{worker, old} {
		expectNoConfiguration(t, node)
		c.approve(t, node, v1alpha1.RoleWorker, "--label", "line=mixing")
		c.waitForApplied(t, node.Hardware().UUID)
		waitForStage(t, node, talosnode.StageRunning)
		expectOneConfiguration(t, node, v1alpha1.RoleWorker)
		assert.Contains(t, string(node.Configuration()), "line: mixing")
	}

	// Later events send no second configuration, and do not touch the unapproved machine.
	env.MustKubectl(t, "", "label", "taloscluster", clusterName, "-n", c.namespace, "touched=yes")
	c.declare(t, addresses(host(control), host(worker), host(old), host(waiting), "127.0.74.9"))
	c.waitForSweep(t)
	c.sweepAgain(t)
	expectOneConfiguration(t, control, v1alpha1.RoleControlPlane)
	expectOneConfiguration(t, worker, v1alpha1.RoleWorker)
	expectOneConfiguration(t, old, v1alpha1.RoleWorker)
	expectNoConfiguration(t, waiting)
	m := c.waitForPending(t, waiting)
	assert.Empty(t, m.Status.Conditions, "a machine that waits is not left untouched")
	assert.Nil(t, m.Status.Configuration, "a machine that waits is not left untouched")
}

// Req: T-18
func TestUnexpectedMachineGetsNoConfiguration(t *testing.T) {
	t.Parallel()
	p := startNodes(t, 72, 50, "replayed", "taken-over", "other-key")
	nodes := map[string]*talosnode.Node{}
	var list []string
	for _, name := range []string{"replayed", "taken-over", "other-key"} {
		nodes[name] = p.Node(name)
		list = append(list, host(p.Node(name)))
	}
	c := newCell(t, addresses(list...)).withBundle(t, secretsBundle())
	// Register the machines before the faults change their identity.
	names := map[string]string{}
	for name, node := range nodes {
		names[name] = c.waitForPending(t, node).Name
	}
	require.NoError(t, p.Fault("replayed", string(talosnode.FaultIdentity)))
	require.NoError(t, p.Fault("taken-over", string(talosnode.FaultTakeover)))

	for name, test := range map[string]struct{ fingerprint, reason string }{
		"replayed":   {reason: "IdentityMismatch"},
		"taken-over": {reason: "IdentityMismatch"},
		// This is the fingerprint of another machine, as if the user had read the wrong console.
		"other-key": {fingerprint: nodes["replayed"].Fingerprint(), reason: "FingerprintMismatch"},
	} {
		t.Run(name, func(t *testing.T) {
			node := nodes[name]
			before, err := c.machines.Get(t.Context(), names[name], metav1.GetOptions{})
			require.NoError(t, err)
			c.approveDirectly(t, before, func(spec *v1alpha1.TalosMachineSpec) {
				spec.Trust = v1alpha1.NewFingerprintTrust(test.fingerprint)
			})
			m := c.waitForConfigured(t, names[name], "False "+test.reason)
			assert.NotNil(t, v1alpha1.FindBlocker(m.Status.Blockers, test.reason))
			assert.Nil(t, m.Status.Configuration)
			assert.Equal(t, v1alpha1.MachineFailed, m.Status.Phase)
			harness.Within(onlineLimit).Until(t, func() string {
				events := env.Events(t, c.namespace, "TalosMachine", m.Name)
				if len(harness.WithReason(events, corev1.EventTypeWarning, test.reason)) == 0 {
					return fmt.Sprintf("unexpected Events: %q", events)
				}
				return ""
			})
			expectNoConfiguration(t, node)
		})
	}

	// The right machine is back, and gets its configuration.
	require.NoError(t, p.Heal("replayed"))
	c.waitForApplied(t, names["replayed"])
	expectOneConfiguration(t, nodes["replayed"], v1alpha1.RoleWorker)
	expectNoConfiguration(t, nodes["taken-over"], nodes["other-key"])
}
