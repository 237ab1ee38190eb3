package operation

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// startWithUpdates gives each machine its configuration, and also starts the controller that changes it.
func (s *site) startWithUpdates() {
	for n := 1; n <= s.machines; n++ {
		config, err := render.Render(render.Input{Cluster: s.cluster(), Machine: s.machine(n), Bundle: s.bundle})
		require.NoError(s.t, err)
		s.node(n).SetConfiguration(config)
	}
	s.withUpdates = true
	s.start()
	s.pass(time.Second)
}

// changeNeedsReboot changes the configuration of a machine, and waits until the change waits for a reboot.
func (s *site) changeNeedsReboot(n int, value string) {
	s.node(n).NeedsReboot(func(running, next []byte) bool { return string(running) != string(next) })
	s.editSpec(n, func(spec *v1alpha1.TalosMachineSpec) { spec.NodeLabels = map[string]string{"line": value} })
	s.pass(15 * time.Second)
	require.True(s.t, s.machine(n).Status.Update.RebootRequired)
}

// Req: L-03, L-09
func TestRequestedRebootDrainsFirst(t *testing.T) {
	t.Parallel()
	for members := 1; members <= 3; members++ {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, members, 1, newTalos)
			s.addUnit("mixer", 1, "")
			s.startWithUpdates()
			s.changeNeedsReboot(1, "a")
			s.request(1, v1alpha1.OperationReboot)
			s.pass(time.Minute)
			if members < 3 {
				assert.Contains(t, s.operation(1).Message, "etcd would lose its quorum")
				assert.Empty(t, s.reboots())
				s.consent(1)
				s.pass(time.Minute)
			}
			assert.Equal(t, []int{1}, s.reboots())
			assert.NotNil(t, s.machine(1).Status.Reboot.CompletedAt)
			s.expectInService(1)
			assert.Empty(t, s.held)
		})
	}
}

func TestAnotherChangeEndsTheDrain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, 1, newTalos)
		s.addPod("default", "protected", 2, nil)
		s.startWithUpdates()
		s.changeNeedsReboot(2, "a")
		s.request(2, v1alpha1.OperationReboot)
		s.untilMessage(2, "default/protected")
		s.changeNeedsReboot(2, "b")
		s.expectInService(2)
		assert.Empty(t, s.reboots())
	})
}

// Req: L-09
func TestRebootRepairsTheOnlyControlPlane(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, 1, newTalos)
		s.startWithUpdates()
		s.locked(func() { s.apiDown = true })
		for n := 1; n <= 2; n++ {
			s.setTalos(n, func(status *machine.Status) { status.Ready = false })
		}
		// The first change does not repair it, and must not delay the second one.
		for i, value := range []string{"a", "b"} {
			s.changeNeedsReboot(1, value)
			s.pass(15 * time.Second)
			require.False(t, s.machine(1).Status.Operation.Underway())
			s.request(1, v1alpha1.OperationReboot)
			s.untilMessage(1, "cannot be drained")
			s.consent(1)
			s.pass(time.Minute)
			assert.Len(t, s.reboots(), i+1)
		}
	})
}

// The new version is also in the installer image of each configuration. Both rollouts share the lock.
//
// Req: L-02
func TestUpgradeAndUpdatesShareTheLock(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3, 1, oldTalos)
		s.startWithUpdates()
		s.upgrade()
		s.until("up to date", func() bool {
			upToDate := true
			for n := 1; n <= s.machines; n++ {
				m := s.machine(n)
				upToDate = upToDate && meta.IsStatusConditionTrue(m.Status.Conditions, v1alpha1.ConditionUpToDate)
				for other := 1; other <= s.machines; other++ {
					assert.False(t, machines.SendsUpdate(m) && s.machine(other).Status.Operation.Underway())
				}
			}
			return upToDate && s.progress().Phase == v1alpha1.UpgradeComplete
		})
		s.expectUpgraded()
	})
}

// Req: L-01, L-03
func TestOnlyAPIServerRestartsAfterUnitsOrConsent(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		members int
		allow   func(*site)
	}{
		"consent":            {1, func(s *site) { s.consent(1) }},
		"all Units at rest":  {1, func(s *site) { s.locked(func() { s.units = nil }) }},
		"another API server": {2, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, c.members, 0, newTalos)
			s.addUnit("mixer", 1, "no other node")
			s.startWithUpdates()
			s.editCluster(func(spec *v1alpha1.TalosClusterSpec) {
				spec.ConfigPatches = []v1alpha1.ConfigPatch{
					{Inline: "cluster: {apiServer: {image: registry.k8s.io/kube-apiserver:v1.35.3}}"},
				}
			})
			s.pass(3 * time.Minute)
			if c.allow != nil {
				assert.Contains(t, s.operation(1).Message, "could get no HOLD", name)
				assert.Empty(t, s.node(1).Calls(machine.OpApply), name)
				c.allow(s)
				s.pass(time.Minute)
			}
			assert.Len(t, s.node(1).Calls(machine.OpApply), 1, name)
			s.expectInService(1)
			assert.Empty(t, s.reboots(), name)
			assert.Empty(t, s.held, name)
		})
	}
}
