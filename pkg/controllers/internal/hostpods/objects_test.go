package hostpods

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/hostfake"
)

// Req: S-01
func TestLostStoreChangesNothing(t *testing.T) {
	pod := podspec.Build(podspec.Pod{Namespace: "site", Name: "probe", Kind: podspec.Network})
	configMap := &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site", Name: "probe", Labels: podspec.Labels(podspec.Network)},
	}
	lost := errors.New("the store is another one")
	for name, change := range map[string]func(context.Context, Objects) error{
		"create a pod": func(ctx context.Context, o Objects) error { _, err := o.CreatePod(ctx, pod.DeepCopy()); return err },
		"remove a pod": func(ctx context.Context, o Objects) error { return o.ForceDeletePod(ctx, pod, "it has no devices") },
		"change a pod": func(ctx context.Context, o Objects) error { return o.PatchConfigHash(ctx, pod, "hash") },
		"create a ConfigMap": func(ctx context.Context, o Objects) error {
			_, _, err := o.EnsureConfigMap(ctx, "site", "probe", nil, func(*corev1.ConfigMap) {})
			return err
		},
		"change a ConfigMap": func(ctx context.Context, o Objects) error {
			_, _, err := o.EnsureConfigMap(ctx, "site", "probe", configMap, func(c *corev1.ConfigMap) {
				c.Data = map[string]string{"a": "b"}
			})
			return err
		},
		"remove a ConfigMap": func(ctx context.Context, o Objects) error { return o.DeleteConfigMap(ctx, configMap) },
	} {
		t.Run(name, func(t *testing.T) {
			host := hostfake.New()
			err := change(t.Context(), Objects{
				Host: host, Ours: podspec.IsProbe, Installation: func(context.Context) (string, error) { return "", lost },
			})
			assert.ErrorIs(t, err, lost)
			assert.Empty(t, host.Actions())
		})
	}
}

// Req: S-01
func TestObjectsHaveTheirInstallation(t *testing.T) {
	pod := podspec.Build(podspec.Pod{Namespace: "site", Name: "probe", Kind: podspec.Network})
	host := hostfake.New()
	as := func(id string) Objects {
		return Objects{Host: host, Ours: podspec.IsProbe, Installation: func(context.Context) (string, error) { return id, nil }}
	}
	describe := func(c *corev1.ConfigMap) { c.Labels = podspec.Labels(podspec.Network) }
	if taken, err := as("a").CreatePod(t.Context(), pod.DeepCopy()); taken != nil || err != nil {
		t.Fatal(taken, err)
	}
	configMap, taken, err := as("a").EnsureConfigMap(t.Context(), "site", "probe", nil, describe)
	require.Nil(t, taken)
	require.NoError(t, err)
	require.Equal(t, "a", configMap.Labels[podspec.InstallationLabel])

	// Another installation reports a name conflict, and does not change the objects.
	if taken, err := as("b").CreatePod(t.Context(), pod.DeepCopy()); err != nil || taken == nil ||
		taken.Labels[podspec.InstallationLabel] != "a" {
		t.Errorf("have conflicting pod %v, error %v", taken, err)
	}
	_, taken, err = as("b").EnsureConfigMap(t.Context(), "site", "probe", nil, describe)
	require.NoError(t, err)
	assert.NotNil(t, taken)
}
