//go:build extended

package chain

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

// These tests cover failures between an approval and the first configuration.

// Req: T-18, A-06
func TestLateAddressTakeoverGetsNoConfiguration(t *testing.T) {
	t.Parallel()
	f := newFleet(t, "late")
	f.waitForPending(t, f.node("late"))
	f.fault(t, "late", talosnode.FaultLateTakeover)
	f.approveAs(t, "late", v1alpha1.RoleWorker)
	// The connection breaks, and another machine now responds at the address.
	m := f.waitForMachine(t, configureLimit, "late", func(m *v1alpha1.TalosMachine) string {
		if have := condition(m.Status.Conditions, "Configured"); have != "False IdentityMismatch" {
			return fmt.Sprintf("Configured is %q", have)
		}
		return ""
	})
	require.NotNil(t, m.Status.Configuration)
	assert.NotNil(t, m.Status.Configuration.IntendedAt)
	assert.Nil(t, m.Status.Configuration.AppliedAt)
	assert.Equal(t, talosnode.FaultTakeover, f.node("late").Fault(), "this test took nothing over")
	f.sweepAgain(t)
	f.sweepAgain(t)
	expectNoConfiguration(t, f.node("late"))
}

// Req: T-18
func TestOnlyApprovedInstallDiskIsWiped(t *testing.T) {
	t.Parallel()
	f := newFleet(t, "refitted", "stripped")
	f.waitForPending(t, f.node("refitted"))
	f.waitForPending(t, f.node("stripped"))
	f.editCluster(t, `{"paused":true}`)
	for _, name := range f.names {
		f.approveAs(t, name, v1alpha1.RoleWorker)
		m := f.waitForConfigured(t, f.uuid(name), "False Paused")
		d := m.Status.Approval.InstallDisk
		require.NotNil(t, d, name)
		assert.Equal(t, f.node(name).Hardware().Disks[0].Serial, d.Serial, name)
	}
	// One machine has another disk at the same path, the other has no disk.
	refitted := f.node("refitted").Hardware()
	stripped := f.node("stripped").Hardware()
	refitted.Disks = append([]talosnode.Disk{}, refitted.Disks...)
	refitted.Disks[0].Serial = "SPARE0001"
	stripped.Disks = nil
	require.NoError(t, f.node("refitted").SetHardware(refitted))
	require.NoError(t, f.node("stripped").SetHardware(stripped))
	f.editCluster(t, `{"paused":false}`)
	changed := f.waitForConfigured(t, f.uuid("refitted"), "False InstallDiskChanged")
	text := fmt.Sprint(changed.Status.Conditions)
	assert.True(t, containsAll(text, "SPARE0001", f.get(t, "refitted").Status.Approval.InstallDisk.Serial),
		"the conditions do not name both disks: %s", text)
	f.waitForConfigured(t, f.uuid("stripped"), "False InstallDiskNotFound")
	f.sweepAgain(t)
	expectNoConfiguration(t, f.node("refitted"), f.node("stripped"))

	// The user sees the new disk, and must confirm it with --renew.
	args := []string{"machine", "approve", f.uuid("refitted"), "-n", f.namespace, "--yes", "--role", "worker", "--install-disk", talosDisk}
	output, err := plugin(t, args...)
	assert.Error(t, err, "approved with another disk without --renew")
	assert.True(t, containsAll(output, "SPARE0001", "--renew"), "approved with another disk without --renew: %s", output)
	expectNoConfiguration(t, f.node("refitted"))
	mustPlugin(t, append(args, "--renew")...)
	m := f.waitForApplied(t, f.uuid("refitted"))
	d := m.Status.Approval.InstallDisk
	require.NotNil(t, d)
	assert.Equal(t, "SPARE0001", d.Serial)
	expectOneConfiguration(t, f.node("refitted"), v1alpha1.RoleWorker)
	expectNoConfiguration(t, f.node("stripped"))
}

// Req: T-15, T-18
func TestSlowMachineIsConfigured(t *testing.T) {
	t.Parallel()
	hardware := uniqueHardware(77<<8 + 201)
	node, err := talosnode.Start(talosnode.Options{
		Name: "slow", Address: "127.0.77.201:50000", Hardware: hardware, Slow: 2500 * time.Millisecond,
	})
	require.NoError(t, err)
	t.Cleanup(node.Close)
	c := newCell(t, addresses("127.0.77.201")).withBundle(t, secretsBundle())
	c.expectNoLeaks(t)
	m := c.waitForPending(t, node)
	// Each call now takes longer than a sweep allows for all calls.
	require.NoError(t, node.Inject(talosnode.FaultSlow))
	c.approveDirectly(t, m, func(spec *v1alpha1.TalosMachineSpec) {
		spec.Role = v1alpha1.RoleControlPlane
		spec.Trust = &v1alpha1.MachineTrust{Mode: v1alpha1.TrustUnverified}
	})
	m = c.waitForApplied(t, m.Name)
	assert.Equal(t, "True Applied", condition(m.Status.Conditions, "Configured"))
	require.NoError(t, node.Heal())
	waitForStage(t, node, talosnode.StageRunning)
	sentOnce(t, node, v1alpha1.RoleControlPlane)
}

// Req: T-03, T-15, T-18
func TestEverySupportedTalosVersionIsConfigured(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"v1.11.6", "v1.12.9", "v1.13.9", "v1.14.1", "v1.15.0"} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			names := []string{"control", "worker"}
			f := newFleetOf(t, newNodes(t, func(spec *plant.TalosSpec) { spec.Talos = version }, names...), names...)
			f.run(t, names...)
			for _, name := range names {
				m := f.get(t, name)
				assert.Equal(t, version, m.Status.TalosVersion, name)
				assert.Equal(t, hashOf(f.node(name)), m.Status.ConfigHash, name)
			}
			sentOnce(t, f.node("control"), v1alpha1.RoleControlPlane)
			sentOnce(t, f.node("worker"), v1alpha1.RoleWorker)
			// The simulated node behaves like its version: only newer versions return NO_REBOOT.
			mode := f.node("worker").Configurations()[0].Answer
			older := strings.HasPrefix(version, "v1.11") || strings.HasPrefix(version, "v1.12")
			assert.NotEqual(t, mode == "NO_REBOOT", older, "maintenance mode of %s answered %s", version, mode)
			assert.Equal(t, 1, f.bootstrapCalls())
		})
	}
}
