// Package adoption tests how a running cluster is read, with simulated nodes.
package adoption

import (
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/talos/adoption"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption/adoptiontest"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

func wait(t *testing.T, what string, done func() bool) {
	t.Helper()
	testkit.Within(time.Minute).Every(10*time.Millisecond).For(t, what, done)
}

// startCluster starts two control planes and a worker at a network's addresses 1 to 3.
func startCluster(t *testing.T, network string, patches ...string) []*talosnode.Node {
	trustd := &talosnode.Trustd{}
	var nodes []*talosnode.Node
	for number := 1; number <= 3; number++ {
		generated := adoptiontest.Machine(t, 13, number, number < 3, patches...)
		node, err := talosnode.Start(talosnode.Options{
			Name: generated.Hostname, Address: fmt.Sprintf("%s%d:50000", network, number), Trustd: trustd,
			Hardware: talosnode.Hardware{UUID: generated.Identity.UUID, Disks: []talosnode.Disk{{Path: "/dev/sda", SizeBytes: 64e9}}},
		})
		require.NoError(t, err)
		t.Cleanup(node.Close)
		session, err := maintenance.Dial(t.Context(), node.Address())
		require.NoError(t, err)
		_, err = session.ApplyConfiguration(t.Context(), generated.Config, maintenance.ApplyOptions{})
		session.Close()
		require.NoError(t, err)
		nodes = append(nodes, node)
	}
	for _, node := range nodes {
		wait(t, "running", func() bool { return node.Stage() == talosnode.StageRunning })
	}
	return nodes
}

func bootstrap(t *testing.T, nodes []*talosnode.Node) {
	session, err := machine.Dial(t.Context(), nodes[0].Address(), machine.Access{Bundle: adoptiontest.Bundle(t), Role: machine.RoleAdmin})
	require.NoError(t, err)
	defer session.Close()
	require.NoError(t, session.Bootstrap(t.Context()))
	wait(t, "two members of etcd", func() bool { return len(nodes[1].EtcdMembers()) == 2 })
}

func talosconfig(t *testing.T, as role.Role, endpoints ...string) []byte {
	bundle := adoptiontest.Bundle(t)
	pair, err := bundle.GenerateTalosAPIClientCertificate(role.MakeSet(as))
	require.NoError(t, err)
	text, err := clientconfig.NewConfig("factory", endpoints, bundle.Certs.OS.Crt, pair).Bytes()
	require.NoError(t, err)
	return text
}

// startBalancer forwards the connections to an address.
func startBalancer(t *testing.T, address, target string) string {
	listener, err := net.Listen("tcp", address)
	require.NoError(t, err)
	var running sync.WaitGroup
	forward := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		to.Close()
	}
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", target)
			if !assert.NoError(t, err) {
				client.Close()
				continue
			}
			running.Go(func() { forward(server, client) })
			running.Go(func() { forward(client, server) })
		}
	})
	t.Cleanup(func() {
		listener.Close()
		running.Wait()
	})
	return listener.Addr().String()
}

func expectAddresses(t *testing.T, source adoption.Source, want ...string) {
	t.Helper()
	machines, err := adoption.Read(t.Context(), source)
	require.NoError(t, err)
	var have []string
	for _, m := range machines {
		have = append(have, m.Address.String())
	}
	assert.ElementsMatch(t, want, have)
}

func expectRefusal(t *testing.T, source adoption.Source, want string) {
	t.Helper()
	_, err := adoption.Read(t.Context(), source)
	assert.ErrorContains(t, err, want)
}

// Req: L-05
func TestMembersAreFoundThroughAnyEndpoint(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, "127.0.183.")
	source := adoption.Source{Talosconfig: talosconfig(t, role.Admin, "127.0.183.1")}
	expectRefusal(t, source, "etcd responds on none")
	bootstrap(t, nodes)

	_, port, err := net.SplitHostPort(startBalancer(t, "127.0.0.1:0", nodes[1].Address()))
	require.NoError(t, err)
	for _, endpoint := range []string{"127.0.183.3", "localhost:" + port, startBalancer(t, "127.0.183.9:50000", nodes[0].Address())} {
		expectAddresses(t, adoption.Source{Talosconfig: talosconfig(t, role.Admin, endpoint)}, "127.0.183.1", "127.0.183.2", "127.0.183.3")
	}
	expectRefusal(t, adoption.Source{Talosconfig: talosconfig(t, role.Reader, "127.0.183.1")}, "os:admin")

	require.NoError(t, nodes[2].Wipe())
	wait(t, "maintenance", func() bool { return nodes[2].Stage() == talosnode.StageMaintenance })
	source.Nodes = []string{"127.0.183.1", "127.0.183.2", "127.0.183.3"}
	expectRefusal(t, source, "It is not part of the cluster")
}

// Req: L-05
func TestWithoutDiscoveryEtcdMembersMustBeNamed(t *testing.T) {
	t.Parallel()
	bootstrap(t, startCluster(t, "127.0.184.", `cluster: {discovery: {enabled: false}}`))
	source := adoption.Source{Talosconfig: talosconfig(t, role.Admin, "127.0.184.1")}
	expectRefusal(t, source, "etcd has the member")
	source.Nodes = []string{"127.0.184.1", "127.0.184.2"}
	expectAddresses(t, source, source.Nodes...)
}

// Req: L-05
func TestMachineOfAnotherCAIsNotRead(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, "127.0.185.")
	config, err := clientconfig.FromBytes(talosconfig(t, role.Admin, nodes[0].Address()))
	require.NoError(t, err)
	bundle := adoptiontest.Bundle(t)
	config.Contexts["factory"].CA = base64.StdEncoding.EncodeToString(bundle.Certs.K8s.Crt)
	text, err := config.Bytes()
	require.NoError(t, err)
	expectRefusal(t, adoption.Source{Talosconfig: text}, "Untrusted")
}
