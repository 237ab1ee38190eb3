package render

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/gendata"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Req: L-13
func TestImageTagsIncludeThoseOfTheLibrary(t *testing.T) {
	require.True(t, KnowsImages(gendata.VersionTag), "add the release to releaseImages")
	preview, err := Preview(controlPlaneInput(nil))
	require.NoError(t, err)
	assert.Equal(t, preview.Images, ImagesToPull(gendata.VersionTag, preview.Images))
	for _, image := range append(preview.AddOnImages, PauseImage) {
		assert.Equal(t, image, ImageIn(gendata.VersionTag, image))
	}
}

// Req: L-13
func TestUnknownReleaseGetsTheNearestTags(t *testing.T) {
	for talos, want := range map[string]string{
		"v1.11.6": "v3.6.7", "v1.13.99": "v3.6.14", "v1.14.0-beta.1": "3.7.1", "v1.14.99": "v3.7.5", "v1.16.0": "v3.7.5", "": "v3.7.5",
	} {
		assert.Equal(t, "registry.k8s.io/etcd:"+want, ImageIn(talos, defaultEtcdImage), talos)
		assert.Empty(t, ImagesToPull(talos, []Image{{Name: defaultEtcdImage}}), talos)
	}
}
