package kubernetesupgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/dynamic"

	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
)

const (
	// inventoryAnnotation names the tool that owns an object. Talos sets it since 1.13.
	inventoryAnnotation = "config.k8s.io/owning-inventory"
	// maxNameLength limits the name of an object in messages.
	maxNameLength = 200
)

// clusterAPI applies objects of any kind to a managed cluster.
type clusterAPI struct {
	objects   dynamic.Interface
	discovery discovery.DiscoveryInterface
	// resources caches the responses of discovery.
	resources map[schema.GroupVersion][]metav1.APIResource
}

// errUnknownKind can be temporary, because the cluster serves a new CustomResourceDefinition only after a moment.
var errUnknownKind = errors.New("the cluster does not serve this kind")

// applyMode selects whether apply changes the cluster.
type applyMode int

const (
	persist applyMode = iota
	dryRun
)

// apply applies an object like talosctl does, with the same field manager and annotation. It returns the result, and whether that differs
// from the previous object. It skips an object that another tool has taken over, and then returns nil.
func (a *clusterAPI) apply(
	ctx context.Context, object *unstructured.Unstructured, mode applyMode,
) (applied *unstructured.Unstructured, changed bool, err error) {
	client, err := a.clientFor(ctx, object)
	if err != nil {
		return nil, false, err
	}
	before, err := client.Get(ctx, object.GetName(), metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		before = &unstructured.Unstructured{}
	case err != nil:
		return nil, false, err
	}
	if owner := before.GetAnnotations()[inventoryAnnotation]; owner != "" && owner != constants.KubernetesBootstrapManifestsInventoryName {
		return nil, false, nil
	}

	markOwned(object)
	options := metav1.ApplyOptions{FieldManager: constants.KubernetesFieldManagerName, Force: true}
	if mode == dryRun {
		options.DryRun = []string{metav1.DryRunAll}
	}
	after, err := client.Apply(ctx, object.GetName(), object, options)
	if err != nil {
		return nil, false, err
	}
	return after, !equality.Semantic.DeepEqual(contentOf(before), contentOf(after)), nil
}

// clientFor returns the client of an object's resource. It sets the object's namespace like Talos does.
func (a *clusterAPI) clientFor(ctx context.Context, object *unstructured.Unstructured) (dynamic.ResourceInterface, error) {
	kind := object.GroupVersionKind()
	version := kind.GroupVersion()
	if _, known := a.resources[version]; !known {
		path := "/apis"
		if version.Group == "" {
			path = "/api"
		}
		var list metav1.APIResourceList
		err := a.discovery.RESTClient().Get().AbsPath(path, version.String()).Do(ctx).Into(&list)
		if err != nil && !apierrors.IsNotFound(err) {
			return nil, err
		}
		a.resources[version] = list.APIResources
	}
	for _, served := range a.resources[version] {
		isSubresource := strings.Contains(served.Name, "/")
		if served.Kind != kind.Kind || isSubresource {
			continue
		}
		namespace := ""
		if served.Namespaced {
			namespace = cmp.Or(object.GetNamespace(), metav1.NamespaceDefault)
		}
		object.SetNamespace(namespace)
		return a.objects.Resource(version.WithResource(served.Name)).Namespace(namespace), nil
	}
	return nil, errUnknownKind
}

func markOwned(object *unstructured.Unstructured) {
	annotations := object.GetAnnotations()
	if annotations == nil {
		annotations = map[string]string{}
	}
	annotations[inventoryAnnotation] = constants.KubernetesBootstrapManifestsInventoryName
	object.SetAnnotations(annotations)
}

// contentOf returns an object in a form for comparisons. It removes the fields that Kubernetes maintains itself. It also adds the
// annotation of the owner, so that an object does not count as changed only because apply adds that annotation.
func contentOf(object *unstructured.Unstructured) map[string]any {
	content := object.DeepCopy()
	markOwned(content)
	content.SetManagedFields(nil)
	content.SetResourceVersion("")
	content.SetGeneration(0)
	unstructured.RemoveNestedField(content.Object, "metadata", "annotations", "deprecated.daemonset.template.generation")
	delete(content.Object, "status")
	return content.Object
}

// isRefusal reports whether a request would fail again.
func isRefusal(err error) bool {
	malformed := apierrors.IsInvalid(err) || apierrors.IsBadRequest(err)
	notAllowed := apierrors.IsForbidden(err) || apierrors.IsMethodNotSupported(err)
	return malformed || notAllowed
}

// lacksKindOrNamespace reports whether an object cannot be applied before its CustomResourceDefinition or its namespace.
func lacksKindOrNamespace(err error) bool {
	return errors.Is(err, errUnknownKind) || apierrors.IsNotFound(err)
}

// apiError returns an error of the Kubernetes API without its text, which may quote a manifest from a Secret.
func apiError(subject string, err error) error {
	var status apierrors.APIStatus
	switch {
	case errors.Is(err, errUnknownKind):
		return fmt.Errorf("%s: %w", subject, errUnknownKind)
	case errors.As(err, &status):
		return fmt.Errorf("%s: the Kubernetes API returns %d %s", subject, status.Status().Code, http.StatusText(int(status.Status().Code)))
	}
	return fmt.Errorf("%s: the request to the Kubernetes API failed", subject)
}

// nameOf returns the kind and the name of an object, for example DaemonSet kube-system/kube-proxy.
func nameOf(object *unstructured.Unstructured) string {
	name := object.GetName()
	if namespace := object.GetNamespace(); namespace != "" {
		name = namespace + "/" + name
	}
	return notice.Printable(object.GetKind()+" "+name, maxNameLength)
}
