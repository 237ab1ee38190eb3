package hostpods

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/hostfake"
)

func podWithClass(kind podspec.Kind, class string) *corev1.Pod {
	template := corev1.PodTemplateSpec{Spec: corev1.PodSpec{PriorityClassName: class}}
	return podspec.Build(podspec.Pod{Namespace: "site", Name: "pod", Kind: kind, Template: template})
}

func TestNewPodsPreemptNoProbeOrRuntime(t *testing.T) {
	assert.Equal(t, "field", PriorityClass("field", nil))
	ended := podWithClass(podspec.Unit, "")
	ended.Status.Phase = corev1.PodFailed
	assert.Equal(t, "field", PriorityClass("field", []*corev1.Pod{ended}))
	for class, isVictim := range map[string]bool{"": true, "cluster-default": true, "field": false, "field-no-preemption": false} {
		for _, kind := range []podspec.Kind{podspec.Network, podspec.Controller, podspec.Unit, podspec.Scan} {
			want := "field"
			if isVictim && kind != podspec.Scan {
				want = "field-no-preemption"
			}
			existing := []*corev1.Pod{podWithClass(podspec.Unit, "field"), podWithClass(kind, class)}
			assert.Equal(t, want, PriorityClass("field", existing), "%s with class %q", kind, class)
			assert.Empty(t, PriorityClass("", existing))
		}
	}
}

func TestTemplateClassWinsOverTheDefault(t *testing.T) {
	for _, test := range []struct{ template, flag, want string }{
		{"", "", ""}, {"", "field", "field"}, {"plant", "", "plant"}, {"plant", "field", "plant"},
	} {
		host := hostfake.New()
		objects := Objects{
			Host: host, Installation: func(context.Context) (string, error) { return "a", nil },
			PriorityClass: func() string { return test.flag },
		}
		_, err := objects.CreatePod(t.Context(), podWithClass(podspec.Unit, test.template))
		require.NoError(t, err)
		created, err := host.CoreV1().Pods("site").Get(t.Context(), "pod", metav1.GetOptions{})
		require.NoError(t, err)
		assert.Equal(t, test.want, created.Spec.PriorityClassName, "%+v", test)
		assert.True(t, SameSpec(created, podWithClass(podspec.Unit, test.template)), "%+v", test)
	}
}
