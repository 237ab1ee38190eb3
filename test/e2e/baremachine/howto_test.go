//go:build extended

package baremachine

import (
	"bytes"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/hack/docs"
	"github.com/fieldplane/fieldplane/pkg/version"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/framework/installation"
	"github.com/fieldplane/fieldplane/test/framework/localcluster"
	"github.com/fieldplane/fieldplane/test/framework/localcluster/child"
)

const (
	firstAddress  = "127.0.125.10"
	secondAddress = "127.0.125.11"
	secondUUID    = "4c4c4544-004d-4b10-8056-b4c04f4a3133"
	patience      = 3 * time.Minute
)

// TestFromBareMachines runs the how-to page, and kills init at each stage. It needs root for port 443.
//
// Req: L-08
func TestFromBareMachines(t *testing.T) {
	trustd := &talosnode.Trustd{}
	first := startMachine(t, firstAddress, firstUUID, trustd)
	second := startMachine(t, secondAddress, secondUUID, trustd)
	home := t.TempDir()
	page := simulatedBlocks(docs.Open(t, "../../../docs/howto/from-bare-machines.md"), first.Fingerprint())
	require.NoError(t, os.WriteFile(filepath.Join(home, "registry.yaml"), []byte(page["yaml"][0]), 0o600))
	listImages := page["sh"][0]
	initCluster := strings.TrimSpace(page["sh"][1]) + " --yes"
	images := run(t, home, listImages)

	// The machine takes the configuration, but its response is lost.
	require.NoError(t, first.Inject(talosnode.FaultLostUnanswered))
	killWhen(t, home, initCluster, func() bool { return len(first.Configurations()) > 0 })
	secrets, err := os.ReadFile(filepath.Join(home, "plant", "secrets.yaml"))
	require.NoError(t, err)
	require.NoError(t, first.Inject(talosnode.FaultUnanswered))
	killWhen(t, home, initCluster, func() bool { return first.Bootstraps() > 0 })
	require.NoError(t, first.Heal())
	giveUpOn(t, home, initCluster, "Kubernetes")

	cluster := startKubernetes(t, first)
	killWhen(t, home, initCluster, func() bool {
		_, err := cluster.Client().CoreV1().Namespaces().Get(t.Context(), installation.Namespace, metav1.GetOptions{})
		return err == nil
	})
	giveUpOn(t, home, initCluster, "the fieldplane server")
	startServer(t, cluster, first.Hostname())
	killWhen(t, home, initCluster, func() bool {
		_, err := cluster.Client().CoreV1().Secrets(installation.Namespace).Get(t.Context(), "plant-bundle", metav1.GetOptions{})
		return err == nil
	})
	t.Log(run(t, home, initCluster))

	t.Log(run(t, home, strings.Replace(strings.Join(page["sh"][2:], "\n"), "--role worker", "--role worker --yes", 1)))

	client, err := versioned.NewForConfig(cluster.AdminConfig())
	require.NoError(t, err)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		machine, err := client.TalosV1alpha1().TalosMachines("site-a").Get(t.Context(), firstUUID, metav1.GetOptions{})
		require.NoError(c, err)
		assert.Equal(c, v1alpha1.MachineRunning, machine.Status.Phase)
		assert.True(c, meta.IsStatusConditionFalse(machine.Status.Conditions, v1alpha1.ConditionDrifted), machine.Status.Conditions)
		assert.True(c, meta.IsStatusConditionTrue(machine.Status.Conditions, v1alpha1.ConditionUpToDate), machine.Status.Conditions)
		stored, err := client.TalosV1alpha1().TalosClusters("site-a").Get(t.Context(), "plant", metav1.GetOptions{})
		require.NoError(c, err)
		assert.True(c, meta.IsStatusConditionTrue(stored.Status.Conditions, v1alpha1.ConditionBootstrapped), stored.Status.Conditions)
		assert.True(c, meta.IsStatusConditionTrue(stored.Status.Conditions, v1alpha1.ConditionReady), stored.Status.Conditions)
	}, patience, 200*time.Millisecond)

	run(t, home, initCluster)
	assert.Len(t, first.Configurations(), 1)
	assert.Equal(t, 1, first.Calls("Bootstrap"))
	bundle, err := cluster.Client().CoreV1().Secrets(installation.Namespace).Get(t.Context(), "plant-bundle", metav1.GetOptions{})
	require.NoError(t, err)
	assert.True(t, bytes.Equal(secrets, bundle.Data["bundle"]), "the secrets changed")
	assert.True(t, bytes.Contains(second.Configuration(), []byte("change-this-password")), "the worker lacks the login")
	for _, pulled := range first.Pulls() {
		assert.Contains(t, strings.Fields(images), pulled.Name)
	}
	wantSameAsKustomize(t, home)
}

// simulatedBlocks returns the blocks of the page by language, with the values of the simulated machines.
func simulatedBlocks(page docs.Page, fingerprint string) map[string][]string {
	values := strings.NewReplacer(
		"192.0.2.10", firstAddress, "192.0.2.11", secondAddress, "xA9a1t2dMxB0NJ0qH1pDzilWbA3+DK/DjVbFaJBYheE=", fingerprint,
		"--timeout=20m", "--timeout="+patience.String(),
	)
	blocks := map[string][]string{}
	for _, language := range []string{"sh", "yaml"} {
		for _, block := range page.Blocks(language) {
			blocks[language] = append(blocks[language], values.Replace(block))
		}
	}
	return blocks
}

func run(t *testing.T, home, script string) string {
	t.Helper()
	output, err := shell(t, home, script).CombinedOutput()
	require.NoError(t, err, "%s\n%s", script, output)
	return string(output)
}

// giveUpOn repeats a command with a short timeout until it fails in the wait for something.
func giveUpOn(t *testing.T, home, script, awaited string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		output, _ := shell(t, home, script+" --timeout=1s").CombinedOutput()
		assert.Contains(c, string(output), "still waiting for "+awaited)
	}, patience, 100*time.Millisecond)
}

// killWhen runs a command until a condition is met, and ends it with SIGKILL.
func killWhen(t *testing.T, home, script string, reached func() bool) {
	t.Helper()
	log, err := os.CreateTemp(home, "log")
	require.NoError(t, err)
	defer log.Close()
	// The shell becomes kubectl, and kubectl becomes the plugin.
	command := shell(t, home, "exec "+script)
	command.Stdout = log
	command.Stderr = log
	require.NoError(t, command.Start())
	var output []byte
	assert.EventuallyWithT(t, func(c *assert.CollectT) {
		output, _ = os.ReadFile(log.Name())
		assert.True(c, bytes.Contains(output, []byte("error:")) || reached(), "%s", output)
	}, patience, 10*time.Millisecond)
	require.NoError(t, command.Process.Kill())
	_ = command.Wait()
	require.Equal(t, syscall.SIGKILL, command.ProcessState.Sys().(syscall.WaitStatus).Signal(), "%s", output)
	t.Logf("%s", output)
}

// startKubernetes does what Talos does after the bootstrap: it starts a control plane with the CA of the machine's configuration.
func startKubernetes(t *testing.T, node *talosnode.Node) *localcluster.Cluster {
	require.NotEmpty(t, node.EtcdMembers())
	config, err := configloader.NewFromBytes(node.Configuration())
	require.NoError(t, err)
	ca := config.K8sAPIServerCAConfig().IssuingCA()
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "pki"), 0o700))
	for name, content := range map[string][]byte{"ca.crt": ca.Crt, "ca.key": ca.Key} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "pki", name), content, 0o600))
	}
	cluster, err := localcluster.Start(t.Context(), localcluster.Options{
		Dir: dir, BinDir: binDir(t), Nodes: []localcluster.Node{{Name: node.Hostname()}},
		Endpoint: netip.MustParseAddrPort(config.K8sClusterConfig().ClusterEndpoint().Host),
	})
	require.NoError(t, err)
	t.Cleanup(cluster.Stop)
	stop, err := cluster.ServeEndpoint()
	require.NoError(t, err)
	t.Cleanup(stop)
	return cluster
}

// startServer does the work of kubelet and kube-proxy, because virtual nodes have neither persistent volumes nor cluster addresses. Before
// that, the control plane must admit the pod, bind its volume and schedule it.
func startServer(t *testing.T, cluster *localcluster.Cluster, nodeName string) {
	core := cluster.Client().CoreV1()
	var pod corev1.Pod
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		pods, err := core.Pods(installation.Namespace).List(t.Context(), metav1.ListOptions{})
		require.NoError(c, err)
		require.Len(c, pods.Items, 1)
		pod = pods.Items[0]
		assert.Equal(c, nodeName, pod.Spec.NodeName, pod.Status.Conditions)
	}, patience, 200*time.Millisecond)
	container := pod.Spec.Containers[0]
	require.Equal(t, "registry.example.com/fieldplane/fieldplane-apiserver:v"+version.Version, container.Image)

	route := []byte(`{"spec":{"type":"ExternalName","externalName":"` + firstAddress + `"}}`)
	_, err := core.Services(pod.Namespace).Patch(t.Context(), "fieldplane-apiserver", types.MergePatchType, route, metav1.PatchOptions{})
	require.NoError(t, err)
	kubeconfig, err := cluster.ServiceAccountKubeconfig(t.Context(), pod.Namespace, pod.Spec.ServiceAccountName)
	require.NoError(t, err)
	dir := t.TempDir()
	log, err := os.Create(filepath.Join(dir, "log"))
	require.NoError(t, err)
	defer log.Close()
	server, err := child.Start(child.Spec{
		Name: container.Name,
		Path: filepath.Join(binDir(t), container.Name),
		Args: slices.Concat(container.Args, []string{
			"--kubeconfig=" + kubeconfig, "--bind-address=" + firstAddress, "--secure-port=443",
			"--data-dir=" + filepath.Join(dir, "store"), "--allow-loopback-machines",
		}),
		Env:     []string{"POD_NAMESPACE=" + pod.Namespace, "POD_NAME=" + pod.Name},
		Output:  log,
		PidFile: filepath.Join(dir, "pid"),
	})
	require.NoError(t, err)
	t.Cleanup(func() {
		server.Signal(syscall.SIGKILL)
		<-server.Done()
		if t.Failed() {
			t.Log(child.Tail(log.Name(), 30))
		}
	})
}

// wantSameAsKustomize checks that kustomize would change only the images of the installation, and their registry in its policy.
func wantSameAsKustomize(t *testing.T, home string) {
	base, err := filepath.Abs("../../../artifacts/deploy/base")
	require.NoError(t, err)
	output, err := shell(t, home, "kubectl --kubeconfig plant/kubeconfig diff --server-side -k "+base).CombinedOutput()
	var differs *exec.ExitError
	require.ErrorAs(t, err, &differs)
	require.Equal(t, 1, differs.ExitCode(), "%s", output)
	for _, line := range regexp.MustCompile(`(?m)^[-+][^-+].*`).FindAllString(string(output), -1) {
		assert.Regexp(t, `image[:=]|generation:|expression: '''[\w./]+/'''$`, line)
	}
}
