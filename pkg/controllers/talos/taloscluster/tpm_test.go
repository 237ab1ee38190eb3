package taloscluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	blockpb "github.com/siderolabs/talos/pkg/machinery/api/resource/definitions/block"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
)

const noDisk = "no disks matched"

// newSiteWithFailedVolume starts a site whose worker, machine 2, has a failed volume.
func newSiteWithFailedVolume(t *testing.T, talos, patch, volume, cause string) *site {
	s := newSite(t, 1, 1, talos)
	s.connectDisks(2, "system", "data")
	s.patchWorker(patch)
	s.install(2)
	s.setTalos(2, func(status *machine.Status) { status.VolumeErrors = map[string]string{volume: cause} })
	s.start()
	s.pass(time.Minute)
	return s
}

func (s *site) planOf(target string) v1alpha1.UpgradePlanStatus {
	planned, err := NewInspector(s.options).PlanUpgrade(s.t.Context(), s.cluster(), v1alpha1.UpgradePlanSpec{TalosVersion: target})
	require.NoError(s.t, err)
	return planned
}

func (s *site) refusalOfReboot() string {
	check, err := NewInspector(s.options).CheckReboot(s.t.Context(), namespace, name(2))
	require.NoError(s.t, err)
	return strings.Join(v1alpha1.Messages(check.FinalBlockers()), "\n")
}

// Req: L-11, L-13
func TestFailedTPMVolumeBlocksBootWithoutPods(t *testing.T) {
	t.Parallel()
	for title, c := range map[string]struct {
		patch, volume, cause string
		blocks               bool
	}{
		"user volume":    {historyWith(lockedKey), "u-history", noDisk, true},
		"second key":     {historyWith(bothKeys), "u-history", noDisk, true},
		"raw volume":     {encryptedVolume("RawVolumeConfig", "osd", lockedKey), "r-osd", noDisk, true},
		"swap":           {encryptedVolume("SwapVolumeConfig", "swap", lockedKey), "s-swap", noDisk, true},
		"image cache":    {encryptedVolume("VolumeConfig", "IMAGECACHE", lockedKey), "IMAGECACHE", noDisk, true},
		"no TPM key":     {historyWith(secondKey), "u-history", noDisk, false},
		"another volume": {historyWith(lockedKey), "r-history", noDisk, false},
		"locked TPM":     {historyWith(lockedKey), "u-history", "failed to lock PCR 11, a reboot might be required", false},
	} {
		runCase(t, title, func(t *testing.T) {
			s := newSiteWithFailedVolume(t, "v1.14.1", c.patch, c.volume, c.cause)
			assert.Empty(t, s.refusalOfReboot())
			assert.Empty(t, s.planOf("v1.14.8").Blockers)
			for _, target := range []string{"v1.14.9", "v1.14.10", "v1.15.0"} {
				assert.Equal(t, c.blocks, strings.Contains(fmt.Sprint(s.planOf(target).Blockers), c.volume), target)
			}

			s.setTalos(2, func(status *machine.Status) { status.TalosVersion = "v1.14.9" })
			s.pass(5 * time.Minute)
			assert.Equal(t, c.blocks, strings.Contains(s.refusalOfReboot(), c.volume))
			assert.Equal(t, c.blocks, strings.Contains(fmt.Sprint(s.machine(2).Status.Warnings), "starts no pod"))
			assert.Empty(t, s.planOf("v1.14.8").Blockers)

			s.setTalos(2, func(status *machine.Status) { status.Stage = machine.StageBooting })
			assert.Empty(t, s.refusalOfReboot(), "the machine has no pods to lose")
		})
	}
}

// Req: L-11, L-13
func TestRemovalOfFailedTPMVolumeEndsTheBlock(t *testing.T) {
	t.Parallel()
	for _, talos := range []string{"v1.14.1", "v1.14.9"} {
		runCase(t, talos, func(t *testing.T) {
			s := newSiteWithFailedVolume(t, talos, historyWith(lockedKey), "u-history", noDisk)
			s.setTalos(1, func(status *machine.Status) { status.TalosVersion = "v1.15.0" })
			s.editCluster(func(spec *v1alpha1.TalosClusterSpec) { spec.Upgrade.TalosVersion = "v1.15.0" })
			s.untilMessage(2, "Repair its disk")

			// An upgrade boots the configuration that the machine has, so the removal needs its own reboot.
			s.patchWorker(harmless("10"))
			s.untilMessage(2, "machine reboot")
			s.pass(time.Minute)
			assert.Empty(t, s.node(2).Calls(machine.OpInstall))
			assert.Empty(t, s.refusalOfReboot())
			s.request(2, v1alpha1.OperationReboot)
			s.untilPhase(v1alpha1.UpgradeComplete)
			assert.Equal(t, []int{2, 2}, s.reboots())
		})
	}
}

// Req: L-11
func TestNewTPMVolumeNeedsRebootAndPolicy(t *testing.T) {
	t.Parallel()
	for _, lacksPolicy := range []bool{false, true} {
		runCase(t, fmt.Sprint(lacksPolicy), func(t *testing.T) {
			s := newSite(t, 1, 1, "v1.14.9")
			s.connectDisks(2, "system", "data")
			s.setTalos(2, func(status *machine.Status) { status.LacksTPMPolicy = lacksPolicy })
			s.start()
			s.patchWorker(historyWith(lockedKey))
			s.pass(time.Minute)
			assert.Contains(t, s.condition(2, v1alpha1.ConditionRebootRequired), "locks the TPM")
			s.request(2, v1alpha1.OperationReboot)
			s.pass(5 * time.Minute)
			assert.Equal(t, lacksPolicy, len(s.reboots()) == 0)
		})
	}
}

// Req: L-11
func TestNewTPMVolumeMustFitItsDisk(t *testing.T) {
	t.Parallel()
	const checked = "{slot: 0, tpm: {checkSecurebootStatusOnEnroll: true}}"
	type volumes = []*blockpb.DiscoveredVolumeSpec
	partition := func(label, format string, size uint64) volumes {
		return volumes{
			{DevPath: "/dev/sdb", Name: "gpt"},
			{DevPath: "/dev/sdb1", ParentDevPath: "/dev/sdb", PartitionLabel: label, Name: format, Size: size},
		}
	}
	for title, c := range map[string]struct {
		patch   string
		volumes volumes
		refusal string
	}{
		"free space":      {historyWith(lockedKey), partition("other", "xfs", 1e12), ""},
		"added again":     {historyWith(checked), partition("u-history", "luks", 4e12), ""},
		"full disk":       {historyWith(lockedKey), partition("other", "xfs", 4e12-1e6), "does not fit"},
		"small disk":      {strings.Replace(historyWith(lockedKey), "maxSize: 1GiB", "minSize: 5TB", 1), nil, "does not fit"},
		"file system":     {historyWith(lockedKey), volumes{{DevPath: "/dev/sdb", Name: "ext4"}}, "other data"},
		"plain partition": {historyWith(lockedKey), partition("u-history", "xfs", 1e12), "other data"},
		"no Secure Boot":  {historyWith(checked), nil, "Secure Boot is off"},
	} {
		runCase(t, title, func(t *testing.T) {
			s := newSite(t, 1, 1, "v1.14.9")
			s.node(2).SetHardware(maintenance.Hardware{UUID: name(2), Volumes: c.volumes, Disks: []maintenance.Disk{
				{DevPath: "/dev/sda", SizeBytes: 4e12, WWID: "system", Transport: "sata", System: true},
				{DevPath: "/dev/sdb", SizeBytes: 4e12, WWID: "data", Transport: "sata"},
			}})
			s.start()
			s.patchWorker(c.patch)
			s.pass(time.Minute)
			refusal := s.refusalOfReboot()
			assert.Contains(t, refusal, c.refusal)
			assert.Equal(t, c.refusal == "", refusal == "", refusal)
		})
	}
}
