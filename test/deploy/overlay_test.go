package deploy

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	physicalv1alpha1 "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/hack/docs"
)

// overlaidPump returns the Unit pump-1 of an overlay on artifacts/station.
func overlaidPump(t *testing.T, kustomization string) (physicalv1alpha1.UnitSpec, error) {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(dir, "station-1"), os.DirFS("../../artifacts/station")))
	overlay := filepath.Join(dir, "overlay")
	require.NoError(t, os.Mkdir(overlay, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(overlay, "kustomization.yaml"), []byte(kustomization), 0o600))
	objects, err := Render(overlay)
	var unit physicalv1alpha1.Unit
	for _, object := range objects {
		if u := object.(*unstructured.Unstructured); u.GetKind() == "Unit" && u.GetName() == "pump-1" {
			require.NoError(t, runtime.DefaultUnstructuredConverter.FromUnstructured(u.Object, &unit))
		}
	}
	return unit.Spec, err
}

// Req: A-14
func TestOverlayKeepsTheRestOfAList(t *testing.T) {
	const base = "resources: [../station-1]\n"
	documented := docs.Open(t, "../../docs/howto/gitops.md").Block("op: test")
	want, err := overlaidPump(t, base)
	require.NoError(t, err)
	want.Interlocks[0].Below = new(0.8)

	got, err := overlaidPump(t, documented)
	require.NoError(t, err)
	require.Len(t, got.Interlocks, len(want.Interlocks)+1)
	got.Interlocks = got.Interlocks[:len(want.Interlocks)]
	assert.Equal(t, want, got)

	_, err = overlaidPump(t, strings.ReplaceAll(documented, "/0/", "/2/"))
	assert.ErrorContains(t, err, "test", "the index names another interlock")
}

// docs/howto/gitops.md warns of both.
func TestKustomizeReplacesListsAndIgnoresAnchors(t *testing.T) {
	const patch = "resources: [../station-1]\npatches:\n- target: {kind: Unit, name: pump-1}\n  patch: |\n    "
	merged, err := overlaidPump(t, patch+"{kind: Unit, metadata: {name: pump-1}, spec: {interlocks: [{name: dry-run, below: 0.8}]}}")
	require.NoError(t, err)
	assert.Len(t, merged.Interlocks, 1)

	shortened, err := overlaidPump(t, patch+"- {op: remove, path: /spec/sequences/start/0}")
	require.NoError(t, err)
	assert.Len(t, shortened.Sequences.Restart, len(shortened.Sequences.Start)+1)
}
