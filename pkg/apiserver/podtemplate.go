package apiserver

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// CheckPodTemplate asks the host cluster, in a dry run, whether pods with these settings are valid. Otherwise a typo would be found only
// when running pods have been replaced. The namespace is the server's own.
func CheckPodTemplate(ctx context.Context, pods typedcorev1.PodsGetter, namespace, image string, template corev1.PodTemplateSpec) error {
	// Check one io-probe pod (Network) and one unit-runtime pod (Unit).
	for _, kind := range []podspec.Kind{podspec.Network, podspec.Unit} {
		pod := podspec.Build(podspec.Pod{
			Namespace: namespace, Name: podspec.RuntimeName("dry-run"), Kind: kind, Image: image, Template: template,
		})
		_, err := pods.Pods(namespace).Create(ctx, pod, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		switch {
		case apierrors.IsInvalid(err):
			return err
		case err != nil:
			// Only log other errors. They may come from a quota or a policy of this namespace, which does not apply to the namespaces of
			// the real pods.
			klog.ErrorS(err, "Cannot check the settings of the pods of probes and runtimes")
		}
	}
	return nil
}
