//go:build extended

package server

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	physicalv1alpha1 "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/hack/docs"
	"github.com/fieldplane/fieldplane/test/deploy"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/installation"
)

const repo = "../../.."

// Req: I-05, I-03, S-05
func TestUninstallAndInstallAgain(t *testing.T) {
	// Units of other tests, whose namespaces are gone, would prevent the uninstall.
	ensureStopped(t)
	require.NoError(t, removeTraces(t.Context()))
	require.NoError(t, os.RemoveAll(env.Installation.DataDir()))
	ensureRunning(t)
	namespace := env.Namespace(t)
	runUnit(t, namespace)
	pods := podsOf(t, namespace)
	hook := hookKubeconfig(t)

	t.Run("refused while a Unit runs", func(t *testing.T) {
		output, err := uninstall(t, hook, "--yes")
		require.Error(t, err)
		require.Contains(t, output, namespace+"/mixing (Running)")
		assert.Len(t, podsOf(t, namespace), len(pods))
	})

	t.Run("leaves only the store, with the permissions of the chart's hook", func(t *testing.T) {
		commandMixing(t, namespace, physicalv1alpha1.CommandStop, physicalv1alpha1.UnitStopped)
		standInForPod(t, func() { ensureStopped(t) })
		output, err := uninstall(t, hook, "--yes")
		require.NoError(t, err, output)
		expectNothingLeft(t)
	})

	t.Run("a new installation continues with the store", func(t *testing.T) {
		installAgain(t)
		unit, err := env.Admin(t).PhysicalV1alpha1().Units(namespace).Get(t.Context(), "mixing", metav1.GetOptions{})
		require.NoError(t, err)
		assert.Equal(t, physicalv1alpha1.UnitStopped, unit.Status.State)
		harness.Within(time.Minute).NoError(t, func() error {
			if have := podsOf(t, namespace); len(have) != len(pods) {
				return fmt.Errorf("have pods %v", have)
			}
			return nil
		})
	})

	t.Run("a new installation protects the namespace of a running Unit", func(t *testing.T) {
		deletion := func() error {
			return env.Host().CoreV1().Namespaces().Delete(t.Context(), namespace, metav1.DeleteOptions{DryRun: []string{metav1.DryRunAll}})
		}
		commandMixing(t, namespace, physicalv1alpha1.CommandReset, physicalv1alpha1.UnitIdle)
		commandMixing(t, namespace, physicalv1alpha1.CommandStart, physicalv1alpha1.UnitRunning)
		harness.Within(30*time.Second).For(t, "the deletion is refused", func() bool { return apierrors.IsForbidden(deletion()) })
		commandMixing(t, namespace, physicalv1alpha1.CommandStop, physicalv1alpha1.UnitStopped)
		harness.Within(30*time.Second).NoError(t, deletion)
	})

	t.Run("your own etcd is empty after --delete-data", func(t *testing.T) {
		ensureStopped(t)
		etcd := externalEtcd(t)
		server := startServer(t, 0, "--etcd-servers="+etcd, journalFlag(t))
		server.waitReady(t)
		require.NoError(t, env.Installation.WaitAvailable(t.Context()))
		_, err := env.Admin(t).PhysicalV1alpha1().ControlModules(namespace).Create(t.Context(),
			controlModule(metav1.ObjectMeta{Name: "drive"}), metav1.CreateOptions{})
		require.NoError(t, err)
		// The server refuses to delete an approved machine.
		createApprovedMachine(t, namespace, "4c4c4544-004d-4b10-8056-b4c04f4a3133")
		standInForPod(t, func() { server.stop(t) })
		output, err := uninstall(t, env.Cluster.Kubeconfig(), "--yes", "--delete-data")
		require.NoError(t, err, output)
		expectNothingLeft(t)
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{etcd}, Context: t.Context()})
		require.NoError(t, err)
		defer client.Close()
		left, err := client.Get(t.Context(), "/fieldplane/", clientv3.WithPrefix(), clientv3.WithKeysOnly())
		require.NoError(t, err)
		for _, key := range left.Kvs {
			t.Errorf("the etcd still has %s", key.Key)
		}
	})

	t.Run("high availability is installed as the documentation says", func(t *testing.T) {
		t.Cleanup(func() { installAgain(t) })
		installHighlyAvailable(t, docs.Open(t, filepath.Join(repo, "docs/howto/install.md")))
		output, err := env.Kubectl(t, "", "apply", "--server-side", "-k", filepath.Join(repo, "artifacts/deploy/ha"))
		assert.NoError(t, err, "apply --server-side after apply: %s", output)
		output, err = uninstall(t, env.Cluster.Kubeconfig(), "--yes")
		require.NoError(t, err, output)
		expectNothingLeft(t)
	})
}

// commandMixing sends a command to the Unit of runUnit as soon as the server accepts it, and waits for a state.
func commandMixing(t *testing.T, namespace string, command physicalv1alpha1.UnitCommandName, want physicalv1alpha1.UnitState) {
	t.Helper()
	units := env.Admin(t).PhysicalV1alpha1().Units(namespace)
	harness.Within(2*time.Minute).NoError(t, func() error {
		_, err := units.Command(t.Context(), "mixing",
			&physicalv1alpha1.UnitCommand{Spec: physicalv1alpha1.UnitCommandSpec{Command: command}}, metav1.CreateOptions{})
		return err
	})
	harness.Within(time.Minute).NoError(t, func() error {
		unit, err := units.Get(t.Context(), "mixing", metav1.GetOptions{})
		if err == nil && unit.Status.State != want {
			err = fmt.Errorf("the Unit is %s", unit.Status.State)
		}
		return err
	})
}

// hookKubeconfig returns a kubeconfig with the permissions that the chart gives to its hook.
func hookKubeconfig(t *testing.T) string {
	t.Helper()
	_, hooks, err := deploy.RenderChart(filepath.Join(repo, "artifacts/chart/fieldplane"), installation.Namespace, nil)
	require.NoError(t, err)
	var manifests []string
	for _, object := range hooks {
		switch object := object.(type) {
		case *corev1.ServiceAccount, *rbacv1.ClusterRole, *rbacv1.ClusterRoleBinding:
			manifest, err := yaml.Marshal(object)
			require.NoError(t, err)
			manifests = append(manifests, string(manifest))
		}
	}
	env.MustKubectl(t, strings.Join(manifests, "---\n"), "apply", "-f", "-")
	kubeconfig, err := env.Cluster.ServiceAccountKubeconfig(t.Context(), installation.Namespace, "fieldplane-uninstall")
	require.NoError(t, err)
	return kubeconfig
}

func uninstall(t *testing.T, kubeconfig string, args ...string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	output, err := exec.CommandContext(ctx, filepath.Join(env.BinDir, "kubectl-fieldplane"),
		append([]string{"uninstall", "--kubeconfig=" + kubeconfig}, args...)...).CombinedOutput()
	t.Logf("kubectl fieldplane uninstall %s:\n%s", strings.Join(args, " "), output)
	return string(output), err
}

// standInForPod creates a pod that ends only after stop has returned. In this cluster the server is a process, not a pod.
func standInForPod(t *testing.T, stop func()) {
	t.Helper()
	const finalizer = "example.com/server"
	host := env.Host().CoreV1().Pods(installation.Namespace)
	pod, err := host.Create(t.Context(), &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			GenerateName: "fieldplane-apiserver-",
			Labels:       map[string]string{"app.kubernetes.io/name": "fieldplane-apiserver"},
			Finalizers:   []string{finalizer},
		},
		Spec: corev1.PodSpec{
			NodeSelector: map[string]string{"node": "none"},
			SecurityContext: &corev1.PodSecurityContext{
				RunAsNonRoot: new(true), SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
			},
			Containers: []corev1.Container{{Name: "server", Image: "none", SecurityContext: &corev1.SecurityContext{
				AllowPrivilegeEscalation: new(false), Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
			}}},
		},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for t.Context().Err() == nil {
			current, err := host.Get(t.Context(), pod.Name, metav1.GetOptions{})
			if err == nil && current.DeletionTimestamp != nil {
				break
			}
			time.Sleep(100 * time.Millisecond)
		}
		stop()
		_, err := host.Patch(context.Background(), pod.Name, types.MergePatchType, []byte(`{"metadata":{"finalizers":null}}`),
			metav1.PatchOptions{})
		assert.NoError(t, err)
	}()
	t.Cleanup(func() { <-done })
}

// expectNothingLeft checks that only the namespace and the policy for active Units are left, and that namespaces can be deleted.
func expectNothingLeft(t *testing.T) {
	t.Helper()
	for _, installed := range []string{"local", "ha"} {
		output := env.MustKubectl(t, "", "get", "-k", filepath.Join(repo, "artifacts/deploy", installed), "--ignore-not-found", "-o",
			"name")
		assert.ElementsMatch(t, []string{
			"namespace/" + installation.Namespace,
			"validatingadmissionpolicy.admissionregistration.k8s.io/fieldplane-active-units",
			"validatingadmissionpolicybinding.admissionregistration.k8s.io/fieldplane-active-units",
		}, strings.Fields(output))
	}
	output := env.MustKubectl(t, "", "get", "pods,configmaps,secrets", "-A", "-l", "app.kubernetes.io/managed-by=fieldplane", "-o", "name")
	assert.Empty(t, output, "these objects are left")
	assert.NotContains(t, env.MustKubectl(t, "", "get", "apiservices", "-o", "name"), "fieldplane", "APIServices are left")
	env.MustKubectl(t, "", "create", "namespace", "after-uninstall")
	env.MustKubectl(t, "", "delete", "namespace", "after-uninstall", "--timeout=1m")
}

// installAgain applies the manifests and starts the server with the store of the previous installation.
func installAgain(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	dir, err := filepath.Abs(repo)
	require.NoError(t, err)
	env.Installation, err = installation.Start(ctx, installation.Options{
		Cluster:   env.Cluster,
		BinDir:    env.BinDir,
		RepoDir:   dir,
		Dir:       env.Dir,
		LogDir:    filepath.Join(env.Dir, "log"),
		ExtraArgs: []string{"--v=1"},
	})
	require.NoError(t, err)
}

// installHighlyAvailable runs the commands of the documentation.
func installHighlyAvailable(t *testing.T, page docs.Page) {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"ca.crt", "tls.crt", "tls.key", "url"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte("test"), 0o600))
	}
	manifests := env.MustKubectl(t, "", "kustomize", filepath.Join(repo, "artifacts/deploy/ha"))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "install-ha.yaml"), []byte(manifests), 0o600))
	command := exec.CommandContext(t.Context(), "sh", "-exc", page.Block("fieldplane-etcd-client"))
	command.Dir = dir
	command.Env = append(os.Environ(), "KUBECONFIG="+env.Cluster.Kubeconfig(),
		"PATH="+env.BinDir+string(os.PathListSeparator)+os.Getenv("PATH"))
	output, err := command.CombinedOutput()
	require.NoError(t, err, "%s", output)
}
