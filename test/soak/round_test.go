//go:build robustness

package soak

import (
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// runRound does all kinds of work side by side. It leaves the objects that it found. Everything that it creates has a new name, so that
// an entry that a component forgets to remove is never used again.
func (s *site) runRound(t *testing.T, round int) {
	published := s.published.Load()
	s.broker.DropClients()
	client := env.Admin(t).PhysicalV1alpha1()
	kubekit.Record[*v1alpha1.Unit](t, client.Units(s.namespace).Watch)
	kubekit.Record[*v1alpha1.Alarm](t, client.Alarms(s.namespace).Watch)

	var running sync.WaitGroup
	run := func(name string, work func(*testing.T)) { running.Go(func() { t.Run(name, work) }) }
	for name, device := range deviceOf {
		run(name, func(t *testing.T) { s.runWithFault(newUnit(t, s.namespace, name), device, round) })
	}
	name := fmt.Sprint("temporary-", round)
	run("objects", func(t *testing.T) {
		runNewUnit(t, s.namespace, name)
		// The Unit may not be safe yet.
		env.Unlock(t, s.namespace, name, "")
		// The server refuses to delete a profile until it has seen that no IOModule uses it.
		harness.Within(stepLimit).NoError(t, func() error {
			const kinds = "unit,controlmodule,iomodule,controller,devicescan,deviceprofile"
			_, err := env.Kubectl(t, "", "delete", kinds, name, "-n", s.namespace, "--ignore-not-found")
			return err
		})
	})
	run("namespace", func(t *testing.T) { useNewNamespace(t, name) })
	running.Wait()

	plugin(t, s.namespace, "alarm", "acknowledge", "--all")
	plugin(t, s.namespace, "journal", "--since=1m")
	assert.Greater(t, s.published.Load(), published, "messages at the broker")
}

// runWithFault starts a Unit of the site, breaks its device, and makes the Unit Idle again.
func (s *site) runWithFault(u unit, device string, round int) {
	u.watchTags()
	u.command(v1alpha1.CommandStart, v1alpha1.UnitRunning)
	faults := []string{"closed", "silent", "slow"}
	require.NoError(u.t, s.plant.Fault(device, faults[round%len(faults)]))
	u.waitFor(v1alpha1.UnitHolding, v1alpha1.UnitHeld)
	require.NoError(u.t, s.plant.Heal(device))
	u.waitFor(v1alpha1.UnitHeld)
	u.command(v1alpha1.CommandStop, v1alpha1.UnitStopped)
	u.command(v1alpha1.CommandReset, v1alpha1.UnitIdle)
}

// runNewUnit creates a Unit with its own device, uses it, and leaves it Aborted.
func runNewUnit(t *testing.T, namespace, name string) {
	device := modbustest.New("127.0.0.1:0")
	device.Unit(1).SetHolding(0, 60, 0)
	require.NoError(t, device.Start())
	t.Cleanup(func() { device.Close() })
	manifest := readManifest(t, "testdata/unit.yaml", "$NAME", name, "$ENDPOINT", device.Endpoint())
	env.MustKubectl(t, manifest, "create", "-n", namespace, "-f", "-")

	records := env.Plugin(t.Context(), namespace, "journal", "--since=1s", "-w")
	require.NoError(t, records.Start())
	t.Cleanup(func() { _ = records.Wait() })

	u := newUnit(t, namespace, name)
	u.command(v1alpha1.CommandStart, v1alpha1.UnitRunning)
	u.watchTags()
	plugin(t, namespace, "write", name, name+"/output=7")
	assert.Equal(t, uint16(7), device.Unit(1).Holding(1), "the written output")
	u.command(v1alpha1.CommandHold, v1alpha1.UnitHeld)
	assert.Equal(t, uint16(0), device.Unit(1).Holding(1), "the held output")
	u.command(v1alpha1.CommandRestart, v1alpha1.UnitRunning)
	u.command(v1alpha1.CommandAbort, v1alpha1.UnitAborted)
}

// useNewNamespace creates a namespace with a Unit and discovered machines. Kubernetes then deletes it with all its objects.
func useNewNamespace(t *testing.T, name string) {
	env.MustKubectl(t, "", "create", "namespace", name)
	applyExample(t, name, "20-taloscluster")
	runNewUnit(t, name, name)
	machines := env.Admin(t).TalosV1alpha1().TalosMachines(name)
	harness.Within(stepLimit).For(t, "machines are discovered", func() bool {
		list, err := machines.List(t.Context(), metav1.ListOptions{})
		return err == nil && len(list.Items) > 0
	})
	require.NoError(t, env.DeleteNamespace(name))
	harness.Within(stepLimit).For(t, "the namespace is deleted", func() bool {
		_, err := env.Host().CoreV1().Namespaces().Get(t.Context(), name, metav1.GetOptions{})
		return apierrors.IsNotFound(err)
	})
}

// plugin repeats a command until it succeeds. For example, an alarm can begin again while it is acknowledged.
func plugin(t *testing.T, namespace string, args ...string) {
	t.Helper()
	harness.Within(stepLimit).NoError(t, func() error {
		if output, err := env.Plugin(t.Context(), namespace, args...).CombinedOutput(); err != nil {
			return fmt.Errorf("%v: %w: %s", args, err, output)
		}
		return nil
	})
}
