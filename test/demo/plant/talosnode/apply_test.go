package talosnode_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	talosconfig "github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

const (
	auto     = machineapi.ApplyConfigurationRequest_AUTO
	noReboot = machineapi.ApplyConfigurationRequest_NO_REBOOT
	reboot   = machineapi.ApplyConfigurationRequest_REBOOT
	staged   = machineapi.ApplyConfigurationRequest_STAGED
	try      = machineapi.ApplyConfigurationRequest_TRY
)

func patched(t *testing.T, config []byte, change string) []byte {
	t.Helper()

	patch, err := configpatcher.LoadPatch([]byte(change))
	require.NoError(t, err)

	out, err := configpatcher.Apply(configpatcher.WithBytes(config), []configpatcher.Patch{patch})
	require.NoError(t, err)

	data, err := out.Bytes()
	require.NoError(t, err)

	return data
}

func configs(t *testing.T, c *client.Client) (active, persistent string) {
	t.Helper()

	read := func(id string) string {
		config, err := safe.StateGetByID[*talosconfig.MachineConfig](timeoutContext(t), c.COSI, id)
		if state.IsNotFoundError(err) {
			return ""
		}

		require.NoError(t, err)

		data, err := config.Provider().Bytes()
		require.NoError(t, err)

		return string(data)
	}

	return read(talosconfig.ActiveID), read(talosconfig.PersistentID)
}

// Req: T-18a
func TestApplyModeDeterminesHowChangesTakeEffect(t *testing.T) {
	const (
		light   = "machine: {nodeLabels: {a: b}, sysctls: {net.core.somaxconn: \"4096\"}, kernel: {modules: [{name: nbd}]}}\n"
		cluster = "cluster: {network: {dnsDomain: plant.local}}\n"
		other   = "apiVersion: v1alpha1\nkind: KmsgLogConfig\nname: a\nurl: tcp://127.0.0.1:514\n"
		heavy   = "machine: {env: {HTTPS_PROXY: http://127.0.0.1:3128}}\n"
		feature = "machine: {features: {diskQuotaSupport: false}}\n"
	)

	bundle := anyBundle(t)

	for _, tc := range []struct {
		name   string
		talos  string
		change string
		mode   machineapi.ApplyConfigurationRequest_Mode
		code   codes.Code
		// want is the mode of the response. active and persistent are true if that configuration
		// contains the change afterwards.
		want               machineapi.ApplyConfigurationRequest_Mode
		active, persistent bool
		reboots            int
	}{
		{"labels, sysctls and modules apply at once", "v1.13.9", light, auto, codes.OK, noReboot, true, true, 0},
		{"so does the cluster's part", "v1.12.9", cluster, auto, codes.OK, noReboot, true, true, 0},
		{"and every other document", "v1.13.9", other, noReboot, codes.OK, noReboot, true, true, 0},
		{"the environment needs a reboot", "v1.13.9", heavy, auto, codes.OK, reboot, true, true, 1},
		{"so does a feature", "v1.12.9", feature, auto, codes.OK, reboot, true, true, 1},
		{"without one it is refused", "v1.13.9", heavy, noReboot, codes.InvalidArgument, 0, false, false, 0},
		{"trying it is refused too", "v1.12.9", heavy, try, codes.InvalidArgument, 0, false, false, 0},
		{"staged it waits", "v1.13.9", heavy, staged, codes.OK, staged, false, true, 0},
		{"a light change can be staged too", "v1.13.9", light, staged, codes.OK, staged, false, true, 0},
		{"a light change can be rebooted for", "v1.12.9", light, reboot, codes.OK, reboot, true, true, 1},
		{"and tried", "v1.13.9", light, try, codes.OK, try, true, false, 0},
		{"Talos 1.14 never reboots", "v1.14.0", heavy, auto, codes.OK, noReboot, true, true, 0},
		{"not even if it is asked to", "v1.14.0", heavy, reboot, codes.Unimplemented, 0, false, false, 0},
		{"part of a configuration is refused", "v1.13.9", "", auto, codes.InvalidArgument, 0, false, false, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()

			node := start(t, func(o *talosnode.Options) {
				o.TalosVersion = tc.talos
				o.Reboot = 20 * time.Millisecond
			})
			configure(t, node, bundle, v1alpha1.RoleControlPlane)

			before := node.Configuration()
			change := []byte("apiVersion: v1alpha1\nkind: KmsgLogConfig\nname: a\nurl: tcp://127.0.0.1:514\n")

			if tc.change != "" {
				change = patched(t, before, tc.change)
			}

			c := apidClient(t, node, bundle, role.Admin)

			apply := func(dryRun bool) (*machineapi.ApplyConfiguration, error) {
				resp, err := c.ApplyConfiguration(timeoutContext(t), &machineapi.ApplyConfigurationRequest{
					Data: change, Mode: tc.mode, DryRun: dryRun,
				})
				if err != nil {
					return nil, err
				}

				return resp.GetMessages()[0], nil
			}

			dry, err := apply(true)
			assert.Equal(t, tc.code, client.StatusCode(err), "dry run")
			assert.False(t, err == nil && (dry.GetMode() != tc.want || !strings.Contains(dry.GetModeDetails(), "skipped in dry-run")),
				"dry run: %v, %v", dry, err)

			assert.Equal(t, before, node.Configuration(), "a dry run changed something")
			assert.Equal(t, before, node.PersistentConfiguration())

			answer, err := apply(false)
			assert.Equal(t, tc.code, client.StatusCode(err), "apply")
			if err == nil {
				assert.Equal(t, tc.want, answer.GetMode(), "apply")
			}

			patiently.For(t, "the reboot", func() bool { return node.Reboots() == tc.reboots && node.Stage() == talosnode.StageRunning })

			active, shown := configs(t, apidClient(t, node, bundle, role.Admin))
			persistent := string(node.PersistentConfiguration())
			assert.Equal(t, tc.persistent && node.Reboots() == 0, shown == persistent, "saved since the boot")
			assert.Equal(t, tc.active, active == string(change), "changed")
			assert.Equal(t, tc.persistent, persistent == string(change), "changed")

			received := node.Configurations()
			require.Len(t, received, 3)
			assert.True(t, received[1].DryRun)
			assert.Equal(t, tc.code == codes.OK, received[2].Accepted)
			if err == nil {
				assert.Equal(t, tc.want.String(), received[2].Answer)
			}

			assert.Equal(t, tc.mode.String(), received[2].Mode)
			assert.True(t, received[2].Authenticated)
		})
	}
}

// Req: T-18a
func TestStagedConfigurationAppliesAfterReboot(t *testing.T) {
	bundle := anyBundle(t)
	node := start(t, func(o *talosnode.Options) { o.Reboot = time.Millisecond })
	configure(t, node, bundle, v1alpha1.RoleControlPlane)

	admin := apidClient(t, node, bundle, role.Admin)
	operator := apidClient(t, node, bundle, role.Operator)
	reader := apidClient(t, node, bundle, role.Reader)
	change := patched(t, node.Configuration(), "machine: {env: {A: b}}\n")

	require.NoError(t, admin.Bootstrap(timeoutContext(t), &machineapi.BootstrapRequest{}))

	_, err := admin.ApplyConfiguration(timeoutContext(t), &machineapi.ApplyConfigurationRequest{Data: change, Mode: staged})
	require.NoError(t, err)

	err = reader.Reboot(timeoutContext(t))
	assert.Equal(t, codes.PermissionDenied, client.StatusCode(err), "reboot as a reader")

	// The node stays down until it is healed, so that the test cannot miss the reboot.
	inject(t, node, talosnode.FaultLost)
	require.NoError(t, operator.Reboot(timeoutContext(t)))

	assert.Equal(t, talosnode.StageRebooting, node.Stage())
	assert.Equal(t, 1, node.Reboots())

	patiently.For(t, "the port to close", func() bool { return isUnreachable(t, node) })

	require.NoError(t, node.Heal())
	waitRunning(t, node)

	active, _ := configs(t, apidClient(t, node, bundle, role.Admin))
	assert.Equal(t, string(change), active, "runs with the old configuration")

	assert.Len(t, node.EtcdMembers(), 1)
	assert.Equal(t, "running", node.MachineStage())
}

// Req: T-18a
func TestTriedConfigurationIsReverted(t *testing.T) {
	t.Parallel()

	bundle := anyBundle(t)
	node := start(t, nil)
	configure(t, node, bundle, v1alpha1.RoleControlPlane)

	before := node.Configuration()

	tryFor := func(timeout time.Duration) {
		_, err := apidClient(t, node, bundle, role.Admin).ApplyConfiguration(timeoutContext(t), &machineapi.ApplyConfigurationRequest{
			Data: patched(t, before, "machine: {sysctls: {a.b: c}}\n"), Mode: try, TryModeTimeout: durationpb.New(timeout),
		})
		require.NoError(t, err)
	}
	reverted := func() bool { return bytes.Equal(node.Configuration(), before) }

	tryFor(time.Hour)
	require.False(t, reverted(), "not tried")
	require.True(t, node.ExpireTrial())
	patiently.For(t, "the old configuration", reverted)

	// A short trial can end before the test sees it.
	tryFor(10 * time.Millisecond)
	patiently.For(t, "the timeout", reverted)
}

// A client always receives the response to the call that shuts the node down, even on a slow
// machine.
func TestNodeRespondsBeforeShutdown(t *testing.T) {
	bundle := anyBundle(t)
	config := configuration(t, bundle, v1alpha1.RoleControlPlane, nil)

	for range testkit.Cases(5, 20) {
		node := start(t, func(o *talosnode.Options) {
			o.Install = time.Nanosecond
			o.Reboot = time.Nanosecond
		})

		_, err := dial(t, node.Address()).ApplyConfiguration(timeoutContext(t), config, maintenance.ApplyOptions{})
		require.NoError(t, err)

		waitRunning(t, node)

		require.NoError(t, apidClient(t, node, bundle, role.Operator).Reboot(timeoutContext(t)))

		waitRunning(t, node)
		node.Close()
	}
}

// Req: T-18a
func TestPatchChangesRunningConfiguration(t *testing.T) {
	bundle := anyBundle(t)
	node := start(t, nil)

	assert.Error(t, node.PatchConfiguration([]byte("machine: {sysctls: {a.b: c}}\n")), "a node without configuration was patched")

	configure(t, node, bundle, v1alpha1.RoleControlPlane)

	admin := apidClient(t, node, bundle, role.Admin)

	err := node.PatchConfiguration(
		[]byte("machine: {sysctls: {a.b: c}}\n---\napiVersion: v1alpha1\nkind: HostnameConfig\nauto: \"off\"\nhostname: press-4\n"))
	require.NoError(t, err)

	active, persistent := configs(t, admin)
	assert.Contains(t, active, "a.b: c", "the change does not show")
	assert.Equal(t, persistent, active)
	assert.Len(t, node.Configurations(), 1)

	_, err = configloader.NewFromBytes([]byte(active))
	assert.NoError(t, err)

	hostname, err := safe.StateGetByID[*network.HostnameStatus](timeoutContext(t), admin.COSI, network.HostnameID)
	require.NoError(t, err)
	assert.Equal(t, "press-4", hostname.TypedSpec().Hostname)
	assert.Equal(t, "press-4", node.Hostname())
}

// Req: T-14
func TestConfigurationSelectsSystemDisk(t *testing.T) {
	bundle := anyBundle(t)
	hw := server
	hw.Disks = append([]talosnode.Disk{{
		Path: "/dev/sda", SizeBytes: 2_000_398_934_016, Model: "ST2000NX0253", Serial: "W1", Transport: "sata",
	}}, server.Disks...)

	node := start(t, func(o *talosnode.Options) { o.Hardware = hw })
	config := configuration(t, bundle, v1alpha1.RoleControlPlane, &v1alpha1.MachineInstall{
		DiskSelector: &v1alpha1.DiskSelector{Serial: "S64KNX0"},
	})

	_, err := dial(t, node.Address()).ApplyConfiguration(timeoutContext(t), config, maintenance.ApplyOptions{})
	require.NoError(t, err)

	waitRunning(t, node)

	disk, err := safe.StateGetByID[*block.SystemDisk](timeoutContext(t), apidClient(t, node, bundle, role.Reader).COSI, block.SystemDiskID)
	require.NoError(t, err)
	assert.Equal(t, "/dev/nvme0n1", disk.TypedSpec().DevPath)
	assert.Equal(t, "/dev/nvme0n1", node.SystemDisk())
}
