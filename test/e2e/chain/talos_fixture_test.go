//go:build extended

package chain

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	typed "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/installation"
)

const (
	clusterName = "plant"
	talosDisk   = "/dev/nvme0n1"
	newContract = "v1.14"

	// sweepLimit is the time for a requested sweep. Other sweeps may run first, and unresponsive addresses take seconds.
	// On a busy machine, a sweep can miss a node, which the next one finds a minute later.
	sweepLimit = 2 * time.Minute
	// configureLimit is the time from an approval to its result, including retries.
	configureLimit = 60 * time.Second
)

// secretsBundle returns the bundle that all tests share, because generating one takes seconds.
var secretsBundle = sync.OnceValue(func() []byte {
	data, err := render.GenerateBundle(newContract)
	if err != nil {
		panic(err)
	}
	return data
})

// cell is a namespace with one TalosCluster.
type cell struct {
	namespace string
	clusters  typed.TalosClusterInterface
	machines  typed.TalosMachineInterface
}

func addresses(list ...string) v1alpha1.TalosDiscovery {
	return v1alpha1.TalosDiscovery{Addresses: list}
}

// newCell creates a cluster that discovers machines in the ranges. withBundle creates its bundle.
func newCell(t *testing.T, ranges v1alpha1.TalosDiscovery) cell {
	t.Helper()
	return newCellOf(t, newContract, ranges)
}

func newCellOf(t *testing.T, contract string, ranges v1alpha1.TalosDiscovery) cell {
	t.Helper()
	kubernetes := "v1.36.0"
	if contract < "v1.13" {
		kubernetes = "v1.34.0"
	}
	namespace := env.Namespace(t)
	client := env.Admin(t)
	c := cell{
		namespace: namespace,
		clusters:  client.TalosV1alpha1().TalosClusters(namespace),
		machines:  client.TalosV1alpha1().TalosMachines(namespace),
	}
	_, err := c.clusters.Create(t.Context(), &v1alpha1.TalosCluster{
		ObjectMeta: metav1.ObjectMeta{Name: clusterName},
		Spec: v1alpha1.TalosClusterSpec{
			ControlPlaneEndpoint: "https://127.0.70.1:6443",
			SecretsRef:           v1alpha1.SecretReference{Name: c.secretName()},
			VersionContract:      contract,
			KubernetesVersion:    kubernetes,
			Discovery:            ranges,
		},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	// Otherwise sweeps of the next tests would wait for this test's machines.
	t.Cleanup(func() { _ = c.clusters.Delete(context.Background(), clusterName, metav1.DeleteOptions{}) })
	return c
}

func (c cell) secretName() string { return c.namespace + "-bundle" }

func (c cell) bundleLabel() map[string]string {
	return map[string]string{bundle.ClusterLabel: c.namespace + "." + clusterName}
}

// withBundle creates the cluster's secrets bundle in the server's namespace.
func (c cell) withBundle(t *testing.T, data []byte) cell {
	t.Helper()
	c.putSecret(t, installation.Namespace, c.bundleLabel(), data)
	return c
}

func (c cell) putSecret(t *testing.T, namespace string, labels map[string]string, data []byte) {
	t.Helper()
	secrets := env.Host().CoreV1().Secrets(namespace)
	secret := &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Name: c.secretName(), Labels: labels},
		Data:       map[string][]byte{bundle.Key: data},
	}
	_, err := secrets.Create(t.Context(), secret, metav1.CreateOptions{})
	if apierrors.IsAlreadyExists(err) {
		_, err = secrets.Update(t.Context(), secret, metav1.UpdateOptions{})
	}
	require.NoError(t, err)
	t.Cleanup(func() { _ = secrets.Delete(context.Background(), c.secretName(), metav1.DeleteOptions{}) })
}

func (c cell) declare(t *testing.T, ranges v1alpha1.TalosDiscovery) *v1alpha1.TalosCluster {
	t.Helper()
	patch, err := json.Marshal([]map[string]any{{"op": "replace", "path": "/spec/discovery", "value": ranges}})
	require.NoError(t, err)
	cluster, err := c.clusters.Patch(t.Context(), clusterName, types.JSONPatchType, patch, metav1.PatchOptions{})
	require.NoError(t, err)
	return cluster
}

// waitForSweep waits until a sweep of the current spec has ended.
func (c cell) waitForSweep(t *testing.T) *v1alpha1.TalosCluster {
	t.Helper()
	return kubekit.WatchUntil(t, sweepLimit, clusterName, c.clusters.Watch, func(cluster *v1alpha1.TalosCluster) string {
		d := cluster.Status.Discovery
		if d == nil || d.CompletedAt == nil || cluster.Status.ObservedGeneration != cluster.Generation {
			return fmt.Sprintf("no sweep of generation %d has ended", cluster.Generation)
		}
		return ""
	})
}

// sweepAgain requests a sweep and waits until it has ended.
func (c cell) sweepAgain(t *testing.T) *v1alpha1.TalosCluster {
	t.Helper()
	var at *metav1.Time
	return kubekit.WatchUntil(t, sweepLimit, clusterName, c.clusters.Watch, func(cluster *v1alpha1.TalosCluster) string {
		if at == nil {
			// Request it after the watch has started, so that the watch misses nothing.
			at = c.askForSweep(t)
		}
		// An earlier sweep has an earlier start: request times are rounded up to the second.
		d := cluster.Status.Discovery
		if d == nil || d.StartedAt == nil || d.StartedAt.Before(at) || d.CompletedAt == nil {
			return fmt.Sprintf("the sweep that was asked for at %s has not ended: %+v", at, d)
		}
		return ""
	})
}

// askForSweep requests a sweep and returns the stored time of the request. It tries again, because three requests in one second are too
// many.
func (c cell) askForSweep(t *testing.T) *metav1.Time {
	t.Helper()
	var request *v1alpha1.DiscoveryRequest
	harness.Within(onlineLimit).Until(t, func() string {
		var err error
		request, err = c.clusters.RequestDiscovery(t.Context(), clusterName, &v1alpha1.DiscoveryRequest{}, metav1.CreateOptions{})
		if err != nil {
			return err.Error()
		}
		return ""
	})
	return request.Status.RequestedAt
}

// waitForPending waits until a node's machine is registered and Pending.
func (c cell) waitForPending(t *testing.T, node *talosnode.Node) *v1alpha1.TalosMachine {
	t.Helper()
	return kubekit.WatchUntil(t, sweepLimit, node.Hardware().UUID, c.machines.Watch, func(m *v1alpha1.TalosMachine) string {
		if m.Status.Phase != v1alpha1.MachinePending || m.Status.Hardware == nil {
			return fmt.Sprintf("phase is %q", m.Status.Phase)
		}
		return ""
	})
}

// approve approves a node's machine with the plugin, like an operator.
func (c cell) approve(t *testing.T, node *talosnode.Node, role v1alpha1.MachineRole, more ...string) {
	t.Helper()
	args := append([]string{
		"machine", "approve", node.Hardware().UUID, "-n", c.namespace, "--yes", "--role", string(role), "--install-disk", talosDisk,
	}, more...)
	output, err := kubectlPlugin(t, args...)
	require.NoError(t, err, "kubectl fieldplane %q: %s", args, output)
}

// approveDirectly approves a machine as a worker without the plugin, because the plugin refuses some cases that the server must handle.
func (c cell) approveDirectly(t *testing.T, m *v1alpha1.TalosMachine, edit func(*v1alpha1.TalosMachineSpec)) {
	t.Helper()
	m = m.DeepCopy()
	m.Spec.Approved = new(true)
	m.Spec.Role = v1alpha1.RoleWorker
	m.Spec.Install = &v1alpha1.MachineInstall{Disk: talosDisk}
	edit(&m.Spec)
	_, err := c.machines.UpdateApproval(t.Context(), m.Name, m, metav1.UpdateOptions{})
	require.NoError(t, err)
}

// waitForConfigured waits until the condition Configured is "Status Reason".
func (c cell) waitForConfigured(t *testing.T, name, want string) *v1alpha1.TalosMachine {
	t.Helper()
	return kubekit.WatchUntil(t, configureLimit, name, c.machines.Watch, func(m *v1alpha1.TalosMachine) string {
		if have := condition(m.Status.Conditions, v1alpha1.ConditionConfigured); have != want {
			return fmt.Sprintf("Configured is %q, not %q", have, want)
		}
		return ""
	})
}

// waitForApplied waits until a machine has its configuration. A machine that leaves quickly may not confirm it.
func (c cell) waitForApplied(t *testing.T, name string) *v1alpha1.TalosMachine {
	t.Helper()
	return kubekit.WatchUntil(t, configureLimit, name, c.machines.Watch, func(m *v1alpha1.TalosMachine) string {
		have := condition(m.Status.Conditions, v1alpha1.ConditionConfigured)
		if have != "True Applied" {
			return fmt.Sprintf("Configured is %q", have)
		}
		return ""
	})
}

// waitForStage waits until a node reaches a stage.
func waitForStage(t *testing.T, node *talosnode.Node, want talosnode.Stage) {
	t.Helper()
	harness.Within(configureLimit).Until(t, func() string {
		if have := node.Stage(); have != want {
			return fmt.Sprintf("node %s is %s, not %s", node.Name(), have, want)
		}
		return ""
	})
}

// expectNoConfiguration fails the test if a node has received a configuration.
func expectNoConfiguration(t *testing.T, nodes ...*talosnode.Node) {
	t.Helper()
	for _, node := range nodes {
		got := node.Configurations()
		assert.Empty(t, got, "node %s was sent %+v", node.Name(), got)
	}
}

// expectOneConfiguration fails the test unless a node has received exactly one configuration, valid for its role.
func expectOneConfiguration(t *testing.T, node *talosnode.Node, role v1alpha1.MachineRole) {
	t.Helper()
	got := node.Configurations()
	require.Len(t, got, 1)
	assert.True(t, got[0].Accepted)
	assert.False(t, got[0].DryRun)
	assert.False(t, got[0].Authenticated)
	assert.Equal(t, string(role), got[0].Role)
}

// uniqueHardware returns hardware with its own identity.
func uniqueHardware(n int) talosnode.Hardware {
	return talosnode.Hardware{
		UUID:         fmt.Sprintf("7c9e6679-7425-40de-944b-%012x", n),
		Serial:       fmt.Sprintf("CHAIN%04d", n),
		Manufacturer: "Advantech",
		Product:      "ARK-3534",
		Links:        []talosnode.Link{{Name: "eth0", MAC: fmt.Sprintf("c4:00:ad:77:%02x:%02x", n>>8, n&0xff), Driver: "igb"}},
		Disks: []talosnode.Disk{{
			Path:      talosDisk,
			SizeBytes: 512_110_190_592,
			Model:     "SAMSUNG MZVL2512HCJQ",
			Serial:    fmt.Sprintf("DISK%04d", n),
			Transport: "nvme",
		}},
	}
}

// startNodes starts a plant of machines at consecutive addresses from 127.0.third.last.
func startNodes(t *testing.T, third, last int, names ...string) *plant.Plant {
	t.Helper()
	var spec plant.Spec
	for i, name := range names {
		spec.Talos = append(spec.Talos, plant.TalosSpec{
			Name: name, Address: fmt.Sprintf("127.0.%d.%d", third, last+i), Hardware: uniqueHardware(third<<8 + last + i),
		})
	}
	return startPlant(t, spec)
}

func host(node *talosnode.Node) string {
	name, _, _ := net.SplitHostPort(node.Address())
	return name
}

// document returns a patch with one document of a kind.
func document(kind, fields string) string {
	return fmt.Sprintf("apiVersion: v1alpha1\nkind: %s\n%s\n", kind, fields)
}

// changedByHand is a patch of a label and of a secret.
var changedByHand = "cluster: {token: abcdef.0123456789abcdef}\n---\n" + document("KubeNodeConfig", "labels: {changed: by-hand}")

// patchCluster replaces the patches of the cluster.
func (c cell) patchCluster(t *testing.T, patches ...v1alpha1.ConfigPatch) error {
	t.Helper()
	patch, err := json.Marshal(map[string]any{"spec": map[string]any{"configPatches": patches}})
	require.NoError(t, err)
	_, err = c.clusters.Patch(t.Context(), clusterName, types.MergePatchType, patch, metav1.PatchOptions{})
	return err
}
