package uninstall

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/fieldplane/fieldplane/pkg/device/protocol"
)

const (
	// partOf selects what the manifests install, and the APIServices and ConfigMaps of the server.
	partOf = "app.kubernetes.io/part-of=fieldplane"
	// fieldPods selects the pods of probes and runtimes, and what belongs to them.
	fieldPods = "app.kubernetes.io/managed-by=fieldplane,app.kubernetes.io/name in (io-probe,unit-runtime)"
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
func steps(namespace string, deleteData, serverResponds bool) []step {
	resource := func(group, version, name string) schema.GroupVersionResource {
		return schema.GroupVersionResource{Group: group, Version: version, Resource: name}
	}
	core := func(name string) schema.GroupVersionResource { return resource("", "v1", name) }
	rbac := func(name string) schema.GroupVersionResource {
		return resource("rbac.authorization.k8s.io", "v1", name)
	}
	admission := func(name string) schema.GroupVersionResource {
		return resource("admissionregistration.k8s.io", "v1", name)
	}

	var steps []step
	if deleteData {
		// Remove the admission policy that forbids deleting the store. Do it first, because the kube-apiserver still enforces it for
		// about a second.
		steps = append(steps, step{resource: admission("validatingadmissionpolicybindings"), name: "fieldplane-store"})
	}
	if deleteData && serverResponds {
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
		// Keep the policy that reads a ConfigMap. Otherwise the kube-apiserver stops watching ConfigMaps for policies until it restarts,
		// and a new installation is unprotected (kubernetes/kubernetes#130887).
		step{resource: admission("validatingadmissionpolicybindings"), labels: partOf, fields: "metadata.name!=" + activeUnits},
		step{resource: admission("validatingadmissionpolicies"), labels: partOf, fields: "metadata.name!=" + activeUnits},
	)
	if deleteData {
		// Delete the client certificate only with the data. Devices trust it, so a new installation with the same IOModules needs it.
		steps = append(steps, step{resource: core("secrets"), name: protocol.ClientCertificateName})
		steps = append(steps, step{resource: core("persistentvolumeclaims"), namespace: namespace, labels: partOf})
	}
	// Delete the server's ConfigMaps last, because a repeated run reads the names of the active Units from one of them.
	return append(steps, step{resource: core("configmaps"), namespace: namespace, labels: partOf})
}
