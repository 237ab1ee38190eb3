package app

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/runtime"
)

// The library builds YAML and indented JSON in memory.
//
// Req: I-08
//
//test:extended
func TestListsHaveOnlyStreamedFormats(t *testing.T) {
	const (
		units    = "/apis/physical.fieldplane.dev/v1alpha1/namespaces/site/units"
		manifest = `{"apiVersion": "physical.fieldplane.dev/v1alpha1", "kind": "Unit", "metadata": {"name": "a"}}`
		asTable  = ";as=Table;v=v1;g=meta.k8s.io"
		refusal  = "apiVersion: v1\ncode: 406\n"
	)
	server := startServer(t)
	code, answer := server.send(t, http.MethodPost, units, runtime.ContentTypeJSON, []byte(manifest))
	require.Equal(t, http.StatusCreated, code, "%s", answer)
	for _, tc := range []struct{ method, path, accept, wantPrefix string }{
		{http.MethodGet, "", "application/yaml", refusal},
		{http.MethodGet, "/a", "application/yaml", refusal},
		{http.MethodGet, "", "application/yaml" + asTable + ", application/yaml", refusal},
		{http.MethodGet, "", "application/yaml, application/json;q=0.5", `{"kind":"UnitList"`},
		{http.MethodGet, "", "application/yaml, application/json" + asTable, `{"kind":"Table"`},
		{http.MethodGet, "", "*/*", `{"kind":"UnitList"`},
		{http.MethodGet, "?pretty=true&limit=1", "", `{"kind":"UnitList"`},
		{http.MethodDelete, "?dryRun=All", "", `{"kind":"UnitList"`},
		{http.MethodGet, "/a", "*/*", "{\n  \"kind\": \"Unit\""},
	} {
		request, err := http.NewRequestWithContext(t.Context(), tc.method, server.url+units+tc.path, nil)
		require.NoError(t, err)
		request.Header.Set("Authorization", "Bearer admin")
		request.Header.Set("User-Agent", "curl/8")
		request.Header.Set("Accept", tc.accept)
		response, err := server.client.Do(request)
		require.NoError(t, err)
		body, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
		assert.True(t, strings.HasPrefix(string(body), tc.wantPrefix), "%q: %.200s", tc, body)
	}
}
