package talosnode_test

import (
	"testing"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

func TestResetRequestDeterminesNextStage(t *testing.T) {
	bundle := anyBundle(t)
	partition := func(label string) *machineapi.ResetPartitionSpec {
		return &machineapi.ResetPartitionSpec{Label: label, Wipe: true}
	}

	for _, tc := range []struct {
		name string
		req  *machineapi.ResetRequest
		want talosnode.Stage
		// installed and member are true if the installation and the data of etcd remain.
		installed, member bool
	}{
		{
			"with its state",
			&machineapi.ResetRequest{
				Reboot:                 true,
				SystemPartitionsToWipe: []*machineapi.ResetPartitionSpec{partition("STATE"), partition("EPHEMERAL")},
			}, talosnode.StageMaintenance, true, false,
		},
		{"whole", &machineapi.ResetRequest{Reboot: true}, talosnode.StageMaintenance, false, false},
		{
			"its data only",
			&machineapi.ResetRequest{Reboot: true, SystemPartitionsToWipe: []*machineapi.ResetPartitionSpec{partition("EPHEMERAL")}},
			talosnode.StageRunning, true, false,
		},
		{"without a reboot", &machineapi.ResetRequest{}, talosnode.StageOff, false, false},
		{"the only member cannot leave etcd", &machineapi.ResetRequest{Graceful: true}, talosnode.StageRunning, true, true},
		{
			"partitions without Wipe",
			&machineapi.ResetRequest{Reboot: true, SystemPartitionsToWipe: []*machineapi.ResetPartitionSpec{{Label: "STATE"}}},
			talosnode.StageRunning, true, true,
		},
		{
			"user disks", &machineapi.ResetRequest{Reboot: true, Mode: machineapi.ResetRequest_USER_DISKS},
			talosnode.StageRunning, true, true,
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()

			node := start(t, func(o *talosnode.Options) { o.Reboot = 50 * time.Millisecond })
			before := node.Fingerprint()
			configure(t, node, bundle, v1alpha1.RoleControlPlane)

			admin := apidClient(t, node, bundle, role.Admin)
			operator := apidClient(t, node, bundle, role.Operator)

			require.NoError(t, admin.Bootstrap(timeoutContext(t), &machineapi.BootstrapRequest{}))

			err := operator.ResetGeneric(timeoutContext(t), tc.req)
			assert.Equal(t, codes.PermissionDenied, client.StatusCode(err), "as an operator")

			err = admin.ResetGeneric(timeoutContext(t), &machineapi.ResetRequest{
				SystemPartitionsToWipe: []*machineapi.ResetPartitionSpec{partition("WINDOWS")},
			})
			assert.Error(t, err, "a partition that is not there was reset")

			require.NoError(t, admin.ResetGeneric(timeoutContext(t), tc.req))

			patiently.For(t, string(tc.want), func() bool { return node.Stage() == tc.want })

			assert.Equal(t, tc.member, node.EtcdMembers() != nil, "member of etcd")
			assert.Equal(t, tc.installed, node.SystemDisk() != "", "installed")

			switch tc.want {
			case talosnode.StageOff:
				assert.True(t, isUnreachable(t, node), "off, and answers")
				assert.NotEmpty(t, node.Waits())

				require.NoError(t, node.PowerCycle())

				patiently.For(t, "maintenance", func() bool { return node.Stage() == talosnode.StageMaintenance })

				fallthrough
			case talosnode.StageMaintenance:
				hw, err := dial(t, node.Address()).Identity(timeoutContext(t))
				require.NoError(t, err)
				assert.Equal(t, "maintenance", hw.Stage)
				assert.NotEqual(t, before, hw.Fingerprint)
				assert.Nil(t, node.Configuration())
			case talosnode.StageRunning:
				assert.Equal(t, tc.member, machineStatus(t, apidClient(t, node, bundle, role.Reader)).Status.Ready)
			}
		})
	}
}

func TestPowerCycleKeepsNodeState(t *testing.T) {
	bundle := anyBundle(t)
	trustd := &talosnode.Trustd{}
	node := func(address string) *talosnode.Node {
		return start(t, func(o *talosnode.Options) {
			o.Trustd = trustd
			o.Address = address
			o.Name = address
			o.Reboot = 50 * time.Millisecond
		})
	}
	control := node("127.0.60.31:0")
	worker := node("127.0.60.32:0")

	cycle := func(n *talosnode.Node) {
		require.NoError(t, n.PowerCycle())
	}

	before := control.Fingerprint()
	cycle(control)
	patiently.For(t, "maintenance", func() bool { return control.Stage() == talosnode.StageMaintenance })

	hw, err := dial(t, control.Address()).Identity(timeoutContext(t))
	require.NoError(t, err)
	assert.NotEqual(t, before, hw.Fingerprint)

	configure(t, control, bundle, v1alpha1.RoleControlPlane)
	configure(t, worker, bundle, v1alpha1.RoleWorker)

	// A worker needs a control plane at each boot.
	require.NoError(t, control.Inject(talosnode.FaultLost))

	require.NoError(t, apidClient(t, control, bundle, role.Admin).Reboot(timeoutContext(t)))

	cycle(worker)
	patiently.For(t, "the worker to wait", func() bool { return worker.Waits() != "" })

	require.NoError(t, control.Heal())

	waitRunning(t, control)
	waitRunning(t, worker)

	assert.Empty(t, worker.Waits())
	assert.Equal(t, 1, control.Reboots())
	assert.Zero(t, worker.Reboots())
}
