package talosnode_test

import (
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

// session connects the real client to a configured node.
func session(t *testing.T, node *talosnode.Node, bundle *secrets.Bundle, role machine.Role) machine.Client {
	t.Helper()

	client, err := machine.Dial(timeoutContext(t), node.Address(), machine.Access{Bundle: bundle, Role: role})
	require.NoError(t, err)

	t.Cleanup(func() { client.Close() })

	return client
}

// Req: T-18, T-18a
func TestMachineClientManagesConfiguredNode(t *testing.T) {
	bundle := anyBundle(t)
	other := newBundle(t)
	trustd := &talosnode.Trustd{}
	node := func(address string) *talosnode.Node {
		return start(t, func(o *talosnode.Options) {
			o.Trustd = trustd
			o.Address = address
			o.Name = address
			o.Reboot = 50 * time.Millisecond
			o.TalosVersion = "v1.13.9" // it asks for reboots
		})
	}
	control := node("127.0.60.41:0")
	worker := node("127.0.60.42:0")
	access := machine.Access{Bundle: bundle, Role: machine.RoleReader}

	_, err := machine.Dial(timeoutContext(t), control.Address(), access)
	assert.Equal(t, nodeerror.InMaintenance, nodeerror.ClassOf(err), "in maintenance mode")

	configure(t, control, bundle, v1alpha1.RoleControlPlane)
	configure(t, worker, bundle, v1alpha1.RoleWorker)

	_, err = machine.Dial(timeoutContext(t), control.Address(), machine.Access{Bundle: other, Role: machine.RoleReader})
	assert.Equal(t, nodeerror.Untrusted, nodeerror.ClassOf(err), "with another cluster's bundle")

	reader := session(t, control, bundle, machine.RoleReader)

	hw, err := reader.Identity(timeoutContext(t))
	require.NoError(t, err, "identity")
	assert.Equal(t, server.UUID, hw.UUID, "identity")
	assert.NotEmpty(t, hw.Disks, "identity")

	status, err := reader.Status(timeoutContext(t))
	require.NoError(t, err, "status")
	assert.Equal(t, "booting", status.Stage, "status")
	assert.False(t, status.Ready, "status")
	assert.NotEmpty(t, status.Unmet, "status")
	assert.Equal(t, control.Hostname(), status.Hostname, "status")
	assert.Equal(t, "v1.13.9", status.TalosVersion, "status")

	patiently.For(t, "etcd's data directory", func() bool {
		_, err := reader.EtcdMembers(timeoutContext(t))

		return nodeerror.ClassOf(err) == nodeerror.NotBootstrapped
	})

	_, err = session(t, worker, bundle, machine.RoleReader).EtcdMembers(timeoutContext(t))
	assert.Equal(t, nodeerror.NodeError, nodeerror.ClassOf(err), "etcd of a worker")

	_, err = reader.Configuration(timeoutContext(t))
	for _, err := range []error{err, reader.Reboot(timeoutContext(t)), reader.Bootstrap(timeoutContext(t))} {
		assert.Equal(t, nodeerror.Denied, nodeerror.ClassOf(err), "as a reader: %v", err)
	}

	admin := session(t, control, bundle, machine.RoleAdmin)

	require.NoError(t, admin.Bootstrap(timeoutContext(t)))

	err = admin.Bootstrap(timeoutContext(t))
	assert.Equal(t, nodeerror.AlreadyBootstrapped, nodeerror.ClassOf(err), "a second bootstrap")

	members, err := reader.EtcdMembers(timeoutContext(t))
	require.NoError(t, err, "members")
	require.Len(t, members, 1, "members")
	assert.Equal(t, control.Hostname(), members[0].Hostname, "members")
	assert.NotZero(t, members[0].ID, "members")

	status, err = reader.Status(timeoutContext(t))
	require.NoError(t, err, "status")
	assert.Equal(t, machine.StageRunning, status.Stage, "status")
	assert.True(t, status.Ready, "status")
	assert.Nil(t, status.Unmet, "status")

	running, err := admin.Configuration(timeoutContext(t))
	require.NoError(t, err, "the configuration is not the one rendered")
	assert.Equal(t, configuration(t, bundle, v1alpha1.RoleControlPlane, nil), running, "the configuration is not the one rendered")

	reboots := patched(t, running, "machine:\n  env:\n    PLANT: hall-4\n")

	result, err := admin.Apply(timeoutContext(t), reboots, machine.ModeAuto, true)
	require.NoError(t, err, "a dry run")
	assert.Equal(t, string(machine.ModeReboot), result.Mode, "a dry run")

	_, err = admin.Apply(timeoutContext(t), reboots, machine.ModeNoReboot, false)
	assert.Equal(t, nodeerror.Rejected, nodeerror.ClassOf(err), "without a reboot")

	result, err = admin.Apply(timeoutContext(t), reboots, machine.ModeStaged, false)
	require.NoError(t, err, "staged")
	assert.Equal(t, string(machine.ModeStaged), result.Mode, "staged")
	next, err := admin.NextConfiguration(timeoutContext(t))
	require.NoError(t, err, "staged")
	assert.Equal(t, reboots, next, "staged")

	require.NoError(t, session(t, control, bundle, machine.RoleOperator).Reboot(timeoutContext(t)))

	patiently.For(t, "the session to be over", func() bool {
		_, err := admin.Status(timeoutContext(t))

		return nodeerror.ClassOf(err) == nodeerror.Unreachable
	})

	patiently.For(t, "the next boot", func() bool { return control.Reboots() == 1 && control.Stage() == talosnode.StageRunning })

	running, err = session(t, control, bundle, machine.RoleAdmin).Configuration(timeoutContext(t))
	require.NoError(t, err, "the staged configuration does not run")
	assert.Equal(t, reboots, running, "the staged configuration does not run")
}
