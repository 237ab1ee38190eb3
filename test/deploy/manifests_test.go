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
	policyv1 "k8s.io/api/policy/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"

	"github.com/fieldplane/fieldplane/pkg/pki"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

const (
	name      = "fieldplane-apiserver"
	namespace = "fieldplane-system"
)

func find[T any, P interface {
	*T
	GetName() string
}](t *testing.T, objects []runtime.Object, name string) P {
	t.Helper()
	for _, object := range objects {
		if typed, ok := object.(P); ok && typed.GetName() == name {
			return typed
		}
	}
	t.Fatalf("no %T %s", P(nil), name)
	return nil
}

func has[T any, P interface{ *T }](objects []runtime.Object) bool {
	return slices.ContainsFunc(objects, func(object runtime.Object) bool { _, ok := object.(P); return ok })
}

// An APIService without a server keeps every namespace from being deleted.
//
// Req: A-11, I-11
func TestManifestsHaveNoAPIService(t *testing.T) {
	chart, hooks := renderChart(t, allValues)
	assert.False(t, has[apiregistrationv1.APIService](slices.Concat(chart, hooks, render(t, "base"), render(t, "ha"), render(t, "local"))),
		"only a server that is ready may create APIServices")
}

// The roles must use the same names as the code.
//
// Req: A-10, P-11
func TestRolesNameTheServerSecrets(t *testing.T) {
	objects := render(t, "base")
	var named []string
	for _, rule := range append(find[rbacv1.ClusterRole](t, objects, name).Rules, find[rbacv1.Role](t, objects, name).Rules...) {
		if slices.Contains(rule.Resources, "secrets") && slices.Contains(rule.Verbs, "update") {
			named = append(named, rule.ResourceNames...)
		}
	}
	assert.Equal(t, []string{pki.NamespaceSecretName, podspec.PullSecret, pki.ServingSecretName}, named, "secrets that may be updated")
}

// Req
func TestDeployments(t *testing.T) {
	for _, tc := range []struct {
		kustomization string
		replicas      int32
		strategy      appsv1.DeploymentStrategyType
		embedded      bool
	}{
		{kustomization: "base", replicas: 1, strategy: appsv1.RecreateDeploymentStrategyType, embedded: true},
		{kustomization: "ha", replicas: 3, strategy: appsv1.RollingUpdateDeploymentStrategyType},
	} {
		t.Run(tc.kustomization, func(t *testing.T) {
			objects := render(t, tc.kustomization)
			deployment := find[appsv1.Deployment](t, objects, name)
			pod := deployment.Spec.Template
			container := pod.Spec.Containers[0]
			args := strings.Join(container.Args, "\n")

			assert.Equal(t, tc.replicas, *deployment.Spec.Replicas)
			assert.Equal(t, tc.strategy, deployment.Spec.Strategy.Type)
			assert.Equal(t, strings.Contains(args, "--data-dir="), tc.embedded, "the wrong store")
			assert.NotEqual(t, strings.Contains(args, "--etcd-servers=https://"), tc.embedded, "the wrong store")
			assert.NotEqual(t, strings.Contains(args, "--journal-url-file="), tc.embedded, "the wrong journal")
			assert.Equal(t, has[corev1.PersistentVolumeClaim](objects), tc.embedded,
				"a claim goes with the embedded store, a disruption budget with several replicas")
			assert.NotEqual(t, has[policyv1.PodDisruptionBudget](objects), tc.embedded)
			if tc.embedded {
				dataDir := container.Args[slices.IndexFunc(container.Args, func(arg string) bool {
					return strings.HasPrefix(arg, "--data-dir=")
				})]
				mount := container.VolumeMounts[0].MountPath
				assert.True(t, strings.HasPrefix(dataDir, "--data-dir="+mount+"/"),
					"%s is not a directory inside the volume at %s: the mount itself cannot be made 0700", dataDir, mount)
			} else {
				budget := find[policyv1.PodDisruptionBudget](t, objects, name)
				assert.True(t, labels.SelectorFromSet(budget.Spec.Selector.MatchLabels).Matches(labels.Set(pod.Labels)),
					"the disruption budget does not select the pods")
				spread := pod.Spec.TopologySpreadConstraints[0]
				assert.EqualValues(t, 1, spread.MaxSkew, "nothing keeps the replicas on nodes of their own")
				assert.Equal(t, tc.replicas, *spread.MinDomains)
				assert.Equal(t, corev1.DoNotSchedule, spread.WhenUnsatisfiable)
			}
			for _, mount := range container.VolumeMounts {
				assert.True(t, slices.ContainsFunc(pod.Spec.Volumes, func(volume corev1.Volume) bool { return volume.Name == mount.Name }),
					"mount %s has no volume", mount.Name)
			}

			service := find[corev1.Service](t, objects, name)
			for _, selector := range []map[string]string{service.Spec.Selector, deployment.Spec.Selector.MatchLabels} {
				require.NotEmpty(t, selector)
				assert.True(t, labels.SelectorFromSet(selector).Matches(labels.Set(pod.Labels)), selector)
			}
			port := service.Spec.Ports[0]
			assert.EqualValues(t, 443, port.Port, "the Service's port does not lead to the container's")
			assert.Equal(t, container.Ports[0].Name, port.TargetPort.StrVal, "the Service's port does not lead to the container's")
			assert.Contains(t, container.Args, fmt.Sprintf("--secure-port=%d", container.Ports[0].ContainerPort),
				"the Service's port does not lead to the container's")
			assert.Equal(t, find[corev1.ServiceAccount](t, objects, name).Name, pod.Spec.ServiceAccountName,
				"service account or grace period")
			assert.EqualValues(t, 60, *pod.Spec.TerminationGracePeriodSeconds)
			assert.Positive(t, find[schedulingv1.PriorityClass](t, objects, pod.Spec.PriorityClassName).Value)
			assert.True(t, slices.ContainsFunc(pod.Spec.Tolerations, func(toleration corev1.Toleration) bool {
				return toleration.Key == "node-role.kubernetes.io/control-plane"
			}), "the server cannot run on a control plane")
			var env []string
			for _, variable := range container.Env {
				env = append(env, variable.Name)
			}
			assert.Equal(t, []string{"POD_NAMESPACE", "POD_NAME"}, env)
			for probe, path := range map[*corev1.Probe]string{
				container.LivenessProbe: "/livez", container.StartupProbe: "/livez", container.ReadinessProbe: "/readyz",
			} {
				assert.Equal(t, path, probe.HTTPGet.Path)
				assert.Equal(t, corev1.URISchemeHTTPS, probe.HTTPGet.Scheme)
			}
			checkRestricted(t, pod.Spec)
		})
	}
}

// checkRestricted checks the rules of the Pod Security Standard "restricted", which the namespace enforces.
func checkRestricted(t *testing.T, pod corev1.PodSpec) {
	t.Helper()
	c := pod.SecurityContext
	assert.True(t, *c.RunAsNonRoot, "pod: %+v", c)
	assert.NotZero(t, *c.RunAsUser, "pod")
	assert.Equal(t, corev1.SeccompProfileTypeRuntimeDefault, c.SeccompProfile.Type, "pod")
	for _, container := range pod.Containers {
		c := container.SecurityContext
		assert.False(t, *c.AllowPrivilegeEscalation, "container %s: %+v", container.Name, c)
		assert.True(t, *c.ReadOnlyRootFilesystem, "container %s: %+v", container.Name, c)
		assert.Equal(t, []corev1.Capability{"ALL"}, c.Capabilities.Drop, "container %s", container.Name)
		assert.Empty(t, c.Capabilities.Add, "container %s", container.Name)
	}
}

// Req: A-11
func TestLocalOverlayChangesOnlyTheServerAddress(t *testing.T) {
	base := render(t, "base")
	local := render(t, "local")
	assert.False(t, has[appsv1.Deployment](local), "the server runs as a process here")
	assert.False(t, has[corev1.PersistentVolumeClaim](local))
	spec := find[corev1.Service](t, local, name).Spec
	assert.Equal(t, corev1.ServiceTypeExternalName, spec.Type, "Service")
	assert.Equal(t, "127.0.0.1", spec.ExternalName, "Service")
	assert.Empty(t, spec.Selector, "Service")
	assert.EqualValues(t, 18443, spec.Ports[0].Port, "Service")
	rbac := func(objects []runtime.Object) (list []string) {
		for _, object := range objects {
			switch object.(type) {
			case *rbacv1.Role, *rbacv1.ClusterRole, *rbacv1.RoleBinding, *rbacv1.ClusterRoleBinding, *corev1.ServiceAccount:
				list = append(list, fmt.Sprintf("%+v", object))
			}
		}
		return list
	}
	got := rbac(local)
	want := rbac(base)
	require.NotEmpty(t, want, "the overlay changes what the server may do: what is tested with it is not what is shipped")
	assert.Equal(t, want, got, "the overlay changes what the server may do")
}

// Req: A-11
func TestUnknownManifestFieldIsRefused(t *testing.T) {
	dir := t.TempDir()
	for file, text := range map[string]string{
		"kustomization.yaml": "resources: [role.yaml]\n",
		"role.yaml": "apiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRole\nmetadata: {name: x}\n" +
			"rules: [{apiGroups: [\"\"], resources: [pods], verb: [get]}]\n",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600))
	}
	_, err := Render(dir)
	assert.ErrorContains(t, err, `unknown field "rules[0].verb"`)
}
