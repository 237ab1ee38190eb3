package deploy

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/pkg/testkit"
)

const usualValues = `
commonLabels: {team: plant, app.kubernetes.io/part-of: other}
image: {pullPolicy: Never}
service: {annotations: {a: service}}
serviceAccount: {annotations: {a: account}}
podLabels: {a: label, app.kubernetes.io/name: other}
podAnnotations: {a: pod}
affinity: {nodeAffinity: {}}
topologySpreadConstraints: [{topologyKey: zone}]
extraEnv: [{name: TZ, value: UTC}]
extraEnvFrom: [{secretRef: {name: proxy}}]
extraVolumes: [{name: keys, secret: {secretName: keys}}]
extraVolumeMounts: [{name: keys, mountPath: /keys}]
initContainers: [{name: prepare}]
extraContainers: [{name: kms}]
podSecurityContext: {runAsUser: 1000}
securityContext: {runAsGroup: 2000}
`

// Req: I-03
func TestChartHasTheUsualValues(t *testing.T) {
	for variant, more := range map[string]string{
		"embedded etcd": "",
		"own etcd":      "etcd: {servers: ['https://etcd']}\nimagePullSecrets: [{name: registry}]\nmonitoring: {enabled: true}",
	} {
		t.Run(variant, func(t *testing.T) {
			objects, _ := renderChart(t, usualValues+more)
			pod := find[appsv1.Deployment](t, objects, name).Spec.Template
			server := pod.Spec.Containers[0]
			for value, applied := range map[string]bool{
				"image.pullPolicy":           server.ImagePullPolicy == corev1.PullNever,
				"service.annotations":        find[corev1.Service](t, objects, name).Annotations["a"] == "service",
				"serviceAccount.annotations": find[corev1.ServiceAccount](t, objects, name).Annotations["a"] == "account",
				"commonLabels":               pod.Labels["team"] == "plant",
				"podLabels":                  pod.Labels["a"] == "label" && pod.Labels["app.kubernetes.io/name"] == name,
				"podAnnotations":             pod.Annotations["a"] == "pod",
				"affinity":                   pod.Spec.Affinity != nil,
				"topologySpreadConstraints": slices.ContainsFunc(pod.Spec.TopologySpreadConstraints,
					func(c corev1.TopologySpreadConstraint) bool { return c.TopologyKey == "zone" }),
				"extraEnv":           slices.Contains(server.Env, corev1.EnvVar{Name: "TZ", Value: "UTC"}),
				"extraEnvFrom":       len(server.EnvFrom) == 1,
				"extraVolumes":       slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == "keys" }),
				"extraVolumeMounts":  len(server.VolumeMounts) == len(pod.Spec.Volumes),
				"initContainers":     len(pod.Spec.InitContainers) == 1,
				"extraContainers":    len(pod.Spec.Containers) == 2,
				"podSecurityContext": *pod.Spec.SecurityContext.RunAsUser == 1000 && *pod.Spec.SecurityContext.RunAsNonRoot,
				"securityContext":    *server.SecurityContext.RunAsGroup == 2000 && *server.SecurityContext.ReadOnlyRootFilesystem,
			} {
				assert.True(t, applied, "%s is not applied", value)
			}
			for key, object := range byName(t, objects) {
				labels := object.(metav1.Object).GetLabels()
				assert.Equal(t, "plant", labels["team"], key)
				assert.Equal(t, "fieldplane", labels["app.kubernetes.io/part-of"], key)
			}
		})
	}
}

// Req: I-03
func TestChartUsesExistingClaim(t *testing.T) {
	objects, _ := renderChart(t, "storage: {existingClaim: mine}")
	claim := find[appsv1.Deployment](t, objects, name).Spec.Template.Spec.Volumes[0].PersistentVolumeClaim.ClaimName
	created := has[corev1.PersistentVolumeClaim](objects)
	assert.Equal(t, "mine", claim)
	assert.False(t, created, "the server uses the claim %s; the chart creates a claim", claim)
}

// Req: I-03
func TestLocalVolumeOfChartEqualsManifest(t *testing.T) {
	manifest, err := os.ReadFile(filepath.Join(shipped, "local-volume.yaml"))
	require.NoError(t, err)
	var want corev1.PersistentVolume
	require.NoError(t, yaml.UnmarshalStrict([]byte(strings.ReplaceAll(string(manifest), "NODE", "cp-1")), &want))
	objects, _ := renderChart(t, "storage: {local: {node: cp-1}}")
	have := find[corev1.PersistentVolume](t, objects, want.Name)
	testkit.Equal(t, want.Spec, have.Spec)
	assert.Equal(t, want.Annotations, have.Annotations)
}

// Req: I-03
func TestChartWorksAsSubchart(t *testing.T) {
	parent := t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(parent, "charts", "fieldplane"), os.DirFS(chartDir)))
	const chart = `{apiVersion: v2, name: plant, version: 1.0.0, dependencies: [{name: fieldplane, version: "*", condition: ` +
		`fieldplane.enabled}]}`
	require.NoError(t, os.WriteFile(filepath.Join(parent, "Chart.yaml"), []byte(chart), 0o600))
	all, _ := renderChart(t, "")
	for enabled, want := range map[string]int{"true": len(all), "false": 0} {
		objects, _, err := RenderChart(parent, namespace, values(t, "{global: {site: a}, fieldplane: {enabled: "+enabled+"}}"))
		require.NoError(t, err, "enabled is %s", enabled)
		assert.Len(t, objects, want, "enabled is %s", enabled)
	}
}
