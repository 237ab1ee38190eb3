package configuration_test

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/corefake"
)

// Req: T-16
func TestNewStoreRefusesEmptyNamespace(t *testing.T) {
	_, err := bundle.NewStore(corefake.New().CoreV1(), "")
	assert.ErrorContains(t, err, "POD_NAMESPACE")
}

// Req: T-15
func TestHashDependsOnlyOnContent(t *testing.T) {
	hash := func(data []byte) string {
		t.Helper()
		parsed, err := render.ParseBundle(data)
		require.NoError(t, err)
		sum, err := bundle.HashOf(parsed)
		require.NoError(t, err)
		return sum
	}

	one, err := rendertest.GenerateBundle()
	require.NoError(t, err)
	two, err := rendertest.GenerateBundle()
	require.NoError(t, err)

	assert.Equal(t, hash(append([]byte("# written manually\n\n"), one...)), hash(one), "a comment changes the hash")
	assert.NotEqual(t, hash(two), hash(one), "two bundles have the same hash")
}

// Req: T-16
func TestSharedBundleFollowsOnlyItsSecret(t *testing.T) {
	cluster := &v1alpha1.TalosCluster{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site", Name: "c"},
		Spec: v1alpha1.TalosClusterSpec{
			SecretsRef: v1alpha1.SecretReference{Name: "b"}, ControlPlaneEndpoint: "https://192.0.2.1:6443",
			VersionContract: "v1.13", KubernetesVersion: "v1.36.0",
		},
	}
	client := corefake.New(bundle.NewSecret(cluster, "own", "b", nil)).CoreV1()
	store, err := bundle.NewStore(client, "own")
	require.NoError(t, err)
	load := func() *secrets.Bundle {
		loaded, _, err := store.Load(t.Context(), cluster)
		require.NoError(t, err)
		return loaded
	}
	for range 2 {
		data, err := rendertest.GenerateBundle()
		require.NoError(t, err)
		secret := bundle.NewSecret(cluster, "own", "b", map[string][]byte{bundle.Key: data})
		_, err = client.Secrets("own").Update(t.Context(), secret, metav1.UpdateOptions{})
		require.NoError(t, err)
		first := load()

		machine := render.ExampleMachine(v1alpha1.RoleControlPlane)
		machine.Spec.ConfigPatches = []v1alpha1.ConfigPatch{{
			Inline: "{machine: {ca: {key: YQ==}}, cluster: {ca: {crt: YQ==}, serviceAccount: {key: YQ==}, etcd: {ca: {key: YQ==}}}}",
		}}
		_, err = render.Render(render.Input{Cluster: cluster, Machine: machine, Bundle: first})
		require.ErrorContains(t, err, "must not change")

		parsed, err := render.ParseBundle(data)
		require.NoError(t, err)
		assert.Equal(t, parsed, first)
		assert.Same(t, first, load())
	}
	cluster.Name = "other"
	assert.Nil(t, load())
}
