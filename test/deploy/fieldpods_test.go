package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// Req: I-03
func TestFieldPodsComponentGivesTheServerItsTemplate(t *testing.T) {
	for _, base := range []string{"base", "ha"} {
		t.Run(base, func(t *testing.T) {
			dir := t.TempDir()
			root, err := filepath.Abs("../../artifacts")
			require.NoError(t, err)
			// Kustomize accepts only relative paths of directories.
			root, err = filepath.Rel(dir, root)
			require.NoError(t, err)
			text := fmt.Sprintf("resources: [%[1]s/deploy/%[2]s]\ncomponents: [%[1]s/kustomize/field-pods]\n", root, base)
			require.NoError(t, os.WriteFile(filepath.Join(dir, "kustomization.yaml"), []byte(text), 0o600))
			objects, err := Render(dir)
			require.NoError(t, err)
			checkFieldPods(t, find[appsv1.Deployment](t, objects, name), func(name string) *corev1.ConfigMap {
				return find[corev1.ConfigMap](t, objects, name)
			})
		})
	}
}

// Req: I-03
func TestFieldPodsRankBelowTheServer(t *testing.T) {
	const class = "fieldplane-field-pods"
	args := func(objects []runtime.Object) []string {
		return find[appsv1.Deployment](t, objects, name).Spec.Template.Spec.Containers[0].Args
	}
	for _, kustomization := range []string{"base", "ha"} {
		objects := render(t, kustomization)
		assert.Contains(t, args(objects), "--field-pod-priority-class="+class)
		preempting := find[schedulingv1.PriorityClass](t, objects, class)
		assert.Positive(t, preempting.Value)
		assert.Less(t, preempting.Value, find[schedulingv1.PriorityClass](t, objects, name).Value)
		assert.Nil(t, preempting.PreemptionPolicy)
		waiting := find[schedulingv1.PriorityClass](t, objects, class+"-no-preemption")
		assert.Equal(t, preempting.Value, waiting.Value)
		assert.Equal(t, corev1.PreemptNever, *waiting.PreemptionPolicy)
		for _, labels := range []map[string]string{preempting.Labels, waiting.Labels} {
			assert.Equal(t, "fieldplane", labels["app.kubernetes.io/part-of"], "an uninstall removes what has this label")
		}
	}
	for ofServer, want := range map[string]bool{"": true, name: true, "system-cluster-critical": true, "plant": false} {
		objects, _ := renderChart(t, fmt.Sprintf("priorityClassName: %q", ofServer))
		assert.Equal(t, want, slices.Contains(args(objects), "--field-pod-priority-class="+class), ofServer)
	}
}

// checkFieldPods checks that the server finds a valid template in its ConfigMap, and returns the template.
func checkFieldPods(t *testing.T, deployment *appsv1.Deployment, configMap func(name string) *corev1.ConfigMap) corev1.PodTemplateSpec {
	t.Helper()
	pod := deployment.Spec.Template.Spec
	var path string
	for _, arg := range pod.Containers[0].Args {
		if value, ok := strings.CutPrefix(arg, "--field-pod-template="); ok {
			path = value
		}
	}
	for _, mount := range pod.Containers[0].VolumeMounts {
		for _, volume := range pod.Volumes {
			if mount.Name != volume.Name || volume.ConfigMap == nil || filepath.Dir(path) != mount.MountPath {
				continue
			}
			template, err := podspec.ParseTemplate([]byte(configMap(volume.ConfigMap.Name).Data[filepath.Base(path)]))
			require.NoError(t, err)
			return template
		}
	}
	t.Fatalf("the server does not find the file %q", path)
	return corev1.PodTemplateSpec{}
}
