package kubernetesupgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/dynamic"

	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

const (
	// inventoryAnnotation names the tool that owns an object. Talos sets it since 1.13.
	inventoryAnnotation = "config.k8s.io/owning-inventory"
	// manifestTime is the time in which the objects must be applied and their pods be ready. Each machine adds timePerMachine.
	manifestTime   = 10 * time.Minute
	timePerMachine = time.Minute
	// maxNameLength limits the name of an object in messages.
	maxNameLength = 200
)

// syncManifests runs the last step of an upgrade. It applies the manifests that Talos has rendered, such as kube-proxy and CoreDNS, and
// waits for their pods. elapsed is the time since the step began. Applying is idempotent, so each call does it again.
func (s *subject) syncManifests(ctx context.Context, elapsed time.Duration) Outcome {
	objects, api, err := s.openManifests(ctx)
	if err != nil {
		return retrying("", err)
	}
	limit := manifestTime + time.Duration(len(s.members))*timePerMachine
	pending := func(what string) Outcome {
		if elapsed < limit {
			return running("", "%s", what)
		}
		return failed("", fmt.Sprintf("after %s: %s", limit, what),
			"Check it with kubectl describe, and delete the Nodes of machines that are gone")
	}

	var workloads []*unstructured.Unstructured
	for _, object := range objects {
		applied, _, err := api.apply(ctx, object, persist)
		switch {
		case isRefusal(err):
			return failed("", apiError(nameOf(object), err).Error(), "Correct the manifest, or delete the object if it is immutable")
		case err != nil:
			return pending(apiError(nameOf(object), err).Error())
		case applied != nil && isSystemWorkload(applied):
			workloads = append(workloads, applied)
		}
	}
	switch state := api.inspect(ctx, workloads); {
	case elapsed < settleTime:
		return running("", "the manifests are applied, and the server watches their pods")
	case state.crashed != "":
		return failed("", state.crashed, "Read its log with kubectl logs, and correct the patches or the version")
	case state.pending != "":
		return pending(state.pending)
	}
	return s.complete()
}

// openManifests returns the objects of Talos's manifests in the order in which they can be applied, and a client for them. The error has
// no secrets.
func (s *subject) openManifests(ctx context.Context) ([]*unstructured.Unstructured, *clusterAPI, error) {
	objects, err := s.readManifests(ctx, s.controlPlane())
	if err != nil {
		return nil, nil, err
	}
	// These kinds are applied first, in this order, because other objects depend on them.
	firstKinds := []string{"Namespace", "CustomResourceDefinition", "ConfigMap", "Secret"}
	rank := func(object *unstructured.Unstructured) int {
		if index := slices.Index(firstKinds, object.GetKind()); index >= 0 {
			return index
		}
		return len(firstKinds)
	}
	slices.SortStableFunc(objects, func(a, b *unstructured.Unstructured) int { return cmp.Compare(rank(a), rank(b)) })

	config, err := s.kubernetes(ctx)
	if err != nil {
		return nil, nil, err
	}
	api := &clusterAPI{resources: map[schema.GroupVersion][]metav1.APIResource{}}
	if api.objects, err = dynamic.NewForConfig(config); err != nil {
		return nil, nil, err
	}
	api.discovery, err = discovery.NewDiscoveryClientForConfig(config)
	return objects, api, err
}

func (s *subject) readManifests(ctx context.Context, m Machine) ([]*unstructured.Unstructured, error) {
	session, err := s.connect(ctx, m, machine.RoleAdmin)
	if err != nil {
		return nil, err
	}
	defer session.Close()
	config, err := session.Configuration(ctx)
	if err != nil {
		return nil, s.machineError(m, err)
	}
	// Accept manifests only from a machine with the keys of a control plane, because the server applies them as an administrator. A
	// compromised worker has a certificate of the cluster too, and can report any UUID.
	if !render.HasKeys(config, s.bundle) {
		return nil, fmt.Errorf("the machine that answers as TalosMachine %s has no control plane keys of this cluster", m.title())
	}
	items, err := session.Manifests(ctx)
	if err != nil {
		return nil, s.machineError(m, err)
	}
	if len(items) == 0 {
		return nil, fmt.Errorf("TalosMachine %s reports no manifests yet", m.title())
	}
	objects := make([]*unstructured.Unstructured, len(items))
	for i, item := range items {
		objects[i] = &unstructured.Unstructured{Object: item}
	}
	return objects, nil
}

// clusterAPI applies objects of any kind to a managed cluster.
type clusterAPI struct {
	objects   dynamic.Interface
	discovery discovery.DiscoveryInterface
	// resources caches the answers of discovery.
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

// contentOf returns an object without the differences that do not matter to a user.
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
		return fmt.Errorf("%s: the Kubernetes API answers %d %s", subject, status.Status().Code, http.StatusText(int(status.Status().Code)))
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
