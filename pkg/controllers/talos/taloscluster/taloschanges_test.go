package taloscluster

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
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

// Req: L-13, T-22
func TestUpgradeFormatsOnlyNamedDisks(t *testing.T) {
	t.Parallel()
	for selector, blocks := range map[string]bool{
		`!system_disk`: true,
		`!system_disk && disk.transport == "sata"`: true,
		`!system_disk && disk.wwid == "data"`:      false,
		`!system_disk && disk.transport == "usb"`:  true,
		`disk.size > 1u * TB`:                      false,
	} {
		runCase(t, selector, func(t *testing.T) {
			s := newSite(t, 1, 1, "v1.14.8")
			s.connectDisks(2, "system", "data")
			s.patchWorker("{apiVersion: v1alpha1, kind: UserVolumeConfig, name: own, volumeType: disk, " +
				"provisioning: {diskSelector: {match: '" + selector + "'}}}")
			s.install(2)
			s.start()
			assert.Empty(t, s.planOf("v1.14.9").Blockers)
			assert.Equal(t, blocks, strings.Contains(fmt.Sprint(s.planOf("v1.15.0").Blockers), "could format"))
		})
	}
}

// Req: L-13
func TestUpgradeReplacesTextWithSharedAnchors(t *testing.T) {
	t.Parallel()
	for target, sent := range map[string]int{"v1.14.9": 0, "v1.15.0": 1} {
		runCase(t, target, func(t *testing.T) {
			s := newSite(t, 1, 1, "v1.14.8")
			config := s.running(2)
			s.node(2).SetConfiguration(append([]byte(machine.SharedAnchorsComment), config...))
			s.node(2).Before(machine.OpInstall, func(context.Context, machinetest.Call) error {
				assert.Len(t, s.node(2).Calls(machine.OpApply), sent)
				return nil
			})
			s.setTalos(1, func(status *machine.Status) { status.TalosVersion = target })
			s.start()
			s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.Upgrade.TalosVersion = target })
			s.untilPhase(v1alpha1.UpgradeComplete)
			assert.Equal(t, sent == 1, bytes.Equal(config, s.running(2)))
		})
	}
}
