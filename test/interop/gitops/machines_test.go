//go:build extended

package gitops

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/demo/plant/kubelet"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/installation"
)

// startExampleMachines starts the first three machines of the demo in 127.0.NETWORK.0/24. It returns the TalosCluster, the control plane
// and the worker of artifacts/examples for them.
func startExampleMachines(t *testing.T, namespace string, network int) (*plant.Plant, commit) {
	t.Helper()
	specs := plant.ExampleAt(network).Talos[:3]
	machines, err := plant.Start(plant.Spec{Talos: specs}, nil)
	require.NoError(t, err)
	t.Cleanup(func() {
		machines.Close()
		for _, host := range []string{"control-1", "mixer-1"} {
			assert.NoError(t, env.Cluster.DeleteNode(context.Background(), namespace+"-"+host))
		}
	})
	endpoint, stop, err := kubelet.Endpoint(env.Cluster, machines.Node("control-1"))
	require.NoError(t, err)
	t.Cleanup(stop)

	replacements := []string{
		"https://127.0.50.1:6443", endpoint, "127.0.50.", fmt.Sprintf("127.0.%d.", network), "plant-bundle", namespace,
		"hostname: ", "hostname: " + namespace + "-",
	}
	for i, spec := range specs {
		kubelet.Attach(machines.Node(spec.Name), env.Cluster)
		replacements = append(replacements, plant.Example().Talos[i].Hardware.UUID, spec.Hardware.UUID)
	}
	var manifests commit
	for _, file := range []string{"20-taloscluster.yaml", "machines/control-1.yaml", "machines/mixer-1.yaml"} {
		text, err := os.ReadFile(repo + "/artifacts/examples/" + file)
		require.NoError(t, err)
		manifests = append(manifests, parse(t, namespace, strings.NewReplacer(replacements...).Replace(string(text)))...)
	}

	data, err := render.GenerateBundle("v1.15")
	require.NoError(t, err)
	data, err = kubelet.Bundle(env.Cluster, data)
	require.NoError(t, err)
	cluster := &talos.TalosCluster{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "plant"}}
	secret := bundle.NewSecret(cluster, installation.Namespace, namespace, map[string][]byte{bundle.Key: data})
	_, err = env.Host().CoreV1().Secrets(secret.Namespace).Create(t.Context(), secret, metav1.CreateOptions{})
	require.NoError(t, err)
	return machines, manifests
}

// It does with the tools what docs/howto/gitops.md does with kubectl. It is not parallel, because its machines would get the pods of the
// other tests.
//
// Req: A-14, T-17
func TestToolsApproveAndPruneMachines(t *testing.T) {
	testkit.Nightly(t, "the demo, which follows that page")
	var networks atomic.Int32
	forEachTool(t, func(t *testing.T, _ string, start starter) {
		namespace := env.Namespace(t)
		machines, manifests := startExampleMachines(t, namespace, 170+int(networks.Add(1)))
		control := manifests[1].GetName()
		worker := manifests[2].GetName()
		client := env.Admin(t).TalosV1alpha1().TalosMachines(namespace)
		waitFor := func(name, what string, reached func(*talos.TalosMachine) bool) {
			t.Helper()
			harness.GetUntil(t, waitLimit, name, client.Get, func(machine *talos.TalosMachine) string {
				return testkit.Unless(reached(machine), "is not %s", what)
			})
		}
		isPending := func(m *talos.TalosMachine) bool {
			return m.Status.Phase == talos.MachinePending && m.Status.Hardware != nil
		}
		isReady := func(m *talos.TalosMachine) bool {
			return meta.IsStatusConditionTrue(m.Status.Conditions, talos.ConditionReady)
		}
		tool := start(t, account(t, namespace, "fieldplane-approver"), namespace)

		require.NoError(t, tool.sync(manifests[:1], false))
		waitFor(control, "discovered", isPending)
		waitFor(worker, "discovered", isPending)

		t.Log("a commit corrects the fingerprint")
		require.NoError(t, tool.sync(manifests, false))
		waitFor(control, "blocked", func(m *talos.TalosMachine) bool {
			return talos.FindBlocker(m.Status.Blockers, talos.ReasonFingerprintMismatch) != nil
		})
		manifests = manifests.with("TalosMachine/"+control, "spec.trust.fingerprint", machines.Node("control-1").Fingerprint())
		require.NoError(t, tool.sync(manifests, false))
		waitFor(control, "ready", isReady)
		waitFor(worker, "ready", isReady)
		expectInSync(t, tool, manifests)
		require.ErrorContains(t, tool.sync(manifests.without(worker), false), "an approved machine cannot be deleted")

		t.Log("the manifest of an erased machine stays in sync, and installs nothing")
		received := machines.Configurations()["worker-2"]
		plugin(t, namespace, "machine", "erase", worker, "--wait", "--confirm", worker)
		require.NoError(t, tool.sync(manifests, false))
		expectInSync(t, tool, manifests)
		plugin(t, namespace, "cluster", "discover", "plant")
		waitFor(worker, "pending", isPending)
		assert.Equal(t, received, machines.Configurations()["worker-2"])

		t.Log("a new object has a first approval")
		require.NoError(t, tool.sync(manifests.without(worker), false))
		// Argo CD deletes in the foreground, and does not wait for the end. A sync of the terminating object would change nothing.
		harness.Within(waitLimit).NoError(t, func() error {
			if machine, err := client.Get(t.Context(), worker, metav1.GetOptions{}); err == nil && machine.DeletionTimestamp != nil {
				return errors.New("the pruned machine is terminating")
			}
			return tool.sync(manifests, false)
		})
		waitFor(worker, "ready", isReady)
	})
}
