package apiserver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	kubeinformers "k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
)

const (
	validatingPolicies     = "validatingadmissionpolicies"
	mutatingPolicies       = "mutatingadmissionpolicies"
	mutatingPolicyBindings = "mutatingadmissionpolicybindings"

	// discoveryPeriod is the time between two checks whether an upgrade of the host cluster has added a resource.
	discoveryPeriod = 5 * time.Second
	// discoveryTimeout limits one check.
	discoveryTimeout = 10 * time.Second
)

// ErrHostTooOld means that the host cluster lacks an API that the server needs.
var ErrHostTooOld = errors.New("admissionregistration.k8s.io/v1 has no " + validatingPolicies + ": upgrade to Kubernetes 1.30 or later")

// Discovery lists the resources of the host cluster.
type Discovery interface {
	ServerResourcesForGroupVersionWithContext(ctx context.Context, groupVersion string) (*metav1.APIResourceList, error)
}

// CheckHost returns an error if the host cluster is too old, or if it is unclear which admission APIs it has.
func CheckHost(ctx context.Context, discovery Discovery) error {
	_, err := servedVersion(ctx, discovery, mutatingPolicies)
	return err
}

// servedVersion returns the newest version in which the host cluster serves a resource of admissionregistration.k8s.io. It returns ""
// only if the host cluster clearly does not have the resource.
func servedVersion(ctx context.Context, discovery Discovery, resource string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, discoveryTimeout)
	defer cancel()
	for _, version := range []string{"v1", "v1beta1", "v1alpha1"} {
		groupVersion := admissionregistrationv1.GroupName + "/" + version
		list, err := discovery.ServerResourcesForGroupVersionWithContext(ctx, groupVersion)
		switch {
		case apierrors.IsNotFound(err) && version != "v1":
			continue
		case err != nil:
			return "", fmt.Errorf("discovery of %s: %w", groupVersion, err)
		case len(list.APIResources) == 0:
			return "", fmt.Errorf("discovery of %s: the response has no resources", groupVersion)
		case version == "v1" && !hasResource(list, validatingPolicies):
			return "", ErrHostTooOld
		case hasResource(list, resource):
			return version, nil
		}
	}
	return "", nil
}

func hasResource(list *metav1.APIResourceList, name string) bool {
	return slices.ContainsFunc(list.APIResources, func(resource metav1.APIResource) bool { return resource.Name == name })
}

// addMutatingPolicyInformers gives the plugin MutatingAdmissionPolicy informers that work with every supported host cluster. Its own
// informers need version v1, which is new in Kubernetes 1.36. Call it before the plugin is initialized.
func addMutatingPolicyInformers(factory kubeinformers.SharedInformerFactory, discovery Discovery, client dynamic.Interface) error {
	for resource, empty := range map[string]runtime.Object{
		mutatingPolicies:       &admissionregistrationv1.MutatingAdmissionPolicy{},
		mutatingPolicyBindings: &admissionregistrationv1.MutatingAdmissionPolicyBinding{},
	} {
		source := &policySource{discovery: discovery, client: client, resource: resource}
		listWatch := &cache.ListWatch{ListWithContextFunc: source.list, WatchFuncWithContext: source.watch}
		informer := factory.InformerFor(empty, func(kubernetes.Interface, time.Duration) cache.SharedIndexInformer {
			return cache.NewSharedIndexInformerWithOptions(cache.ToListWatcherWithWatchListSemantics(listWatch, source),
				&unstructured.Unstructured{}, cache.SharedIndexInformerOptions{ObjectDescription: resource})
		})
		// Convert the objects of any version directly to the v1 type. That works because all versions have the same fields.
		if err := informer.SetTransform(convertTo(empty)); err != nil {
			return fmt.Errorf("informer for %s: %w", resource, err)
		}
	}
	return nil
}

// convertTo returns a function that converts unstructured objects to the type of empty.
func convertTo(empty runtime.Object) cache.TransformFunc {
	return func(object any) (any, error) {
		received, ok := object.(*unstructured.Unstructured)
		if !ok {
			return object, nil
		}
		typed := empty.DeepCopyObject()
		return typed, runtime.DefaultUnstructuredConverter.FromUnstructured(received.Object, typed)
	}
}

// policySource lists and watches a resource in the version that the host cluster serves. A resource that is not served has no objects.
// If a version is removed, its watch fails, and the informer lists again.
type policySource struct {
	discovery Discovery
	client    dynamic.Interface
	resource  string
	// version is the version of the last list. It is empty if the resource was not served.
	version string
}

// IsWatchListSemanticsUnSupported makes the informer call list before watch.
func (*policySource) IsWatchListSemanticsUnSupported() bool { return true }

func (s *policySource) list(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
	version, err := servedVersion(ctx, s.discovery, s.resource)
	if err != nil {
		return nil, err
	}
	s.version = version
	if version == "" {
		klog.InfoS("The host cluster does not have this admission API; the server will use it when it appears", "resource", s.resource)
		return &unstructured.UnstructuredList{}, nil
	}
	klog.InfoS("Using an admission API of the host cluster", "resource", s.resource, "version", version)
	return s.objects().List(ctx, options)
}

func (s *policySource) watch(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
	if s.version != "" {
		return s.objects().Watch(ctx, options)
	}
	// The resource is not served, so there is nothing to watch. Wait until it appears.
	err := wait.PollUntilContextCancel(ctx, discoveryPeriod, false, func(ctx context.Context) (bool, error) {
		version, err := servedVersion(ctx, s.discovery, s.resource)
		if err != nil {
			klog.ErrorS(err, "Cannot check whether the host cluster has a new admission API", "resource", s.resource)
		}
		return version != "", nil
	})
	if err != nil {
		return nil, err
	}
	// This error makes the informer list again.
	return nil, apierrors.NewResourceExpired("the host cluster now serves " + s.resource)
}

func (s *policySource) objects() dynamic.ResourceInterface {
	return s.client.Resource(schema.GroupVersionResource{
		Group: admissionregistrationv1.GroupName, Version: s.version, Resource: s.resource,
	})
}
