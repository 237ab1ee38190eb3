package taloscluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// The site checks that no machine goes down while another one is down.
//
// Req: L-13
//
//test:extended
func TestRaisedContractReachesMachinesWithTheirReboots(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3, 1, "v1.14.1")
		running := func(n int) ([]byte, config.Provider) {
			text, _ := s.node(n).Configuration()
			provider, err := configloader.NewFromBytes(text)
			require.NoError(t, err)
			return text, provider
		}
		s.start()
		s.patch("cluster: {allowSchedulingOnControlPlanes: true}")
		s.label(1, "a")
		s.label(4, "b")
		s.untilUpToDate()
		before := map[int]config.Provider{}
		for n := 1; n <= s.machines; n++ {
			_, before[n] = running(n)
		}
		changes := len(s.changes())

		s.editCluster(func(spec *v1alpha1.TalosClusterSpec) {
			spec.VersionContract = "v1.14"
			spec.ConfigPatches = []v1alpha1.ConfigPatch{{
				Role:   v1alpha1.RoleControlPlane,
				Inline: "{apiVersion: v1alpha1, kind: KubeNodeConfig, taints: {node-role.kubernetes.io/control-plane: {$patch: delete}}}",
			}}
		})
		s.pass(time.Minute)
		assert.Empty(t, s.reboots())
		for n := 1; n <= s.machines; n++ {
			require.Contains(t, s.condition(n, v1alpha1.ConditionRebootRequired), "True", s.condition(n, v1alpha1.ConditionUpToDate))
			s.request(n, v1alpha1.OperationReboot)
		}
		for n := 1; n <= s.machines; n++ {
			s.until("the reboot", func() bool { return s.machine(n).Status.Operation == nil })
		}
		assert.ElementsMatch(t, []int{1, 2, 3, 4}, s.reboots())
		assert.Len(t, s.changes(), changes, "a machine got the format without a reboot")
		for n := 1; n <= s.machines; n++ {
			text, after := running(n)
			assert.True(t, after.Has("KubeNodeConfig"))
			assert.True(t, render.IsFromBundle(text, s.bundle))
			assert.Equal(t, before[n].K8sNetworkConfig().PodCIDRs(), after.K8sNetworkConfig().PodCIDRs())
			assert.Equal(t, before[n].K8sNodeConfig().Labels(), after.K8sNodeConfig().Labels())
			assert.Empty(t, after.K8sNodeConfig().Taints())
		}
	})
}
