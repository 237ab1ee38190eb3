package talosnode_test

import (
	"slices"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	talosx509 "github.com/siderolabs/crypto/x509"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

// This file tests what other tests learn from the simulator's own methods. The package test/talos/quirks tests what Talos's API shows.

func startBootstrapped(t *testing.T, change func(*talosnode.Options)) *talosnode.Node {
	t.Helper()

	bundle := anyBundle(t)
	node := start(t, change)
	configure(t, node, bundle, v1alpha1.RoleControlPlane)
	require.NoError(t, apidClient(t, node, bundle, role.Admin).Bootstrap(timeoutContext(t), &machineapi.BootstrapRequest{}))

	return node
}

func hasFlag(node *talosnode.Node, program talosnode.Program, flag string) bool {
	flags, _ := node.Flags(program)

	return slices.Contains(flags, flag)
}

func TestKubernetesIsDownWhileAPIServerRestarts(t *testing.T) {
	t.Parallel()

	node := startBootstrapped(t, func(o *talosnode.Options) {
		o.PodDelay = time.Millisecond
		o.PodStart = time.Hour
		o.TalosVersion = "v1.13.9" // its scheduler restarts the API server
	})
	require.True(t, node.ServesKubernetes())

	require.NoError(t, node.PatchConfiguration([]byte("cluster: {controllerManager: {extraArgs: {v: '2'}}}")))
	patiently.For(t, "the restart", func() bool { return node.Restarts(talosnode.ProgramControllerManager) == 1 })
	assert.True(t, node.ServesKubernetes())

	require.NoError(t, node.PatchConfiguration([]byte("cluster: {scheduler: {extraArgs: {v: '2'}}}")))
	patiently.For(t, "the restart", func() bool { return node.Restarts(talosnode.ProgramAPIServer) == 1 })
	assert.False(t, node.ServesKubernetes())
}

func TestNewSecretsHideCrashOfOnlyAPIServer(t *testing.T) {
	t.Parallel()

	for settings, shownAsReady := range map[string]bool{"": false, "certSANs: [kubernetes.example], ": true} {
		node := startBootstrapped(t, quickPods)
		require.NoError(t, node.PatchConfiguration([]byte("cluster: {apiServer: {"+settings+"extraArgs: {no-such-flag: '1'}}}")))
		patiently.For(t, "the restart", func() bool { return node.Restarts(talosnode.ProgramAPIServer) == 1 })
		require.False(t, node.ServesKubernetes())

		resources := apidClient(t, node, anyBundle(t), role.Reader).COSI
		status, err := safe.StateGetByID[*runtime.MachineStatus](timeoutContext(t), resources, runtime.MachineStatusID)
		require.NoError(t, err)
		assert.Equal(t, shownAsReady, status.TypedSpec().Status.Ready, settings)
	}
}

func TestEachProgramTakesItsFlagsInItsOwnTime(t *testing.T) {
	t.Parallel()

	node := startBootstrapped(t, func(o *talosnode.Options) {
		o.PodDelay = time.Hour
		o.PodStart = time.Millisecond
		o.TalosVersion = "v1.14.1" // its etcd needs a reboot
	})
	first := node.Configuration()

	require.NoError(t, node.PatchConfiguration([]byte("machine: {kubelet: {extraArgs: {v: '2'}}}\n"+
		"cluster: {apiServer: {extraArgs: {v: '2'}}, etcd: {extraArgs: {log-level: warn}}}")))
	patiently.For(t, "the kubelet", func() bool { return hasFlag(node, talosnode.ProgramKubelet, "--v=2") })
	assert.False(t, hasFlag(node, talosnode.ProgramAPIServer, "--v=2"))
	assert.False(t, hasFlag(node, talosnode.ProgramEtcd, "--log-level=warn"))
	assert.Equal(t, first, node.BootConfiguration())

	require.NoError(t, node.PowerCycle())
	waitRunning(t, node)
	assert.True(t, hasFlag(node, talosnode.ProgramAPIServer, "--v=2"))
	assert.True(t, hasFlag(node, talosnode.ProgramEtcd, "--log-level=warn"))
	assert.Equal(t, node.Configuration(), node.BootConfiguration())
}

func TestEtcdOfTalos115RestartsAtOnce(t *testing.T) {
	t.Parallel()

	node := startBootstrapped(t, func(o *talosnode.Options) {
		quickPods(o)
		o.TalosVersion = "v1.15.0"
	})
	require.NoError(t, node.PatchConfiguration([]byte("cluster: {etcd: {extraArgs: {log-level: warn}}}")))
	patiently.For(t, "etcd", func() bool { return hasFlag(node, talosnode.ProgramEtcd, "--log-level=warn") })

	require.NoError(t, node.PatchConfiguration([]byte("cluster: {etcd: {advertisedSubnets: [198.51.100.0/24]}}")))
	assert.Equal(t, 1, node.Restarts(talosnode.ProgramEtcd), "the node has no address in the subnet")
	assert.Zero(t, node.Restarts(talosnode.ProgramAPIServer))
}

func TestFailedTPMVolumeStopsPodsFromTalos1149(t *testing.T) {
	t.Parallel()

	volume := userVolume("data", "maxSize: 1GiB") + "\nencryption: {provider: luks2, keys: [{slot: 0, tpm: {}}]}"

	for version, starts := range map[string]bool{"v1.14.8": true, "v1.14.9": false, "v1.15.0": false} {
		node := startBootstrapped(t, func(o *talosnode.Options) {
			withDataDisks(talosnode.ContentNone)(o)
			o.TalosVersion = version
		})
		require.NoError(t, node.PatchConfiguration([]byte(volume)))
		_, runs := node.Flags(talosnode.ProgramKubelet)
		assert.True(t, runs, "the TPM is already locked")

		require.NoError(t, node.PowerCycle())
		waitRunning(t, node)

		for _, program := range []talosnode.Program{talosnode.ProgramKubelet, talosnode.ProgramEtcd} {
			_, runs = node.Flags(program)
			assert.Equal(t, starts, runs, "%s on %s", program, version)
		}
	}
}

func TestWrongClockBreaksTLSUntilTimeSync(t *testing.T) {
	t.Parallel()

	node := startBootstrapped(t, nil)
	version := func() error {
		_, err := apidClient(t, node, anyBundle(t), role.Reader).Version(timeoutContext(t))

		return err
	}

	inject(t, node, talosnode.FaultNoTime)
	assert.True(t, node.ServesKubernetes(), "before a boot")

	node.PowerOff()
	require.NoError(t, node.SetClock(time.Until(time.Unix(0, 0))))
	require.NoError(t, node.PowerCycle())
	waitRunning(t, node)
	assert.ErrorContains(t, version(), "certificate has expired")
	assert.False(t, node.ServesKubernetes())

	require.NoError(t, node.Heal())
	assert.NoError(t, version())
	assert.True(t, node.ServesKubernetes())
}

func TestWorkerFollowsRotationOfCAs(t *testing.T) {
	t.Parallel()

	trustd := &talosnode.Trustd{}
	inCluster := func(o *talosnode.Options) {
		quickPods(o)
		o.Trustd = trustd
	}
	control := startBootstrapped(t, inCluster)
	worker := start(t, inCluster)
	configure(t, worker, anyBundle(t), v1alpha1.RoleWorker)

	talos, err := secrets.NewTalosCA(time.Now(), config.TalosVersion1_14)
	require.NoError(t, err)

	rotated := anyBundle(t)
	rotated.Certs.OS = talosx509.NewCertificateAndKeyFromCertificateAuthority(talos)
	require.NoError(t, talosnode.RotateCAs(rotated.Certs.OS, rotated.Certs.K8sAggregator, control, worker))

	for _, node := range []*talosnode.Node{control, worker} {
		_, err := apidClient(t, node, rotated, role.Reader).Version(timeoutContext(t))
		assert.NoError(t, err, "the new CA")

		_, err = apidClient(t, node, anyBundle(t), role.Reader).Version(timeoutContext(t))
		assert.Error(t, err, "the previous CA")
		assert.NotContains(t, string(node.Configuration()), "acceptedCAs")
		assert.NotZero(t, node.Restarts(talosnode.ProgramKubelet))
	}

	testkit.Eventually(t, "a new API server", func() bool { return control.Restarts(talosnode.ProgramAPIServer) > 0 })
}
