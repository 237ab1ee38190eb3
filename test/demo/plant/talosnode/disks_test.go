package talosnode_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	machinetype "github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

const systemDisk = "/dev/nvme0n1"

// withDataDisks adds the SATA disks /dev/sda, /dev/sdb and so on.
func withDataDisks(contents ...talosnode.Content) func(*talosnode.Options) {
	return func(o *talosnode.Options) {
		o.Reboot = time.Millisecond
		o.Hardware.Disks = slices.Clone(o.Hardware.Disks)

		for i, content := range contents {
			o.Hardware.Disks = append(o.Hardware.Disks, talosnode.Disk{
				Path: fmt.Sprintf("/dev/sd%c", 'a'+i), SizeBytes: 4e12, Serial: fmt.Sprint("ZC", i), Transport: "sata", Content: content,
			})
		}
	}
}

func userVolume(name, limit string) string {
	return document("UserVolumeConfig", "name: "+name+"\nprovisioning: {diskSelector: {match: disk.size > 0u}, "+limit+"}")
}

func formatted(node *talosnode.Node) (paths []string) {
	for _, disk := range node.Formatted() {
		paths = append(paths, disk.Path)
	}

	return paths
}

func waitForMaintenance(t *testing.T, node *talosnode.Node) {
	t.Helper()

	patiently.For(t, "maintenance", func() bool { return node.Stage() == talosnode.StageMaintenance })
}

// Req: T-22
func TestUserVolumeFormatsFirstDiskThatSeemsEmpty(t *testing.T) {
	t.Parallel()

	node := start(t, withDataDisks(talosnode.ContentFileSystem, talosnode.ContentMBR, talosnode.ContentNone))
	admin := runControlPlane(t, node, userVolume("first", "maxSize: 1GiB"))
	assert.Equal(t, []string{systemDisk, "/dev/sdb"}, formatted(node))

	for _, tc := range []struct {
		name, disk string
		phase      block.VolumePhase
	}{
		{"shares", "/dev/sdb", block.VolumePhaseReady},
		{"next", "/dev/sdc", block.VolumePhaseReady},
		{"homeless", "", block.VolumePhaseFailed},
	} {
		require.NoError(t, node.PatchConfiguration([]byte(userVolume(tc.name, "minSize: 1GiB"))))

		volume, err := safe.StateGetByID[*block.VolumeStatus](timeoutContext(t), admin.COSI, "u-"+tc.name)
		require.NoError(t, err)
		assert.Equal(t, tc.disk, volume.TypedSpec().ParentLocation, tc.name)
		assert.Equal(t, tc.phase, volume.TypedSpec().Phase, tc.name)
	}

	assert.Equal(t, []string{systemDisk, "/dev/sdb", "/dev/sdc"}, formatted(node))
}

// Real Talos does the same in TestOnlyApprovedDisksAreErased.
//
// Req: T-22
func TestUserVolumeStaysWithItsDisk(t *testing.T) {
	t.Parallel()

	node := start(t, withDataDisks(talosnode.ContentFullGPT, talosnode.ContentNone, talosnode.ContentNone))
	hardware := node.Hardware()
	system, full, old, spare := hardware.Disks[0], hardware.Disks[1], hardware.Disks[2], hardware.Disks[3]
	on := func(path string) string {
		selector := "{match: disk.dev_path == '" + path + "'}"

		return document("UserVolumeConfig", "name: history\nprovisioning: {minSize: 1GiB, diskSelector: "+selector+"}")
	}
	admin := runControlPlane(t, node, on(full.Path))
	// expect waits for the disk of the volume, or for Talos's error.
	expect := func(result string) {
		patiently.For(t, result, func() bool {
			volume, err := safe.StateGetByID[*block.VolumeStatus](timeoutContext(t), admin.COSI, "u-history")

			return err == nil && strings.Contains(volume.TypedSpec().ParentLocation+volume.TypedSpec().ErrorMessage, result)
		})
	}
	bootWith := func(disks ...talosnode.Disk) {
		hardware.Disks = disks
		require.NoError(t, node.SetHardware(hardware))
		require.NoError(t, node.PowerCycle())
	}

	expect("(1 matched selector): 1 have not enough space")
	require.NoError(t, node.PatchConfiguration([]byte(on(old.Path))))
	expect(old.Path)

	bootWith(system, spare)
	expect("no disks matched selector")

	// The label counts, not the selector or the path.
	old.Path = "/dev/sdx"
	bootWith(system, spare, old)
	expect(old.Path)
	require.NoError(t, node.PatchConfiguration([]byte(on(spare.Path))))
	expect(old.Path)

	bootWith(system, spare)
	expect(spare.Path)
	assert.Equal(t, []string{systemDisk, "/dev/sdb", "/dev/sdc"}, formatted(node))
}

func TestErasedMachineFormatsNothingAgain(t *testing.T) {
	t.Parallel()

	node := start(t, withDataDisks(talosnode.ContentNone, talosnode.ContentNone))
	volume := userVolume("history", "minSize: 1GiB")
	erase := &machineapi.ResetRequest{
		Reboot:                 true,
		SystemPartitionsToWipe: []*machineapi.ResetPartitionSpec{{Label: "STATE", Wipe: true}, {Label: "EPHEMERAL", Wipe: true}},
	}

	require.NoError(t, runControlPlane(t, node, volume).ResetGeneric(timeoutContext(t), erase))
	waitForMaintenance(t, node)
	runControlPlane(t, node, volume)
	assert.Equal(t, []string{systemDisk, "/dev/sda"}, formatted(node))
}

func TestSATASerialNumbersNeedTalos115(t *testing.T) {
	t.Parallel()

	for version, hasSerial := range map[string]bool{"v1.14.1": false, "v1.15.0": true} {
		node := start(t, func(o *talosnode.Options) {
			withDataDisks(talosnode.ContentNone, talosnode.ContentNone)(o)
			o.TalosVersion = version
		})
		hardware, err := dial(t, node.Address()).Identity(timeoutContext(t))
		require.NoError(t, err)

		wwids := map[string]bool{}

		for _, disk := range hardware.Disks {
			if strings.HasPrefix(disk.DevPath, "/dev/sd") {
				assert.Equal(t, hasSerial, disk.Serial != "", version)
				wwids[disk.WWID] = true
			}
		}

		assert.Len(t, wwids, 2, version)
	}
}

func TestInstallationWithoutHostNameClosesAPI(t *testing.T) {
	t.Parallel()

	for name, open := range map[string]bool{"auto: stable": false, "auto: 'off'\nhostname: mixer-1": true} {
		node := start(t, func(o *talosnode.Options) { o.NoDHCPHostname = true })
		inject(t, node, talosnode.FaultInstallerHangs)
		send(t, node, generated(t, machinetype.TypeControlPlane, document("HostnameConfig", name)))

		patiently.For(t, name, func() bool { return isUnreachable(t, node) != open })

		if !open {
			assert.Never(t, func() bool { return !isUnreachable(t, node) }, 100*time.Millisecond, 10*time.Millisecond)
		}

		require.NoError(t, node.Heal())
		waitRunning(t, node)
		assert.False(t, isUnreachable(t, node), name)
	}
}

func TestMissingInstallerWritesNothing(t *testing.T) {
	t.Parallel()

	node := start(t, func(o *talosnode.Options) {
		withDataDisks(talosnode.ContentMBR)(o)
		o.MissingImages = []string{plainInstaller + ":v1.14.1"}
	})
	send(t, node, generated(t, machinetype.TypeControlPlane, userVolume("history", "minSize: 1GiB")))
	patiently.For(t, "the download", func() bool { return strings.Contains(node.Waits(), "not found") })
	assert.Empty(t, node.Formatted())
}

func TestInstallationWaitsForRegistry(t *testing.T) {
	t.Parallel()

	node := start(t, func(o *talosnode.Options) { o.Install = time.Nanosecond })
	inject(t, node, talosnode.FaultNoRegistry)
	send(t, node, generated(t, machinetype.TypeControlPlane))
	assert.Never(t, func() bool { return len(node.Formatted()) > 0 }, 100*time.Millisecond, 10*time.Millisecond)

	require.NoError(t, node.Heal())
	waitRunning(t, node)
}

func TestInterruptedInstallationCountsAsInstalled(t *testing.T) {
	t.Parallel()

	for _, iso := range []bool{false, true} {
		node := start(t, func(o *talosnode.Options) {
			o.Reboot = time.Millisecond
			o.HaltIfInstalled = iso
		})
		inject(t, node, talosnode.FaultInstallerHangs)
		send(t, node, generated(t, machinetype.TypeControlPlane))
		require.NoError(t, node.InterruptInstaller())
		require.NoError(t, node.Heal())
		assert.Equal(t, systemDisk, node.SystemDisk())

		if iso {
			assert.Never(t, func() bool { return !isUnreachable(t, node) }, 100*time.Millisecond, 10*time.Millisecond)
			require.NoError(t, node.Wipe())
		}

		waitForMaintenance(t, node)
		runControlPlane(t, node)
		assert.Equal(t, iso, node.Installation() != talosnode.Installation{}, "only a wiped disk gets an installation")
	}
}
