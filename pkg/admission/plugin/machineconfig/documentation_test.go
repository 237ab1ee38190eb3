package machineconfig

import (
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/effect"
	taloskinds "github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
)

// The first patch is for the format of Talos 1.14. The second has the flags for older ones, and the third adds the file of a CA.
//
// Req: U-06
func TestDocumentedPatchesForLoginsAreAccepted(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/howto/share-the-console.md")
	require.NoError(t, err)
	blocks := regexp.MustCompile("(?s)```yaml \\S+\n(spec:\n.*?)```").FindAllSubmatch(page, -1)
	require.Len(t, blocks, 3)
	data, err := rendertest.GenerateBundle()
	require.NoError(t, err)
	bundle, err := render.ParseBundle(data)
	require.NoError(t, err)
	configWith := func(p *configPlant, patches []v1alpha1.ConfigPatch) []byte {
		cluster := p.cluster.DeepCopy()
		cluster.Spec.ConfigPatches = patches
		config, err := render.Render(render.Input{
			Bundle: bundle, Cluster: cluster, Machine: render.ExampleMachine(v1alpha1.RoleControlPlane),
		})
		require.NoError(t, err)
		return config
	}

	for _, tc := range []struct {
		contract string
		blocks   [][][]byte
		has      string
		class    taloskinds.Class
	}{
		{"v1.14", blocks[:1], "prefix: 'console:'", taloskinds.RestartsControlPlane},
		{"v1.13", blocks[1:2], "oidc-groups-prefix: 'console:'", taloskinds.RestartsControlPlane},
		{"v1.13", blocks[1:], "oidc-ca-file", taloskinds.NeedsReboot},
	} {
		var patches []v1alpha1.ConfigPatch
		for _, block := range tc.blocks {
			var documented v1alpha1.TalosCluster
			require.NoError(t, yaml.UnmarshalStrict(block[1], &documented))
			patches = append(patches, documented.Spec.ConfigPatches...)
		}
		p := newUpgradedPlant(t)
		p.cluster.Spec.VersionContract = tc.contract
		expect(t, p.patchCluster(t, patches), "")
		desired := configWith(p, patches)
		assert.Contains(t, string(desired), tc.has)
		change, err := effect.Of(configWith(p, nil), desired, true)
		require.NoError(t, err)
		assert.Equal(t, tc.class, change.Class, change.Changes)
	}
}
