package talosnode_test

import (
	"net"
	"testing"

	"github.com/cosi-project/runtime/pkg/safe"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	talosconfig "github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

const (
	controlIP = "127.0.60.51"
	workerIP  = "127.0.60.52"
)

// startIn starts and configures a node that shares a Trustd with others.
func startIn(t *testing.T, trustd *talosnode.Trustd, ip string, bundle *secrets.Bundle, role v1alpha1.MachineRole) *talosnode.Node {
	t.Helper()

	node := start(t, func(o *talosnode.Options) {
		o.Name = ip
		o.Address = net.JoinHostPort(ip, "0")
		o.Trustd = trustd
	})
	configure(t, node, bundle, role)

	return node
}

func TestNodesDiscoverMembersOfTheirCluster(t *testing.T) {
	t.Parallel()

	bundle := anyBundle(t)
	trustd := &talosnode.Trustd{}
	control := startIn(t, trustd, controlIP, bundle, v1alpha1.RoleControlPlane)
	worker := startIn(t, trustd, workerIP, bundle, v1alpha1.RoleWorker)
	stranger := startIn(t, trustd, "127.0.60.53", bundle, v1alpha1.RoleWorker)
	require.NoError(t, stranger.PatchConfiguration([]byte("cluster: {id: other}")))

	discovered := func(node *talosnode.Node) map[string]string {
		list, err := safe.StateListAll[*cluster.Member](timeoutContext(t), apidClient(t, node, bundle, role.Reader).COSI)
		require.NoError(t, err)

		out := make(map[string]string)
		for member := range list.All() {
			out[member.Metadata().ID()] = member.TypedSpec().MachineType.String() + " " + member.TypedSpec().Addresses[0].String()
		}

		return out
	}

	require.NoError(t, worker.PatchConfiguration([]byte("apiVersion: v1alpha1\nkind: HostnameConfig\nauto: off\nhostname: W1.example")))

	both := map[string]string{control.Hostname(): "controlplane " + controlIP, "w1": "worker " + workerIP}
	assert.Equal(t, both, discovered(control))
	assert.Equal(t, both, discovered(worker))

	inject(t, worker, talosnode.FaultClosed)
	assert.Equal(t, both, discovered(control), "a member that is down")

	require.NoError(t, worker.Wipe())
	assert.Len(t, discovered(control), 1, "after a wipe")

	require.NoError(t, control.PatchConfiguration([]byte("cluster: {discovery: {enabled: false}}")))
	assert.Empty(t, discovered(control), "without discovery")
}

func TestOnlyControlPlanesForwardCalls(t *testing.T) {
	t.Parallel()

	bundle := anyBundle(t)
	trustd := &talosnode.Trustd{}
	control := startIn(t, trustd, controlIP, bundle, v1alpha1.RoleControlPlane)
	worker := startIn(t, trustd, workerIP, bundle, v1alpha1.RoleWorker)

	for _, tc := range []struct {
		name     string
		endpoint *talosnode.Node
		role     role.Role
		target   string
		code     codes.Code
		want     string
	}{
		{"to a worker", control, role.Admin, workerIP, codes.OK, "worker"},
		{"by host name", control, role.Admin, worker.Hostname(), codes.OK, "worker"},
		{"to itself", control, role.Admin, controlIP, codes.OK, "controlplane"},
		{"with the role of the caller", control, role.Reader, workerIP, codes.PermissionDenied, ""},
		{"to an unknown address", control, role.Admin, "127.0.60.59", codes.Unavailable, ""},
		{"with a port", control, role.Admin, worker.Address(), codes.Internal, ""},
		{"a worker answers for itself", worker, role.Admin, workerIP, codes.OK, "worker"},
		{"but not for others", worker, role.Admin, controlIP, codes.PermissionDenied, ""},
	} {
		ctx := client.WithNode(timeoutContext(t), tc.target)
		cosi := apidClient(t, tc.endpoint, bundle, tc.role).COSI
		config, err := safe.StateGetByID[*talosconfig.MachineConfig](ctx, cosi, talosconfig.ActiveID)
		require.Equal(t, tc.code, client.StatusCode(err), "%s: %v", tc.name, err)

		if err == nil {
			assert.Equal(t, tc.want, config.Config().Machine().Type().String(), tc.name)
		}
	}

	reader := apidClient(t, control, bundle, role.Reader)
	all := client.WithNodes(timeoutContext(t), controlIP, workerIP)

	_, err := safe.StateListAll[*cluster.Member](all, reader.COSI)
	assert.Equal(t, codes.InvalidArgument, client.StatusCode(err), "resources of several nodes")

	listing, err := reader.LS(all, &machineapi.ListRequest{Root: "/var/lib/etcd"})
	require.NoError(t, err)

	for _, ip := range []string{controlIP, workerIP} {
		entry, err := listing.Recv()
		require.NoError(t, err)
		assert.Equal(t, ip, entry.GetMetadata().GetHostname())
		assert.Equal(t, ip == workerIP, entry.GetMetadata().GetError() != "", "only a control plane has the directory")
	}

	inject(t, worker, talosnode.FaultClosed)

	versions, err := reader.Version(all)
	assert.ErrorContains(t, err, workerIP)
	require.Len(t, versions.GetMessages(), 1)
	assert.Equal(t, controlIP, versions.GetMessages()[0].GetMetadata().GetHostname())
}
