//go:build extended

package lifecycle

import (
	"context"
	"sync"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/test/harness"
	"github.com/fieldplane/fieldplane/test/installation"
)

const serverName = "fieldplane-apiserver"

// hostServer runs the server as a pod until the test ends. Like with a local volume, the pod can run only on one machine. Call it while no
// other test runs. The returned function waits until the other tests have ended.
func (s *site) hostServer(machine string) (waitForOtherTests func()) {
	deployments := env.Host().AppsV1().Deployments(installation.Namespace)
	env.Installation.Kill()
	_, err := deployments.Create(s.Context(), s.serverDeployment(machine), metav1.CreateOptions{})
	require.NoError(s, err)

	waitForOtherTests = sync.OnceFunc(serverInUse.Lock)
	s.Cleanup(func() {
		waitForOtherTests()
		defer serverInUse.Unlock()
		ctx := context.Background()
		require.NoError(s, deployments.Delete(ctx, serverName, metav1.DeleteOptions{}))
		env.Cluster.ShutDownNode(s.nodeName(machine), 0)
		require.NoError(s, env.Installation.StartServer(ctx))
		require.NoError(s, env.Installation.WaitAvailable(ctx))
	})
	harness.Within(stepLimit).For(s, "the server's pod is ready", func() bool { return env.Installation.Ready(s.Context()) == nil })
	require.NoError(s, env.Installation.WaitAvailable(s.Context()))
	return waitForOtherTests
}

func (s *site) serverDeployment(machine string) *appsv1.Deployment {
	field := func(path string) *corev1.EnvVarSource {
		return &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: path}}
	}
	container := corev1.Container{
		Name: serverName, Image: serverName, Args: env.Installation.Args(),
		Env: []corev1.EnvVar{
			{Name: "POD_NAMESPACE", ValueFrom: field("metadata.namespace")}, {Name: "POD_NAME", ValueFrom: field("metadata.name")},
		},
		SecurityContext: &corev1.SecurityContext{
			RunAsNonRoot: new(true), AllowPrivilegeEscalation: new(false),
			Capabilities:   &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
			SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
		},
	}
	labels := map[string]string{"app.kubernetes.io/name": serverName}
	return &appsv1.Deployment{
		ObjectMeta: metav1.ObjectMeta{Name: serverName},
		Spec: appsv1.DeploymentSpec{
			Selector: &metav1.LabelSelector{MatchLabels: labels},
			Template: corev1.PodTemplateSpec{
				ObjectMeta: metav1.ObjectMeta{Labels: labels},
				Spec: corev1.PodSpec{
					NodeSelector: map[string]string{corev1.LabelHostname: s.nodeName(machine)}, Containers: []corev1.Container{container},
					Tolerations: []corev1.Toleration{{Key: v1alpha1.MaintenanceLabel, Operator: corev1.TolerationOpExists}},
				},
			},
		},
	}
}
