package talosnode_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	machinetype "github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

const (
	plainInstaller = "factory.talos.dev/metal-installer/" + talosnode.EmptySchematic
	etcdPartition  = "apiVersion: v1alpha1\nkind: VolumeConfig\nname: ETCD\nprovisioning: {maxSize: 8GiB}\n"
)

// generated returns what talosctl gen config writes for a machine of Talos 1.14, with patches.
func generated(t *testing.T, kind machinetype.Type, patches ...string) []byte {
	t.Helper()

	input, err := generate.NewInput("plant", "https://127.0.60.1:6443", "1.36.0", generate.WithSecretsBundle(anyBundle(t)),
		generate.WithVersionContract(config.TalosVersion1_14), generate.WithInstallDisk("/dev/nvme0n1"),
		generate.WithInstallImage(plainInstaller+":v1.14.1"))
	require.NoError(t, err)

	provider, err := input.Config(kind)
	require.NoError(t, err)

	data, err := provider.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled))
	require.NoError(t, err)

	for _, patch := range patches {
		data = patched(t, data, patch)
	}

	return data
}

func document(kind, fields string) string {
	return fmt.Sprintf("apiVersion: v1alpha1\nkind: %s\n%s\n", kind, fields)
}

// unattended repeats the selector, because a patch without it removes it.
func unattended(fields string) string {
	return document("UnattendedInstallConfig", fields+"\nprovisioning: {diskSelector: {match: disk.transport == 'nvme'}}")
}

func installs(image string) string { return unattended("installer: {image: '" + image + "'}") }

func send(t *testing.T, node *talosnode.Node, data []byte) {
	t.Helper()

	_, err := dial(t, node.Address()).ApplyConfiguration(timeoutContext(t), data, maintenance.ApplyOptions{})
	require.NoError(t, err)
}

// runControlPlane installs a configuration in the format of Talos 1.14, and returns a client of an administrator.
func runControlPlane(t *testing.T, node *talosnode.Node, patches ...string) *client.Client {
	t.Helper()

	send(t, node, generated(t, machinetype.TypeControlPlane, patches...))
	waitRunning(t, node)

	return apidClient(t, node, anyBundle(t), role.Admin)
}

// Req: L-13
func TestMachineRunsWhatItsInstallerHas(t *testing.T) {
	t.Parallel()

	own := strings.Repeat("5a", 32)
	empty := talosnode.EmptySchematic
	keepsRunning := unattended("reboot: false")

	for _, tc := range []struct {
		name               string
		patches            []string
		version, schematic string
		extensions         int
	}{
		{"another schematic", []string{installs(plainInstaller + ":v1.14.3")}, "v1.14.3", empty, 1},
		{"the same schematic", []string{installs("mirror.example/metal-installer/" + own + ":v1.14.1")}, "v1.14.1", own, 2},
		{"no schematic", []string{installs("registry.example/installer:v1.14.1")}, "v1.14.1", "", 0},
		{"no reboot", []string{keepsRunning}, "v1.14.0", own, 2},
	} {
		node := start(t, func(o *talosnode.Options) {
			o.TalosVersion = "v1.14.0"
			o.Build = talosnode.Build{Schematic: own, Extensions: []string{"iscsi-tools"}}
		})
		resources := runControlPlane(t, node, tc.patches...).COSI

		assert.Equal(t, tc.version, node.TalosVersion(), tc.name)
		assert.Equal(t, "/dev/nvme0n1", node.Installation().Disk, tc.name)

		extensions, err := safe.StateListAll[*runtime.ExtensionStatus](timeoutContext(t), resources)
		require.NoError(t, err)
		assert.Equal(t, tc.extensions, extensions.Len(), tc.name)

		schematic, err := safe.StateGetByID[*runtime.ImageFactorySchematic](timeoutContext(t), resources, runtime.ImageFactorySchematicID)
		if tc.schematic == "" {
			assert.True(t, state.IsNotFoundError(err), tc.name)
		} else if assert.NoError(t, err, tc.name) {
			assert.Equal(t, tc.schematic, schematic.TypedSpec().SchematicID, tc.name)
		}
	}
}

// Req: L-13
func TestSecureBootNeedsSignedInstaller(t *testing.T) {
	t.Parallel()

	node := start(t, func(o *talosnode.Options) { o.SecureBoot = true })
	send(t, node, generated(t, machinetype.TypeControlPlane))
	patiently.For(t, "the firmware", func() bool { return strings.Contains(node.Waits(), "unsigned") })
	assert.True(t, isUnreachable(t, node))

	require.NoError(t, node.Wipe())
	runControlPlane(t, node, installs(factoryInstaller+":v1.14.1"))
}

func TestFailedUnattendedInstallationKeepsBooting(t *testing.T) {
	t.Parallel()

	noDisk := document("UnattendedInstallConfig", `provisioning: {diskSelector: {match: 'disk.serial == "gone"'}}`)

	for patch, phase := range map[string]runtime.UnattendedInstallPhase{
		noDisk:                                runtime.UnattendedInstallPhasePending,
		installs(installer + "v1.14.1"):       runtime.UnattendedInstallPhaseFailed,
		installs(plainInstaller + ":v1.13.9"): runtime.UnattendedInstallPhaseFailed,
	} {
		node := start(t, nil)
		send(t, node, generated(t, machinetype.TypeControlPlane, patch))

		patiently.For(t, phase.String(), func() bool {
			resources := apidClient(t, node, anyBundle(t), role.Reader).COSI
			status, err := safe.StateGetByID[*runtime.UnattendedInstallStatus](t.Context(), resources, runtime.UnattendedInstallStatusID)

			return err == nil && status.TypedSpec().Phase == phase
		})

		admin := apidClient(t, node, anyBundle(t), role.Admin)
		status, err := safe.StateGetByID[*runtime.MachineStatus](timeoutContext(t), admin.COSI, runtime.MachineStatusID)
		require.NoError(t, err)
		assert.Equal(t, runtime.MachineStageBooting, status.TypedSpec().Stage)
		assert.Equal(t, codes.FailedPrecondition, client.StatusCode(admin.Bootstrap(timeoutContext(t), &machineapi.BootstrapRequest{})))

		corrected := &machineapi.ApplyConfigurationRequest{Data: generated(t, machinetype.TypeControlPlane), Mode: auto}
		_, err = admin.ApplyConfiguration(timeoutContext(t), corrected)
		require.NoError(t, err)
		waitRunning(t, node)
	}
}

func TestEachVersionRefusesWhatItCannotRead(t *testing.T) {
	t.Parallel()

	old := configuration(t, anyBundle(t), v1alpha1.RoleControlPlane, nil)
	with := func(patch string) []byte { return patched(t, old, patch) }
	current := generated(t, machinetype.TypeControlPlane)
	conflicting := bytes.Replace(current, []byte("machine:\n"), []byte("machine:\n    install: {disk: /dev/sda}\n"), 1)

	for _, tc := range []struct {
		name         string
		data         []byte
		by113, by114 bool
	}{
		{"the old format", old, true, true},
		{"the new format", current, false, true},
		{"a new kind", with(document("SysctlConfig", "params: {vm.swappiness: '1'}")), false, true},
		{"a new field", with(document("TimeSyncConfig", "ntp: {servers: [ntp.example], useNTS: true}")), false, true},
		{"a new volume", with(etcdPartition), false, true},
		{"both spellings", conflicting, false, false},
		{"a kind of 1.15", with(document("DiskSMARTConfig", "interval: 1h")), false, false},
		{"a field of 1.15", with("machine: {features: {trustdCheckExtKeyUsage: true}}"), false, false},
	} {
		by115 := !bytes.Equal(tc.data, conflicting)
		for version, accepts := range map[string]bool{"v1.13.9": tc.by113, "v1.14.1": tc.by114, "v1.15.0": by115} {
			node := start(t, func(o *talosnode.Options) { o.TalosVersion = version })
			_, err := dial(t, node.Address()).ApplyConfiguration(timeoutContext(t), tc.data, maintenance.ApplyOptions{DryRun: true})
			assert.Equal(t, accepts, err == nil, "%s, %s: %v", tc.name, version, err)
		}
	}
}

func TestResetKeepsPartitionOfEtcdUnlessNamed(t *testing.T) {
	t.Parallel()

	reset := func(admin *client.Client, labels ...string) error {
		request := &machineapi.ResetRequest{Reboot: true}
		for _, label := range labels {
			wipe := &machineapi.ResetPartitionSpec{Label: label, Wipe: true}
			request.SystemPartitionsToWipe = append(request.SystemPartitionsToWipe, wipe)
		}

		return admin.ResetGeneric(timeoutContext(t), request)
	}

	node := start(t, func(o *talosnode.Options) { o.Reboot = time.Millisecond })
	admin := runControlPlane(t, node, etcdPartition)
	require.NoError(t, admin.Bootstrap(timeoutContext(t), &machineapi.BootstrapRequest{}))

	assert.ErrorContains(t, reset(admin, "KUBELET"), "resides on volume")
	assert.ErrorContains(t, node.PatchConfiguration([]byte(document("VolumeConfig", "name: ETCD\n$patch: delete"))), "cannot be removed")

	for _, tc := range []struct {
		labels    []string
		bootstrap codes.Code
	}{
		{[]string{"STATE", "EPHEMERAL", "KUBELET"}, codes.AlreadyExists},
		{[]string{"STATE", "EPHEMERAL", "ETCD"}, codes.OK},
	} {
		require.NoError(t, reset(admin, tc.labels...))
		patiently.For(t, "maintenance", func() bool { return node.Stage() == talosnode.StageMaintenance })

		admin = runControlPlane(t, node, etcdPartition)
		assert.Equal(t, tc.bootstrap, client.StatusCode(admin.Bootstrap(timeoutContext(t), &machineapi.BootstrapRequest{})), tc.labels)
	}
}

func TestVolumeWithoutKeyStopsTheBoot(t *testing.T) {
	t.Parallel()

	encrypted := document("VolumeConfig", "name: EPHEMERAL\nencryption: {provider: luks2, keys: [{slot: 0, tpm: {}}]}")

	for noTPM, phase := range map[bool]block.VolumePhase{false: block.VolumePhaseReady, true: block.VolumePhaseFailed} {
		node := start(t, func(o *talosnode.Options) {
			o.SecureBoot = true
			o.Hardware.NoTPM = noTPM
		})
		admin := runControlPlane(t, node, installs(factoryInstaller+":v1.14.1"), encrypted)

		volume, err := safe.StateGetByID[*block.VolumeStatus](timeoutContext(t), admin.COSI, "EPHEMERAL")
		require.NoError(t, err)
		assert.Equal(t, phase, volume.TypedSpec().Phase)
		assert.Equal(t, noTPM, volume.TypedSpec().EncryptionProvider == block.EncryptionProviderNone)
		assert.Equal(t, noTPM, admin.Bootstrap(timeoutContext(t), &machineapi.BootstrapRequest{}) != nil)
	}
}

func TestReservedFlagStopsOnlyItsOwnPod(t *testing.T) {
	t.Parallel()

	trustd := &talosnode.Trustd{}
	inCluster := func(o *talosnode.Options) {
		quickPods(o)
		o.Trustd = trustd
	}

	node := start(t, inCluster)
	admin := runControlPlane(t, node)
	require.NoError(t, admin.Bootstrap(timeoutContext(t), &machineapi.BootstrapRequest{}))

	worker := start(t, inCluster)
	send(t, worker, generated(t, machinetype.TypeWorker))
	waitRunning(t, worker)

	require.NoError(t, node.PatchConfiguration([]byte(document("KubeAPIServerConfig", "extraArgs: {etcd-servers: other}")+"---\n"+
		document("KubeSchedulerConfig", "extraArgs: {v: '2'}"))))
	patiently.For(t, "the scheduler", func() bool { return hasFlag(node, talosnode.ProgramScheduler, "--v=2") })
	assert.Zero(t, node.Restarts(talosnode.ProgramAPIServer))

	for id, version := range map[string]string{k8s.APIServerConfigID: "2", k8s.FinalAPIServerConfigID: "1"} {
		settings, err := safe.StateGetByID[*k8s.APIServerConfig](timeoutContext(t), admin.COSI, id)
		require.NoError(t, err)
		assert.Equal(t, version, settings.Metadata().Version().String(), id)
	}

	next := anyBundle(t).Certs.K8sAggregator
	require.NoError(t, talosnode.RotateCAs(nil, next, node, worker))
	assert.NotZero(t, worker.Restarts(talosnode.ProgramKubelet))
}
