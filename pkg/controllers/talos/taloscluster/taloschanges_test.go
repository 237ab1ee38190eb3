package taloscluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
)

// Req: L-13
func TestUpgradeWaitsForConfigurationThatBoots(t *testing.T) {
	t.Parallel()
	mountedAt := func(path string) string {
		return "{apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: nut, configFiles: [{content: a, mountPath: " + path + "}]}"
	}
	runCase(t, "mount path", func(t *testing.T) {
		s := newSite(t, 1, 1, "v1.14.9")
		s.patchWorker(mountedAt("/etc//nut.conf"))
		s.install(2)
		s.setTalos(1, func(status *machine.Status) { status.TalosVersion = "v1.15.0" })
		s.start()
		s.pass(time.Minute)
		assert.Contains(t, fmt.Sprint(s.planOf("v1.15.0").Blockers), "mountPath")

		s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.Upgrade.TalosVersion = "v1.15.0" })
		s.patchWorker(mountedAt("/etc/nut.conf"))
		s.pass(10 * time.Minute)
		assert.Contains(t, s.operation(2).Message, "mountPath", "the machine still has the previous path")
		assert.Empty(t, s.node(2).Calls(machine.OpInstall))

		s.request(2, v1alpha1.OperationReboot)
		s.untilPhase(v1alpha1.UpgradeComplete)
	})
}

// Req: L-13
func TestPlanNamesWorkerWithoutIPVS(t *testing.T) {
	t.Parallel()
	const module = "machine: {kernel: {modules: [{name: ip_vs}]}}"
	runCase(t, "kube-proxy", func(t *testing.T) {
		s := newSite(t, 1, 1, "v1.14.9")
		s.start()
		assert.Empty(t, s.planOf("v1.15.0").Warnings)

		s.editSpec(1, func(spec *v1alpha1.TalosMachineSpec) {
			spec.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: "cluster: {proxy: {mode: ipvs}}"}, {Inline: module}}
		})
		s.pass(5 * time.Minute)
		if warnings := s.planOf("v1.15.0").Warnings; assert.Len(t, warnings, 1) {
			assert.Contains(t, warnings[0].Message, "IPVS")
			assert.Equal(t, name(2), warnings[0].Object.Name)
		}

		s.patchWorker(module)
		s.pass(5 * time.Minute)
		assert.Empty(t, s.planOf("v1.15.0").Warnings)
	})
}
