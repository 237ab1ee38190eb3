package app

import (
	"encoding/json"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/yaml"
)

// offered returns the paths in namespace site of the resources that have all these verbs, sorted by name. Both forms of discovery must
// agree.
func (s *testServer) offered(t *testing.T, verbs ...string) []string {
	t.Helper()
	client, err := discovery.NewDiscoveryClientForConfig(&rest.Config{Host: s.url, Transport: s.client.Transport, BearerToken: "admin"})
	require.NoError(t, err)
	paths := map[bool][]string{}
	for _, legacy := range []bool{false, true} {
		client.UseLegacyDiscovery = legacy
		lists, err := client.ServerPreferredResources()
		require.NoError(t, err)
		for _, list := range discovery.FilteredBy(discovery.SupportsAllVerbs{Verbs: verbs}, lists) {
			for _, resource := range list.APIResources {
				paths[legacy] = append(paths[legacy], "/apis/"+list.GroupVersion+"/namespaces/site/"+resource.Name)
			}
		}
		slices.SortFunc(paths[legacy], func(a, b string) int { return strings.Compare(path.Base(a), path.Base(b)) })
	}
	require.Equal(t, paths[false], paths[true], "aggregated and legacy discovery")
	return paths[true]
}

// Req: A-13
func TestToolsAreOfferedOnlyWhatTheyCanUse(t *testing.T) {
	s := startServer(t)
	const declared = "controllers controlmodules deviceprofiles devicescans iomodules talosclusters talosmachines units"
	for tool, test := range map[string]struct{ verbs, want string }{
		"kubectl api-resources": {"list", "alarms " + declared},
		"Argo CD":               {"list watch", "alarms " + declared},
		"garbage collector":     {"delete list watch", "alarms " + declared},
		"namespace controller":  {"delete deletecollection list", "alarms " + declared},
		"quota controller":      {"create list watch delete", declared},
		"Velero":                {"list create get delete", declared},
	} {
		var have []string
		for _, collection := range s.offered(t, strings.Fields(test.verbs)...) {
			have = append(have, path.Base(collection))
		}
		assert.Equal(t, test.want, strings.Join(have, " "), tool)
	}
	s.list(t, "/apis/physical.fieldplane.dev/v1alpha1/namespaces/site/journalrecords")
}

func (s *testServer) list(t *testing.T, collection string) []unstructured.Unstructured {
	t.Helper()
	code, answer := s.send(t, http.MethodGet, collection, "", nil)
	require.Equal(t, http.StatusOK, code, "%s", answer)
	var list unstructured.UnstructuredList
	require.NoError(t, json.Unmarshal(answer, &list))
	return list.Items
}

func collectionOf(object *unstructured.Unstructured) string {
	resource, _ := meta.UnsafeGuessKindToResource(object.GroupVersionKind())
	return "/apis/" + object.GetAPIVersion() + "/namespaces/site/" + resource.Resource
}

// createExamples creates the examples, the profiles, and a sample of each kind in namespace site. It returns their manifests.
func (s *testServer) createExamples(t *testing.T) (manifests []*unstructured.Unstructured) {
	t.Helper()
	for _, pattern := range []string{"profiles/*.yaml", "examples/[13]*.yaml"} {
		files, err := filepath.Glob("../../../artifacts/" + pattern)
		require.NoError(t, err)
		require.NotEmpty(t, files)
		for _, file := range files {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			for document := range strings.SplitSeq(string(text), "\n---\n") {
				object := &unstructured.Unstructured{}
				require.NoError(t, yaml.Unmarshal([]byte(document), object), file)
				manifests = append(manifests, object)
			}
		}
	}
	for _, r := range s.routes(t) {
		if r.method == http.MethodPost && r.subresource == "" && r.media == runtime.ContentTypeJSON {
			object := &unstructured.Unstructured{}
			require.NoError(t, json.Unmarshal(encode(subject{route: r, name: string(uuid.NewUUID())}.manifest(r.object)), object))
			manifests = append(manifests, object)
		}
	}
	for _, object := range manifests {
		object.SetNamespace("site")
		code, answer := s.send(t, http.MethodPost, collectionOf(object), runtime.ContentTypeJSON, encode(object.Object))
		require.Equal(t, http.StatusCreated, code, "%s", answer)
	}
	return manifests
}

// Like Velero, the test removes the status and the server's metadata, and creates the resources in the order of their names.
//
// Req: A-13
func TestBackupToolRestoresAllThatIsOffered(t *testing.T) {
	s := startServer(t)
	s.createExamples(t)
	for _, collection := range s.offered(t, "list", "create", "get", "delete") {
		objects := s.list(t, collection)
		require.NotEmpty(t, objects, collection)
		for _, object := range objects {
			excluded := object.GetLabels()["velero.io/exclude-from-backup"] == "true"
			require.Equal(t, object.GetKind() == "DeviceScan", excluded, "only a scan must not run again: %s", collection)
			if excluded {
				continue
			}
			delete(object.Object, "status")
			for _, field := range []string{"uid", "resourceVersion", "generation", "creationTimestamp", "ownerReferences"} {
				unstructured.RemoveNestedField(object.Object, "metadata", field)
			}
			object.SetNamespace("restored")
			target := strings.Replace(collection, "/site/", "/restored/", 1)
			code, answer := s.send(t, http.MethodPost, target, runtime.ContentTypeJSON, encode(object.Object))
			require.Equal(t, http.StatusCreated, code, "%s", answer)
			var restored unstructured.Unstructured
			require.NoError(t, json.Unmarshal(answer, &restored))
			assert.Equal(t, object.Object["spec"], restored.Object["spec"])
		}
	}
}
