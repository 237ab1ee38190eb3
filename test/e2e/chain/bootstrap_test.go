//go:build extended

package chain

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// bootstraps returns the number of successful Bootstrap calls to all nodes.
func (f fleet) bootstraps() (n int) {
	for _, name := range f.names {
		n += f.node(name).Bootstraps()
	}
	return n
}

// waitForOneEtcd waits until the control planes are members of one etcd.
func (f fleet) waitForOneEtcd(t *testing.T, names ...string) {
	t.Helper()
	want := slices.Sorted(slices.Values(names))
	harness.Within(runningLimit).Until(t, func() string {
		for _, name := range names {
			if have := slices.Sorted(slices.Values(f.node(name).EtcdMembers())); !slices.Equal(have, want) {
				return fmt.Sprintf("the etcd of %s has the members %v", name, have)
			}
		}
		return ""
	})
}

// Req: A-06
func TestOnlyOneOfThreeControlPlanesIsBootstrapped(t *testing.T) {
	t.Parallel()
	names := []string{"control-a", "control-b", "control-c"}
	// The nodes join an existing etcd only after a delay. Until then, each of them would accept a Bootstrap call.
	f := newFleetOf(t, newNodes(t, func(spec *plant.TalosSpec) { spec.EtcdJoin.Duration = 3 * time.Second }, names...), names...)
	for _, name := range names {
		f.waitForPending(t, f.node(name))
	}
	// Start all of them at the same time.
	f.editCluster(t, `{"paused":true}`)
	for _, name := range names {
		f.approveAs(t, name, v1alpha1.RoleControlPlane)
	}
	f.editCluster(t, `{"paused":false}`)
	for _, name := range names {
		f.waitForRunning(t, name)
		sentOnce(t, f.node(name), v1alpha1.RoleControlPlane)
	}
	b := f.waitForBootstrap(t)
	f.waitForOneEtcd(t, names...)
	for _, name := range names {
		want := 0
		if f.uuid(name) == b.MachineName {
			want = 1
		}
		n := f.node(name).Bootstraps()
		assert.Equal(t, want, n, "%s was bootstrapped %d times; recorded is %+v", name, n, b)
	}
	assert.Equal(t, 1, f.bootstrapCalls())
}

// dialNode connects to a running node with the cluster's bundle, like talosctl.
func dialNode(t *testing.T, node *talosnode.Node) machine.Client {
	t.Helper()
	bundle, err := render.ParseBundle(secretsBundle())
	require.NoError(t, err)
	var client machine.Client
	harness.Within(configureLimit).Until(t, func() string {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if client, err = machine.Dial(ctx, node.Address(), machine.Access{Bundle: bundle, Role: machine.RoleAdmin}); err != nil {
			return err.Error()
		}
		return ""
	})
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// slowInstall makes the installation take this long, so that a test can act before it ends.
func slowInstall(took time.Duration) func(*plant.TalosSpec) {
	return func(spec *plant.TalosSpec) { spec.Install = metav1.Duration{Duration: took} }
}

// Req: A-06
func TestExistingEtcdIsAdopted(t *testing.T) {
	t.Parallel()
	names := []string{"control-a", "control-b"}
	f := newFleetOf(t, newNodes(t, slowInstall(8*time.Second), names...), names...)
	for _, name := range names {
		f.approveAs(t, name, v1alpha1.RoleControlPlane)
	}
	for _, name := range names {
		f.waitForApplied(t, f.uuid(name))
	}
	// Pause the cluster before the installations end.
	f.editCluster(t, `{"paused":true}`)
	for _, name := range names {
		f.waitForCondition(t, changeLimit, name, "Paused", "True Paused")
		waitForStage(t, f.node(name), talosnode.StageRunning)
	}
	require.LessOrEqual(t, f.bootstrapCalls(), 0)
	require.NoError(t, dialNode(t, f.node("control-b")).Bootstrap(t.Context()))
	f.waitForOneEtcd(t, names...)

	f.editCluster(t, `{"paused":false}`)
	for _, name := range names {
		f.waitForRunning(t, name)
	}
	b := f.waitForBootstrap(t)
	assert.Nil(t, b.IntendedAt)
	assert.NotEmpty(t, b.MachineName)
	assert.NotEmpty(t, b.Endpoint)
	assert.Equal(t, 1, f.bootstrapCalls())
}

// Req: A-06
func TestUnansweredBootstrapIsNotRepeated(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		fault talosnode.Fault
		calls int
	}{
		"it was done":                    {talosnode.FaultUnanswered, 1},
		"it was done, and the node left": {talosnode.FaultLostUnanswered, 1},
		"it was not done":                {talosnode.FaultDropped, 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			names := []string{"control-a", "control-b"}
			f := newFleetOf(t, newNodes(t, slowInstall(4*time.Second), names...), names...)
			// The server chooses the machine with the lowest name. At first it is the only one.
			f.approveAs(t, "control-a", v1alpha1.RoleControlPlane)
			f.waitForApplied(t, f.uuid("control-a"))
			f.fault(t, "control-a", test.fault)
			intended := kubekit.WatchUntil(t, runningLimit, clusterName, f.clusters.Watch, func(cluster *v1alpha1.TalosCluster) string {
				if b := cluster.Status.Bootstrap; b == nil || b.IntendedAt == nil {
					return fmt.Sprintf("the bootstrap is %+v", b)
				}
				return ""
			}).Status.Bootstrap
			assert.Equal(t, f.uuid("control-a"), intended.MachineName)
			assert.Equal(t, host(f.node("control-a")), intended.Endpoint)
			harness.Within(runningLimit).For(t, "a bootstrap call", func() bool { return f.bootstrapCalls() > 0 })
			// While the result is unknown, a second control plane appears. The server must not bootstrap it.
			f.approveAs(t, "control-b", v1alpha1.RoleControlPlane)
			f.waitForApplied(t, f.uuid("control-b"))
			waitForStage(t, f.node("control-b"), talosnode.StageRunning)
			f.wake(t)
			f.sweepAgain(t)
			f.heal(t, "control-a")
			f.wake(t)

			b := f.waitForBootstrap(t)
			// The other machine may be the first that reports the bootstrap, after it has joined.
			if b.MachineName != f.uuid("control-a") {
				assert.Nil(t, b.IntendedAt)
				assert.Equal(t, f.uuid("control-b"), b.MachineName)
			}
			f.waitForRunning(t, "control-a")
			f.waitForRunning(t, "control-b")
			f.waitForOneEtcd(t, names...)
			assert.Equal(t, 1, f.bootstraps())
			assert.Equal(t, 1, f.node("control-a").Bootstraps())
			assert.Zero(t, f.node("control-b").Calls("Bootstrap"))
			assert.Equal(t, test.calls, f.node("control-a").Calls("Bootstrap"))
		})
	}
}
