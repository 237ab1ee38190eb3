package talosnode_test

import (
	"bytes"
	"testing"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

func TestBootMediumLimitsKubernetesVersion(t *testing.T) {
	t.Parallel()

	config := configuration(t, anyBundle(t), v1alpha1.RoleControlPlane, nil)

	for _, tc := range []struct {
		talos, kubernetes string
		want              nodeerror.Class
	}{
		{"v1.10.9", "v1.36.0", ""},
		{"v1.12.9", "v1.30.0", ""},
		{"v1.12.9", "v1.36.0", nodeerror.Rejected},
		{"v1.13.9", "v1.30.0", nodeerror.Rejected},
		{"v1.13.9", "v1.36.0", ""},
		{"v1.13.9", "v1.37.0", nodeerror.Rejected},
		{"v1.13.9", "latest", nodeerror.Rejected},
		{"v1.14.0", "v1.37.0", ""},
		{"v1.14.9", "v1.38.0", nodeerror.Rejected},
		{"v1.15.0", "v1.38.0", ""},
	} {
		node := start(t, func(o *talosnode.Options) { o.TalosVersion = tc.talos })
		data := bytes.ReplaceAll(config, []byte("v1.34.1"), []byte(tc.kubernetes))
		_, err := dial(t, node.Address()).ApplyConfiguration(timeoutContext(t), data, maintenance.ApplyOptions{DryRun: true})
		assert.Equal(t, tc.want, nodeerror.ClassOf(err), "%+v: %v", tc, err)
	}
}

func TestConfiguredNodeOfEachVersionRespondsAlike(t *testing.T) {
	t.Parallel()

	bundle := anyBundle(t)

	for _, version := range []string{"v1.9.6", "v1.12.9", "v1.13.9"} {
		node := start(t, func(o *talosnode.Options) { o.TalosVersion = version })
		configure(t, node, bundle, v1alpha1.RoleControlPlane)

		assert.Equal(t, version, statusOf(t, session(t, node, bundle, machine.RoleReader)).TalosVersion)

		dryRun := func(data []byte) codes.Code {
			request := &machineapi.ApplyConfigurationRequest{Data: data, Mode: noReboot, DryRun: true}
			_, err := apidClient(t, node, bundle, role.Admin).ApplyConfiguration(timeoutContext(t), request)

			return client.StatusCode(err)
		}
		running := node.Configuration()

		assert.Equal(t, codes.InvalidArgument, dryRun([]byte("machine: [")), "%s: not YAML", version)
		assert.Equal(t, codes.OK, dryRun(patched(t, running, "machine: {install: {diskSelector: {serial: gone}}}")),
			"%s: an installed node needs no install disk", version)
		assert.Equal(t, codes.InvalidArgument, dryRun(bytes.Replace(running, []byte("machine:\n"), []byte("machine:\n    files: []\n"), 1)),
			"%s: a new empty list needs a reboot", version)
	}
}

func TestDryRunEndsTrialOfConfiguration(t *testing.T) {
	t.Parallel()

	const trial = 2 * time.Second

	bundle := anyBundle(t)
	node := start(t, func(o *talosnode.Options) { o.TalosVersion = "v1.13.9" })
	configure(t, node, bundle, v1alpha1.RoleControlPlane)

	admin := apidClient(t, node, bundle, role.Admin)
	original := node.Configuration()
	tried := patched(t, original, "machine: {nodeLabels: {a: b}}")

	for _, request := range []*machineapi.ApplyConfigurationRequest{
		{Data: tried, Mode: try, TryModeTimeout: durationpb.New(trial)},
		{Data: original, Mode: auto, DryRun: true},
	} {
		_, err := admin.ApplyConfiguration(timeoutContext(t), request)
		require.NoError(t, err)
	}

	// On a busy machine, the trial may have ended before the dry run.
	after := node.Configuration()

	time.Sleep(trial + trial/10)
	assert.Equal(t, after, node.Configuration())
	assert.Equal(t, original, node.PersistentConfiguration())
}
