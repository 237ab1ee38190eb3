package uninstall

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/util/workqueue"

	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const (
	// partOf selects what the manifests install, and the APIServices and ConfigMaps of the server.
	partOf = "app.kubernetes.io/part-of=fieldplane"
	// fieldPods selects the pods of probes and runtimes, and what belongs to them.
	fieldPods = "app.kubernetes.io/managed-by=fieldplane,app.kubernetes.io/name in (io-probe,unit-runtime)"

	// stepLimit is the longest time that one step may take.
	stepLimit = 10 * time.Minute
	// forceAfter is how long a pod may outlast its grace period before it is deleted by force. Such a pod is on a lost node, and would
	// keep its namespace from being deleted.
	forceAfter = 30 * time.Second
	// parallel is the number of requests at the same time.
	parallel = 32
)

var (
	apiServices = schema.GroupVersionResource{Group: "apiregistration.k8s.io", Version: "v1", Resource: "apiservices"}
	deployments = schema.GroupVersionResource{Group: "apps", Version: "v1", Resource: "deployments"}
	pods        = schema.GroupVersionResource{Version: "v1", Resource: "pods"}
)

// step removes objects of one kind.
type step struct {
	resource schema.GroupVersionResource
	// namespace is empty for all namespaces, and for kinds without namespaces.
	namespace string
	// labels, fields or name selects the objects. If all are empty, all objects are removed.
	labels, fields, name string
}

// steps returns the steps in their order. An interrupted run can begin again with the first.
func steps(namespace string, deleteData, serverAnswers bool) []step {
	resource := func(group, version, name string) schema.GroupVersionResource {
		return schema.GroupVersionResource{Group: group, Version: version, Resource: name}
	}
	core := func(name string) schema.GroupVersionResource { return resource("", "v1", name) }
	rbac := func(name string) schema.GroupVersionResource {
		return resource("rbac.authorization.k8s.io", "v1", name)
	}

	var steps []step
	if deleteData {
		// Remove the admission policy that forbids deleting the store. Do it first, because the kube-apiserver still enforces it for
		// about a second.
		bindings := resource("admissionregistration.k8s.io", "v1", "validatingadmissionpolicybindings")
		steps = append(steps, step{resource: bindings, name: "fieldplane-store"})
	}
	if deleteData && serverAnswers {
		// Delete the objects through the API, because the store may be an external etcd, which stays. Delete clusters before machines,
		// because their discovery would register the machines again.
		for _, name := range []string{"talosclusters", "talosmachines"} {
			steps = append(steps, step{resource: resource("talos.fieldplane.dev", "v1alpha1", name)})
		}
		for _, name := range []string{"units", "controlmodules", "iomodules", "controllers", "devicescans", "deviceprofiles"} {
			steps = append(steps, step{resource: resource("physical.fieldplane.dev", "v1alpha1", name)})
		}
		// Skip the alarms about the server itself, because it would raise them again.
		steps = append(steps, step{resource: resource("physical.fieldplane.dev", "v1alpha1", "alarms"), fields: "spec.kind!=Server"})
	}
	steps = append(steps,
		// Delete the APIServices before the server, because an APIService without a server blocks the deletion of every namespace.
		step{resource: apiServices, labels: partOf},
		// Delete the server before probes and runtimes, because it would create them again. This also removes the console.
		step{resource: deployments, namespace: namespace, labels: partOf},
		// Delete the Job that copies the store, because its pod keeps the store's volume in use.
		step{resource: resource("batch", "v1", "jobs"), namespace: namespace, labels: partOf},
		// Delete the monitoring, because its alerts about the missing server would never end.
		step{resource: resource("monitoring.coreos.com", "v1", "prometheusrules"), namespace: namespace, labels: partOf},
		step{resource: resource("monitoring.coreos.com", "v1", "servicemonitors"), namespace: namespace, labels: partOf},
		step{resource: resource("monitoring.coreos.com", "v1", "podmonitors"), namespace: namespace, labels: partOf},
		step{resource: pods, namespace: namespace, labels: "app.kubernetes.io/name=" + server},
		// Delete the APIServices a second time, because the server may have created them again before it ended.
		step{resource: apiServices, labels: partOf},

		step{resource: resource("policy", "v1", "poddisruptionbudgets"), labels: fieldPods},
		step{resource: pods, labels: fieldPods},
		step{resource: core("configmaps"), labels: fieldPods},
		step{resource: core("configmaps"), name: protocol.ClientCertificateName},
		step{resource: core("secrets"), name: "fieldplane-tls"},
		step{resource: core("secrets"), name: "fieldplane-pull"},

		step{resource: core("secrets"), namespace: namespace, name: server + "-tls"},
		step{resource: core("secrets"), namespace: namespace, name: "fieldplane-console-generated-tls"},
		step{resource: resource("coordination.k8s.io", "v1", "leases"), namespace: namespace, name: server},
		step{resource: resource("policy", "v1", "poddisruptionbudgets"), namespace: namespace, labels: partOf},
		step{resource: resource("networking.k8s.io", "v1", "ingresses"), namespace: namespace, labels: partOf},
		step{resource: resource("networking.k8s.io", "v1", "networkpolicies"), namespace: namespace, labels: partOf},
		step{resource: core("services"), namespace: namespace, labels: partOf},
		step{resource: core("serviceaccounts"), namespace: namespace, labels: partOf},
		step{resource: rbac("rolebindings"), namespace: namespace, labels: partOf},
		step{resource: rbac("rolebindings"), namespace: metav1.NamespaceSystem, labels: partOf},
		step{resource: rbac("roles"), namespace: namespace, labels: partOf},
		step{resource: rbac("clusterrolebindings"), labels: partOf},
		step{resource: rbac("clusterroles"), labels: partOf},
		step{resource: resource("scheduling.k8s.io", "v1", "priorityclasses"), labels: partOf},
		step{resource: resource("flowcontrol.apiserver.k8s.io", "v1", "flowschemas"), labels: partOf},
		step{resource: resource("flowcontrol.apiserver.k8s.io", "v1", "prioritylevelconfigurations"), labels: partOf},
		step{resource: resource("admissionregistration.k8s.io", "v1", "validatingadmissionpolicybindings"), labels: partOf},
		step{resource: resource("admissionregistration.k8s.io", "v1", "validatingadmissionpolicies"), labels: partOf},
	)
	if deleteData {
		// Delete the client certificate only with the data. Devices trust it, so a new installation with the same IOModules needs it.
		steps = append(steps, step{resource: core("secrets"), name: protocol.ClientCertificateName})
		steps = append(steps, step{resource: core("persistentvolumeclaims"), namespace: namespace, labels: partOf})
	}
	// Delete the server's ConfigMaps last, because a repeated run reads the names of the active Units from one of them.
	return append(steps, step{resource: core("configmaps"), namespace: namespace, labels: partOf})
}

// remove deletes the objects of a step, and returns when they are gone.
func (u uninstallCommand) remove(ctx context.Context, s step) error {
	options := metav1.ListOptions{LabelSelector: s.labels, FieldSelector: s.fields}
	if s.name != "" {
		options.FieldSelector = fields.OneTermEqualSelector(metav1.ObjectNameField, s.name).String()
	}
	objects := u.Objects.Resource(s.resource)
	progress := u.NewProgress()
	defer progress.End()
	for begin := u.Clock.Now(); ; {
		list, err := objects.Namespace(s.namespace).List(ctx, options)
		if apierrors.IsNotFound(err) {
			return nil // The cluster does not have this kind.
		}
		if err != nil {
			return fmt.Errorf("list %s: %w", s.resource.Resource, err)
		}
		if len(list.Items) == 0 {
			return nil
		}
		if u.Clock.Since(begin) > stepLimit {
			remaining := list.Items[0]
			return fmt.Errorf("%s %s is not deleted after %s. Its finalizers are %q",
				s.resource.Resource, strings.TrimPrefix(remaining.Namespace+"/"+remaining.Name, "/"), stepLimit, remaining.Finalizers)
		}
		progress.Show(fmt.Sprintf("deleting %s: %d left", s.resource.Resource, len(list.Items)))
		failed := make([]error, len(list.Items))
		workqueue.ParallelizeUntil(ctx, parallel, len(list.Items), func(i int) {
			object := &list.Items[i]
			options := metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &object.UID}}
			if object.DeletionTimestamp != nil {
				// The object is already being deleted, so just wait. The exception is an overdue pod, which is deleted again with a
				// grace period of 0.
				if s.resource != pods || u.Clock.Since(object.DeletionTimestamp.Time) < forceAfter {
					return
				}
				options.GracePeriodSeconds = new(int64)
			}
			err := objects.Namespace(object.Namespace).Delete(ctx, object.Name, options)
			// After a conflict, another object has the name. The next round deletes it.
			gone := apierrors.IsNotFound(err) || apierrors.IsConflict(err)
			if err != nil && !gone {
				failed[i] = fmt.Errorf("delete %s %s: %w",
					s.resource.Resource, strings.TrimPrefix(object.Namespace+"/"+object.Name, "/"), err)
			}
		})
		if err := errors.Join(failed...); err != nil {
			return err
		}
		if err := u.Pause(ctx, frontend.PollInterval); err != nil {
			return err
		}
	}
}
