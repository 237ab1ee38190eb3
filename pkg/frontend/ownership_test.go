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
		config := &rest.Config{Host: server.URL, UserAgent: configured}
		link, err := NewLink(config)
		require.NoError(t, err)
		target, err := NewTarget(config, "site-a", link)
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
