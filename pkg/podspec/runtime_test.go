package podspec

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

func ofUnit() Pod {
	return Pod{
		Namespace: "site-north", Name: "unit-runtime-mixer", Kind: Unit, Image: "registry/unit-runtime:v1", ConfigHash: "aa",
		NodeSelector: map[string]string{"zone": "a"},
		Owner:        &metav1.OwnerReference{Kind: "Unit", Name: "mixer", UID: "u"},
	}
}

// Req: P-10, P-15
func TestRuntimePodDiffersInProgramAndState(t *testing.T) {
	pod := Build(ofUnit())
	c := pod.Spec.Containers[0]
	want := []string{
		"--config=/etc/fieldplane/unit-runtime/config.json",
		"--tls-dir=/etc/fieldplane/tls",
		"--credentials-dir=/etc/fieldplane/credentials",
		"--listen=$(POD_IP):9443",
		"--health-listen=$(POD_IP):9080",
		"--namespace=$(POD_NAMESPACE)",
		"--state-file=/var/lib/fieldplane/state.json",
		"--pod-uid=$(POD_UID)",
	}
	assert.Equal(t, want, c.Args)
	assert.Equal(t, []string{"unit-runtime"}, c.Command)
	assert.Equal(t, "registry/unit-runtime:v1", c.Image)
	assert.Equal(t, RuntimeContainerName, c.Name)
	writable := slices.IndexFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return !m.ReadOnly })
	require.GreaterOrEqual(t, writable, 0)
	assert.Equal(t, "/var/lib/fieldplane", c.VolumeMounts[writable].MountPath)
	assert.Equal(t, "state", c.VolumeMounts[writable].Name)
	v := pod.Spec.Volumes
	assert.Equal(t, "unit-runtime-mixer", v[0].ConfigMap.Name)
	assert.NotNil(t, v[len(v)-1].EmptyDir)
	assert.Equal(t, "state", v[len(v)-1].Name)
	assert.Equal(t, "a", pod.Spec.NodeSelector["zone"])
	assert.Len(t, pod.OwnerReferences, 1)
	assert.Len(t, pod.Spec.Tolerations, 2)
	assert.Nil(t, pod.Spec.Affinity)
	grace := time.Duration(*pod.Spec.TerminationGracePeriodSeconds) * time.Second
	assert.Greater(t, grace, runtimeapi.EndLimit, "want enough time to write safe values")
	probe := Build(shared())
	alike := func(pod *corev1.Pod) *corev1.PodSpec {
		rest := pod.Spec.DeepCopy()
		rest.NodeSelector = nil
		rest.Volumes = nil
		rest.TerminationGracePeriodSeconds = nil
		c := &rest.Containers[0]
		c.Name = ""
		c.Image = ""
		c.Command = nil
		c.Args = nil
		c.Env = nil
		c.VolumeMounts = nil
		c.Resources.Limits = nil
		return rest
	}
	assert.Equal(t, specHash(*alike(probe)), specHash(*alike(pod)))
}

// Req: P-15
func TestProbeSelectorsDoNotMatchRuntimes(t *testing.T) {
	runtime := Build(ofUnit())
	probe := Build(shared())
	_, met := runtime.Labels[KindLabel]
	assert.False(t, met, runtime.Labels)
	assert.False(t, IsProbe(runtime))
	assert.True(t, IsOurs(runtime, Unit))
	_, met = probe.Labels[RuntimeLabel]
	assert.False(t, met, probe.Labels)
	assert.False(t, IsOurs(probe, Unit))
}

// Req: P-15
func TestRuntimeNamesAreUnique(t *testing.T) {
	long := strings.Repeat("a", 253)
	names := map[string]string{}
	for _, unit := range []string{
		"mixer", "mixer.1", long[:maxReadable], long[:maxReadable+1], long[:253], long[:252] + "b",
		long[:maxReadable-3] + "...xy", long[:maxReadable-3] + "---xy", "a" + strings.Repeat("-", 250) + "b",
		"a" + strings.Repeat("-", 250) + "c",
	} {
		name := RuntimeName(unit)
		other, taken := names[name]
		assert.False(t, taken, "%s and %s: have the same name %s", unit, other, name)
		names[name] = unit
		assert.LessOrEqual(t, len(name), 253, name)
		assert.NotContains(t, name, ".-")
	}
	assert.Equal(t, "unit-runtime-mixer", RuntimeName("mixer"))
}

// The UID of a Unit's runtime is in its status, so everyone who sees the Unit knows the name of the next standby runtime.
//
// Req: S-03
func TestStandbyNamesAreReserved(t *testing.T) {
	for _, unit := range []string{"mixer", strings.Repeat("a", 253)} {
		standby := StandbyName(unit, "7f1c")
		pod := &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: standby, Labels: Labels(Unit), Annotations: map[string]string{UnitAnnotation: unit}},
		}
		of, ours := UnitOf(pod)
		assert.Equal(t, unit, of)
		require.True(t, ours, unit)
		assert.LessOrEqual(t, len(standby), 253, unit)
		for i := range standby {
			other := standby[i:]
			assert.NotEqual(t, standby, RuntimeName(other), "Unit %s", other)
		}
	}
}

// Req: P-15
func TestUnitOfChecksLabelsNameAndAnnotation(t *testing.T) {
	object := func(change func(*corev1.Pod)) *corev1.Pod {
		pod := Build(ofUnit())
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, UnitAnnotation, "mixer")
		if change != nil {
			change(pod)
		}
		return pod
	}
	for _, tc := range []struct {
		name string
		pod  *corev1.Pod
		want bool
	}{
		{"unchanged", object(nil), true},
		{"another manager", object(func(p *corev1.Pod) { p.Labels[ManagedByLabel] = "Helm" }), false},
		{"without the annotation", object(func(p *corev1.Pod) { delete(p.Annotations, UnitAnnotation) }), false},
		{"name of another Unit in the annotation", object(func(p *corev1.Pod) { p.Annotations[UnitAnnotation] = "boiler" }), false},
		{"copy with another name", object(func(p *corev1.Pod) { p.Name = "unit-runtime-copy" }), false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			_, got := UnitOf(tc.pod)
			assert.Equal(t, tc.want, got)
		})
	}
}
