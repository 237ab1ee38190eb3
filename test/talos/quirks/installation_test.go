package quirks

import (
	"context"
	"testing"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/talos/machines"
)

func (m *machine) rootIsListedAsDisk(t *testing.T) {
	root := mustGet[*block.Disk](t, m, "loop0").TypedSpec()
	assert.True(t, root.Readonly)
	assert.False(t, root.Rotational)
	assert.Empty(t, root.Transport)
}

// sataDisksHaveWWID expects no serial number before Talos 1.15. Its Linux 7.3 is the first to show one.
func (m *machine) sataDisksHaveWWID(t *testing.T) {
	disks, err := call(t, m, func(ctx context.Context, c *client.Client) (safe.List[*block.Disk], error) {
		return safe.StateListAll[*block.Disk](ctx, c.COSI)
	})
	require.NoError(t, err)
	for disk := range disks.All() {
		if spec := disk.TypedSpec(); spec.Transport == "sata" && !spec.CDROM {
			assert.NotEmpty(t, spec.WWID, spec.DevPath)
			if !m.contract.Greater(config.TalosVersion1_14) {
				assert.Empty(t, spec.Serial, spec.DevPath)
			}
		}
	}
}

// maintenanceShowsMedium reads what decides the installer. The medium must be from the Image Factory.
func (m *machine) maintenanceShowsMedium(t *testing.T) {
	mustGet[*runtime.SecurityState](t, m, runtime.SecurityStateID)
	assert.NotEmpty(t, mustGet[*runtime.PlatformMetadata](t, m, runtime.PlatformMetadataID).TypedSpec().Platform)

	extensions, err := call(t, m, func(ctx context.Context, c *client.Client) (safe.List[*runtime.ExtensionStatus], error) {
		return safe.StateListAll[*runtime.ExtensionStatus](ctx, c.COSI)
	})
	require.NoError(t, err)
	build, found := extensions.Find(func(extension *runtime.ExtensionStatus) bool {
		return extension.TypedSpec().Metadata.Name == constants.ImageFactorySchematicExtensionName
	})
	require.True(t, found, "the medium has no schematic")
	assert.Regexp(t, "^[0-9a-f]{64}$", build.TypedSpec().Metadata.Version)
	assert.Regexp(t, `\(https://.+\)$`, build.TypedSpec().Metadata.Author)
}

// takesConfiguration gives etcd an unknown flag for the next check.
func (m *machine) takesConfiguration(t *testing.T) {
	assert.True(t, m.waitForStage(t, runtime.MachineStageMaintenance).Ready)
	first := m.patched(t, machines.EtcdFlag(m.contract, unknownFlag, "1"))

	_, err := get[*block.SystemDisk](t, m, block.SystemDiskID)
	if installs := settings.Has(machines.Disks) && state.IsNotFoundError(err); !installs {
		m.configure(t, first)
		return
	}

	// A real installer takes long enough.
	m.inject(t, talosnode.FaultInstallerHangs)
	m.configure(t, first)
	if m.documents {
		getWhen(t, m, runtime.UnattendedInstallStatusID, func(status *runtime.UnattendedInstallStatus) bool {
			return status.TypedSpec().Phase == runtime.UnattendedInstallPhaseInstalling
		})
		m.waitForStage(t, runtime.MachineStageBooting)
		assert.Equal(t, codes.FailedPrecondition, client.StatusCode(m.bootstrap(t)))
	} else {
		assert.True(t, m.waitForStage(t, runtime.MachineStageInstalling).Ready)
	}
	_, err = m.etcdFiles(t)
	assert.ErrorContains(t, err, "lstat /var/lib/etcd: no such file or directory")
	m.inject(t, talosnode.FaultNone)

	assert.Equal(t, settings.InstallDisk, mustGet[*block.SystemDisk](t, m, block.SystemDiskID).TypedSpec().DevPath)
}

// inject does nothing to a real machine.
func (m *machine) inject(t *testing.T, fault talosnode.Fault) {
	if m.Node != nil {
		require.NoError(t, m.Node.Inject(fault))
	}
}

// installedMachineInstallsNothing leaves the machine in maintenance mode.
func (m *machine) installedMachineInstallsNothing(t *testing.T) {
	installed := mustGet[*block.SystemDisk](t, m, block.SystemDiskID).TypedSpec().DevPath
	m.reset(t)
	assert.Equal(t, installed, mustGet[*block.SystemDisk](t, m, block.SystemDiskID).TypedSpec().DevPath, "in maintenance mode")

	m.configure(t, m.patched(t, m.inFormat("machine: {install: {disk: /dev/none}}",
		"UnattendedInstallConfig", `provisioning: {diskSelector: {match: 'disk.dev_path == "/dev/none"'}}`)))
	m.waitUntilBootstrapIsDue(t)
	assert.Equal(t, installed, mustGet[*block.SystemDisk](t, m, block.SystemDiskID).TypedSpec().DevPath)
	m.reset(t)
}

// resetRefusesLabels shows why a reset may name etcd's volume only if that is a partition.
func (m *machine) resetRefusesLabels(t *testing.T) {
	m.waitUntilBootstrapIsDue(t)
	volume := mustGet[*block.VolumeStatus](t, m, constants.EtcdDataVolumeID).TypedSpec()
	require.Equal(t, block.VolumeTypeDirectory, volume.Type)
	require.Empty(t, volume.Location)

	assert.ErrorContains(t, m.wipe(t, constants.EtcdDataVolumeID), "failed to reset")
	assert.ErrorContains(t, m.wipe(t, "NONE", constants.EphemeralPartitionLabel), `failed to get volume status with label "NONE"`)
}

func (m *machine) reset(t *testing.T) {
	require.NoError(t, m.wipe(t, constants.StatePartitionLabel, constants.EphemeralPartitionLabel))
	m.access = nil
	m.waitForStage(t, runtime.MachineStageMaintenance)
}

func (m *machine) wipe(t *testing.T, labels ...string) error {
	request := &machineapi.ResetRequest{Reboot: true}
	for _, label := range labels {
		request.SystemPartitionsToWipe = append(request.SystemPartitionsToWipe, &machineapi.ResetPartitionSpec{Label: label, Wipe: true})
	}
	return m.do(t, func(ctx context.Context, c *client.Client) error { return c.ResetGeneric(ctx, request) })
}
