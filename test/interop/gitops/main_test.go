//go:build extended

// Package gitops tests fieldplane with the libraries of Flux and Argo CD, on one cluster.
package gitops

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	ssautils "github.com/fluxcd/pkg/ssa/utils"
	"github.com/go-logr/logr"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/fieldplane/fieldplane/test/framework/harness"
)

const (
	repo = "../../.."
	// waitLimit only ends a test that hangs.
	waitLimit = 90 * time.Second
)

var env *harness.Env

func TestMain(m *testing.M) {
	build := exec.Command("go", "-C", "argo", "build", "-o", "../"+argoBinary)
	build.Env = append(os.Environ(), "GOWORK=off")
	if output, err := build.CombinedOutput(); err != nil {
		fmt.Fprintf(os.Stderr, "build argo: %v\n%s", err, output)
		os.Exit(1)
	}
	log.SetLogger(logr.Discard())
	os.Exit(harness.Run(m, harness.Options{}, func(started *harness.Env) { env = started }))
}

// tool is one Kustomization of Flux, or one Application of Argo CD. It prunes.
type tool interface {
	// sync applies a commit once. With force, the tool may delete objects to create them again.
	sync(c commit, force bool) error
	// diff describes the objects that differ from a commit.
	diff(c commit) ([]string, error)
}

// starter starts a tool for a namespace.
type starter func(t *testing.T, kubeconfig, namespace string) tool

const (
	fluxName       = "flux"
	argoName       = "argo"
	serverSideName = "argo-server-side"
)

// forEachTool runs parallel subtests.
func forEachTool(t *testing.T, test func(t *testing.T, name string, start starter)) {
	for name, start := range map[string]starter{
		fluxName: func(t *testing.T, kubeconfig, namespace string) tool { return startFlux(t, kubeconfig, namespace) },
		argoName: func(t *testing.T, kubeconfig, namespace string) tool {
			return startArgo(t, argoSettings{Kubeconfig: kubeconfig, Namespace: namespace})
		},
		serverSideName: func(t *testing.T, kubeconfig, namespace string) tool {
			return startArgo(t, argoSettings{Kubeconfig: kubeconfig, Namespace: namespace, ServerSide: true})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, name, start)
		})
	}
}

// account returns the kubeconfig of a new account that has only the role fieldplane-gitops, and some more.
func account(t *testing.T, namespace string, more ...string) string {
	t.Helper()
	env.MustKubectl(t, "", "create", "serviceaccount", "gitops", "-n", namespace)
	for _, role := range append(more, "fieldplane-gitops") {
		env.MustKubectl(t, "", "create", "rolebinding", role, "-n", namespace, "--clusterrole", role,
			"--serviceaccount", namespace+":gitops")
	}
	return kubeconfigOfAccount(t, namespace)
}

func kubeconfigOfAccount(t *testing.T, namespace string) string {
	t.Helper()
	kubeconfig, err := env.Cluster.ServiceAccountKubeconfig(t.Context(), namespace, "gitops")
	require.NoError(t, err)
	return kubeconfig
}

// shell runs commands of the page in the root of the repository, as the administrator.
func shell(t *testing.T, script string) {
	t.Helper()
	command := exec.CommandContext(t.Context(), "bash", "-ec", script)
	command.Dir = repo
	command.Env = append(os.Environ(), "KUBECONFIG="+env.Cluster.Kubeconfig(),
		"PATH="+env.BinDir+string(filepath.ListSeparator)+os.Getenv("PATH"))
	output, err := command.CombinedOutput()
	require.NoError(t, err, "%s\n%s", script, output)
}

// plugin repeats a command until it succeeds.
func plugin(t *testing.T, namespace string, args ...string) {
	t.Helper()
	harness.Within(waitLimit).Every(time.Second).NoError(t, func() error {
		if output, err := env.Plugin(t.Context(), namespace, args...).CombinedOutput(); err != nil {
			return fmt.Errorf("%v: %w\n%s", args, err, output)
		}
		return nil
	})
}

// expectInSync waits until a tool shows no difference. The cache of Argo CD follows the cluster with a delay.
func expectInSync(t *testing.T, tool tool, c commit) {
	t.Helper()
	harness.Within(20*time.Second).Until(t, func() string {
		differences, err := tool.diff(c)
		require.NoError(t, err)
		return strings.Join(differences, "\n")
	})
}

// commit is the rendered content of a repository. Its methods return copies.
type commit []*unstructured.Unstructured

func parse(t *testing.T, namespace, manifests string) commit {
	t.Helper()
	objects, err := ssautils.ReadObjects(strings.NewReader(manifests))
	require.NoError(t, err)
	for _, object := range objects {
		object.SetNamespace(namespace)
	}
	return objects
}

func (c commit) clone() commit {
	var objects commit
	for _, object := range c {
		objects = append(objects, object.DeepCopy())
	}
	return objects
}

// find returns the object of a name such as Unit/pump-1.
func (c commit) find(name string) *unstructured.Unstructured {
	return c[slices.IndexFunc(c, func(object *unstructured.Unstructured) bool { return object.GetKind()+"/"+object.GetName() == name })]
}

// with sets a field of an object, such as spec.description.
func (c commit) with(name, path string, value any) commit {
	changed := c.clone()
	if err := unstructured.SetNestedField(changed.find(name).Object, value, strings.Split(path, ".")...); err != nil {
		panic(err)
	}
	return changed
}

// without removes the objects of all kinds that have a name.
func (c commit) without(name string) commit {
	return slices.DeleteFunc(c.clone(), func(object *unstructured.Unstructured) bool { return object.GetName() == name })
}

// labelled changes all objects, so that a tool must write them.
func (c commit) labelled() commit {
	changed := c.clone()
	for _, object := range changed {
		object.SetLabels(map[string]string{"release": "2"})
	}
	return changed
}

// writtenFor follows the advice of docs/howto/gitops.md: for Argo CD without its server-side diff, specs have no empty values.
func (c commit) writtenFor(tool string) commit {
	changed := c.clone()
	if tool == argoName {
		for _, object := range changed {
			removeEmpty(object.Object["spec"])
		}
	}
	return changed
}

// removeEmpty removes the empty lists, maps and strings inside a value, and reports whether the value itself is empty.
func removeEmpty(value any) bool {
	switch value := value.(type) {
	case map[string]any:
		maps.DeleteFunc(value, func(_ string, member any) bool { return removeEmpty(member) })
		return len(value) == 0
	case []any:
		for _, item := range value {
			removeEmpty(item)
		}
		return len(value) == 0
	}
	return value == ""
}
