package quirks

import (
	"context"
	"testing"

	"github.com/cosi-project/runtime/pkg/state"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/test/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/talos/machines"
)

func (m *machine) rootIsListedAsDisk(t *testing.T) {
	root := mustGet[*block.Disk](t, m, "loop0").TypedSpec()
	assert.True(t, root.Readonly)
	assert.False(t, root.Rotational)
	assert.Empty(t, root.Transport)
}

// takesConfiguration gives etcd an unknown flag for the next check.
func (m *machine) takesConfiguration(t *testing.T) {
	assert.True(t, m.waitForStage(t, runtime.MachineStageMaintenance).Ready)
	first := m.patched(t, "cluster: {etcd: {extraArgs: {"+unknownFlag+": '1'}}}")

	_, err := get[*block.SystemDisk](t, m, block.SystemDiskID)
	if installs := settings.Has(machines.Disks) && state.IsNotFoundError(err); !installs {
		m.configure(t, first)
		return
	}

	// A real installer takes long enough.
	m.inject(t, talosnode.FaultInstallerHangs)
	m.configure(t, first)
	assert.True(t, m.waitForStage(t, runtime.MachineStageInstalling).Ready)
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

	m.configure(t, m.patched(t, "machine: {install: {disk: /dev/none}}"))
	m.waitForService(t, "etcd", "Preparing", "")
	assert.Equal(t, installed, mustGet[*block.SystemDisk](t, m, block.SystemDiskID).TypedSpec().DevPath)
	m.reset(t)
}

func (m *machine) reset(t *testing.T) {
	require.NoError(t, m.do(t, func(ctx context.Context, c *client.Client) error {
		return c.ResetGeneric(ctx, &machineapi.ResetRequest{Reboot: true, SystemPartitionsToWipe: []*machineapi.ResetPartitionSpec{
			{Label: constants.StatePartitionLabel, Wipe: true}, {Label: constants.EphemeralPartitionLabel, Wipe: true},
		}})
	}))
	m.access = nil
	m.waitForStage(t, runtime.MachineStageMaintenance)
}
