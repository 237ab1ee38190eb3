//go:build extended

package gitops

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/fluxcd/cli-utils/pkg/kstatus/status"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/uuid"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// singleMachine has a cluster and its control plane in the last sync wave. The arguments are the namespace, and the address, the UUID and
// the fingerprint of the machine.
const singleMachine = `
apiVersion: physical.fieldplane.dev/v1alpha1
kind: DeviceProfile
metadata: {name: first-wave}
spec:
  protocol: modbus
  channels: [{name: level, address: "holding:0", dataType: int16}]
---
apiVersion: talos.fieldplane.dev/v1alpha1
kind: TalosCluster
metadata:
  name: plant
  annotations: {argocd.argoproj.io/sync-wave: "1"}
spec:
  controlPlaneEndpoint: https://%[2]s:6443
  secretsRef: {name: %[1]s}
  versionContract: v1.14
  kubernetesVersion: v1.36.0
  discovery: {addresses: [%[2]s]}
---
apiVersion: talos.fieldplane.dev/v1alpha1
kind: TalosMachine
metadata:
  name: %[3]s
  annotations: {argocd.argoproj.io/sync-wave: "1"}
spec:
  clusterRef: {name: plant}
  identity: {uuid: %[3]s, serial: %[3]s}
  endpoint: %[2]s
  role: controlplane
  approved: true
  trust: {mode: Fingerprint, fingerprint: %[4]q}
  install: {disk: /dev/sda}
`

// Flux or Argo CD applies the commits. All three clients judge each state of the cluster.
//
// Req: T-21
func TestCommitsBreakAndRepairACluster(t *testing.T) {
	t.Parallel()
	forEachTool(t, func(t *testing.T, name string, start starter) {
		address := map[string]string{fluxName: "127.0.186.1", argoName: "127.0.186.2", serverSideName: "127.0.186.3"}[name]
		if name != argoName {
			testkit.Nightly(t, "the same commits with Argo CD, whose sync waves can block a repair")
		}
		id := string(uuid.NewUUID())
		node, err := talosnode.Start(talosnode.Options{
			Name: name, Address: address + ":50000", TalosVersion: "v1.14.0", Trustd: &talosnode.Trustd{},
			Hardware: talosnode.Hardware{
				UUID: id, Serial: id, Disks: []talosnode.Disk{{Path: "/dev/sda", SizeBytes: 512e9, Serial: "D1", Transport: "sata"}},
			},
		})
		require.NoError(t, err)
		t.Cleanup(node.Close)
		namespace := env.Namespace(t)
		admin := newClient(t, env.Cluster.Kubeconfig())
		kubeconfig := account(t, namespace, "fieldplane-approver")
		tool := start(t, kubeconfig, namespace)
		judge := startArgo(t, argoSettings{Kubeconfig: kubeconfig, Namespace: namespace})
		manifests := parse(t, namespace, fmt.Sprintf(singleMachine, namespace, address, id, node.Fingerprint()))
		const cluster = "TalosCluster/plant"
		machine := "TalosMachine/" + id

		kubectlWait := func() error {
			_, err := env.Kubectl(t, "", "wait", "-n", namespace, cluster, "--for=condition=Ready", "--timeout=0")
			return err
		}
		// expect waits until Argo CD shows a health. It checks kstatus on the same version of the cluster.
		expect := func(health, message string, want status.Status) {
			t.Helper()
			var object *unstructured.Unstructured
			harness.Within(waitLimit).Until(t, func() string {
				object = stored(t, admin, manifests.find(cluster))
				response, err := judge.call("health", commit{object})
				require.NoError(t, err)
				got := response.Health
				reached := got.Status == health && regexp.MustCompile(message).MatchString(got.Message)
				return testkit.Unless(reached, "the cluster is %v, want %s: %s", got, health, message)
			})
			result, err := status.Compute(object)
			require.NoError(t, err)
			assert.Equal(t, want, result.Status, health)
			assert.Equal(t, want == status.CurrentStatus, kubectlWait() == nil, "kubectl wait for a cluster that is %s", health)
		}
		// The server cannot see the Kubernetes API of a simulated machine, so each operation needs consent.
		consent := func(kind talos.OperationType) {
			t.Helper()
			machines := env.Admin(t).TalosV1alpha1().TalosMachines(namespace)
			harness.GetUntil(t, waitLimit, id, machines.Get, func(m *talos.TalosMachine) string {
				op := m.Status.Operation
				return testkit.Unless(op.Is(kind) && op.RequiredConsent != nil, "has no %s that needs consent", kind)
			})
			expect("Suspended", "waits for consent", status.InProgressStatus)
			plugin(t, namespace, "machine", "consent", id, "--skip-drain", "--yes")
		}

		t.Log("A new cluster is ready when its machine is installed.")
		require.NoError(t, node.Inject(talosnode.FaultInstallerHangs))
		require.NoError(t, tool.sync(manifests.without(id).with(cluster, "spec.paused", true), false))
		plugin(t, namespace, "cluster", "gen-secrets", "plant")
		manifests = manifests.with(cluster, "spec.paused", false)
		require.NoError(t, tool.sync(manifests, false))
		expect("Progressing", "TalosMachine ", status.InProgressStatus)
		require.NoError(t, node.Heal())
		expect("Healthy", "have what the specs declare", status.CurrentStatus)

		t.Log("A commit breaks the machine's configuration. The repair changes only the TalosMachine.")
		require.NoError(t, node.Inject(talosnode.FaultRefuse))
		require.NoError(t, tool.sync(manifests.with(machine, "spec.nodeLabels.line", "refused"), false))
		expect("Degraded", "TalosMachine .*refuses", status.FailedStatus)
		require.NoError(t, tool.sync(manifests, false))
		expect("Healthy", "", status.CurrentStatus)
		require.NoError(t, node.Heal())

		t.Log("The installer of an upgrade fails. The repair reverts the commit.")
		require.NoError(t, node.Inject(talosnode.FaultInstallerFails))
		require.NoError(t, tool.sync(manifests.with(cluster, "spec.upgrade.talosVersion", "v1.14.1"), false))
		require.Error(t, kubectlWait(), "the previous spec was ready")
		consent(talos.OperationConfigure)
		consent(talos.OperationUpgrade)
		expect("Degraded", "upgrade to Talos v1.14.1 on TalosMachine .*cluster resume plant", status.FailedStatus)
		kustomization := startFlux(t, kubeconfig, namespace)
		kustomization.inventory = manifests
		assert.ErrorContains(t, kustomization.wait(), "failed early due to stalled resources")
		require.NoError(t, tool.sync(manifests, false))
		consent(talos.OperationConfigure)
		expect("Healthy", "", status.CurrentStatus)
		harness.Within(waitLimit).NoError(t, kustomization.wait)
	})
}
