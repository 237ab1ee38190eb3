package frontend

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
)

// Req: A-13
func TestWritesHaveFixedFieldManager(t *testing.T) {
	agents := make(chan string, 2)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		agents <- r.UserAgent()
		w.WriteHeader(http.StatusBadRequest)
	}))
	defer server.Close()
	for _, configured := range []string{"", "kubectl-fieldplane/v1"} {
		target, err := NewTarget(&rest.Config{Host: server.URL, UserAgent: configured}, "site-a", nil)
		require.NoError(t, err)
		modules := target.Client.PhysicalV1alpha1().IOModules("site-a")
		_, err = modules.Patch(t.Context(), "a", types.MergePatchType, nil, metav1.PatchOptions{})
		require.True(t, Responded(err), err)
		assert.Equal(t, "fieldplane", <-agents)
		_, err = target.Secrets.Secrets("site-a").Create(t.Context(), &corev1.Secret{}, metav1.CreateOptions{})
		require.True(t, Responded(err), err)
		assert.Equal(t, "fieldplane", <-agents)
	}
}

// Req: A-13
func TestCommandsUseTheClientsOfTheTarget(t *testing.T) {
	ownClient := regexp.MustCompile(`NewForConfig|RESTClientFor|FieldManager:|UserAgent`)
	packages := os.DirFS("..")
	var found []string
	for _, root := range []string{"cli", "console"} {
		require.NoError(t, fs.WalkDir(packages, root, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			source, err := fs.ReadFile(packages, path)
			if ownClient.Match(source) {
				found = append(found, path)
			}
			return err
		}))
	}
	// cluster init applies the installation as kubectl does, so that kubectl or Flux can upgrade it.
	assert.Equal(t, []string{"cli/machines/initkubernetes.go"}, found, "only the clients of NewTarget have the field manager")
}

// Req: A-13
func TestWarningNamesFieldsOfTheManifest(t *testing.T) {
	patch := map[string]any{"allowedIdentities": []any{1}, "opcua": map[string]any{"trustedThumbprint": "ab"}}
	managed := func(operation metav1.ManagedFieldsOperationType, spec string) *metav1.ObjectMeta {
		fields := metav1.NewFieldsV1(`{"f:spec":` + spec + `}`)
		entries := []metav1.ManagedFieldsEntry{{Operation: operation}, {Operation: operation, FieldsV1: fields}}
		return &metav1.ObjectMeta{ManagedFields: entries}
	}
	annotated := func(spec string) *metav1.ObjectMeta {
		return &metav1.ObjectMeta{Annotations: map[string]string{corev1.LastAppliedConfigAnnotation: `{"spec":` + spec + `}`}}
	}
	for name, test := range map[string]struct {
		object *metav1.ObjectMeta
		want   []string
	}{
		"server-side apply": {
			managed("Apply", `{"f:allowedIdentities":{},"f:opcua":{"f:trustedThumbprint":{}}}`),
			[]string{"spec.allowedIdentities", "spec.opcua.trustedThumbprint"},
		},
		"client-side apply":   {annotated(`{"opcua":{"trustedThumbprint":""}}`), []string{"spec.opcua.trustedThumbprint"}},
		"neighbouring fields": {managed("Apply", `{"f:opcua":{"f:endpoint":{}}}`), nil},
		"earlier command":     {managed("Update", `{"f:allowedIdentities":{}}`), nil},
		"other types":         {annotated(`{"opcua":[1]}`), nil},
		"no JSON":             {annotated(`{`), nil},
	} {
		warning := ManifestWarning(test.object, patch)
		assert.Equal(t, test.want, regexp.MustCompile(`spec(\.\w+)+`).FindAllString(warning, -1), name)
		assert.Equal(t, test.want == nil, warning == "", name)
	}
}

// Req: A-13
func TestRemovalAgreesWithFalseInTheManifest(t *testing.T) {
	for manifest, warns := range map[string]bool{`{"spec":{"paused":false}}`: false, `{"spec":{"paused":true}}`: true} {
		object := &metav1.ObjectMeta{Annotations: map[string]string{corev1.LastAppliedConfigAnnotation: manifest}}
		assert.Equal(t, warns, ManifestWarning(object, map[string]any{"paused": nil}) != "", manifest)
	}
}
