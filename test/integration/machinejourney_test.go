package integration

import (
	"crypto/sha256"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/installation"
)

// The range has the machines of plant.ExampleAt(96): three good ones, one without a serial number, and two with the same UUID.
const labCluster = `
apiVersion: talos.fieldplane.dev/v1alpha1
kind: TalosCluster
metadata: {name: lab}
spec:
  controlPlaneEndpoint: https://127.0.96.1:6443
  secretsRef: {name: lab-bundle}
  versionContract: v1.15
  kubernetesVersion: v1.38.0
  discovery: {cidrs: [127.0.96.0/29]}
`

// TestFromAddressRangeToRunningCluster is the journey of the talos group, with kubectl and the plugin. It reads at the machines what they
// were sent.
//
// Req: A-06, T-02, T-03, T-04, T-05, T-07, T-10, T-12, T-13, T-15, T-16, T-17, T-18
func TestFromAddressRangeToRunningCluster(t *testing.T) {
	t.Parallel()
	site := startPlant(t, plant.Spec{Talos: plant.ExampleAt(96).Talos})
	control := site.Node("control-1")
	worker := site.Node("worker-1")
	waiting := site.Node("worker-2")
	u := newUser(t)
	clusters := env.Admin(t).TalosV1alpha1().TalosClusters(u.namespace)
	machines := env.Admin(t).TalosV1alpha1().TalosMachines(u.namespace)
	waitForMachine := func(node *talosnode.Node, what string, matches func(v1alpha1.TalosMachineStatus) bool) *v1alpha1.TalosMachine {
		t.Helper()
		return kubekit.WatchUntil(t, 2*stepLimit, node.Hardware().UUID, machines.Watch, func(machine *v1alpha1.TalosMachine) string {
			return testkit.Unless(matches(machine.Status), "is not %s", what)
		})
	}
	approve := func(node *talosnode.Node, role v1alpha1.MachineRole, more ...string) {
		t.Helper()
		u.plugin(append([]string{
			"machine", "approve", node.Hardware().UUID, "--yes", "--role", string(role), "--install-disk", "/dev/nvme0n1",
			"--hostname", node.Name(),
		}, more...)...)
	}

	t.Log("Discovery registers the machines of the range, and reports those that it cannot tell apart.")
	u.apply(labCluster)
	u.plugin("cluster", "gen-secrets", "lab")
	histories := map[*talosnode.Node]*kubekit.Recording[*v1alpha1.TalosMachine]{}
	for _, node := range []*talosnode.Node{control, worker, waiting} {
		pending := waitForMachine(node, "Pending", func(status v1alpha1.TalosMachineStatus) bool {
			return status.Phase == v1alpha1.MachinePending && status.Hardware != nil
		})
		histories[node] = harness.RecordObject[*v1alpha1.TalosMachine](t, node.Hardware().UUID, machines.Watch)
		assert.Equal(t, node.Hardware().Serial, pending.Spec.Identity.Serial)
	}
	for _, reason := range []string{"WeakIdentity", "IdentityCollision"} {
		env.WaitForEvents(t, stepLimit, u.namespace, "TalosCluster", "lab", corev1.EventTypeWarning, reason)
	}

	t.Log("An approved worker waits for a control plane. Then both run.")
	approve(worker, v1alpha1.RoleWorker)
	waitForMachine(worker, "waiting for a control plane", func(status v1alpha1.TalosMachineStatus) bool {
		ready := meta.FindStatusCondition(status.Conditions, "Ready")
		return ready != nil && ready.Reason == "NoControlPlane"
	})
	assert.Contains(t, u.plugin("machine", "list", worker.Name()), "NoControlPlane")
	assert.Contains(t, u.plugin("status"), "NoControlPlane")
	approve(control, v1alpha1.RoleControlPlane, "--fingerprint", control.Fingerprint())
	for _, node := range []*talosnode.Node{control, worker} {
		status := waitForMachine(node, "Running", func(status v1alpha1.TalosMachineStatus) bool {
			return status.Phase == v1alpha1.MachineRunning && areTrue(status.Conditions, "Ready", "UpToDate")
		}).Status
		histories[node].First(t, stepLimit, "Running", func(machine *v1alpha1.TalosMachine) bool {
			return machine.Status.Phase == v1alpha1.MachineRunning
		})
		assert.Equal(t, []string{"Pending", "Approved", "Configuring", "Installing", "Running"},
			kubekit.Changes(histories[node].All(), func(machine *v1alpha1.TalosMachine) string { return string(machine.Status.Phase) }))
		assert.Equal(t, "v1.15.0", status.TalosVersion)
		assert.Equal(t, fmt.Sprintf("%x", sha256.Sum256(node.Configuration())), status.ConfigHash)
		assert.Equal(t, status.ConfigHash, status.Configuration.Hash)
		assert.True(t, meta.IsStatusConditionFalse(status.Conditions, "Drifted"))
		assert.True(t, meta.IsStatusConditionFalse(status.Conditions, "RebootRequired"))
		assert.Nil(t, meta.FindStatusCondition(status.Conditions, "BackInMaintenance"))
		assert.True(t, strings.HasSuffix(node.Hostname(), node.Name()), "the host name is %s", node.Hostname())
		env.WaitForEvents(t, stepLimit, u.namespace, "TalosMachine", node.Hardware().UUID, corev1.EventTypeNormal, "Applied")
	}
	bootstrap := kubekit.WatchUntil(t, stepLimit, "lab", clusters.Watch, func(cluster *v1alpha1.TalosCluster) string {
		counted := cluster.Status.Machines == v1alpha1.MachineCounts{Total: 4, Pending: 2, Approved: 2, Running: 2}
		return testkit.Unless(counted && areTrue(cluster.Status.Conditions, "Bootstrapped", "Ready"), "is not ready with two machines")
	}).Status.Bootstrap
	assert.Equal(t, control.Hardware().UUID, bootstrap.MachineName)
	require.NotNil(t, bootstrap.IntendedAt)
	assert.False(t, bootstrap.CompletedAt.Before(bootstrap.IntendedAt))
	assert.Regexp(t, `Running .*controlplane|controlplane .*Running`, u.kubectl("get", "talosmachines", "-o", "wide"))

	t.Log("Another sweep repeats nothing. Each approved machine got one configuration, and the others got none.")
	u.plugin("cluster", "discover", "lab")
	roles := map[string][]string{}
	for name, received := range site.Configurations() {
		for _, configuration := range received {
			if !configuration.DryRun {
				roles[name] = append(roles[name], configuration.Role)
			}
		}
	}
	assert.Equal(t, map[string][]string{control.Name(): {"controlplane"}, worker.Name(): {"worker"}}, roles)
	assert.Equal(t, 1, control.Calls("Bootstrap"))
	assert.Zero(t, worker.Calls("Bootstrap"))
	assert.Zero(t, control.Reboots()+worker.Reboots())
	assert.Len(t, histories[waiting].All(), 1, "the machine that waits for approval was written")

	t.Log("The cluster cannot be deleted, and its secrets appear nowhere.")
	assert.ErrorContains(t, clusters.Delete(t.Context(), "lab", metav1.DeleteOptions{}), "approved")
	secret, err := env.Host().CoreV1().Secrets(installation.Namespace).Get(t.Context(), "lab-bundle", metav1.GetOptions{})
	require.NoError(t, err)
	secrets, err := render.ParseBundle(secret.Data[bundle.Key])
	require.NoError(t, err)
	log, err := os.ReadFile(env.Installation.Log())
	require.NoError(t, err)
	visible := string(log) + u.kubectl("get", "talosclusters,talosmachines,events", "-o", "json")
	for _, value := range render.BundleMaterial(secrets) {
		assert.False(t, strings.Contains(visible, value), "%d bytes of the bundle are visible", len(value))
	}
}
