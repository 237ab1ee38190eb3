package apiserver

import (
	"context"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metainternalversion "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	listvalidation "k8s.io/apimachinery/pkg/apis/meta/internalversion/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/features"
	"k8s.io/apiserver/pkg/registry/rest"
	utilfeature "k8s.io/apiserver/pkg/util/feature"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	physicalclient "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

const (
	// defaultWatchTimeout ends a watch that has no timeout, as the API does.
	defaultWatchTimeout = 30 * time.Minute
	// watchBuffer is the number of events that wait for an informer. The store ends a watch that falls behind.
	watchBuffer = 1024
)

// directClient is the server's client for itself. The requests on the path of a hold call the stores without HTTP and without encoding:
// watches of Units and IOModules, and updates of their status. All other requests go to Interface.
type directClient struct {
	versioned.Interface
	// stores and admission are set before the server starts.
	stores    object.Group
	admission admission.ValidationInterface
}

// PhysicalV1alpha1 implements versioned.Interface.
func (c *directClient) PhysicalV1alpha1() physicalclient.PhysicalV1alpha1Interface {
	return directGroup{c.Interface.PhysicalV1alpha1(), c}
}

type directGroup struct {
	physicalclient.PhysicalV1alpha1Interface
	client *directClient
}

func (g directGroup) Units(namespace string) physicalclient.UnitInterface {
	return directUnits{g.PhysicalV1alpha1Interface.Units(namespace), directResource{g.client, "units", "Unit", namespace}}
}

func (g directGroup) IOModules(namespace string) physicalclient.IOModuleInterface {
	return directModules{g.PhysicalV1alpha1Interface.IOModules(namespace), directResource{g.client, "iomodules", "IOModule", namespace}}
}

type directUnits struct {
	physicalclient.UnitInterface
	direct directResource
}

func (u directUnits) UpdateStatus(ctx context.Context, unit *v1alpha1.Unit, options metav1.UpdateOptions) (*v1alpha1.Unit, error) {
	return updateStatus(ctx, u.direct, unit, &options)
}

func (u directUnits) Watch(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
	return u.direct.watch(ctx, &options)
}

type directModules struct {
	physicalclient.IOModuleInterface
	direct directResource
}

func (m directModules) UpdateStatus(
	ctx context.Context, module *v1alpha1.IOModule, options metav1.UpdateOptions,
) (*v1alpha1.IOModule, error) {
	return updateStatus(ctx, m.direct, module, &options)
}

func (m directModules) Watch(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
	return m.direct.watch(ctx, &options)
}

// directResource calls the store of one kind, for one namespace or for all.
type directResource struct {
	*directClient
	resource, kind, namespace string
}

// updateStatus validates, admits and stores the status of sent, and returns the stored object. The two share no memory.
// It skips mutating admission: fieldplane's plugins change no status, and these writes are exempt from all other plugins.
func updateStatus[T object.Object](ctx context.Context, r directResource, sent T, options *metav1.UpdateOptions) (T, error) {
	version := v1alpha1.SchemeGroupVersion
	server := &user.DefaultInfo{Name: LoopbackUser, Groups: []string{user.SystemPrivilegedGroup, user.AllAuthenticated}}
	ctx = request.WithUser(request.WithNamespace(ctx, r.namespace), server)
	// The generated validation reads the version and the subresource from it.
	ctx = request.WithRequestInfo(ctx, &request.RequestInfo{
		IsResourceRequest: true, Verb: "update", APIGroup: version.Group, APIVersion: version.Version,
		Namespace: r.namespace, Resource: r.resource, Subresource: "status", Name: sent.GetName(),
	})
	status := r.stores.Served[r.resource+"/status"].(rest.Updater)
	admit := func(ctx context.Context, obj, old runtime.Object) error {
		attributes := admission.NewAttributesRecord(obj, old, version.WithKind(r.kind), r.namespace, sent.GetName(),
			version.WithResource(r.resource), "status", admission.Update, options, len(options.DryRun) > 0, server)
		return r.admission.Validate(ctx, attributes, admission.NewObjectInterfacesFromScheme(r.stores.Scheme))
	}
	// DefaultUpdatedObjectInfo gives the store a copy.
	result, _, err := status.Update(ctx, sent.GetName(), rest.DefaultUpdatedObjectInfo(sent), nil, admit, false, options)
	if err != nil {
		// A typed client returns an empty object with its error.
		return status.New().(T), err
	}
	return result.(T), nil
}

// watch returns the events of the store. Each event has its own copy of the object.
func (r directResource) watch(ctx context.Context, options *metav1.ListOptions) (watch.Interface, error) {
	var internal metainternalversion.ListOptions
	if err := metainternalversion.Convert_v1_ListOptions_To_internalversion_ListOptions(options, &internal, nil); err != nil {
		return nil, apierrors.NewBadRequest(err.Error())
	}
	internal.Watch = true
	// An informer needs this error to fall back to a list.
	if errs := listvalidation.ValidateListOptions(&internal, utilfeature.DefaultFeatureGate.Enabled(features.WatchList)); len(errs) > 0 {
		return nil, apierrors.NewInvalid(metav1.SchemeGroupVersion.WithKind("ListOptions").GroupKind(), "", errs)
	}
	timeout := defaultWatchTimeout
	if options.TimeoutSeconds != nil && *options.TimeoutSeconds > 0 {
		timeout = time.Duration(*options.TimeoutSeconds) * time.Second
	}
	ctx, cancel := context.WithTimeout(request.WithNamespace(ctx, r.namespace), timeout)
	source, err := r.stores.Served[r.resource].(rest.Watcher).Watch(ctx, &internal)
	if err != nil {
		cancel()
		return nil, err
	}
	events := make(chan watch.Event, watchBuffer)
	go func() {
		defer close(events)
		defer cancel()
		defer source.Stop()
		for {
			select {
			case event, open := <-source.ResultChan():
				if !open {
					return
				}
				select {
				case events <- unshared(event):
				case <-ctx.Done():
					return
				}
			case <-ctx.Done():
				return
			}
		}
	}()
	return directWatch{events, cancel}, nil
}

// unshared returns an event that has its own copy of the object.
func unshared(event watch.Event) watch.Event {
	// All watches share this wrapper. The store has copied all other objects.
	if shared, ok := event.Object.(runtime.CacheableObject); ok {
		event.Object = shared.GetObject()
	}
	return event
}

type directWatch struct {
	events <-chan watch.Event
	cancel context.CancelFunc
}

func (w directWatch) ResultChan() <-chan watch.Event { return w.events }

func (w directWatch) Stop() { w.cancel() }
