package apiserver

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	genericfeatures "k8s.io/apiserver/pkg/features"
	genericoptions "k8s.io/apiserver/pkg/server/options"
	"k8s.io/component-base/compatibility"
	"k8s.io/component-base/featuregate"
	baseversion "k8s.io/component-base/version"

	fieldplaneversion "github.com/fieldplane/fieldplane/pkg/version"
)

// If the libraries had fieldplane's version, feature gates would silently be off.
//
// Req
func TestLibrariesHaveOwnVersionAndGates(t *testing.T) {
	components, err := NewComponentGlobals()
	require.NoError(t, err)
	require.NoError(t, components.Set())
	assert.Empty(t, components.Validate())
	assert.Empty(t, genericoptions.NewServerRunOptionsForComponent(ComponentName, components).Validate())

	kube := components.EffectiveVersionFor(compatibility.DefaultKubeComponent)
	assert.Equal(t, baseversion.DefaultKubeBinaryVersion, kube.BinaryVersion().String())
	assert.Equal(t, kube.BinaryVersion().String(), kube.EmulationVersion().String())
	got := components.EffectiveVersionFor(ComponentName).BinaryVersion().String()
	assert.True(t, strings.HasPrefix(fieldplaneversion.Version, got+"."),
		"the server runs as %s, want the minor version of %s", got, fieldplaneversion.Version)

	gates := components.FeatureGateFor(compatibility.DefaultKubeComponent)
	required := RequiredFeatures()
	for _, feature := range required {
		assert.True(t, gates.Enabled(feature), "%s is off", feature)
	}
	for _, feature := range []featuregate.Feature{
		genericfeatures.WatchList, genericfeatures.MutatingAdmissionPolicy, genericfeatures.DeclarativeValidation,
	} {
		assert.Contains(t, required, feature)
	}
	assert.False(t, gates.Enabled(genericfeatures.UnauthenticatedHTTP2DOSMitigation),
		"one anonymous request would end the watches of all users: UnauthenticatedHTTP2DOSMitigation is on")
	assert.False(t, gates.Enabled(genericfeatures.ConsistentGetFromCache),
		"a HOLD would wait for the watch cache: ConsistentGetFromCache is on")
}
