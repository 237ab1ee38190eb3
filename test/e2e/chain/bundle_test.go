//go:build extended

package chain

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/framework/installation"
)

// bundleLimit is the time until the server reads the Secret again. It does not watch Secrets.
const bundleLimit = 60 * time.Second

// waitForBundle waits until the cluster's condition BundleReady is "Status Reason".
func (c cell) waitForBundle(t *testing.T, want string) *v1alpha1.TalosCluster {
	t.Helper()
	return kubekit.WatchUntil(t, bundleLimit, clusterName, c.clusters.Watch, func(cluster *v1alpha1.TalosCluster) string {
		if have := condition(cluster.Status.Conditions, "BundleReady"); have != want {
			return fmt.Sprintf("BundleReady is %q, not %q", have, want)
		}
		return ""
	})
}

func deleteSecret(name string) {
	_ = env.Host().CoreV1().Secrets(installation.Namespace).Delete(context.Background(), name, metav1.DeleteOptions{})
}

// Req: T-15, T-16
func TestBundleProblemIsReportedAndPluginCreatesBundle(t *testing.T) {
	t.Parallel()
	partial := bytes.Replace(bytes.Clone(secretsBundle()), []byte("bootstraptoken:"), []byte("bootstraptokens:"), 1)
	for name, test := range map[string]struct {
		make func(t *testing.T, c cell)
		want string
	}{
		"missing": {func(*testing.T, cell) {}, "False BundleNotFound"},
		"partial": {func(t *testing.T, c cell) { c.putSecret(t, installation.Namespace, c.bundleLabel(), partial) }, "False BundleInvalid"},
		"of another cluster": {func(t *testing.T, c cell) {
			c.putSecret(t, installation.Namespace, map[string]string{bundle.ClusterLabel: "elsewhere." + clusterName}, secretsBundle())
		}, "False BundleNotForThisCluster"},
		"in the tenant's namespace": {
			func(t *testing.T, c cell) { c.putSecret(t, c.namespace, c.bundleLabel(), secretsBundle()) }, "False BundleNotFound",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCell(t, v1alpha1.TalosDiscovery{})
			c.expectNoLeaks(t)
			test.make(t, c)
			cluster := c.waitForBundle(t, test.want)
			assert.Empty(t, cluster.Status.BundleHash, "there is a hash of nothing")
			output, err := plugin(t, "cluster", "gen-secrets", clusterName, "-n", c.namespace)
			exists := name == "partial" || name == "of another cluster"
			require.Equal(t, err != nil, exists, "made although there is one, or not made: %s", output)
			if exists {
				return // never replaced
			}
			secret, err := env.Host().CoreV1().Secrets(installation.Namespace).Get(t.Context(), c.secretName(), metav1.GetOptions{})
			require.NoError(t, err)
			t.Cleanup(func() { deleteSecret(c.secretName()) })
			made, err := render.ParseBundle(secret.Data[bundle.Key])
			require.NoError(t, err)
			assert.Empty(t, leak(output, render.BundleMaterial(made)))
			hash, err := bundle.HashOf(made)
			require.NoError(t, err)
			assert.Equal(t, hash, c.waitForBundle(t, "True AsExpected").Status.BundleHash)
		})
	}
}

// Req: T-16, T-18a, L-04
func TestBundleIsUsedOnlyIfMachinesHaveIt(t *testing.T) {
	t.Parallel()
	f := newFleet(t, "control", "worker", "waiting")
	checkUntouched := f.expectUntouched(t, "waiting")
	f.run(t, "control", "worker")
	before := f.waitForBundle(t, "True AsExpected").Status.BundleHash
	sentBefore := f.get(t, "worker").Status.Configuration.BundleHash
	assert.NotEmpty(t, before)
	assert.Equal(t, before, sentBefore)

	other, err := render.GenerateBundle(newContract)
	require.NoError(t, err)
	f.withBundle(t, other)
	after := f.waitForBundle(t, "True BundleRotated")
	assert.NotEqual(t, before, after.Status.BundleHash, "the hash is the same")
	line := waitForEvent(t, f.namespace, "TalosCluster", clusterName, corev1.EventTypeWarning, "BundleRotated")
	assert.Contains(t, line, "2 of 2", "unexpected Event")
	for _, name := range []string{"control", "worker"} {
		f.waitForCondition(t, changeLimit, name, "UpToDate", "False BundleRotated")
	}
	// The server does not send a change either.
	f.edit(t, "worker", `{"nodeLabels":{"line":"mixing"}}`)
	f.waitForCondition(t, changeLimit, "worker", "Ready", "Unknown Untrusted")
	f.wake(t)
	f.waitForSweep(t)
	for name, role := range map[string]v1alpha1.MachineRole{"control": v1alpha1.RoleControlPlane, "worker": v1alpha1.RoleWorker} {
		sentOnce(t, f.node(name), role)
	}
	f.expectNoReboot(t)

	// With the old bundle, the change continues.
	f.withBundle(t, secretsBundle())
	f.waitForBundle(t, "True AsExpected")
	f.waitForChange(t, "worker", "line: mixing")
	f.waitForRunning(t, "control")
	assert.Equal(t, 1, f.bootstrapCalls())

	f.expectRotation(t, other)
	checkUntouched()
}

// expectRotation gives the machines "control" and "worker" the CAs of another bundle, and follows docs/howto/rotate-cas.md.
func (f fleet) expectRotation(t *testing.T, other []byte) {
	next, err := render.ParseBundle(other)
	require.NoError(t, err)
	control := f.node("control")
	worker := f.node("worker")
	f.editCluster(t, `{"paused":true}`)
	f.waitForCondition(t, changeLimit, "control", "Paused", "True Paused")
	require.NoError(t, talosnode.RotateCAs(next.Certs.OS, next.Certs.K8s, control, worker))
	received := len(control.Configurations()) + len(worker.Configurations())

	config, err := configloader.NewFromBytes(control.Configuration())
	require.NoError(t, err)
	rotated, err := secrets.NewBundleFromConfig(secrets.NewClock(), config)
	require.NoError(t, err)
	data, err := yaml.Marshal(rotated)
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "new-secrets.yaml")
	require.NoError(t, os.WriteFile(file, data, 0o600))
	manifest := env.MustKubectl(t, "", "create", "secret", "generic", f.secretName(),
		"--from-file=bundle="+file, "--dry-run=client", "-o", "yaml")
	env.MustKubectl(t, manifest, "-n", installation.Namespace,
		"apply", "--server-side", "--field-manager=rotate-ca", "--force-conflicts", "-f", "-")
	f.editCluster(t, `{"paused":false}`)

	hash, err := bundle.HashOf(rotated)
	require.NoError(t, err)
	for _, name := range []string{"control", "worker"} {
		f.waitForRunning(t, name)
		m := f.waitForCondition(t, changeLimit, name, "Drifted", "False AsExpected")
		assert.Equal(t, hash, m.Status.Configuration.BundleHash, name)
	}
	f.waitForBundle(t, "True AsExpected")
	assert.Equal(t, received, len(control.Configurations())+len(worker.Configurations()), "the server has sent a configuration")

	user := "user-of-" + f.namespace
	bindEverywhere(t, user, "fieldplane-talosconfig")
	bindEverywhere(t, user, "fieldplane-kubeconfig")
	client, err := talosclient.New(t.Context(), talosclient.WithConfigFromFile(f.credentials(t, user, "talosconfig")))
	require.NoError(t, err)
	defer client.Close()
	_, err = client.Version(t.Context())
	assert.NoError(t, err)
	kubeconfig, err := clientcmd.BuildConfigFromFlags("", f.credentials(t, user, "kubeconfig"))
	require.NoError(t, err)
	assert.Equal(t, next.Certs.K8s.Crt, kubeconfig.CAData)
}
