package admission

import (
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/effect"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
)

// The first patch has the flags for OIDC. The second adds the file of a CA.
//
// Req: U-06
func TestDocumentedPatchesForLoginsAreAccepted(t *testing.T) {
	page, err := os.ReadFile("../../docs/howto/share-the-console.md")
	require.NoError(t, err)
	blocks := regexp.MustCompile("(?s)```yaml patch=\\S+\n(spec:\n.*?)```").FindAllSubmatch(page, -1)
	require.Len(t, blocks, 2)
	data, err := rendertest.GenerateBundle()
	require.NoError(t, err)
	bundle, err := render.ParseBundle(data)
	require.NoError(t, err)
	configWith := func(patches []v1alpha1.ConfigPatch) []byte {
		cluster := newConfigPlant().cluster
		cluster.Spec.ConfigPatches = patches
		config, err := render.Render(render.Input{
			Bundle: bundle, Cluster: cluster, Machine: render.ExampleMachine(v1alpha1.RoleControlPlane),
		})
		require.NoError(t, err)
		return config
	}

	var patches []v1alpha1.ConfigPatch
	for i, want := range []effect.Class{effect.RestartsControlPlane, effect.NeedsReboot} {
		var documented v1alpha1.TalosCluster
		require.NoError(t, yaml.UnmarshalStrict(blocks[i][1], &documented))
		patches = append(patches, documented.Spec.ConfigPatches...)
		expect(t, newConfigPlant().patchCluster(t, patches), "")
		desired := configWith(patches)
		assert.Contains(t, string(desired), "oidc-groups-prefix: 'console:'")
		change, err := effect.Of(configWith(nil), desired, true)
		require.NoError(t, err)
		assert.Equal(t, want, change.Class, change.Changes)
	}
}
