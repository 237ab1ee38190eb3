//go:build extended

package chain

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/machinename"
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

	// Addresses that do not answer appear nowhere.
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

// silentListener accepts connections at an address, never answers, and records them.
type silentListener struct {
	mu     sync.Mutex
	visits []*visit
}

type visit struct{ began, ended time.Time }

// visitCount returns the number of connections, including those that only check the port.
func (d *silentListener) visitCount() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.visits)
}

// maxOpen returns the highest number of connections that were open at the same time. The end of a connection is noticed late, so it counts
// as this much earlier.
func (d *silentListener) maxOpen(allowance time.Duration) (most int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, one := range d.visits {
		open := 0
		for _, other := range d.visits {
			if !other.began.After(one.began) && other.ended.Add(-allowance).After(one.began) {
				open++
			}
		}
		most = max(most, open)
	}
	return most
}

// listen accepts connections at the addresses until the test ends.
func (d *silentListener) listen(t *testing.T, addresses ...string) {
	t.Helper()
	for _, address := range addresses {
		listener, err := net.Listen("tcp4", net.JoinHostPort(address, "50000"))
		require.NoError(t, err)
		var serving sync.WaitGroup
		serving.Go(func() {
			for {
				conn, err := listener.Accept()
				if err != nil {
					return
				}
				serving.Go(func() { d.hold(conn) })
			}
		})
		t.Cleanup(func() {
			_ = listener.Close()
			serving.Wait()
		})
	}
}

// hold keeps a connection open until the client closes it.
func (d *silentListener) hold(conn net.Conn) {
	v := &visit{began: time.Now()}
	d.mu.Lock()
	v.ended = v.began.Add(time.Hour)
	d.visits = append(d.visits, v)
	d.mu.Unlock()
	_, _ = io.Copy(io.Discard, conn)
	d.mu.Lock()
	v.ended = time.Now()
	d.mu.Unlock()
	_ = conn.Close()
}

// Req: T-01, T-02, T-10
func TestUndeclaredAddressesAreNotContacted(t *testing.T) {
	t.Parallel()
	p := startNodes(t, 72, 10, "near")
	var off, on silentListener
	off.listen(t, "127.0.72.12")
	on.listen(t, "127.0.72.13")

	never := newCell(t, v1alpha1.TalosDiscovery{})
	kubekit.WatchUntil(t, sweepLimit, clusterName, never.clusters.Watch, noRanges)
	c := newCell(t, addresses("127.0.72.12"))
	c.waitForSweep(t)
	require.NotZero(t, off.visitCount(), "the declared address was not contacted")
	c.declare(t, v1alpha1.TalosDiscovery{})
	kubekit.WatchUntil(t, sweepLimit, clusterName, c.clusters.Watch, noRanges)
	before := off.visitCount()

	// The next periodic sweep of another cluster shows that the emptied cluster would have had one too.
	clock := newCell(t, addresses("127.0.72.13"))
	first := clock.waitForSweep(t).Status.Discovery.StartedAt
	kubekit.WatchUntil(t, 2*time.Minute, clusterName, clock.clusters.Watch, func(cluster *v1alpha1.TalosCluster) string {
		d := cluster.Status.Discovery
		if d == nil || d.CompletedAt == nil || d.StartedAt.Time.Sub(first.Time) < 50*time.Second {
			return "no periodic sweep has ended"
		}
		return ""
	})
	assert.GreaterOrEqual(t, on.visitCount(), 2)
	assert.Equal(t, before, off.visitCount())
	assert.LessOrEqual(t, len(p.Node("near").Identities()), 0)
	for _, empty := range []cell{never, c} {
		machines, err := empty.machines.List(t.Context(), metav1.ListOptions{})
		require.NoError(t, err)
		assert.Empty(t, machines.Items, "machines of nowhere")
	}
}

func noRanges(cluster *v1alpha1.TalosCluster) string {
	for _, c := range cluster.Status.Conditions {
		if c.Type == "DiscoveryReady" && c.Reason == "NoRanges" && c.ObservedGeneration == cluster.Generation {
			return ""
		}
	}
	return fmt.Sprintf("conditions are %+v", cluster.Status.Conditions)
}

// Req: T-10
func TestChangedRangeIsSweptImmediately(t *testing.T) {
	t.Parallel()
	p := startNodes(t, 72, 20, "first", "second")
	c := newCell(t, addresses(host(p.Node("first"))))
	c.waitForPending(t, p.Node("first"))
	c.waitForSweep(t)
	c.declare(t, addresses(host(p.Node("first")), host(p.Node("second"))))
	// This is less than the minute between two periodic sweeps.
	kubekit.WatchUntil(t, 40*time.Second, p.Node("second").Hardware().UUID, c.machines.Watch, func(m *v1alpha1.TalosMachine) string {
		if m.Status.Phase != v1alpha1.MachinePending {
			return fmt.Sprintf("phase is %q", m.Status.Phase)
		}
		return ""
	})
}

// Req: T-02, T-08
func TestSweepContactsAtMost32AddressesAtOnce(t *testing.T) {
	t.Parallel()
	p := startNodes(t, 73, 200, "alive")
	// 64 addresses accept connections but never answer, so each takes 2 s. All others refuse at once.
	var silent silentListener
	var list []string
	for addr := netip.MustParseAddr("127.0.73.1"); len(list) < 64; addr = addr.Next() {
		list = append(list, addr.String())
	}
	silent.listen(t, list...)
	c := newCell(t, v1alpha1.TalosDiscovery{Cidrs: []string{"127.0.73.0/24", "127.73.1.0/24", "127.73.2.0/24", "127.73.3.0/24"}})
	// The same sweep finds a machine that answers.
	cluster := c.waitForSweep(t)
	found := cluster.Status.Discovery
	assert.EqualValues(t, 1024, found.Candidates)
	assert.EqualValues(t, 1, found.Answered)
	assert.EqualValues(t, 1, found.Registered)
	c.waitForPending(t, p.Node("alive"))
	// The expected time is 64 / 32 × 2 s plus the time for the other addresses. One after the other, the 64 would take 128 s.
	assert.LessOrEqual(t, found.CompletedAt.Sub(found.StartedAt.Time), time.Minute)
	total := silent.visitCount()
	most := silent.maxOpen(200 * time.Millisecond)
	assert.GreaterOrEqual(t, total, 64)
	assert.LessOrEqual(t, most, 32)
	assert.GreaterOrEqual(t, most, 8)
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

// Req: T-04, T-09
func TestMachineWithoutSMBIOSIsNotRegistered(t *testing.T) {
	t.Parallel()
	p := startNodes(t, 72, 40, "board")
	node := p.Node("board")
	require.NoError(t, p.Fault("board", string(talosnode.FaultNoSMBIOS)))
	c := newCell(t, addresses(host(node)))
	// The machine may still be booting, so the first sweep does not report it.
	found := c.waitForSweep(t).Status.Discovery
	assert.Empty(t, found.Weak, "a machine that may be booting")
	assert.EqualValues(t, 1, found.Answered, "a machine that may be booting")
	found = c.sweepAgain(t).Status.Discovery
	require.Len(t, found.Weak, 1)
	assert.Contains(t, found.Weak[0].Missing, "uuid")
	assert.Contains(t, found.Weak[0].Missing, "serial")
	_, err := c.machines.Get(t.Context(), node.Hardware().UUID, metav1.GetOptions{})
	assert.True(t, apierrors.IsNotFound(err), "a machine without an identity was registered: %v", err)
	require.NoError(t, p.Heal("board"))
	found = c.sweepAgain(t).Status.Discovery
	assert.Empty(t, found.Weak, "it has an identity now")
	assert.EqualValues(t, 1, found.Registered, "it has an identity now")
	c.waitForPending(t, node)
}
