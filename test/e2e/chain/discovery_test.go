//go:build extended

package chain

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: T-02, T-03, T-04, T-05, T-07, T-09, T-10, T-12
func TestSweepRegistersMachinesAndReportsIdentityProblems(t *testing.T) {
	t.Parallel()
	p := startPlant(t, plant.ExampleAt(70))
	const unreachable = "127.0.70.7"
	c := newCell(t, v1alpha1.TalosDiscovery{Cidrs: []string{"127.0.70.0/29"}}).withBundle(t, secretsBundle())

	found := c.waitForSweep(t).Status.Discovery
	assert.EqualValues(t, 8, found.Candidates, "of the range's 8 addresses 6 answer, and 4 machines are new")
	assert.EqualValues(t, 6, found.Answered, "of the range's 8 addresses 6 answer, and 4 machines are new")
	assert.EqualValues(t, 4, found.Registered, "of the range's 8 addresses 6 answer, and 4 machines are new")
	assert.NotNil(t, found.StartedAt, "of the range's 8 addresses 6 answer, and 4 machines are new")
	for _, name := range []string{"control-1", "worker-1", "worker-2"} {
		node := p.Node(name)
		m := c.waitForPending(t, node)
		assert.Equal(t, clusterName, m.Spec.ClusterRef.Name, name)
		assert.Equal(t, host(node), m.Spec.Endpoint, name)
		assert.Empty(t, m.Spec.Role, name)
		assert.False(t, m.Spec.Approved != nil && *m.Spec.Approved, "%s: %+v", name, m.Spec)
		hw := node.Hardware()
		want := v1alpha1.MachineIdentity{UUID: hw.UUID, Serial: hw.Serial, MACAddresses: []string{hw.Links[0].MAC}}
		assert.Equal(t, hw.UUID, m.Name, name)
		assert.Equal(t, fmt.Sprint(want), fmt.Sprint(m.Spec.Identity), name)
		seen := m.Status.Hardware
		assert.Equal(t, host(node), m.Status.ObservedEndpoint, name)
		assert.Equal(t, "Advantech", seen.Manufacturer, name)
		assert.Equal(t, node.Fingerprint(), seen.Fingerprint, name)
		assert.Len(t, seen.Disks, 2, name)
		assert.Len(t, seen.Links, 1, name)
		assert.Nil(t, m.Status.Configuration, "%s waits for approval, and is not left untouched", name)
		assert.Empty(t, m.Status.Conditions, "%s waits for approval, and is not left untouched", name)
		assert.Nil(t, m.Status.Approval, "%s waits for approval, and is not left untouched", name)
	}

	weak := p.Node("weak-1")
	require.Len(t, found.Weak, 1)
	assert.Equal(t, host(weak), found.Weak[0].Address)
	assert.Equal(t, []string{"serial"}, found.Weak[0].Missing)
	assert.Contains(t, found.Weak[0].Hint, "smbios1")
	assert.Equal(t, "QEMU", found.Weak[0].Manufacturer)
	assert.Equal(t, weak.Hardware().UUID, found.Weak[0].Identity.UUID)
	first := p.Node("twin-a")
	second := p.Node("twin-b")
	twin, err := c.machines.Get(t.Context(), first.Hardware().UUID, metav1.GetOptions{})
	require.NoError(t, err)
	if twin.Spec.Endpoint == host(second) {
		first, second = second, first
	}
	assert.Equal(t, host(first), twin.Spec.Endpoint)
	assert.Equal(t, first.Hardware().Serial, twin.Spec.Identity.Serial)
	require.Len(t, found.Collisions, 1)
	assert.Equal(t, host(second), found.Collisions[0].Address)
	assert.Equal(t, twin.Name, found.Collisions[0].MachineName)
	assert.Equal(t, second.Hardware().Serial, found.Collisions[0].Identity.Serial)
	all, err := c.machines.List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	assert.Len(t, all.Items, 4)

	// Each finding is reported once. The next sweep must not repeat it.
	c.sweepAgain(t)
	identityEvents := func() ([]string, []string) {
		events := env.Events(t, c.namespace, "TalosCluster", clusterName)
		return harness.WithReason(events, corev1.EventTypeWarning, "WeakIdentity"),
			harness.WithReason(events, corev1.EventTypeWarning, "IdentityCollision")
	}
	harness.Within(onlineLimit).Until(t, func() string {
		if w, c := identityEvents(); len(w) == 0 || len(c) == 0 {
			return "some Events are missing"
		}
		return ""
	})
	c.sweepAgain(t)
	weakEvents, collisionEvents := identityEvents()
	require.Len(t, weakEvents, 1)
	assert.True(t, containsAll(weakEvents[0], host(weak), "serial", weak.Hardware().UUID), "%q", weakEvents)
	require.Len(t, collisionEvents, 1)
	assert.True(t, containsAll(collisionEvents[0], host(second), "machine "+machinename.Of(twin)), "%q", collisionEvents)
	after, err := c.machines.List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	for i, m := range after.Items {
		assert.Equal(t, all.Items[i].ResourceVersion, m.ResourceVersion, "a sweep without news wrote machine %s", m.Name)
	}

	// Addresses that do not respond appear nowhere.
	traces := map[string]string{
		"the server's log": serverLog(t),
		"events":           env.MustKubectl(t, "", "get", "events", "-A", "-o", "yaml"),
		"objects":          env.MustKubectl(t, "", "get", "talosclusters,talosmachines", "-n", c.namespace, "-o", "yaml"),
	}
	for where, text := range traces {
		if i := strings.Index(text, unreachable); i >= 0 {
			t.Errorf("an unreachable address is in %s: %q", where, text[max(0, i-200):min(len(text), i+100)])
		}
	}
	assert.Contains(t, traces["objects"], host(weak), "this test looks in the wrong place")
	for _, name := range []string{"control-1", "worker-1", "worker-2", "weak-1", "twin-a", "twin-b"} {
		expectNoConfiguration(t, p.Node(name))
	}
}

// Req: T-06, T-14, T-18
func TestMovedMachineIsConfiguredOnlyAtDeclaredEndpoint(t *testing.T) {
	t.Parallel()
	here := plant.TalosSpec{Name: "here", Address: "127.0.72.30", Hardware: uniqueHardware(30)}
	there := plant.TalosSpec{Name: "there", Address: "127.0.72.31", Hardware: uniqueHardware(30)}
	p := startPlant(t, plant.Spec{Talos: []plant.TalosSpec{here, there}})
	require.NoError(t, p.Fault("there", string(talosnode.FaultClosed)))
	c := newCell(t, addresses("127.0.72.30", "127.0.72.31")).withBundle(t, secretsBundle())
	before := c.waitForPending(t, p.Node("here"))
	require.Equal(t, "127.0.72.30", before.Spec.Endpoint)

	require.NoError(t, p.Fault("here", string(talosnode.FaultClosed)))
	require.NoError(t, p.Heal("there"))
	c.sweepAgain(t)
	moved := kubekit.WatchUntil(t, sweepLimit, before.Name, c.machines.Watch, func(m *v1alpha1.TalosMachine) string {
		if m.Status.ObservedEndpoint != "127.0.72.31" {
			return "observedEndpoint is " + m.Status.ObservedEndpoint
		}
		return ""
	})
	assert.Equal(t, "127.0.72.30", moved.Spec.Endpoint, "a sweep changed the spec")
	assert.Equal(t, before.Generation, moved.Generation, "a sweep changed the spec")

	// The server sends no configuration to an address that only a sweep has found.
	c.approve(t, p.Node("there"), v1alpha1.RoleWorker)
	c.waitForConfigured(t, before.Name, "False Unreachable")
	c.sweepAgain(t)
	expectNoConfiguration(t, p.Node("there"))

	// A user with the permission sets the new endpoint.
	env.MustKubectl(t, "", "patch", "talosmachine", before.Name, "-n", c.namespace, "--subresource=endpoint", "--type=merge",
		"-p", `{"spec":{"endpoint":"127.0.72.31"}}`)
	c.waitForApplied(t, before.Name)
	expectOneConfiguration(t, p.Node("there"), v1alpha1.RoleWorker)
	expectNoConfiguration(t, p.Node("here"))
}
