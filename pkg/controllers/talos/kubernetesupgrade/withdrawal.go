package kubernetesupgrade

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	appsv1client "k8s.io/client-go/kubernetes/typed/apps/v1"

	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// withdrawn reports whether all components have the target version before any step: a user has gone back to the former version.
func (s *subject) withdrawn() bool {
	return render.VersionsOf(s.cluster) == render.VersionsOf(render.AfterUpgrade(s.cluster, s.version))
}

// confirmWithdrawal ends a withdrawn upgrade when all machines run the former version. It skips the manifests, which can restart the
// network plugin. But the former version may be that of an unfinished upgrade. Then kube-proxy is still old, and all steps run.
func (s *subject) confirmWithdrawal(ctx context.Context, now time.Time, elapsed time.Duration) outcome {
	if result := s.rollout(render.Kubelet, now, elapsed); !result.done() {
		return result
	}
	wanted, enabled := s.controlPlane().target.Components[render.Proxy]
	if !enabled {
		return s.complete()
	}
	config, err := s.kubernetes(ctx)
	if err != nil {
		return retrying("", err)
	}
	client, err := appsv1client.NewForConfig(config)
	if err != nil {
		return retrying("", err)
	}
	proxy, err := client.DaemonSets(metav1.NamespaceSystem).Get(ctx, string(render.Proxy), metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
	case err != nil:
		return retrying("", apiError("DaemonSet kube-system/kube-proxy", err))
	case !slices.ContainsFunc(proxy.Spec.Template.Spec.Containers, func(c corev1.Container) bool { return c.Image == wanted }):
		return outcome{}
	}
	return s.complete()
}
