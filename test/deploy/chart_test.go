package deploy

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/version"
)

const chartDir = "../../artifacts/chart/fieldplane"

// values reads values as a user writes them.
func values(t *testing.T, text string) map[string]any {
	t.Helper()
	values := map[string]any{}
	require.NoError(t, yaml.Unmarshal([]byte(text), &values))
	return values
}

func renderChart(t *testing.T, text string) (objects, hooks []runtime.Object) {
	t.Helper()
	objects, hooks, err := RenderChart(chartDir, namespace, values(t, text))
	require.NoError(t, err)
	return objects, hooks
}

// byName returns the objects by kind, namespace and name.
func byName(t *testing.T, objects []runtime.Object) map[string]runtime.Object {
	t.Helper()
	named := map[string]runtime.Object{}
	for _, object := range objects {
		accessor, err := meta.Accessor(object)
		require.NoError(t, err)
		key := fmt.Sprintf("%s %s/%s", object.GetObjectKind().GroupVersionKind().Kind, accessor.GetNamespace(), accessor.GetName())
		assert.Nil(t, named[key])
		named[key] = object
	}
	return named
}

// Req: I-03
func TestChartEqualsTheKustomizations(t *testing.T) {
	for kustomization, text := range map[string]string{
		"base": "",
		"ha":   "{replicas: 3, etcd: {servers: ['https://etcd.fieldplane-etcd.svc:2379']}}",
	} {
		t.Run(kustomization, func(t *testing.T) {
			want := byName(t, render(t, kustomization))
			objects, _ := renderChart(t, text)
			have := byName(t, objects)
			// Helm creates the namespace.
			delete(want, "Namespace /"+namespace)
			// They replace its label.
			delete(have, "ValidatingAdmissionPolicy /fieldplane-namespace")
			delete(have, "ValidatingAdmissionPolicyBinding /fieldplane-namespace")
			a := slices.Sorted(maps.Keys(have))
			b := slices.Sorted(maps.Keys(want))
			require.Equal(t, b, a,
				"make codegen copies the manifests into the chart. Have\n%s\nwant\n%s", strings.Join(a, "\n"), strings.Join(b, "\n"))
			for key := range want {
				if !testkit.Equal(t, want[key], have[key]) {
					t.Logf("%s differs; make codegen copies the manifests into the chart", key)
				}
			}
		})
	}
}

func TestChartVersionMatchesTheBinaries(t *testing.T) {
	objects, _ := renderChart(t, "")
	image := find[appsv1.Deployment](t, objects, name).Spec.Template.Spec.Containers[0].Image
	assert.Equal(t, "registry.invalid/fieldplane/fieldplane-apiserver:v"+version.Version, image)
}

const allValues = `
image:
  registry: registry.example/plant
  digests: {unit-runtime: "sha256:` + digest + `"}
imagePullSecrets: [{name: registry}]
storage: {className: fast, size: 50Gi}
resources: {limits: {memory: 4Gi}}
nodeSelector: {pool: control}
tolerations: [{key: control, operator: Exists}]
priorityClassName: plant
extraArgs: [--v=2]
fieldPods:
  spec:
    priorityClassName: field
    tolerations: [{key: edge, operator: Exists}]
networkPolicies: {enabled: true, deviceNetworks: [192.0.2.0/24], namespaces: [site-a, site-b], metricsNamespace: monitoring}
monitoring: {enabled: true, labels: {release: prometheus}}
`

const digest = "4c1f4c1f4c1f4c1f4c1f4c1f4c1f4c1f4c1f4c1f4c1f4c1f4c1f4c1f4c1f4c1f"

// Req: I-03
func TestChartValuesReachServerAndFieldPods(t *testing.T) {
	objects, hooks := renderChart(t, allValues)
	deployment := find[appsv1.Deployment](t, objects, name)
	server := deployment.Spec.Template.Spec
	tag := ":v" + version.Version
	for _, want := range []string{
		"--io-probe-image=registry.example/plant/io-probe" + tag,
		"--unit-runtime-image=registry.example/plant/unit-runtime" + tag + "@sha256:" + digest,
		"--v=2",
	} {
		assert.Contains(t, server.Containers[0].Args, want)
	}
	assert.Equal(t, "4Gi", server.Containers[0].Resources.Limits.Memory().String())
	assert.Equal(t, "registry.example/plant/fieldplane-apiserver"+tag, server.Containers[0].Image)

	template := checkFieldPods(t, deployment, func(name string) *corev1.ConfigMap { return find[corev1.ConfigMap](t, objects, name) })
	spec := template.Spec
	assert.Equal(t, "field", spec.PriorityClassName)
	assert.Len(t, spec.Tolerations, 1, "field pods do not tolerate the taint of a drain")
	require.Len(t, spec.ImagePullSecrets, 1)
	assert.Equal(t, "registry", spec.ImagePullSecrets[0].Name)

	claim := find[corev1.PersistentVolumeClaim](t, objects, name).Spec
	assert.Equal(t, "fast", *claim.StorageClassName)
	assert.Equal(t, "50Gi", claim.Resources.Requests.Storage().String())
	monitor := find[unstructured.Unstructured](t, objects, name)
	assert.Equal(t, "ServiceMonitor", monitor.GetKind())
	assert.Equal(t, "prometheus", monitor.GetLabels()["release"])

	pods := 0
	for _, pod := range append(podsOf(hooks), server) {
		pods++
		checkRestricted(t, pod)
		assert.True(t, strings.HasPrefix(pod.Containers[0].Image, "registry.example/plant/"), pod)
		assert.Len(t, pod.ImagePullSecrets, 1)
		assert.Len(t, pod.Tolerations, 2, "the value, and the taint of a drain")
		assert.Equal(t, "plant", pod.PriorityClassName)
		assert.Equal(t, "control", pod.NodeSelector["pool"])
		assert.Equal(t, "linux", pod.NodeSelector["kubernetes.io/os"])
	}
	assert.Equal(t, 3, pods, "want those of the server and of both hooks")
}

func podsOf(objects []runtime.Object) (pods []corev1.PodSpec) {
	for _, object := range objects {
		switch object := object.(type) {
		case *corev1.Pod:
			pods = append(pods, object.Spec)
		case *batchv1.Job:
			pods = append(pods, object.Spec.Template.Spec)
		}
	}
	return pods
}

// Req: I-03
func TestNetworkPoliciesSelectFieldPods(t *testing.T) {
	objects, _ := renderChart(t, allValues)
	policies := 0
	for _, object := range objects {
		policy, ok := object.(*networkingv1.NetworkPolicy)
		if !ok || policy.Namespace == namespace {
			continue
		}
		policies++
		selector, err := metav1.LabelSelectorAsSelector(&policy.Spec.PodSelector)
		require.NoError(t, err)
		for _, kind := range []podspec.Kind{podspec.Network, podspec.Controller, podspec.Unit} {
			assert.True(t, selector.Matches(labels.Set(podspec.Labels(kind))), "%s does not select %s pods", policy.Name, kind)
		}
		require.Len(t, policy.Spec.Ingress, 2)
		assert.Equal(t, podspec.APIPort, policy.Spec.Ingress[0].Ports[0].Port.IntValue())
		assert.Equal(t, podspec.HealthPort, policy.Spec.Ingress[1].Ports[0].Port.IntValue())
		assert.Equal(t, "192.0.2.0/24", policy.Spec.Egress[0].To[0].IPBlock.CIDR)
	}
	assert.Equal(t, 2, policies, "want one for each namespace")
}

// Req: I-03
func TestChartRefusesWrongValues(t *testing.T) {
	for text, want := range map[string]string{
		"replicas: 3":    "Set etcd.servers",
		"enabled: false": "condition: fieldplane.enabled",
		"storage: {className: a, existingClaim: b}": "only one of",
		"replica: 3":                            "replica",
		"image: {digests: {io-probe: latest}}":  "io-probe",
		"imagePullSecrets: [registry]":          "imagePullSecrets",
		"extraArgs: {v: 2}":                     "extraArgs",
		"fieldPods: {tolerations: []}":          "tolerations",
		"networkPolicies: {deviceNetworks: []}": "",
	} {
		_, _, err := RenderChart(chartDir, namespace, values(t, text))
		if want == "" {
			assert.NoError(t, err, text)
		}
		assert.False(t, want != "" && (err == nil || !strings.Contains(err.Error(), want)), "%s: %v, %q", text, err, want)
	}
}
