//go:build extended

package acceptance

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/etcd"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/test/demo/plant/kubelet"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/framework/installation"
	"github.com/fieldplane/fieldplane/test/framework/localcluster"
	"github.com/fieldplane/fieldplane/test/talos/machines"
)

const (
	// simulatedEndpoint is like a virtual address of the control planes.
	simulatedEndpoint = "127.0.127.100:6443"
	// serviceIP is the address of the server's Service.
	serviceIP  = "127.0.127.101"
	serverName = "fieldplane-apiserver"
)

// serverScript starts the server with the flags that it needs on loopback. It takes the program and a kubeconfig.
const serverScript = `#!/bin/sh
[ "$1" = snapshot ] || set -- "$@" --kubeconfig='%[2]s' --bind-address="$LOCAL_POD_IP" --allow-loopback-machines
exec '%[1]s' "$@"
`

func simulatedMachines() machines.Simulation {
	return machines.Simulation{
		First: netip.MustParseAddr("127.0.127.1"), Count: clusterSize, Options: talosnode.Options{TalosVersion: *talosVersion},
	}
}

// simulator supplies what simulated machines lack: one real Kubernetes, whose pods are processes, and a route to the server's pod.
type simulator struct {
	cluster *localcluster.Cluster
	named   []*machine
	dir     string
	// strayConnections counts the connections to a machine that is not named.
	strayConnections atomic.Int32
}

// startSimulator starts the cluster that the machines will join. stopMachines is called before the cluster stops.
func startSimulator(t *testing.T, s *site, stopMachines func()) *simulator {
	// The path of t.TempDir is too long for sockets.
	dir, err := os.MkdirTemp("", "fp")
	require.NoError(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("the logs of the simulated cluster are in", filepath.Join(dir, "log"))
			return
		}
		os.RemoveAll(dir)
	})
	sim := &simulator{named: s.named, dir: dir}
	ctx, cancel := context.WithTimeout(t.Context(), s.single)
	defer cancel()
	sim.cluster, err = localcluster.Start(ctx, localcluster.Options{
		Dir: sim.path("cluster"), LogDir: sim.path("log"), ClaimDir: sim.path("claims"), BinDir: s.bin, PodBinDir: sim.path("bin"),
		Endpoint: netip.MustParseAddrPort(simulatedEndpoint),
		// Notice a dead machine sooner.
		ExtraArgs: map[string][]string{"kube-controller-manager": {"--node-monitor-grace-period=30s"}},
	})
	require.NoError(t, err)
	t.Cleanup(sim.cluster.Stop)
	t.Cleanup(stopMachines)

	// init uses these secrets. They have the CA of the cluster.
	secrets, err := render.GenerateBundle(*talosVersion)
	require.NoError(t, err)
	secrets, err = kubelet.Bundle(sim.cluster, secrets)
	require.NoError(t, err)
	s.writeFile(t, "plant/secrets.yaml", secrets)

	forward(t, simulatedEndpoint, sim.cluster.Address)
	for _, m := range s.named {
		kubelet.Attach(m.Node, sim.cluster)
		forward(t, apiServerOf(m), func() string { return sim.apiServerBehind(m.Node) })
	}
	neighbour := netip.AddrPortFrom(s.named[clusterSize-1].Address.Next(), constants.ApidPort)
	forward(t, neighbour.String(), func() string {
		sim.strayConnections.Add(1)
		return ""
	})
	sim.prepareServer(t, s.bin)
	return sim
}

func (sim *simulator) path(name string) string { return filepath.Join(sim.dir, name) }

// apiServerBehind returns the address of the real API server while the machine would run one, else "".
func (sim *simulator) apiServerBehind(node *talosnode.Node) string {
	if !node.ServesKubernetes() {
		return ""
	}
	return sim.cluster.Address()
}

// prepareServer lets the pods that init installs run unchanged. init applies its manifests on top of these objects.
func (sim *simulator) prepareServer(t *testing.T, bin string) {
	core := sim.cluster.Client().CoreV1()
	named := metav1.ObjectMeta{Name: serverName}
	system := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: installation.Namespace}}
	_, err := core.Namespaces().Create(t.Context(), system, metav1.CreateOptions{})
	require.NoError(t, err)
	_, err = core.ServiceAccounts(system.Name).Create(t.Context(), &corev1.ServiceAccount{ObjectMeta: named}, metav1.CreateOptions{})
	require.NoError(t, err)
	service := &corev1.Service{ObjectMeta: named, Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeExternalName, ExternalName: serviceIP}}
	_, err = core.Services(system.Name).Create(t.Context(), service, metav1.CreateOptions{})
	require.NoError(t, err)
	forward(t, serviceIP+":443", sim.serverPod)

	kubeconfig, err := sim.cluster.ServiceAccountKubeconfig(t.Context(), system.Name, serverName)
	require.NoError(t, err)
	require.NoError(t, os.Mkdir(sim.path("bin"), 0o700))
	script := fmt.Appendf(nil, serverScript, filepath.Join(bin, serverName), kubeconfig)
	require.NoError(t, os.WriteFile(sim.path("bin/"+serverName), script, 0o700))
	for _, program := range []string{"io-probe", "unit-runtime"} {
		require.NoError(t, os.Symlink(filepath.Join(bin, program), sim.path("bin/"+program)))
	}
}

// serverPod returns the address of the server's pod, or "".
func (sim *simulator) serverPod() string {
	ctx, cancel := context.WithTimeout(context.Background(), dialLimit)
	defer cancel()
	selector := metav1.ListOptions{LabelSelector: "app.kubernetes.io/name=" + serverName}
	pods, err := sim.cluster.Client().CoreV1().Pods(installation.Namespace).List(ctx, selector)
	if err != nil {
		return ""
	}
	for _, pod := range pods.Items {
		if pod.Status.Phase == corev1.PodRunning {
			return net.JoinHostPort(pod.Status.PodIP, "8443")
		}
	}
	return ""
}

// copyEtcd gives the machines the present data of the real etcd, for their next snapshots.
func (sim *simulator) copyEtcd(t *testing.T) {
	client, err := etcd.Endpoints{Servers: []string{sim.cluster.EtcdEndpoint()}}.Dial()
	require.NoError(t, err)
	defer client.Close()
	stream, err := client.Snapshot(t.Context())
	require.NoError(t, err)
	defer stream.Close()
	snapshot, err := io.ReadAll(stream)
	require.NoError(t, err)
	sim.named[0].Node.SetEtcdSnapshot(snapshot)
}

// restoreEtcd removes all volumes, as a reset does, and starts the real etcd from a snapshot. Call it while no kubelet runs.
func (sim *simulator) restoreEtcd(t *testing.T, file string) {
	require.NoError(t, os.Rename(sim.path("claims"), sim.path("erased")))
	require.NoError(t, sim.cluster.ReplaceEtcd(t.Context(), func(dataDir string) error {
		_, err := etcd.Restore(t.Context(), etcd.RestoreOptions{Snapshot: file, DataDir: dataDir, Prefix: "/acceptance"})
		return err
	}))
}

// expectEtcdFrom checks that the machines have got the snapshot from which the real etcd has started.
func (sim *simulator) expectEtcdFrom(t *testing.T, file string) {
	snapshot, err := os.ReadFile(file)
	require.NoError(t, err)
	require.True(t, bytes.Equal(snapshot, sim.named[0].Node.EtcdSnapshot()), "the machines have another etcd than %s", file)
}

// expectNoDamage checks what only a simulator can show.
func (sim *simulator) expectNoDamage(t *testing.T) {
	t.Helper()
	assert.Zero(t, sim.strayConnections.Load(), "connections to a machine that is not named")
	assert.Zero(t, sim.named[0].Node.EtcdOutages(), "losses of the quorum")
	for _, m := range sim.named {
		if m.hostname != "" {
			assert.NotEmpty(t, m.Node.SystemDisk(), "talos#8993: the whole disk of %s was erased", m.hostname)
		}
	}
}
