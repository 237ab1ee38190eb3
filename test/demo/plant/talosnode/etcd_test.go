package talosnode_test

import (
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	talosruntime "github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

// configure applies a node's first configuration and waits for apid.
func configure(t *testing.T, node *talosnode.Node, bundle *secrets.Bundle, role v1alpha1.MachineRole) {
	t.Helper()

	_, err := dial(t, node.Address()).ApplyConfiguration(timeoutContext(t), configuration(t, bundle, role, nil), maintenance.ApplyOptions{})
	require.NoError(t, err)

	waitRunning(t, node)
}

func waitRunning(t *testing.T, node *talosnode.Node) {
	t.Helper()

	patiently.For(t, "apid", func() bool { return node.Stage() == talosnode.StageRunning })
}

func machineStatus(t *testing.T, c *client.Client) talosruntime.MachineStatusSpec {
	t.Helper()

	status, err := safe.StateGetByID[*talosruntime.MachineStatus](timeoutContext(t), c.COSI, talosruntime.MachineStatusID)
	require.NoError(t, err)

	return *status.TypedSpec()
}

func members(t *testing.T, c *client.Client, local bool) ([]string, error) {
	t.Helper()

	resp, err := c.EtcdMemberList(timeoutContext(t), &machineapi.EtcdMemberListRequest{QueryLocal: local})
	if err != nil {
		return nil, err
	}

	var out []string
	for _, m := range resp.GetMessages()[0].GetMembers() {
		out = append(out, m.GetHostname())
	}

	return out, nil
}

// Req: T-15
func TestControlPlanesJoinBootstrappedEtcd(t *testing.T) {
	bundle := anyBundle(t)
	trustd := &talosnode.Trustd{}
	node := func(address string) *talosnode.Node {
		return start(t, func(o *talosnode.Options) {
			o.Trustd = trustd
			o.Address = address
			o.Name = address
		})
	}
	first := node("127.0.60.11:0")
	second := node("127.0.60.12:0")
	worker := node("127.0.60.13:0")

	configure(t, first, bundle, v1alpha1.RoleControlPlane)
	configure(t, second, bundle, v1alpha1.RoleControlPlane)
	configure(t, worker, bundle, v1alpha1.RoleWorker)

	admin := apidClient(t, first, bundle, role.Admin)
	reader := apidClient(t, second, bundle, role.Reader)
	workerClient := apidClient(t, worker, bundle, role.Reader)

	// The rendered configuration enables discovery, so the node finds control planes although no etcd
	// listens.
	_, err := members(t, reader, false)
	assert.Equal(t, codes.Unavailable, client.StatusCode(err), "members before the bootstrap")
	assert.ErrorContains(t, err, ":2379", "members before the bootstrap")

	_, err = members(t, reader, true)
	assert.Equal(t, codes.DeadlineExceeded, client.StatusCode(err), "local members before the bootstrap")

	_, err = members(t, workerClient, false)
	assert.Equal(t, codes.Unimplemented, client.StatusCode(err), "members of a worker")

	status := machineStatus(t, reader)
	assert.Equal(t, talosruntime.MachineStageRunning, status.Stage, "a control plane without etcd")
	assert.False(t, status.Status.Ready, "a control plane without etcd")
	assert.NotEmpty(t, status.Status.UnmetConditions, "a control plane without etcd")
	assert.Equal(t, "running", second.MachineStage(), "a control plane without etcd")

	status = machineStatus(t, workerClient)
	assert.Equal(t, talosruntime.MachineStageRunning, status.Stage, "a worker without Kubernetes")
	assert.False(t, status.Status.Ready, "a worker without Kubernetes")

	require.NoError(t, first.Inject(talosnode.FaultBusy))

	err = admin.Bootstrap(timeoutContext(t), &machineapi.BootstrapRequest{})
	assert.Equal(t, codes.FailedPrecondition, client.StatusCode(err), "bootstrap of a busy node")
	assert.ErrorContains(t, err, "bootstrap is not available yet")

	require.NoError(t, first.Heal())

	require.NoError(t, admin.Bootstrap(timeoutContext(t), &machineapi.BootstrapRequest{}))

	err = admin.Bootstrap(timeoutContext(t), &machineapi.BootstrapRequest{})
	assert.Equal(t, codes.AlreadyExists, client.StatusCode(err), "a second bootstrap")

	// A control plane that has not joined yet returns the members of its cluster's etcd.
	list, err := members(t, reader, false)
	require.NoError(t, err, "members")
	assert.Contains(t, list, first.Hostname(), "members")

	patiently.For(t, "the second member", func() bool { return len(second.EtcdMembers()) == 2 })

	list, err = members(t, reader, true)
	require.NoError(t, err, "members")
	assert.Equal(t, []string{first.Hostname(), second.Hostname()}, list, "members")

	secondAdmin := apidClient(t, second, bundle, role.Admin)
	err = secondAdmin.Bootstrap(timeoutContext(t), &machineapi.BootstrapRequest{})
	assert.Equal(t, codes.AlreadyExists, client.StatusCode(err), "bootstrap of a member")

	for _, c := range []*client.Client{admin, reader, workerClient} {
		status := machineStatus(t, c)
		assert.Equal(t, talosruntime.MachineStageRunning, status.Stage, "after the bootstrap")
		assert.True(t, status.Status.Ready, "after the bootstrap")
	}

	assert.Equal(t, 1, first.Bootstraps())
	assert.Zero(t, second.Bootstraps())
	assert.Equal(t, 3, first.Calls("Bootstrap"))
	assert.Equal(t, 1, second.Calls("Bootstrap"))

	// One of two members is no majority.
	require.NoError(t, first.Inject(talosnode.FaultClosed))

	_, err = members(t, reader, true)
	assert.Equal(t, codes.Unavailable, client.StatusCode(err), "members without a majority")
	assert.ErrorContains(t, err, "no leader", "members without a majority")

	require.NoError(t, first.Heal())

	require.NoError(t, second.Wipe())

	require.NoError(t, first.Wipe())

	assert.Nil(t, first.EtcdMembers(), "members of an etcd whose data is gone")
	assert.Nil(t, second.EtcdMembers())
}

// A client must not do this. A real node cannot detect it either.
func TestBootstrapBeforeJoinCreatesSecondEtcd(t *testing.T) {
	bundle := anyBundle(t)
	trustd := &talosnode.Trustd{}
	node := func(address string) *talosnode.Node {
		return start(t, func(o *talosnode.Options) {
			o.Trustd = trustd
			o.Address = address
			o.Name = address
			o.EtcdJoin = time.Hour
		})
	}
	first := node("127.0.60.14:0")
	second := node("127.0.60.15:0")

	for _, n := range []*talosnode.Node{first, second} {
		configure(t, n, bundle, v1alpha1.RoleControlPlane)

		require.NoError(t, apidClient(t, n, bundle, role.Admin).Bootstrap(timeoutContext(t), &machineapi.BootstrapRequest{}))
	}

	assert.Len(t, first.EtcdMembers(), 1)
	assert.Len(t, second.EtcdMembers(), 1)
	assert.Equal(t, 2, first.Bootstraps()+second.Bootstraps())
}

func TestBootstrapFailsUntilNodeHasBooted(t *testing.T) {
	bundle := anyBundle(t)
	node := start(t, func(o *talosnode.Options) { o.Boot = 300 * time.Millisecond })
	configure(t, node, bundle, v1alpha1.RoleControlPlane)

	admin := apidClient(t, node, bundle, role.Admin)
	err := admin.Bootstrap(timeoutContext(t), &machineapi.BootstrapRequest{})
	assert.Equal(t, codes.FailedPrecondition, client.StatusCode(err), "bootstrap while booting")

	patiently.For(t, "bootstrap", func() bool { return admin.Bootstrap(timeoutContext(t), &machineapi.BootstrapRequest{}) == nil })
}
