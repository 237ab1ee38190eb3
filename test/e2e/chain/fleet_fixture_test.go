//go:build extended

package chain

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/siderolabs/crypto/x509"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

const (
	// runningLimit is the time from an approval until the machine is ready, while other machines are also installed.
	runningLimit = 90 * time.Second
	// changeLimit is the time for a change that waits for another machine or for the next periodic check.
	changeLimit = 90 * time.Second
)

// fleet is a cell and the nodes of its cluster. They belong to one plant, so that they can form a cluster.
type fleet struct {
	cell
	plant *plant.Plant
	names []string
}

// lastNode counts the nodes of all fleets. Each node has its own address in 127.0.77.0/24 and its own hardware.
var lastNode atomic.Int32

// newNodes starts a plant with unconfigured machines, each at its own address.
func newNodes(t *testing.T, edit func(*plant.TalosSpec), names ...string) *plant.Plant {
	t.Helper()
	var spec plant.Spec
	for _, name := range names {
		n := int(lastNode.Add(1))
		require.LessOrEqual(t, n, 199, "no address is left in 127.0.77.0/24")
		one := plant.TalosSpec{Name: name, Address: fmt.Sprintf("127.0.77.%d", n), Hardware: uniqueHardware(77<<8 + n)}
		if edit != nil {
			edit(&one)
		}
		spec.Talos = append(spec.Talos, one)
	}
	return startPlant(t, spec)
}

// newFleet creates a cluster with a bundle, and starts new nodes for it to discover.
func newFleet(t *testing.T, names ...string) fleet {
	t.Helper()
	return newFleetOf(t, newNodes(t, nil, names...), names...)
}

// newFleetOf creates a cluster in the format of the Talos that the first node has booted.
func newFleetOf(t *testing.T, p *plant.Plant, names ...string) fleet {
	t.Helper()
	f := fleet{plant: p, names: names}
	var list []string
	for _, name := range names {
		list = append(list, host(p.Node(name)))
	}
	talos := f.node(names[0]).TalosVersion()
	f.cell = newCellOf(t, talos[:strings.LastIndex(talos, ".")], addresses(list...)).withBundle(t, secretsBundle())
	f.expectNoLeaks(t)
	return f
}

func (f fleet) node(name string) *talosnode.Node { return f.plant.Node(name) }

func (f fleet) uuid(name string) string { return f.node(name).Hardware().UUID }

func (f fleet) fault(t *testing.T, name string, fault talosnode.Fault) {
	t.Helper()
	require.NoError(t, f.plant.Fault(name, string(fault)))
}

func (f fleet) heal(t *testing.T, name string) {
	t.Helper()
	require.NoError(t, f.plant.Heal(name))
}

// approveAs approves a node's machine through the API, without the plugin.
func (f fleet) approveAs(t *testing.T, name string, role v1alpha1.MachineRole, edits ...func(*v1alpha1.TalosMachineSpec)) {
	t.Helper()
	m := f.waitForPending(t, f.node(name))
	f.approveDirectly(t, m, func(spec *v1alpha1.TalosMachineSpec) {
		spec.Role = role
		spec.Network = &v1alpha1.MachineNetwork{Hostname: name}
		if role == v1alpha1.RoleControlPlane {
			spec.Trust = v1alpha1.NewFingerprintTrust(f.node(name).Fingerprint())
		}
		for _, edit := range edits {
			edit(spec)
		}
	})
}

// run installs the first node as a control plane and the others as workers, and waits for them.
func (f fleet) run(t *testing.T, names ...string) {
	t.Helper()
	for i, name := range names {
		role := v1alpha1.RoleWorker
		if i == 0 {
			role = v1alpha1.RoleControlPlane
		}
		f.approveAs(t, name, role)
	}
	for _, name := range names {
		f.waitForRunning(t, name)
	}
}

// waitForRunning waits until a node's machine is Running, ready and up to date.
func (f fleet) waitForRunning(t *testing.T, name string) *v1alpha1.TalosMachine {
	t.Helper()
	return f.waitForMachine(t, runningLimit, name, func(m *v1alpha1.TalosMachine) string {
		switch {
		case m.Status.Phase != v1alpha1.MachineRunning:
			return fmt.Sprintf("phase is %q", m.Status.Phase)
		case condition(m.Status.Conditions, "Ready") != "True Ready":
			return fmt.Sprintf("Ready is %q", condition(m.Status.Conditions, "Ready"))
		case condition(m.Status.Conditions, "UpToDate") != "True UpToDate":
			return fmt.Sprintf("UpToDate is %q", condition(m.Status.Conditions, "UpToDate"))
		}
		return ""
	})
}

// waitForMachine waits until missing returns "" for a node's machine.
func (f fleet) waitForMachine(
	t *testing.T, limit time.Duration, name string, missing func(*v1alpha1.TalosMachine) string,
) *v1alpha1.TalosMachine {
	t.Helper()
	return kubekit.WatchUntil(t, limit, f.uuid(name), f.machines.Watch, missing)
}

// waitForCondition waits until a condition of a node's machine is "Status Reason". "" means that it is not set.
func (f fleet) waitForCondition(t *testing.T, limit time.Duration, name, kind, want string) *v1alpha1.TalosMachine {
	t.Helper()
	return f.waitForMachine(t, limit, name, func(m *v1alpha1.TalosMachine) string {
		if have := condition(m.Status.Conditions, kind); have != want {
			return fmt.Sprintf("%s is %q, not %q", kind, have, want)
		}
		return ""
	})
}

func (f fleet) get(t *testing.T, name string) *v1alpha1.TalosMachine {
	t.Helper()
	m, err := f.machines.Get(t.Context(), f.uuid(name), metav1.GetOptions{})
	require.NoError(t, err)
	return m
}

// edit changes the spec of a node's machine with a merge patch.
func (f fleet) edit(t *testing.T, name, spec string) *v1alpha1.TalosMachine {
	t.Helper()
	m, err := f.machines.Patch(t.Context(), f.uuid(name), types.MergePatchType, []byte(`{"spec":`+spec+`}`), metav1.PatchOptions{})
	require.NoError(t, err)
	return m
}

// editCluster changes the cluster's spec with a merge patch.
func (c cell) editCluster(t *testing.T, spec string) *v1alpha1.TalosCluster {
	t.Helper()
	cluster, err := c.clusters.Patch(t.Context(), clusterName, types.MergePatchType, []byte(`{"spec":`+spec+`}`), metav1.PatchOptions{})
	require.NoError(t, err)
	return cluster
}

// wake makes the server check every machine of the cluster now. It adds an unused address to the cluster, which changes nothing for the
// machines.
func (f fleet) wake(t *testing.T) {
	t.Helper()
	cluster, err := f.clusters.Get(t.Context(), clusterName, metav1.GetOptions{})
	require.NoError(t, err)
	list := cluster.Spec.Discovery.Addresses
	list = append(list, fmt.Sprintf("127.0.79.%d", len(list)))
	text, err := json.Marshal(map[string]any{"discovery": map[string]any{"addresses": list}})
	require.NoError(t, err)
	f.editCluster(t, string(text))
}

// sent returns the configurations that a node received, without dry runs.
func sent(node *talosnode.Node) []talosnode.Received {
	return slices.DeleteFunc(node.Configurations(), func(r talosnode.Received) bool { return r.DryRun })
}

// sentOnce fails the test unless a node received only the configuration of its first installation.
func sentOnce(t *testing.T, node *talosnode.Node, role v1alpha1.MachineRole) {
	t.Helper()
	got := sent(node)
	require.Len(t, got, 1)
	assert.True(t, got[0].Accepted)
	assert.False(t, got[0].Authenticated)
	assert.Equal(t, string(role), got[0].Role)
}

// hashOf returns the hash of a node's running configuration.
func hashOf(node *talosnode.Node) string {
	sum := sha256.Sum256(node.Configuration())
	return hex.EncodeToString(sum[:])
}

// bootstrapCalls returns the number of Bootstrap calls to all nodes, including refused ones.
func (f fleet) bootstrapCalls() (n int) {
	for _, name := range f.names {
		n += f.node(name).Calls("Bootstrap")
	}
	return n
}

// waitForBootstrap waits until the cluster is bootstrapped.
func (f fleet) waitForBootstrap(t *testing.T) *v1alpha1.ClusterBootstrap {
	t.Helper()
	return kubekit.WatchUntil(t, runningLimit, clusterName, f.clusters.Watch, func(cluster *v1alpha1.TalosCluster) string {
		b := cluster.Status.Bootstrap
		if b == nil || b.CompletedAt == nil || !strings.HasPrefix(condition(cluster.Status.Conditions, "Bootstrapped"), "True ") {
			return fmt.Sprintf("bootstrap is %+v, Bootstrapped is %q", b, condition(cluster.Status.Conditions, "Bootstrapped"))
		}
		return ""
	}).Status.Bootstrap
}

// expectUntouched records a machine that waits for approval. The returned function fails the test if the machine has changed since (T-12).
func (f fleet) expectUntouched(t *testing.T, name string) (check func()) {
	t.Helper()
	before := f.waitForPending(t, f.node(name))
	return func() {
		t.Helper()
		after := f.get(t, name)
		if after.ResourceVersion != before.ResourceVersion {
			oldText, _ := yaml.Marshal(before)
			newText, _ := yaml.Marshal(after)
			t.Errorf("the machine of %s, which waits for approval, was written:\n%s\nand is now\n%s", name, oldText, newText)
		}
		expectNoConfiguration(t, f.node(name))
	}
}

// bundleMaterial returns every value of the tests' bundle.
var bundleMaterial = sync.OnceValue(func() []string {
	bundle, err := render.ParseBundle(secretsBundle())
	if err != nil {
		panic(err)
	}
	return render.BundleMaterial(bundle)
})

// bundleSecrets returns the bundle's values without certificates and the cluster ID. These are public, and users see them in
// configurations.
var bundleSecrets = sync.OnceValue(func() []string {
	bundle, err := render.ParseBundle(secretsBundle())
	if err != nil {
		panic(err)
	}
	bundle.Cluster.ID = ""
	for _, pair := range []*x509.PEMEncodedCertificateAndKey{
		bundle.Certs.Etcd, bundle.Certs.K8s, bundle.Certs.K8sAggregator, bundle.Certs.OS,
	} {
		pair.Crt = nil
	}
	return render.BundleMaterial(bundle)
})

// leak returns where a text contains a secret, or "" if it contains none.
func leak(text string, secrets []string) string {
	for _, secret := range secrets {
		if i := strings.Index(text, secret); i >= 0 {
			return fmt.Sprintf("%d bytes of the bundle after %q", len(secret), text[max(0, i-100):i])
		}
	}
	return ""
}

// expectNoLeaks fails the test at its end if its objects, its Events or the server's log contain a value of the bundle (T-15).
func (c cell) expectNoLeaks(t *testing.T) {
	t.Helper()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		clusters, err := c.clusters.List(ctx, metav1.ListOptions{})
		require.NoError(t, err)
		machines, err := c.machines.List(ctx, metav1.ListOptions{})
		require.NoError(t, err)
		events, err := env.Host().CoreV1().Events(c.namespace).List(ctx, metav1.ListOptions{})
		require.NoError(t, err)
		log, err := os.ReadFile(env.Installation.Log())
		require.NoError(t, err)
		texts := map[string]string{"the server's log": string(log)}
		for where, list := range map[string]any{"the clusters": clusters, "the machines": machines, "the events": events} {
			text, err := yaml.Marshal(list)
			require.NoError(t, err)
			texts[where] = string(text)
		}
		for where, text := range texts {
			assert.Empty(t, leak(text, bundleMaterial()), where)
		}
	})
}

// plugin runs kubectl fieldplane. The test fails if the output contains a secret of the bundle.
func plugin(t *testing.T, args ...string) (string, error) {
	t.Helper()
	output, err := kubectlPlugin(t, args...)
	assert.Empty(t, leak(output, bundleSecrets()), "%q", args)
	return output, err
}

func mustPlugin(t *testing.T, args ...string) string {
	t.Helper()
	output, err := plugin(t, args...)
	require.NoError(t, err, "kubectl fieldplane %q: %s", args, output)
	return output
}

// waitForEvent waits for an Event about an object.
func waitForEvent(t *testing.T, namespace, kind, name, level, reason string) string {
	t.Helper()
	return env.WaitForEvents(t, changeLimit, namespace, kind, name, level, reason)[0]
}
