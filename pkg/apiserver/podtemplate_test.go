package apiserver

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/pkg/podspec"
)

func pullSecret(name, config string) *corev1.Secret {
	return &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: "own", Name: name},
		Type:       corev1.SecretTypeDockerConfigJson, Data: map[string][]byte{corev1.DockerConfigJsonKey: []byte(config)},
	}
}

// Req: I-03
func TestPullSecretsAreMergedAndKeptUpToDate(t *testing.T) {
	host := fake.NewSimpleClientset(pullSecret("first", `{"auths":{"a.example":{"auth":"YTph"}}}`),
		pullSecret("second", `{"auths":{"b.example":{"auth":"YjpiCg"}}}`))
	copies := pullSecrets{secrets: host.CoreV1(), namespace: "own", names: []corev1.LocalObjectReference{{Name: "first"}, {Name: "second"}}}
	ensure := func() string {
		t.Helper()
		require.NoError(t, copies.ensure(t.Context(), "site"))
		secret, err := host.CoreV1().Secrets("site").Get(t.Context(), podspec.PullSecret, metav1.GetOptions{})
		require.NoError(t, err)
		require.Equal(t, corev1.SecretTypeDockerConfigJson, secret.Type)
		return string(secret.Data[corev1.DockerConfigJsonKey])
	}
	assert.Equal(t, `{"auths":{"a.example":{"auth":"YTph"},"b.example":{"auth":"YjpiCg"}}}`, ensure())
	_, err := host.CoreV1().Secrets("own").Update(t.Context(), pullSecret("second", `{"auths":{"b.example":{"auth":"bmV3"}}}`),
		metav1.UpdateOptions{})
	require.NoError(t, err)
	assert.Contains(t, ensure(), "bmV3", "want the new password")
	host.ClearActions()
	ensure()
	for _, action := range host.Actions() {
		assert.Equal(t, "get", action.GetVerb(), "unchanged secrets")
	}
}

// Req: I-03
func TestInvalidPullSecretIsNotInTheError(t *testing.T) {
	host := fake.NewSimpleClientset(pullSecret("first", `{"auths": s3cret`))
	err := pullSecrets{secrets: host.CoreV1(), namespace: "own", names: []corev1.LocalObjectReference{{Name: "first"}}}.ensure(t.Context(),
		"site")
	require.ErrorContains(t, err, "own/first")
	assert.NotContains(t, err.Error(), "s3cret")
	assert.NotContains(t, err.Error(), "'s'")
}

// Req: I-03
func TestOnlyInvalidPodTemplatesAreRefused(t *testing.T) {
	pods := schema.GroupResource{Resource: "pods"}
	for _, tc := range []struct {
		name    string
		answer  error
		refused bool
	}{
		{"valid", nil, false},
		{"invalid", apierrors.NewInvalid(schema.GroupKind{Kind: "Pod"}, "p", nil), true},
		{"quota or policy of the server's namespace", apierrors.NewForbidden(pods, "p", nil), false},
		{"webhook that does not respond", apierrors.NewInternalError(context.DeadlineExceeded), false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			host := fake.NewSimpleClientset()
			asked := 0
			host.PrependReactor("create", "pods", func(action clienttesting.Action) (bool, runtime.Object, error) {
				create, ok := action.(clienttesting.CreateActionImpl)
				require.True(t, ok, "want a dry run")
				assert.NotEmpty(t, create.CreateOptions.DryRun)
				asked++
				return true, &corev1.Pod{}, tc.answer
			})
			err := CheckPodTemplate(t.Context(), host.CoreV1(), "own", "image", corev1.PodTemplateSpec{})
			assert.Equal(t, tc.refused, err != nil, err)
			assert.NotZero(t, asked)
		})
	}
}
