//go:build extended

package lifecycle

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/test/harness"
	"github.com/fieldplane/fieldplane/test/plant/talosnode"
)

// Req: L-06, L-10
func TestMachinesAreResetAndReplaced(t *testing.T) {
	parallel(t)
	s := newSite(t, newTalos, "control-1", "control-2", "control-3", "worker", "spare")
	s.runUnits(map[string]string{corev1.LabelHostname: s.nodeName("worker")})
	page := s.readPage("replace-a-machine.md")

	s.resetWorker(page.on("worker"))
	page.newMachine = "spare"
	s.replaceControlPlane(page.on("control-3"))
	page.expectAllUsed()
}

func (s *site) resetWorker(page page) {
	const reset = `reset machine .* --wait$`
	worker := s.nodes[page.machine]
	confirm := "--confirm=" + s.nodeName(page.machine)

	output, err := page.try(reset, confirm)
	require.Error(s, err)
	assert.Contains(s, output, s.namespace+"/line-1")
	s.expectNoHold()

	s.command("line-1", physical.CommandStop)
	s.waitForUnit("line-1", physical.UnitStopped)
	assert.Contains(s, page.run(`reset machine .* --dry-run$`), "EPHEMERAL")
	_, err = page.try(reset, "--confirm="+s.nodeName("control-1"))
	require.Error(s, err, "the name of another machine")
	assert.Zero(s, worker.Calls("Reset"))

	page.run(reset, confirm)
	assert.Equal(s, talosnode.StageMaintenance, worker.Stage())
	assert.Empty(s, worker.PersistentConfiguration())
	assert.NotEmpty(s, worker.SystemDisk(), "talos#8993: the reset has erased the whole disk")
	s.waitFor(stepLimit, page.machine, "pending without an approval", func(m *v1alpha1.TalosMachine) bool {
		return m.Status.Phase == v1alpha1.MachinePending && !ptr.Deref(m.Spec.Approved, false)
	})
	_, err = s.node(page.machine)
	assert.True(s, apierrors.IsNotFound(err), "the Node: %v", err)
}

func (s *site) replaceControlPlane(page page) {
	const replace = `replace machine .* --with`
	old := s.nodes[page.machine]
	spare := s.nodes[page.newMachine]
	peer := s.nodes["control-1"]
	flags := []string{"--confirm=" + s.nodeName(page.machine), "--yes", "--fingerprint=" + spare.Fingerprint()}

	assert.Contains(s, page.run(`pending$`), s.uuid(page.newMachine))
	output, err := page.try(replace, flags...)
	require.Error(s, err, "omni#750: a live member was removed")
	assert.Contains(s, output, "still answers")

	old.PowerOff()
	harness.Within(stepLimit).For(s, "the Node is tainted as unreachable", func() bool {
		node, err := s.node(page.machine)
		return err == nil && len(node.Spec.Taints) > 0
	})
	page.run(replace, flags...)

	assert.Equal(s, s.nodeName(page.machine), s.waitForReady(page.newMachine).Status.NodeName)
	node, err := s.node(page.machine)
	require.NoError(s, err)
	assert.Equal(s, s.uuid(page.newMachine), node.Status.NodeInfo.SystemUUID)
	assert.Equal(s, s.namespace, node.Labels[siteLabel])
	assert.Len(s, spare.EtcdMembers(), 3)
	assert.Empty(s, old.EtcdMembers(), "the old member was not removed")
	assert.Zero(s, peer.EtcdOutages())
}
