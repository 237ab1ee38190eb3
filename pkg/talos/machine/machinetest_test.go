package machine_test

import (
	"context"
	"fmt"
	"reflect"
	"sync"
	"testing"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

const address = "192.0.2.1:50000"

func cluster(ca string) *secrets.Bundle {
	return &secrets.Bundle{Certs: &secrets.Certs{OS: &x509.PEMEncodedCertificateAndKey{Crt: []byte(ca)}}}
}

func dialed(t *testing.T, network *machinetest.Network, role machine.Role) machine.Client {
	t.Helper()
	client, err := network.Dial(t.Context(), address, machine.Access{Bundle: cluster("a"), Role: role})
	require.NoError(t, err)
	return client
}

// Req: T-19
func TestDialClassifiesNodes(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(*machinetest.Network)
		access machine.Access
		want   nodeerror.Class
	}{
		{"no node", func(*machinetest.Network) {}, machine.Access{Bundle: cluster("a"), Role: machine.RoleReader}, nodeerror.Unreachable},
		{"node without a cluster", func(n *machinetest.Network) { n.Node(address) },
			machine.Access{Bundle: cluster("a"), Role: machine.RoleReader},
			""},
		{"node of the same cluster", func(n *machinetest.Network) { n.Node(address).OfCluster(cluster("a")) },
			machine.Access{Bundle: cluster("a"), Role: machine.RoleReader}, ""},
		{"node of another cluster", func(n *machinetest.Network) { n.Node(address).OfCluster(cluster("b")) },
			machine.Access{Bundle: cluster("a"), Role: machine.RoleReader}, nodeerror.Untrusted},
		{"removed node", func(n *machinetest.Network) { n.Node(address); n.Put(address, nil) },
			machine.Access{Bundle: cluster("a"), Role: machine.RoleReader}, nodeerror.Unreachable},
		{"node in maintenance mode", func(n *machinetest.Network) { n.Node(address).Fail(machine.OpDial, nodeerror.InMaintenance) },
			machine.Access{Bundle: cluster("a"), Role: machine.RoleReader}, nodeerror.InMaintenance},
		{"recovered node", func(n *machinetest.Network) {
			n.Node(address).Fail(machine.OpDial, nodeerror.Unreachable).Recover(machine.OpDial)
		}, machine.Access{Bundle: cluster("a"), Role: machine.RoleReader}, ""},
		{"bundle missing", func(n *machinetest.Network) { n.Node(address) }, machine.Access{Role: machine.RoleReader},
			nodeerror.InvalidAccess},
		{"role missing", func(n *machinetest.Network) { n.Node(address) }, machine.Access{Bundle: cluster("a")}, nodeerror.InvalidAccess},
	} {
		network := machinetest.NewNetwork()
		tc.change(network)
		_, err := network.Dial(t.Context(), address, tc.access)
		assert.Equal(t, tc.want, nodeerror.ClassOf(err), tc.name)
		assert.Equal(t, tc.want == "", err == nil, tc.name)

		assert.Equal(t, []machinetest.Call{{Op: machine.OpDial, Address: address, Role: tc.access.Role}}, network.Dials(), tc.name)
	}
}

func TestOperationNeedsRole(t *testing.T) {
	for role, want := range map[machine.Role]map[machine.Op]bool{
		machine.RoleReader: {machine.OpIdentity: true, machine.OpStatus: true, machine.OpEtcdMembers: true},
		machine.RoleOperator: {
			machine.OpIdentity: true, machine.OpStatus: true, machine.OpEtcdMembers: true, machine.OpReboot: true, machine.OpPull: true,
		},
		machine.RoleAdmin: {
			machine.OpIdentity: true, machine.OpStatus: true, machine.OpEtcdMembers: true, machine.OpReboot: true, machine.OpPull: true,
			machine.OpConfiguration: true, machine.OpTry: true, machine.OpApply: true, machine.OpBootstrap: true,
		},
	} {
		for op, call := range map[machine.Op]func(context.Context, machine.Client) error{
			machine.OpIdentity:      func(ctx context.Context, c machine.Client) error { _, err := c.Identity(ctx); return err },
			machine.OpStatus:        func(ctx context.Context, c machine.Client) error { _, err := c.Status(ctx); return err },
			machine.OpEtcdMembers:   func(ctx context.Context, c machine.Client) error { _, err := c.EtcdMembers(ctx); return err },
			machine.OpConfiguration: func(ctx context.Context, c machine.Client) error { _, err := c.Configuration(ctx); return err },
			machine.OpTry: func(ctx context.Context, c machine.Client) error {
				_, err := c.Apply(ctx, nil, machine.ModeAuto, true)
				return err
			},
			machine.OpApply: func(ctx context.Context, c machine.Client) error {
				_, err := c.Apply(ctx, nil, machine.ModeNoReboot, false)
				return err
			},
			machine.OpBootstrap: func(ctx context.Context, c machine.Client) error { return c.Bootstrap(ctx) },
			machine.OpReboot:    func(ctx context.Context, c machine.Client) error { return c.Reboot(ctx) },
			machine.OpPull:      func(ctx context.Context, c machine.Client) error { return c.PullImage(ctx, machine.Image{}) },
		} {
			network := machinetest.NewNetwork()
			network.Node(address).SetEtcd(machine.EtcdMember{ID: 1})
			err := call(t.Context(), dialed(t, network, role))
			assert.NotEqual(t, want[op], nodeerror.ClassOf(err) == nodeerror.Denied, "%s as %s: %v", op, role, err)
			calls := network.Node(address).Calls(op)
			require.Len(t, calls, 1, "%s as %s", op, role)
			assert.Equal(t, role, calls[0].Role, op)
			assert.Equal(t, address, calls[0].Address, "%s as %s", op, role)
		}
	}
}

func TestApplyFollowsMode(t *testing.T) {
	for _, tc := range []struct {
		mode    machine.Mode
		dryRun  bool
		reboots bool
		want    machine.Mode // empty: rejected
		running string
		staged  string
		boots   int
	}{
		{mode: machine.ModeAuto, dryRun: true, want: machine.ModeNoReboot, running: "old"},
		{mode: machine.ModeAuto, dryRun: true, reboots: true, want: machine.ModeReboot, running: "old"},
		{mode: machine.ModeAuto, want: machine.ModeNoReboot, running: "new"},
		{mode: machine.ModeAuto, reboots: true, want: machine.ModeReboot, running: "new", boots: 1},
		{mode: machine.ModeNoReboot, want: machine.ModeNoReboot, running: "new"},
		{mode: machine.ModeNoReboot, reboots: true, running: "old"},
		{mode: machine.ModeStaged, want: machine.ModeStaged, running: "old", staged: "new"},
		{mode: machine.ModeReboot, running: "old"},
	} {
		network := machinetest.NewNetwork()
		node := network.Node(address).SetConfiguration([]byte("old")).SetWarnings("beware").
			NeedsReboot(func(running, next []byte) bool {
				return tc.reboots && string(running) == "old" && string(next) == "new"
			})

		have, err := dialed(t, network, machine.RoleAdmin).Apply(t.Context(), []byte("new"), tc.mode, tc.dryRun)
		if tc.want == "" {
			assert.Equal(t, nodeerror.Rejected, nodeerror.ClassOf(err), tc)
		} else if want := (maintenance.ApplyResult{Mode: string(tc.want), Warnings: []string{"beware"}}); err != nil ||
			!reflect.DeepEqual(have, want) {
			t.Errorf("%+v: have %+v, %v", tc, have, err)
		}

		running, staged := node.Configuration()
		assert.Equal(t, tc.running, string(running), tc)
		assert.Equal(t, tc.staged, string(staged), tc)
		assert.Equal(t, tc.boots, node.Boots(), tc)
	}
}

func TestRebootAppliesStagedConfiguration(t *testing.T) {
	network := machinetest.NewNetwork()
	node := network.Node(address).SetConfiguration([]byte("old"))
	client := dialed(t, network, machine.RoleAdmin)
	other := dialed(t, network, machine.RoleReader)
	_, err := client.Apply(t.Context(), []byte("new"), machine.ModeStaged, false)
	require.NoError(t, err)
	require.NoError(t, client.Reboot(t.Context()))

	for _, c := range []machine.Client{client, other} {
		_, err := c.Status(t.Context())
		assert.Equal(t, nodeerror.Unreachable, nodeerror.ClassOf(err), "the session still works after the reboot")
	}
	running, staged := node.Configuration()
	assert.Equal(t, "new", string(running))
	assert.Nil(t, staged)

	again := dialed(t, network, machine.RoleReader)
	again.Close()
	_, err = again.Status(t.Context())
	assert.Equal(t, nodeerror.Unreachable, nodeerror.ClassOf(err), "a closed session responds")
}

func TestEtcdIsBootstrappedOnce(t *testing.T) {
	network := machinetest.NewNetwork()
	node := network.Node(address).SetStatus(machine.Status{Hostname: "cp-1"})
	client := dialed(t, network, machine.RoleAdmin)
	_, err := client.EtcdMembers(t.Context())
	assert.Equal(t, nodeerror.NotBootstrapped, nodeerror.ClassOf(err), "before")
	require.NoError(t, client.Bootstrap(t.Context()))
	have, err := client.EtcdMembers(t.Context())
	require.NoError(t, err, "after")
	assert.Equal(t, []machine.EtcdMember{{ID: 1, Hostname: "cp-1"}}, have, "after")
	err = client.Bootstrap(t.Context())
	assert.Equal(t, nodeerror.AlreadyBootstrapped, nodeerror.ClassOf(err), "again")
	node.SetEtcd()
	assert.NoError(t, client.Bootstrap(t.Context()), "node without data")
}

func TestHooksRunBeforeAndAfterOperation(t *testing.T) {
	network := machinetest.NewNetwork()
	lost := &nodeerror.Error{Class: nodeerror.OutcomeUnknown}
	node := network.Node(address)
	node.After(machine.OpBootstrap, func(context.Context, machinetest.Call) error { return lost })
	client := dialed(t, network, machine.RoleAdmin)
	assert.ErrorIs(t, client.Bootstrap(t.Context()), lost)

	_, err := client.EtcdMembers(t.Context())
	assert.NoError(t, err, "the bootstrap was lost with its response")
	// A hook can change the node between two calls of a session.
	node.Before(machine.OpApply, func(context.Context, machinetest.Call) error {
		node.SetHardware(maintenance.Hardware{UUID: "another"})
		return nil
	})

	_, err = client.Apply(t.Context(), nil, machine.ModeNoReboot, false)
	require.NoError(t, err)
	hw, err := client.Identity(t.Context())
	require.NoError(t, err)
	assert.Equal(t, "another", hw.UUID)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = client.Status(ctx)
	assert.Equal(t, nodeerror.Unreachable, nodeerror.ClassOf(err), "after the context's end")

	node.ForgetCalls()
	assert.Nil(t, node.Calls())
}

func TestNetworkIsSafeForConcurrentUse(t *testing.T) {
	network := machinetest.NewNetwork()
	var wait sync.WaitGroup
	for i := range 8 {
		wait.Go(func() {
			at := fmt.Sprintf("192.0.2.%d", i%3)
			network.Node(at).SetStatus(machine.Status{Hostname: at}).SetConfiguration([]byte(at)).Fail(machine.OpReboot, nodeerror.Busy)
			client, err := network.Dial(t.Context(), at, machine.Access{Bundle: cluster("a"), Role: machine.RoleAdmin})
			if err != nil {
				t.Error(err)
				return
			}
			status, err := client.Status(t.Context())
			if assert.NoError(t, err) {
				assert.Equal(t, at, status.Hostname)
			}
			err = client.Reboot(t.Context())
			assert.Equal(t, nodeerror.Busy, nodeerror.ClassOf(err))
			network.Node(at).Calls()
			network.Dials()
		})
	}
	wait.Wait()
}

func TestMissingImageIsNeitherPulledNorRun(t *testing.T) {
	network := machinetest.NewNetwork()
	node := network.Node(address).SetMissingImages("api:v2")
	client := dialed(t, network, machine.RoleOperator)
	require.NoError(t, client.PullImage(t.Context(), machine.Image{Name: "api:v1", System: true}))
	assert.Equal(t, machine.Image{Name: "api:v1", System: true}, node.Calls(machine.OpPull)[0].Image)
	assert.Equal(t, nodeerror.Rejected, nodeerror.ClassOf(client.PullImage(t.Context(), machine.Image{Name: "api:v2"})))

	for _, tc := range []struct{ role, image, want string }{
		{"controlplane", "api:v1", "api:v1"},
		{"controlplane", "api:v2", ""},
		{"worker", "api:v1", ""},
	} {
		const config = "version: v1alpha1\nmachine: {type: %s}\ncluster: {apiServer: {image: %q}}"
		node.SetConfiguration(fmt.Appendf(nil, config, tc.role, tc.image))
		status, err := client.Status(t.Context())
		require.NoError(t, err)
		assert.Equal(t, tc.want, status.ControlPlaneImages["kube-apiserver"], tc)
	}
}
