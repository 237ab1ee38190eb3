//go:build extended

package chain

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/framework/installation"
)

// putPatch creates or changes a Secret with a patch for the cluster.
func (c cell) putPatch(t *testing.T, text string) *v1alpha1.SecretKeyReference {
	t.Helper()
	secrets := env.Host().CoreV1().Secrets(installation.Namespace)
	secret := &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Name: c.namespace + "-patches", Labels: c.bundleLabel()}, StringData: map[string]string{"a": text},
	}
	_, err := secrets.Create(t.Context(), secret, metav1.CreateOptions{})
	if apierrors.IsAlreadyExists(err) {
		_, err = secrets.Update(t.Context(), secret, metav1.UpdateOptions{})
	}
	require.NoError(t, err)
	t.Cleanup(func() { _ = secrets.Delete(context.Background(), secret.Name, metav1.DeleteOptions{}) })
	return &v1alpha1.SecretKeyReference{Name: secret.Name, Key: "a"}
}

// Req: I-09, L-09
func TestApprovalThatCannotWorkIsRefused(t *testing.T) {
	t.Parallel()
	node := startNodes(t, 76, 230, "node").Node("node")
	c := newCell(t, addresses(host(node))).withBundle(t, secretsBundle())
	machine := c.waitForPending(t, node)
	const deletion = "apiVersion: v1alpha1\nkind: KmsgLogConfig\nname: x\n$patch: delete\n"
	require.ErrorContains(t, c.patchCluster(t, v1alpha1.ConfigPatch{Inline: deletion}), "no such document: KmsgLogConfig/x")
	require.NoError(t, c.patchCluster(t, v1alpha1.ConfigPatch{Inline: document("KubeNodeConfig", "labels: {line: a}")}))

	output, err := kubectlPlugin(t, "machine", "approve", machine.Name, "-n", c.namespace, "--yes", "--role", "worker",
		"--install-disk", talosDisk, "--label", "line=b")
	require.Error(t, err)
	assert.Contains(t, output, "cluster spec.configPatches[0]: must not change KubeNodeConfig.labels.line")
	expectNoConfiguration(t, node)
}

// Req: L-09
func TestEditorCannotSelectOrReadPatches(t *testing.T) {
	t.Parallel()
	const password = "hunter2-of-the-plant"
	f := newFleet(t, "control", "worker")
	etcd := document("EtcdMemberConfig", "extraArgs: {election-timeout: '5000'}")
	require.NoError(t, f.patchCluster(t,
		v1alpha1.ConfigPatch{Role: v1alpha1.RoleControlPlane, Inline: etcd},
		v1alpha1.ConfigPatch{
			MachineSelector: &metav1.LabelSelector{MatchLabels: map[string]string{"registry": "own"}},
			SecretRef:       f.putPatch(t, document("KubeNodeConfig", "annotations: {password: "+password+"}")),
		}))
	f.run(t, "control", "worker")
	assert.Contains(t, string(f.node("control").Configuration()), "election-timeout")

	label := []byte(`{"spec":{"nodeLabels":{"registry":"own"}}}`)
	editor := env.Editor(t, f.namespace).TalosV1alpha1().TalosMachines(f.namespace)
	_, err := editor.Patch(t.Context(), f.uuid("worker"), types.MergePatchType, label, metav1.PatchOptions{})
	require.True(t, apierrors.IsForbidden(err), err)
	assert.ErrorContains(t, err, "spec.nodeLabels")
	_, err = f.machines.Patch(t.Context(), f.uuid("worker"), types.MergePatchType, label, metav1.PatchOptions{})
	require.NoError(t, err)
	f.waitForChange(t, "worker", password)
	assert.NotContains(t, string(f.node("control").Configuration()), password)

	require.NoError(t, f.plant.Patch("worker", document("KubeNodeConfig", "annotations: {password: "+password+"-2}")))
	f.wake(t)
	f.waitForCondition(t, changeLimit, "worker", "Drifted", "True ChangedOnTheMachine")
	waitForEvent(t, f.namespace, "TalosMachine", f.uuid("worker"), corev1.EventTypeWarning, "ChangedOnTheMachine")
	for _, output := range []string{
		shell(t, fmt.Sprintf("kubectl -n %s get talosclusters,talosmachines,events -o yaml", f.namespace)),
		mustPlugin(t, "machine", "config", f.uuid("worker"), "-n", f.namespace),
		mustPlugin(t, "machine", "config", f.uuid("worker"), "-n", f.namespace, "--diff"),
	} {
		assert.Contains(t, output, "password")
		assert.NotContains(t, output, password)
	}
	assert.NotContains(t, serverLog(t), password)
}

// Req: L-01, L-09
func TestMistypedKubernetesVersionIsCorrected(t *testing.T) {
	t.Parallel()
	f := newFleet(t, "control")
	f.run(t, "control")
	f.waitForBootstrap(t)
	waitForStep := func(step string, phase v1alpha1.UpgradePhase) {
		kubekit.WatchUntil(t, changeLimit, clusterName, f.clusters.Watch, func(cluster *v1alpha1.TalosCluster) string {
			if status := cluster.Status.Upgrade; status == nil || status.Kubernetes == nil ||
				status.Kubernetes.Step != step || status.Kubernetes.Phase != phase {
				return fmt.Sprintf("step %s is not %s: %v", step, phase, status)
			}
			return ""
		})
	}
	f.editCluster(t, `{"kubernetesVersion":"v1.36.33"}`)
	waitForStep("Images", v1alpha1.UpgradeFailed)
	sentOnce(t, f.node("control"), v1alpha1.RoleControlPlane)

	f.editCluster(t, `{"kubernetesVersion":"v1.36.3"}`)
	// These machines have no Kubernetes API that could show the new pod, so the step cannot end.
	f.waitForMachine(t, changeLimit, "control", func(m *v1alpha1.TalosMachine) string {
		return testkit.Unless(m.Status.KubernetesVersion == "v1.36.3", "runs Kubernetes %s", m.Status.KubernetesVersion)
	})
	waitForStep("APIServers", v1alpha1.UpgradeRunning)
}
