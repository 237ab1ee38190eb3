package integration

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/installation"
)

// asServer returns a client of the host cluster with the server's ServiceAccount, and a namespace that can have pods.
func asServer(t *testing.T) (kubernetes.Interface, string) {
	config, err := env.Cluster.ServiceAccountConfig(t.Context(), installation.Namespace, installation.ServiceAccount)
	require.NoError(t, err)
	config.QPS = -1
	client, err := kubernetes.NewForConfig(config)
	require.NoError(t, err)
	namespace := env.Namespace(t)
	harness.Within(20*time.Second).NoError(t, func() error {
		_, err := env.Host().CoreV1().ServiceAccounts(namespace).Get(t.Context(), "default", metav1.GetOptions{})
		return err
	})
	return client, namespace
}

func assertConfined(t *testing.T, err error, attack string) {
	t.Helper()
	if assert.True(t, apierrors.IsForbidden(err), "%s: %v", attack, err) {
		assert.ErrorContains(t, err, "ValidatingAdmissionPolicy 'fieldplane-server-", attack)
	}
}

// Req: A-10
func TestServerAccountCreatesOnlyHarmlessPods(t *testing.T) {
	t.Parallel()
	server, namespace := asServer(t)
	env.MustKubectl(t, "", "-n", namespace, "create", "serviceaccount", "other")
	template, err := podspec.ParseTemplate([]byte(`{apiVersion: v1, kind: PodTemplate, template: {
		metadata: {labels: {a: b}, annotations: {a: b}},
		spec: {imagePullSecrets: [{name: a}], nodeSelector: {a: b}, tolerations: [{operator: Exists}],
			priorityClassName: system-cluster-critical, containers: [{name: unit-runtime, resources: {limits: {cpu: 2}}}]}}}`))
	require.NoError(t, err)
	create := func(kind podspec.Kind, change func(*corev1.Pod)) error {
		pod := podspec.Build(podspec.Pod{
			Namespace: namespace, Name: podspec.RuntimeName("a"), Kind: kind, Template: template,
			Image: "registry.invalid/fieldplane/io-probe:v9",
		})
		change(pod)
		_, err := server.CoreV1().Pods(namespace).Create(t.Context(), pod, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		return err
	}
	for _, kind := range []podspec.Kind{podspec.Network, podspec.Controller, podspec.Unit, podspec.Scan} {
		assert.NoError(t, create(kind, func(*corev1.Pod) {}), kind)
	}
	assert.NoError(t, create(podspec.Network, func(p *corev1.Pod) {
		container := &p.Spec.Containers[0]
		p.Spec.Volumes, container.VolumeMounts, container.Env, container.Ports = nil, nil, nil, nil
	}), "the pod that pulls an image")

	mount := func(source corev1.VolumeSource) func(*corev1.Pod) {
		return func(p *corev1.Pod) { p.Spec.Volumes[0].VolumeSource = source }
	}
	project := func(source corev1.VolumeProjection) func(*corev1.Pod) {
		return mount(corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{Sources: []corev1.VolumeProjection{source}}})
	}
	security := func(p *corev1.Pod) *corev1.SecurityContext { return p.Spec.Containers[0].SecurityContext }
	foreign := corev1.LocalObjectReference{Name: "foreign"}
	other := []corev1.Container{{Name: "other", Image: "registry.invalid/fieldplane/io-probe:v9"}}
	for attack, change := range map[string]func(*corev1.Pod){
		"foreign name":     func(p *corev1.Pod) { p.Name = "coredns" },
		"no label":         func(p *corev1.Pod) { p.Labels = nil },
		"foreign image":    func(p *corev1.Pod) { p.Spec.Containers[0].Image = "example.com/io-probe:v9" },
		"similar image":    func(p *corev1.Pod) { p.Spec.Containers[0].Image = "registry.invalid/fieldplane/io-probe-2:v9" },
		"second container": func(p *corev1.Pod) { p.Spec.Containers = append(p.Spec.Containers, other...) },
		"init container":   func(p *corev1.Pod) { p.Spec.InitContainers = other },
		"other account":    func(p *corev1.Pod) { p.Spec.ServiceAccountName = "other" },
		"mounted token":    func(p *corev1.Pod) { p.Spec.AutomountServiceAccountToken = nil },
		"host network":     func(p *corev1.Pod) { p.Spec.HostNetwork = true },
		"host processes":   func(p *corev1.Pod) { p.Spec.HostPID = true },
		"host memory":      func(p *corev1.Pod) { p.Spec.HostIPC = true },
		"host port":        func(p *corev1.Pod) { p.Spec.Containers[0].Ports[0].HostPort = 443 },
		"check of a host":  func(p *corev1.Pod) { p.Spec.Containers[0].LivenessProbe.HTTPGet.Host = "127.0.0.1" },
		"root":             func(p *corev1.Pod) { p.Spec.SecurityContext.RunAsNonRoot = new(false) },
		"root container":   func(p *corev1.Pod) { security(p).RunAsNonRoot = new(false) },
		"no seccomp":       func(p *corev1.Pod) { p.Spec.SecurityContext.SeccompProfile.Type = corev1.SeccompProfileTypeUnconfined },
		"SELinux type":     func(p *corev1.Pod) { p.Spec.SecurityContext.SELinuxOptions = &corev1.SELinuxOptions{Type: "spc_t"} },
		"escalation":       func(p *corev1.Pod) { security(p).AllowPrivilegeEscalation = new(true) },
		"capability":       func(p *corev1.Pod) { security(p).Capabilities.Add = []corev1.Capability{"NET_RAW"} },
		"host path":        mount(corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/"}}),
		"volume":           mount(corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "a"}}),
		"Secret":           mount(corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: "foreign"}}),
		"ConfigMap":        mount(corev1.VolumeSource{ConfigMap: &corev1.ConfigMapVolumeSource{LocalObjectReference: foreign}}),
		"projected Secret": project(corev1.VolumeProjection{Secret: &corev1.SecretProjection{LocalObjectReference: foreign}}),
		"projected token":  project(corev1.VolumeProjection{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{Path: "a"}}),
		"Secret as environment": func(p *corev1.Pod) {
			p.Spec.Containers[0].EnvFrom = []corev1.EnvFromSource{{SecretRef: &corev1.SecretEnvSource{LocalObjectReference: foreign}}}
		},
		"Secret as variable": func(p *corev1.Pod) {
			key := &corev1.SecretKeySelector{LocalObjectReference: foreign, Key: "a"}
			p.Spec.Containers[0].Env[0].ValueFrom = &corev1.EnvVarSource{SecretKeyRef: key}
		},
	} {
		assertConfined(t, create(podspec.Unit, change), attack)
	}
	// A cluster that allows no privileged pods refuses it earlier.
	assert.Error(t, create(podspec.Unit, func(p *corev1.Pod) {
		p.Spec.Containers[0].SecurityContext = &corev1.SecurityContext{Privileged: new(true)}
	}))
}

// errorOf drops the object that a client returns.
func errorOf(_ any, err error) error { return err }

// Req: A-10
func TestServerAccountWritesOnlyItsOwnObjects(t *testing.T) {
	t.Parallel()
	server, namespace := asServer(t)
	ctx := t.Context()
	dryRun := []string{metav1.DryRunAll}
	create := metav1.CreateOptions{DryRun: dryRun}
	remove := metav1.DeleteOptions{DryRun: dryRun}
	ours := map[string]string{podspec.ManagedByLabel: podspec.ManagedBy}
	named := func(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Name: name, Labels: ours} }

	// The names are those of a runtime, but only one pod has the label.
	const foreign = "unit-runtime-foreign"
	unscheduled := `--overrides={"spec": {"nodeSelector": {"no": "node"}}}`
	env.MustKubectl(t, "", "-n", namespace, "run", foreign, "--image=a", unscheduled)
	label := podspec.ManagedByLabel + "=" + podspec.ManagedBy
	env.MustKubectl(t, "", "-n", namespace, "run", "unit-runtime-own", "--image=a", unscheduled, "-l", label)
	env.MustKubectl(t, "", "-n", namespace, "create", "configmap", foreign)
	env.MustKubectl(t, "", "-n", namespace, "create", "poddisruptionbudget", foreign, "--selector=a=b", "--min-available=1")
	env.MustKubectl(t, "", "-n", namespace, "create", "quota", "a", "--hard=services=1")
	quotas := server.CoreV1().ResourceQuotas(namespace)
	quota := harness.GetUntil(t, 20*time.Second, "a", quotas.Get, func(q *corev1.ResourceQuota) string {
		return testkit.Unless(len(q.Status.Used) > 0, "has no status")
	})
	orphan := quota.DeepCopy()
	orphan.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "Pod", Name: "none", UID: "none"}}
	quota.Status.Used[corev1.ResourceServices] = resource.MustParse("1")

	pods := server.CoreV1().Pods(namespace)
	configMaps := server.CoreV1().ConfigMaps(namespace)
	budgets := server.PolicyV1().PodDisruptionBudgets(namespace)
	system := server.CoreV1().Secrets(metav1.NamespaceSystem)
	patchPod := func(name, patch string) error {
		return errorOf(pods.Patch(ctx, name, types.StrategicMergePatchType, []byte(patch), metav1.PatchOptions{DryRun: dryRun}))
	}
	token := &corev1.Secret{ObjectMeta: named("fieldplane-tls"), Type: corev1.SecretTypeServiceAccountToken}
	token.Annotations = map[string]string{corev1.ServiceAccountNameKey: "clusterrole-aggregation-controller"}
	budget := &policyv1.PodDisruptionBudget{ObjectMeta: named("unit-runtime-a")}
	budget.Spec.Selector = &metav1.LabelSelector{MatchLabels: map[string]string{"a": "b"}}

	assert.NoError(t, patchPod("unit-runtime-own", `{"metadata": {"annotations": {"a": "b"}}}`))
	assert.NoError(t, pods.Delete(ctx, "unit-runtime-own", remove))
	for _, name := range []string{podspec.PullSecret, podspec.TLSSecret} {
		assert.NoError(t, errorOf(system.Create(ctx, &corev1.Secret{ObjectMeta: named(name)}, create)))
	}
	for attack, err := range map[string]error{
		"token":             errorOf(system.Create(ctx, token, create)),
		"foreign Secret":    errorOf(system.Create(ctx, &corev1.Secret{ObjectMeta: named("a")}, create)),
		"foreign ConfigMap": errorOf(configMaps.Create(ctx, &corev1.ConfigMap{ObjectMeta: named("coredns")}, create)),
		"record elsewhere":  errorOf(configMaps.Create(ctx, &corev1.ConfigMap{ObjectMeta: named("fieldplane-installation")}, create)),
		"claim ConfigMap":   errorOf(configMaps.Update(ctx, &corev1.ConfigMap{ObjectMeta: named(foreign)}, metav1.UpdateOptions{})),
		"delete ConfigMap":  configMaps.Delete(ctx, foreign, remove),
		"claim pod":         patchPod(foreign, `{"metadata": {"labels": {"app.kubernetes.io/managed-by": "fieldplane"}}}`),
		"change image":      patchPod("unit-runtime-own", `{"spec": {"containers": [{"name": "unit-runtime-own", "image": "b"}]}}`),
		"delete pod":        pods.Delete(ctx, foreign, remove),
		"block drains":      errorOf(budgets.Create(ctx, budget, create)),
		"delete budget":     budgets.Delete(ctx, foreign, remove),
		"delete quota":      errorOf(quotas.UpdateStatus(ctx, orphan, metav1.UpdateOptions{DryRun: dryRun})),
		"foreign quota":     errorOf(quotas.UpdateStatus(ctx, quota, metav1.UpdateOptions{})),
		"foreign Lease": errorOf(server.CoordinationV1().Leases(installation.Namespace).Create(ctx,
			&coordinationv1.Lease{ObjectMeta: named("a")}, create)),
		"redirect the API": redirectAPI(ctx, server, namespace),
	} {
		assertConfined(t, err, attack)
	}
}

func redirectAPI(ctx context.Context, server kubernetes.Interface, namespace string) error {
	return server.CoreV1().RESTClient().Patch(types.MergePatchType).
		AbsPath("/apis/apiregistration.k8s.io/v1/apiservices/v1alpha1.physical.fieldplane.dev").Param("dryRun", metav1.DryRunAll).
		Body([]byte(`{"spec": {"service": {"namespace": "` + namespace + `"}}}`)).Do(ctx).Error()
}
