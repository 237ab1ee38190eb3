//go:build extended

package lifecycle

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: L-11
func TestEtcdRestartsOnOneMachineAtATime(t *testing.T) {
	testkit.Nightly(t, "pkg/controllers/talos/taloscluster")
	t.Parallel()
	names := []string{"control-1", "control-2", "control-3"}
	s := newSiteWith(t, talosnode.Options{TalosVersion: "v1.15.0", PodStart: 3 * time.Second}, names...)
	withFlag := func() (running, changed int) {
		for _, node := range s.nodes {
			flags, runs := node.Flags(talosnode.ProgramEtcd)
			if runs {
				running++
			}
			changed += len(flags)
		}
		return running, changed
	}

	s.patchControlPlanes("add", "{apiVersion: v1alpha1, kind: EtcdMemberConfig, extraArgs: {snapshot-count: '9000'}}")
	harness.Within(rolloutLimit).For(t, "the flag on all members", func() bool {
		running, changed := withFlag()
		require.GreaterOrEqual(t, running, len(names)-1, "etcd has lost its quorum")
		return changed == len(names)
	})
	for _, name := range names {
		s.expectInEffect(name, "snapshot-count", talosnode.ProgramEtcd, "--snapshot-count=9000")
		assert.Equal(t, 1, s.nodes[name].Restarts(talosnode.ProgramEtcd), name)
		assert.Empty(t, s.nodes[name].Shutdowns(), name)
	}

	// With this subnet, etcd keeps running, but would not start after a boot.
	s.patchControlPlanes("replace", "{apiVersion: v1alpha1, kind: EtcdMemberConfig, advertisedSubnets: [198.51.100.0/24]}")
	s.waitFor(stepLimit, names[0], "on trial with a problem", func(m *v1alpha1.TalosMachine) bool {
		return m.Status.Trial != nil && m.Status.Trial.Applied && m.Status.Trial.Message != ""
	})
	require.True(t, s.nodes[names[0]].ExpireTrial())
	m := s.waitFor(stepLimit, names[0], "rolled back", func(m *v1alpha1.TalosMachine) bool { return m.Status.Rollback != nil })
	assert.Contains(t, m.Status.Rollback.Message, "not rendered etcd")
	for _, name := range names {
		assert.False(t, s.hasText(name, "198.51.100.0"), name)
	}
}
