package taloscluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machinestate"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
)

// connectDisks gives a machine hard disks with these WWIDs, from /dev/sda on. "system" has Talos, and "medium" is the install medium.
func (s *site) connectDisks(n int, wwids ...string) {
	hardware := maintenance.Hardware{UUID: name(n)}
	for i, wwid := range wwids {
		hardware.Disks = append(hardware.Disks, maintenance.Disk{
			DevPath: "/dev/sd" + string(rune('a'+i)), SizeBytes: 4e12, WWID: wwid, Transport: "sata", Rotational: true,
			System: wwid == "system", InstallMedium: wwid == "medium",
		})
	}
	s.node(n).SetHardware(hardware)
}

func (s *site) setRole(n int, selector v1alpha1.DiskSelector) {
	s.editSpec(n, func(spec *v1alpha1.TalosMachineSpec) {
		spec.DiskRoles = []v1alpha1.DiskRole{{Role: "history", DiskSelector: selector}}
	})
}

var anyHDD = v1alpha1.DiskSelector{Type: v1alpha1.DiskTypeHDD}

// Req: T-22
func TestNewRoleWaitsUntilItNamesADisk(t *testing.T) {
	for title, wwids := range map[string][]string{
		"no disk":                       {"system"},
		"one disk":                      {"system", "data"},
		"two disks":                     {"system", "data", "empty"},
		"a disk and the medium":         {"system", "empty", "medium"},
		"data disk at the install path": {"data", "system", "empty"},
	} {
		t.Run(title, func(t *testing.T) {
			scenario(t, 1, 1, func(t *testing.T, s *site) {
				s.connectDisks(2, wwids...)
				s.setRole(2, anyHDD)
				s.patch(harmless("10"))
				s.pass(10 * time.Minute)
				assert.Equal(t, []int{1}, s.changes(), "only the other machine gets the change")
				assert.Contains(t, s.condition(2, v1alpha1.ConditionUpToDate), "False RoleDiskNotFound")
				assert.Nil(t, s.cluster().Status.Lock)
				assert.False(t, machinestate.AwaitsApproval(s.machine(2)))

				s.connectDisks(2, "system", "data", "empty")
				s.setRole(2, v1alpha1.DiskSelector{WWID: "empty"})
				s.untilUpToDate()
			})
		})
	}
}

func volume(kind, selector string) string {
	return fmt.Sprintf(
		"{apiVersion: v1alpha1, kind: %s, name: data, provisioning: {diskSelector: {match: %q}, maxSize: 9GiB}}",
		kind,
		selector,
	)
}

// A user volume is a live change. Swap needs a reboot, which must not bring it to the machine either.
//
// Req: T-22
func TestSharedVolumeReachesOnlyMachinesThatNameADisk(t *testing.T) {
	for _, kind := range []string{"UserVolumeConfig", "SwapVolumeConfig"} {
		t.Run(kind, func(t *testing.T) {
			scenario(t, 1, 1, func(t *testing.T, s *site) {
				s.connectDisks(1, "system", "data")
				s.connectDisks(2, "system", "empty")
				s.patch(volume(kind, "!system_disk"))
				s.editSpec(2, func(spec *v1alpha1.TalosMachineSpec) {
					spec.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: volume(kind, `disk.wwid == "empty"`)}}
				})
				for n := 1; n <= 2; n++ {
					s.pass(5 * time.Minute)
					s.request(n, v1alpha1.OperationReboot)
				}
				s.pass(30 * time.Minute)
				assert.Contains(t, s.condition(1, v1alpha1.ConditionUpToDate), `'disk.wwid == "data"' for /dev/sdb`)
				assert.Contains(t, s.condition(2, v1alpha1.ConditionUpToDate), "True")
				active, staged := s.node(1).Configuration()
				assert.NotContains(t, string(active)+string(staged), kind)
			})
		})
	}
}

// Req: T-22
func TestDeadDataDiskBlocksNoOtherChange(t *testing.T) {
	scenario(t, 1, 0, func(_ *testing.T, s *site) {
		s.connectDisks(1, "system", "empty")
		s.setRole(1, v1alpha1.DiskSelector{WWID: "empty"})
		s.untilUpToDate()

		s.connectDisks(1, "system")
		s.label(1, "mixing")
		s.untilUpToDate()
	})
}

// Req: T-22
func TestWaitingRoleNoticesAnotherDisk(t *testing.T) {
	scenario(t, 1, 2, func(t *testing.T, s *site) {
		s.setNodeReady(3, false)
		s.connectDisks(2, "system", "empty")
		s.setRole(2, v1alpha1.DiskSelector{WWID: "empty"})
		s.pass(time.Minute)
		assert.Contains(t, s.condition(2, v1alpha1.ConditionUpToDate), "False WaitingForHealth")

		s.connectDisks(2, "system", "empty", "empty")
		s.setNodeReady(3, true)
		s.pass(10 * time.Minute)
		assert.Empty(t, s.changes())
		assert.Contains(t, s.condition(2, v1alpha1.ConditionUpToDate), "/dev/sdb, /dev/sdc")
	})
}

// Req: T-22
func TestFailedVolumeIsReportedAndBlocksNothing(t *testing.T) {
	scenario(t, 1, 1, func(t *testing.T, s *site) {
		s.connectDisks(2, "system", "full")
		s.editSpec(2, func(spec *v1alpha1.TalosMachineSpec) {
			full := v1alpha1.DiskSelector{WWID: "full"}
			spec.DiskRoles = []v1alpha1.DiskRole{{Role: "history", DiskSelector: full}}
			spec.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: volume("UserVolumeConfig", `disk.wwid == "full"`)}}
		})
		s.untilUpToDate()
		report := func(volumeErrors map[string]string) []string {
			s.setTalos(2, func(status *machine.Status) { status.VolumeErrors = volumeErrors })
			s.pass(5 * time.Minute)
			return v1alpha1.Messages(s.machine(2).Status.Warnings)
		}

		warnings := report(map[string]string{"u-history": "1 have not enough space"})
		require.Len(t, warnings, 1)
		assert.Contains(t, warnings[0], "history: 1 have not enough space. "+v1alpha1.HowToMoveRole)
		warnings = report(map[string]string{"u-history": "1 have not enough space", "u-data": "no disks matched"})
		require.Len(t, warnings, 2)
		assert.Contains(t, warnings, "Talos cannot provide the volume of the UserVolumeConfig data: no disks matched")
		assert.Equal(t, 2, strings.Count(strings.Join(s.events.Lines(), " "), v1alpha1.ReasonRoleVolumeFailed), "one Event for each volume")
		assert.Contains(t, s.condition(2, v1alpha1.ConditionReady), "True")

		s.upgrade()
		s.untilPhase(v1alpha1.UpgradeComplete)
		assert.Empty(t, report(nil))
	})
}

// Admission accepts a new selector while the machine is not up to date, for example if the user skips the reboot.
//
// Req: T-22
func TestRoleGetsAnotherDiskByTheAdvice(t *testing.T) {
	scenario(t, 1, 1, func(t *testing.T, s *site) {
		s.connectDisks(2, "system", "old")
		s.setRole(2, v1alpha1.DiskSelector{WWID: "old"})
		s.untilUpToDate()

		s.connectDisks(2, "system", "new")
		s.setRole(2, v1alpha1.DiskSelector{WWID: "new"})
		s.pass(time.Minute)
		assert.Contains(t, s.condition(2, v1alpha1.ConditionUpToDate), v1alpha1.HowToMoveRole)

		s.editSpec(2, func(spec *v1alpha1.TalosMachineSpec) { spec.DiskRoles = nil })
		s.pass(time.Minute)
		s.request(2, v1alpha1.OperationReboot)
		s.untilUpToDate()
		s.setRole(2, v1alpha1.DiskSelector{WWID: "new"})
		s.untilUpToDate()
		assert.Equal(t, []int{2}, s.reboots())
	})
}
