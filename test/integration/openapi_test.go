package integration

import (
	"bufio"
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/runtime"
	clientrest "k8s.io/client-go/rest"
	"k8s.io/kube-openapi/pkg/spec3"
	"k8s.io/kube-openapi/pkg/validation/spec"

	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: A-07
func TestOpenAPIDocumentsAreValid(t *testing.T) {
	t.Parallel()
	for route, config := range map[string]*clientrest.Config{
		"through the aggregator": env.Cluster.AdminConfig(), "directly": directConfig(t, env.Cluster.AdminConfig()),
	} {
		t.Run(route, func(t *testing.T) {
			t.Parallel()
			read := reader(t, config)
			// The aggregator downloads the documents some time after the API is available.
			harness.Within(time.Minute).Until(t, func() string {
				for _, path := range []string{"/openapi/v2", "/openapi/v3"} {
					text := string(read(path))
					if !strings.Contains(text, "apis/physical.fieldplane.dev") || !strings.Contains(text, "apis/talos.fieldplane.dev") {
						return path + " lacks a group"
					}
				}
				return ""
			})

			two := read("/openapi/v2")
			var swagger spec.Swagger
			require.NoError(t, swagger.UnmarshalJSON(two), "v2")
			checkAdditionalProperties(t, "v2", two)
			assert.False(t, bytes.Contains(two, []byte(runtime.APIVersionInternal)), "v2 names the internal version")
			described := map[string]bool{}
			for name, definition := range swagger.Definitions {
				assert.NotContains(t, name, "/", "v2")
				for _, gvk := range kindsOf(definition) {
					described[gvk] = true
				}
			}
			for _, k := range kinds() {
				assert.True(t, described[k.gv.Group+" "+k.kind], "v2 has no definition of %s", k.kind)
				assert.NotNil(t, swagger.Paths.Paths[k.url("{namespace}")].Get, "v2 has no path of %s", k.resource)
			}

			var index struct {
				Paths map[string]struct{ ServerRelativeURL string }
			}
			require.NoError(t, json.Unmarshal(read("/openapi/v3"), &index))
			described = map[string]bool{}
			for _, group := range []string{"physical.fieldplane.dev", "talos.fieldplane.dev"} {
				path := "apis/" + group + "/v1alpha1"
				if index.Paths[path].ServerRelativeURL == "" {
					t.Errorf("v3 does not have %s", path)
					continue
				}
				three := read(index.Paths[path].ServerRelativeURL)
				var document spec3.OpenAPI
				require.NoError(t, json.Unmarshal(three, &document), "v3 of %s", group)
				checkAdditionalProperties(t, "v3 of "+group, three)
				assert.False(t, bytes.Contains(three, []byte(runtime.APIVersionInternal)), "v3 of %s names the internal version", group)
				for name, schema := range document.Components.Schemas {
					assert.NotContains(t, name, "/", "v3")
					for _, gvk := range kindsOf(*schema) {
						described[gvk] = true
					}
				}
			}
			for _, k := range kinds() {
				assert.True(t, described[k.gv.Group+" "+k.kind], "v3 has no schema of %s", k.kind)
			}
		})
	}
}

// reader returns a function that gets the raw content of a path.
func reader(t testing.TB, config *clientrest.Config) func(path string) []byte {
	t.Helper()
	config = clientrest.CopyConfig(config)
	config.NegotiatedSerializer = noCodec{}
	client, err := clientrest.UnversionedRESTClientFor(config)
	require.NoError(t, err)
	return func(path string) []byte {
		t.Helper()
		body, err := client.Get().RequestURI(path).SetHeader("Accept", "application/json").DoRaw(t.Context())
		require.NoError(t, err, path)
		return body
	}
}

// kindsOf returns the groups and kinds that a schema declares.
func kindsOf(schema spec.Schema) []string {
	var have []string
	list, _ := schema.Extensions["x-kubernetes-group-version-kind"].([]any)
	for _, entry := range list {
		gvk, _ := entry.(map[string]any)
		group, _ := gvk["group"].(string)
		kind, _ := gvk["kind"].(string)
		have = append(have, group+" "+kind)
	}
	return have
}

// checkAdditionalProperties looks for boolean values, which break the clients of the whole host cluster.
func checkAdditionalProperties(t testing.TB, name string, document []byte) {
	t.Helper()
	var value any
	require.NoError(t, json.Unmarshal(document, &value))
	var walk func(path string, value any)
	walk = func(path string, value any) {
		switch value := value.(type) {
		case map[string]any:
			for key, member := range value {
				if _, isBool := member.(bool); isBool {
					assert.NotEqual(t, "additionalProperties", key, "%s: %s has a boolean additionalProperties", name, path)
				}
				walk(path+"."+key, member)
			}
		case []any:
			for _, member := range value {
				walk(path, member)
			}
		}
	}
	walk("", value)
}

// Req: A-07
func TestOwnTypesFollowAPIRules(t *testing.T) {
	t.Parallel()
	file, err := os.Open(filepath.Join("..", "..", "generated", "openapi", "violations.list"))
	require.NoError(t, err)
	defer file.Close()
	lines := 0
	var ours []string
	for scanner := bufio.NewScanner(file); scanner.Scan(); lines++ {
		if strings.Contains(scanner.Text(), "github.com/fieldplane/") {
			ours = append(ours, scanner.Text())
		}
	}
	// The field reset cannot have the Go name Reset, which is a method of each protobuf message.
	// A Duration is one string in JSON, so its fields have no names there.
	assert.Equal(t, []string{
		"API rule violation: names_match,github.com/fieldplane/fieldplane/apis/physical/v1alpha1,Sequences,ResetSteps",
		"API rule violation: names_match,github.com/fieldplane/fieldplane/apis/scalar,Duration,Duration",
		"API rule violation: names_match,github.com/fieldplane/fieldplane/apis/scalar,Duration,Spelling",
	}, ours)
	// Kubernetes' own types have some violations, so an empty list means that the check did not run.
	assert.NotZero(t, lines, "the list is empty")
}
