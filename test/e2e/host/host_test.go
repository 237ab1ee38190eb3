//go:build extended

// Package host tests what fieldplane needs from the host cluster, and that it does not harm it. The cluster has an older version of
// Kubernetes and no storage.
package host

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
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	physicalv1alpha1 "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/deploy"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/installation"
	"github.com/fieldplane/fieldplane/test/framework/localcluster"
)

const (
	repo      = "../../.."
	manifests = repo + "/artifacts/deploy/"

	node         = `{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "cp-1", "labels": {"kubernetes.io/hostname": "cp-1"}}}`
	defaultClass = `{"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": "example.com/none",
		"metadata": {"name": "standard", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}}`
	policy = `
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata: {name: label}
spec:
  reinvocationPolicy: Never
  matchConstraints:
    resourceRules:
    - {apiGroups: [physical.fieldplane.dev], apiVersions: ["*"], resources: [units], operations: [CREATE]}
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: '[JSONPatch{op: "add", path: "/metadata/labels", value: {"mutated": "yes"}}]'
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata: {name: label}
spec: {policyName: label}
`
)

// Each step needs the steps before it.
//
// Req: I-10, I-11, U-06
func TestInstallationOnOlderHostWithoutStorage(t *testing.T) {
	bin, err := filepath.Abs(repo + "/_local/bin")
	require.NoError(t, err)
	env := &harness.Env{Dir: t.TempDir(), BinDir: bin}
	// This version has no MutatingAdmissionPolicy by default.
	older := []string{"--emulated-version=1.35"}
	env.Cluster, err = localcluster.Start(startContext(t), localcluster.Options{
		Dir: filepath.Join(env.Dir, "cluster"), BinDir: bin, PodBinDir: stubBinaries(t),
		ExtraArgs: map[string][]string{"kube-apiserver": older, "kube-controller-manager": older, "kube-scheduler": older},
	})
	require.NoError(t, err)
	t.Cleanup(func() {
		if env.Installation != nil {
			env.Installation.Kill()
		}
		env.Cluster.Stop()
	})
	for _, step := range []struct {
		name string
		do   func(*testing.T, *harness.Env)
	}{
		{"Helm and install.sh refuse missing storage", checkStorage},
		{"a server that cannot start blocks no namespace", applyWithoutStorage},
		{"the chart protects its namespace", protectNamespace},
		{"the claim gets the local volume", addLocalVolume},
		{"the server needs no flags", startServer},
		{"an upgrade keeps the certificate of the console", upgradeConsole},
		{"a drain leaves one replica of the console", drainConsole},
		{"new policies apply after an upgrade of the host", upgradeHost},
		{"the APIServices are deleted with the manifests", deleteManifests},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, env) }) {
			return
		}
	}
}

func checkStorage(t *testing.T, env *harness.Env) {
	expectChart(t, env, "", "no default StorageClass")
	expectChart(t, env, "check: false", "")
	expectChart(t, env, "existingClaim: mine", "no such PersistentVolumeClaim")
	expectChart(t, env, "local: {node: cp-1}", "no node has this host name")
	expectScript(t, env, "", "no default StorageClass")
	expectScript(t, env, "", "no node has this host name", "--storage-node", "cp-1")

	env.MustKubectl(t, node+defaultClass, "create", "-f", "-")
	expectChart(t, env, "", "")
	expectChart(t, env, "className: standard", "")
	expectChart(t, env, "className: fast", "no such StorageClass")
	expectChart(t, env, "local: {node: cp-1}", "")
	expectScript(t, env, "", "")
	expectScript(t, env, "standard", "")
	expectScript(t, env, "fast", "no such StorageClass")
	expectScript(t, env, "", "", "--storage-node", "cp-1")
	env.MustKubectl(t, node+defaultClass, "delete", "-f", "-")
}

func applyWithoutStorage(t *testing.T, env *harness.Env) {
	env.MustKubectl(t, "", "apply", "-k", manifests+"base")
	env.MustKubectl(t, "", "create", "namespace", "other")
	env.MustKubectl(t, "", "delete", "namespace", "other", "--timeout=2m")
	expectChart(t, env, "", "no default StorageClass")
}

// protectNamespace applies the chart's policy for a namespace without labels, as `helm install --create-namespace` creates it.
func protectNamespace(t *testing.T, env *harness.Env) {
	const name = "fieldplane-namespace"
	objects, _, err := deploy.RenderChart(repo+"/artifacts/chart/fieldplane", "release", nil)
	require.NoError(t, err)
	for _, object := range objects {
		if object.(metav1.Object).GetName() == name {
			document, err := yaml.Marshal(object)
			require.NoError(t, err)
			env.MustKubectl(t, string(document), "create", "-f", "-")
		}
	}
	expectDeletion := func(namespace string, allowed bool) {
		harness.Within(time.Minute).Until(t, func() string {
			output, err := env.Kubectl(t, "", "delete", "namespace", namespace, "--dry-run=server")
			refused := err != nil && strings.Contains(output, "set the label fieldplane.dev/keep=false")
			return testkit.Unless((allowed && err == nil) || (!allowed && refused), "%s: %s", namespace, output)
		})
	}
	env.MustKubectl(t, "", "create", "namespace", "release")
	env.MustKubectl(t, "", "create", "namespace", "neighbour")
	expectDeletion("release", false)
	expectDeletion("neighbour", true)
	env.MustKubectl(t, "", "label", "namespace", "release", "fieldplane.dev/keep=false")
	expectDeletion("release", true)
	env.MustKubectl(t, "", "label", "namespace", "release", "fieldplane.dev/keep-")
	expectDeletion("release", false)

	// An uninstall selects the policy and its binding by this label.
	env.MustKubectl(t, "", "delete", "validatingadmissionpolicies,validatingadmissionpolicybindings",
		"--selector=app.kubernetes.io/part-of=fieldplane", "--field-selector=metadata.name="+name)
	expectDeletion("release", true)
}

func addLocalVolume(t *testing.T, env *harness.Env) {
	env.MustKubectl(t, "", "apply", "-f", manifests+"local-volume.yaml")
	expectChart(t, env, "", "")
	// Without a change, Kubernetes checks the claim only every 15 s.
	env.MustKubectl(t, "", "-n", installation.Namespace, "annotate", "pvc/fieldplane-apiserver", "changed=yes")
	env.MustKubectl(t, "", "-n", installation.Namespace, "wait", "pvc/fieldplane-apiserver", "--for=jsonpath={.status.phase}=Bound",
		"--timeout=2m")
	expectChart(t, env, "", "")
	expectScript(t, env, "", "")
}

func startServer(t *testing.T, env *harness.Env) {
	if output, err := env.Kubectl(t, "", "get", "--raw", "/apis/admissionregistration.k8s.io/v1/mutatingadmissionpolicies"); err == nil {
		t.Fatalf("the host has MutatingAdmissionPolicy: %s", output)
	}
	var err error
	env.Installation, err = installation.Start(startContext(t), installation.Options{
		Cluster: env.Cluster, BinDir: env.BinDir, RepoDir: repo, Dir: env.Dir, LogDir: env.Dir,
	})
	require.NoError(t, err)
	expectMutation(t, env, "")
}

// The server is not restarted.
func upgradeHost(t *testing.T, env *harness.Env) {
	require.NoError(t, env.Cluster.RestartAPIServer(startContext(t)))
	env.MustKubectl(t, policy, "create", "--validate=false", "-f", "-")
	expectMutation(t, env, "yes")
}

func deleteManifests(t *testing.T, env *harness.Env) {
	env.Installation.Kill()
	env.MustKubectl(t, "", "delete", "-f", manifests+"base/rbac-cluster.yaml")
	env.MustKubectl(t, "", "wait", "--for=delete", "--timeout=3m", "apiservice/v1alpha1.physical.fieldplane.dev",
		"apiservice/v1alpha1.talos.fieldplane.dev")
}

// expectMutation waits until a new Unit has this value in the label that the policy sets.
func expectMutation(t *testing.T, env *harness.Env, want string) {
	t.Helper()
	units := env.Admin(t).PhysicalV1alpha1().Units("default")
	unit := &physicalv1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: "mixer"}}
	harness.Within(2*time.Minute).Until(t, func() string {
		created, err := units.Create(t.Context(), unit, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		if err != nil {
			return err.Error()
		}
		if have := created.Labels["mutated"]; have != want {
			return fmt.Sprintf("the label is %q, want %q", have, want)
		}
		return ""
	})
}

// expectChart checks whether the chart refuses these values of storage. An empty refusal means that it accepts them.
func expectChart(t *testing.T, env *harness.Env, storage, refusal string) {
	t.Helper()
	var values map[string]any
	require.NoError(t, yaml.Unmarshal([]byte("storage: {"+storage+"}"), &values))
	_, _, err := deploy.RenderChartFor(env.Cluster.AdminConfig(), repo+"/artifacts/chart/fieldplane", installation.Namespace, values)
	assert.Equal(t, refusal == "", err == nil, "chart with storage {%s}", storage)
	if err != nil {
		assert.ErrorContains(t, err, refusal, "chart with storage {%s}", storage)
	}
}

// expectScript checks whether install.sh refuses a claim of this class. If it does not, it ends when it begins to load the images.
func expectScript(t *testing.T, env *harness.Env, class, refusal string, args ...string) {
	t.Helper()
	const accepted = "loading images"
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "ctr"), []byte("#!/bin/sh\necho "+accepted+" >&2\nexit 1\n"), 0o700))
	claim, err := os.ReadFile(manifests + "base/storage.yaml")
	require.NoError(t, err)
	manifest := filepath.Join(dir, "install.yaml")
	if class != "" {
		claim = append(claim, "  storageClassName: "+class...)
	}
	require.NoError(t, os.WriteFile(manifest, claim, 0o600))

	command := exec.CommandContext(t.Context(), "sh",
		append([]string{repo + "/hack/release/install.sh", "--containerd", "--manifest", manifest}, args...)...)
	command.Env = append(os.Environ(), "KUBECONFIG="+env.Cluster.Kubeconfig(), "PATH="+dir+":"+env.BinDir+":"+os.Getenv("PATH"))
	output, _ := command.CombinedOutput()
	assert.Equal(t, refusal == "", strings.Contains(string(output), accepted), "install.sh %s with class %q", args, class)
	assert.Contains(t, string(output), refusal, "install.sh %s with class %q", args, class)
}

func startContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	return ctx
}
