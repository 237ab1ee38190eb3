//go:build extended

package gitops

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	ssautils "github.com/fluxcd/pkg/ssa/utils"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/installation"
)

// Req: A-13
func TestArgoCDNeverReadsTheJournal(t *testing.T) {
	restart := func(args ...string) {
		env.Installation.Stop(t.Context())
		require.NoError(t, env.Installation.StartServer(t.Context(), args...))
		require.NoError(t, env.Installation.WaitAvailable(t.Context()))
	}
	restart("--journal-url=postgres://journal@127.0.0.1:1/absent")
	defer restart()
	requests := func() string {
		metrics, err := env.DirectClient(t).Get().AbsPath("/metrics").DoRaw(t.Context())
		require.NoError(t, err)
		return string(metrics)
	}
	const journalRequest = `apiserver_request_total\{[^}]*resource="journalrecords"`

	app := startArgo(t, argoSettings{Kubeconfig: env.Cluster.Kubeconfig(), Namespace: "none", WholeCluster: true})
	_, err := app.diff(nil)
	require.NoError(t, err)
	assert.False(t, regexp.MustCompile(journalRequest).MatchString(requests()), "the cache has read the journal")

	_, err = env.Admin(t).PhysicalV1alpha1().JournalRecords("").List(t.Context(), metav1.ListOptions{Limit: 1})
	assert.True(t, apierrors.IsServiceUnavailable(err), "the journal must fail, but the list returns %v", err)
	harness.Within(waitLimit).For(t, "the server counts that list", func() bool {
		return regexp.MustCompile(journalRequest).MatchString(requests())
	})
}

// The cluster needs its own installation, so the tools get a copy of the namespace and its objects.
//
// Req: A-13
func TestPruningTheInstallationKeepsTheStore(t *testing.T) {
	t.Parallel()
	admin := newClient(t, env.Cluster.Kubeconfig())
	rendered := env.MustKubectl(t, "", "kustomize", repo+"/artifacts/deploy/base")
	for _, name := range []string{fluxName, argoName} {
		namespace := "installed-by-" + name
		objects, err := ssautils.ReadObjects(strings.NewReader(strings.ReplaceAll(rendered, installation.Namespace, namespace)))
		require.NoError(t, err)
		manifests := slices.DeleteFunc(commit(objects), func(object *unstructured.Unstructured) bool {
			return object.GetNamespace() != namespace && object.GetKind() != "Namespace"
		})
		var tool tool = startFlux(t, env.Cluster.Kubeconfig(), namespace)
		if name == argoName {
			tool = startArgo(t, argoSettings{Kubeconfig: env.Cluster.Kubeconfig(), Namespace: namespace, WholeCluster: true})
		}
		require.NoError(t, tool.sync(manifests, false), name)
		expectInSync(t, tool, manifests)

		require.NoError(t, tool.sync(nil, false), name)
		harness.Within(waitLimit).For(t, name+" prunes the server", func() bool {
			return stored(t, admin, manifests.find("Deployment/fieldplane-apiserver")) == nil
		})
		for _, kept := range []string{"Namespace/" + namespace, "PersistentVolumeClaim/fieldplane-apiserver"} {
			object := stored(t, admin, manifests.find(kept))
			assert.True(t, object != nil && object.GetDeletionTimestamp() == nil, "%s has deleted %s", name, kept)
		}
	}
}
