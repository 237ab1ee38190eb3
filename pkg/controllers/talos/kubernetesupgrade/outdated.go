package kubernetesupgrade

import (
	"context"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	appsv1 "k8s.io/api/apps/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
)

// OutdatedObjects returns the names of the objects in a cluster that differ from the manifests of one of its control planes. It changes
// nothing. The names and the error have no secrets.
func OutdatedObjects(
	ctx context.Context, options Options, cluster *v1alpha1.TalosCluster, controlPlane *v1alpha1.TalosMachine, bundle *secrets.Bundle,
) ([]string, error) {
	s := &subject{Options: options, cluster: cluster, bundle: bundle, members: []Machine{{TalosMachine: controlPlane}}}
	objects, api, err := s.openManifests(ctx)
	if err != nil {
		return nil, err
	}
	names, err := api.disabledWorkloads(ctx, objects)
	if err != nil {
		return nil, err
	}
	for _, object := range objects {
		_, changed, err := api.apply(ctx, object, dryRun)
		cannotApply := isRefusal(err) || lacksKindOrNamespace(err)
		switch {
		case changed || cannotApply:
			names = append(names, notice.Redacted(nameOf(object), bundle))
		case err != nil:
			return nil, apiError(notice.Redacted(nameOf(object), bundle), err)
		}
	}
	return names, nil
}

// disabledWorkloads returns the names of Talos's own workloads that still exist, although the manifests no longer have them.
func (a *clusterAPI) disabledWorkloads(ctx context.Context, manifests []*unstructured.Unstructured) (names []string, err error) {
	for _, own := range []struct{ resource, name string }{
		{"daemonsets", "kube-proxy"}, {"daemonsets", "kube-flannel"}, {"deployments", "coredns"},
	} {
		client := a.objects.Resource(appsv1.SchemeGroupVersion.WithResource(own.resource)).Namespace(metav1.NamespaceSystem)
		found, err := client.Get(ctx, own.name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			continue
		}
		if err != nil {
			return nil, apiError(own.name, err)
		}
		// Check the owner, because users often install their own workload with the same name.
		fromTalos := found.GetAnnotations()[inventoryAnnotation] == constants.KubernetesBootstrapManifestsInventoryName
		wanted := slices.ContainsFunc(manifests, func(object *unstructured.Unstructured) bool { return nameOf(object) == nameOf(found) })
		if fromTalos && !wanted {
			names = append(names, nameOf(found))
		}
	}
	return names, nil
}
