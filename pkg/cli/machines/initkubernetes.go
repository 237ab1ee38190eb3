package machines

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/machines/clusterinit"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption"
)

// newCluster is the Kubernetes API of the cluster that init creates.
type newCluster struct {
	env     connection.Environment
	target  frontend.Target
	objects dynamic.Interface
	pods    corev1client.PodInterface
	timeout time.Duration
}

// openNewCluster ignores kubectl's flags and the user's kubeconfig, because they select another cluster.
func openNewCluster(env connection.Environment, kubeconfig string, timeout time.Duration) (clusterinit.Kubernetes, error) {
	flags := connection.FlagsOf(kubeconfig)
	target, err := connection.Open(flags, env.Terminal)
	if err != nil {
		return nil, err
	}
	config, err := flags.Config().ClientConfig()
	if err != nil {
		return nil, err
	}
	// Turn off the client's rate limit.
	config.QPS = -1
	objects, err := dynamic.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	core, err := corev1client.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	return newCluster{env: env, target: target, objects: objects, pods: core.Pods(serverNamespace), timeout: timeout}, nil
}

// Apply uses the field manager of kubectl, so that an upgrade with kubectl apply has no conflicts.
func (c newCluster) Apply(ctx context.Context, object *unstructured.Unstructured) error {
	resource, _ := meta.UnsafeGuessKindToResource(object.GroupVersionKind())
	_, err := c.objects.Resource(resource).Namespace(object.GetNamespace()).
		Apply(ctx, object.GetName(), object, metav1.ApplyOptions{FieldManager: "kubectl", Force: true})
	return err
}

func (c newCluster) ServerBlocker(ctx context.Context) string {
	if _, err := c.target.Client.TalosV1alpha1().TalosClusters("").List(ctx, metav1.ListOptions{Limit: 1}); err == nil {
		return ""
	}
	pods, err := c.pods.List(ctx, metav1.ListOptions{LabelSelector: "app.kubernetes.io/name=fieldplane-apiserver"})
	switch {
	case err != nil:
		return err.Error()
	case len(pods.Items) == 0:
		return "it has no pod yet"
	}
	return podBlocker(&pods.Items[0].Status)
}

func podBlocker(status *corev1.PodStatus) string {
	for _, container := range status.ContainerStatuses {
		if waiting := container.State.Waiting; waiting != nil {
			return "its pod waits: " + waiting.Reason + " " + waiting.Message
		}
	}
	for _, condition := range status.Conditions {
		if condition.Type == corev1.PodScheduled && condition.Status != corev1.ConditionTrue {
			return "its pod has no node: " + condition.Message
		}
	}
	return "its API is not available yet"
}

func (c newCluster) Adopt(ctx context.Context, plan adoption.Plan) error {
	return storePlan(ctx, c.env, c.target, plan, c.timeout)
}
