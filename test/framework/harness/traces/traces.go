// Package traces removes what an installation leaves in the host cluster. It is separate from the harness, because it
// links the server.
package traces

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/fieldplane/fieldplane/pkg/apiserver"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/test/framework/installation"
)

// Remove removes the record of the installation, and all probes and runtimes. Then a server can start with another store.
func Remove(ctx context.Context, host kubernetes.Interface) error {
	core := host.CoreV1()
	now := metav1.DeleteOptions{GracePeriodSeconds: new(int64)}
	err := core.ConfigMaps(installation.Namespace).Delete(ctx, apiserver.InstallationRecord, now)
	if err != nil && !apierrors.IsNotFound(err) {
		return err
	}
	ourObjects := metav1.ListOptions{LabelSelector: podspec.ManagedByLabel + "=" + podspec.ManagedBy}
	pods, err := core.Pods(metav1.NamespaceAll).List(ctx, ourObjects)
	if err != nil {
		return err
	}
	for _, pod := range pods.Items {
		if err := core.Pods(pod.Namespace).Delete(ctx, pod.Name, now); err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}
	configMaps, err := core.ConfigMaps(metav1.NamespaceAll).List(ctx, ourObjects)
	if err != nil {
		return err
	}
	for _, configMap := range configMaps.Items {
		if err := core.ConfigMaps(configMap.Namespace).Delete(ctx, configMap.Name, now); err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}
	return nil
}
