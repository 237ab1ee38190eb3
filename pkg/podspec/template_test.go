package podspec

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

const fullTemplate = `
apiVersion: v1
kind: PodTemplate
metadata: {name: field-pods}
template:
  metadata:
    labels: {cost-centre: "4711"}
    annotations: {example.com/owner: plant}
  spec:
    imagePullSecrets: [{name: registry}, {name: mirror}]
    nodeSelector: {pool: edge, zone: b}
    priorityClassName: plant
    tolerations: [{key: edge, operator: Exists}]
    containers:
    - name: unit-runtime
      resources: {requests: {cpu: 200m}, limits: {memory: 2Gi}}
`

func parsed(t *testing.T, text string) corev1.PodTemplateSpec {
	t.Helper()
	template, err := ParseTemplate([]byte(text))
	require.NoError(t, err)
	return template
}

// Req: I-03
func TestTemplateReachesEveryPod(t *testing.T) {
	template := parsed(t, fullTemplate)
	for name, p := range map[string]Pod{"shared probe": pinned(), "probe of a Controller": ofController(), "runtime": ofUnit()} {
		t.Run(name, func(t *testing.T) {
			plain := Build(p)
			p.Template = template
			pod := Build(p)
			assert.Equal(t, "4711", pod.Labels["cost-centre"])
			assert.Equal(t, "plant", pod.Annotations["example.com/owner"])
			assert.True(t, IsOurs(pod, p.Kind))
			assert.Equal(t, "plant", pod.Spec.PriorityClassName)
			require.Len(t, pod.Spec.ImagePullSecrets, 1)
			assert.Equal(t, PullSecret, pod.Spec.ImagePullSecrets[0].Name)
			selector := map[string]string{"pool": "edge", "zone": "a"}
			tolerations := append(plain.Spec.Tolerations, template.Spec.Tolerations...)
			if p.NodeName != "" {
				selector = nil
				tolerations = plain.Spec.Tolerations
			}
			testkit.Equal(t, selector, pod.Spec.NodeSelector)
			testkit.Equal(t, tolerations, pod.Spec.Tolerations)
			want := plain.Spec.Containers[0].Resources
			if p.Kind == Unit {
				want.Requests[corev1.ResourceCPU] = resource.MustParse("200m")
				want.Limits[corev1.ResourceMemory] = resource.MustParse("2Gi")
			}
			testkit.Equal(t, want, pod.Spec.Containers[0].Resources)
		})
	}
}

// Req: I-03, I-05
func TestOnlySettingsOfRunningPodsReplaceThem(t *testing.T) {
	for _, tc := range []struct {
		name, template string
		replaces       bool
	}{
		{"nothing", "{}", false},
		{"labels", "{metadata: {labels: {a: b}}}", false},
		{"annotations", "{metadata: {annotations: {a: b}}}", false},
		{"pull secrets", "{spec: {imagePullSecrets: [{name: registry}]}}", false},
		{"resources of another container", "{spec: {containers: [{name: io-probe, resources: {limits: {memory: 2Gi}}}]}}", false},
		{"resources", "{spec: {containers: [{name: unit-runtime, resources: {limits: {memory: 2Gi}}}]}}", true},
		{"tolerations", "{spec: {tolerations: [{key: a}]}}", true},
		{"priority class", "{spec: {priorityClassName: plant}}", true},
		{"node selector", "{spec: {nodeSelector: {pool: edge}}}", true},
		{"node selector that the Unit has", "{spec: {nodeSelector: {zone: a}}}", false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			before := Build(ofUnit())
			p := ofUnit()
			p.Template = parsed(t, "{apiVersion: v1, kind: PodTemplate, template: "+tc.template+"}")
			replaces := Build(p).Annotations[SpecHashAnnotation] != before.Annotations[SpecHashAnnotation]
			assert.Equal(t, tc.replaces, replaces, "replaces running pods")
		})
	}
}

// Req: I-03
func TestTemplateRefusesOtherFields(t *testing.T) {
	for _, tc := range []struct {
		name, text string
	}{
		{"another kind", "{apiVersion: v1, kind: Pod}"},
		{"unknown field", "{apiVersion: v1, kind: PodTemplate, template: {spec: {toleration: []}}}"},
		{
			"another field of the pod",
			"{apiVersion: v1, kind: PodTemplate, template: {spec: {hostNetwork: true, dnsConfig: {searches: [a]}}}}",
		},
		{"image", "{apiVersion: v1, kind: PodTemplate, template: {spec: {containers: [{name: io-probe, image: a}]}}}"},
		{"another container", "{apiVersion: v1, kind: PodTemplate, template: {spec: {containers: [{name: proxy}]}}}"},
		{"labels of the PodTemplate", "{apiVersion: v1, kind: PodTemplate, metadata: {labels: {a: b}}}"},
		{
			"label that selects probes",
			"{apiVersion: v1, kind: PodTemplate, template: {metadata: {labels: {fieldplane.dev/probe: network}}}}",
		},
		{"manager", "{apiVersion: v1, kind: PodTemplate, template: {metadata: {labels: {app.kubernetes.io/managed-by: Helm}}}}"},
		{
			"annotation with a hash",
			"{apiVersion: v1, kind: PodTemplate, template: {metadata: {annotations: {fieldplane.dev/config-hash: a}}}}",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			_, err := ParseTemplate([]byte(tc.text))
			require.Error(t, err)
			golden.Record(t, err.Error())
		})
	}
}
