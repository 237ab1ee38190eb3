package deploy

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/pkg/version"
)

// Req: I-02
func TestManifestVersionMatchesTheBinaries(t *testing.T) {
	for _, installation := range []string{"base", "ha"} {
		t.Run(installation, func(t *testing.T) { checkVersion(t, render(t, installation)) })
	}
}

func checkVersion(t *testing.T, objects []runtime.Object) {
	t.Helper()
	const label = "app.kubernetes.io/version"
	for _, object := range objects {
		accessor, err := meta.Accessor(object)
		require.NoError(t, err)
		got := accessor.GetLabels()[label]
		assert.Equal(t, version.Version, got, "%T %s has the version %q, want %s", object, accessor.GetName(), got, version.Version)
	}
	deployment := find[appsv1.Deployment](t, objects, name)
	assert.Equal(t, "registry.invalid/fieldplane/fieldplane-apiserver:v"+version.Version, deployment.Spec.Template.Spec.Containers[0].Image)
	assert.Empty(t, deployment.Spec.Selector.MatchLabels[label], "an upgrade would change the selector, which Kubernetes refuses")
}
