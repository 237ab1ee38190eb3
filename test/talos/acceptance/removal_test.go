//go:build extended

package acceptance

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/test/talos/machines"
)

// resetWorker follows docs/howto/replace-a-machine.md.
func (s *site) resetWorker(t *testing.T) {
	worker := s.worker
	reset := "kubectl fieldplane machine erase " + worker.uuid
	pinned := s.units[movableUnits]
	s.startUnit(t, pinned, corev1.LabelHostname+": "+worker.hostname)
	boots := s.bootIDs(t)

	assert.Contains(t, s.refused(t, reset+" --confirm="+worker.hostname), namespace+"/"+pinned.name)
	pinned.expectUnchanged(t)
	s.run(t, "kubectl fieldplane stop "+pinned.name+" --reason=acceptance")
	assert.Contains(t, s.retry(t, reset+" --dry-run"), "EPHEMERAL")
	s.refused(t, reset+" --confirm="+s.controlPlanes[0].hostname)
	require.Equal(t, boots, s.bootIDs(t), "a refused reset has rebooted a machine")

	s.run(t, reset+" --wait --confirm="+worker.hostname)
	s.worker = nil
	s.spare = worker
	_, err := worker.fingerprint(t.Context())
	require.NoError(t, err, "the machine is not back in maintenance mode")
	// Until the next search, the server has the fingerprint of the previous start.
	s.run(t, "kubectl fieldplane cluster discover plant")
	s.expectPending(t, worker)
}

// replaceControlPlane gives the place of a dead control plane to the previous worker.
func (s *site) replaceControlPlane(t *testing.T) {
	old := s.controlPlanes[2]
	replace := "kubectl fieldplane machine replace " + old.uuid + " --with=" + s.spare.uuid + " --confirm=" + old.hostname
	s.expectPending(t, s.spare)

	// omni#750: a member that still runs must not be removed.
	assert.Contains(t, s.refused(t, replace, s.installFlags(t, s.spare)...), "refuses")
	s.expectEtcdMembers(t)

	// A Unit whose runtime dies with the machine may be held.
	s.run(t, "kubectl drain "+old.hostname+" --ignore-daemonsets --delete-emptydir-data --force --timeout="+s.single.String())
	stop := s.watchAPIServers(t)
	s.kill(t, old)
	s.retry(t, replace+" --dry-run", s.installFlags(t, s.spare)...)
	s.run(t, replace, s.installFlags(t, s.spare)...)

	s.spare.hostname = old.hostname
	s.controlPlanes[2] = s.spare
	s.expectInService(t)
	s.expectEtcdMembers(t)
	stop().expectOneAtATime(t)
}

// kill ends a machine, which stays a member of etcd.
func (s *site) kill(t *testing.T, m *machine) {
	switch {
	case settings.Simulated():
		m.Node.PowerOff()
	case settings.Has(machines.Disks):
		s.run(t, talosctlOn(m)+"shutdown --force --wait=false")
	default:
		// Talos in a container cannot be switched off.
		s.run(t, talosctlOn(m)+"reset --graceful=false --reboot --wait=false")
	}
}
