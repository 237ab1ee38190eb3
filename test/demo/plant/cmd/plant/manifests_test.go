package main

import (
	"io"
	"io/fs"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// enterRepository changes to a directory with the station example as a base, an overlay, a chart, and a plain manifest.
func enterRepository(t *testing.T) {
	root := t.TempDir()
	require.NoError(t, os.CopyFS(root+"/sites/base", os.DirFS("../../../../../artifacts/station")))
	require.NoError(t, os.CopyFS(root, fstest.MapFS{
		"sites/north/kustomization.yaml": {Data: []byte(`resources: [../base]
patches:
- target: {kind: Unit}
  patch: '[{"op": "replace", "path": "/spec/interlocks/0/below", "value": 0.8}]'`)},
		"broken/kustomization.yml": {Data: []byte("resources: [absent.yaml]")},
		"charts/pumps/Chart.yaml":  {},
		"plain/.old/Chart.yaml":    {},
		"plain/secret.yaml":        {Data: []byte("{apiVersion: v1, kind: Secret, metadata: {name: passwords}}")},
	}))
	t.Chdir(root)
	require.NoError(t, os.Symlink("sites", "link"))
}

// Req: U-08
func TestSimulateBuildsKustomizationAndNamesOmissions(t *testing.T) {
	enterRepository(t)
	var out strings.Builder
	sites, err := readSites(t.Context(), []string{"-f", "sites/north", "-f", "plain"}, &out)
	require.NoError(t, err, out.String())
	assert.Equal(t, 0.8, *sites[0].Units[0].Spec.Interlocks[0].Below)
	assert.Contains(t, out.String(), "Secret passwords")
}

// Req: U-08
func TestSimulateSkipsNoChartOrPatch(t *testing.T) {
	enterRepository(t)
	for path, cause := range map[string]string{
		"sites":                          "sites/base/kustomization.yaml",
		"link":                           "link/base/kustomization.yaml",
		"sites/north/kustomization.yaml": "sites/north/kustomization.yaml",
		"broken":                         "absent.yaml",
		"charts":                         "helm template charts/pumps",
		"charts/pumps":                   "helm template charts/pumps",
	} {
		_, err := readSites(t.Context(), []string{"-f", "sites/base/station.yaml", path}, io.Discard)
		assert.ErrorContains(t, err, cause, path)
	}
	_, err := readSites(t.Context(), []string{"-f", "absent"}, io.Discard)
	assert.ErrorIs(t, err, fs.ErrNotExist)
}
