// Package machineendpoint refuses a machine's endpoint outside the ranges that its cluster declares, because the server sends the
// configuration with the cluster's secrets there. Users who may update talosmachines/endpoint can set any address.
package machineendpoint

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/client-go/tools/cache"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/generated/informers"
	listers "github.com/fieldplane/fieldplane/generated/listers/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
	"github.com/fieldplane/fieldplane/pkg/util/ranges"
)

// PluginName appears in errors and metrics.
const PluginName = "MachineEndpoint"

// Plugin is the admission plugin MachineEndpoint.
type Plugin struct {
	*admission.Handler
	authorizer authorizer.UnconditionalAuthorizer
	server     request.ServerIdentity
	client     versioned.Interface
	clusters   listers.TalosClusterLister
	synced     cache.InformerSynced
}

// New returns the plugin.
func New(
	authz authorizer.UnconditionalAuthorizer, server request.ServerIdentity, client versioned.Interface,
	factory informers.SharedInformerFactory,
) *Plugin {
	clusters := factory.Talos().V1alpha1().TalosClusters()
	return &Plugin{
		Handler:    admission.NewHandler(admission.Create, admission.Update),
		authorizer: authz,
		server:     server,
		client:     client,
		clusters:   clusters.Lister(),
		synced:     clusters.Informer().HasSynced,
	}
}

// Validate implements admission.ValidationInterface.
func (p *Plugin) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	if a.GetResource().GroupResource() != talos.Resource("talosmachines") {
		return nil
	}
	if request.IsAction(a) {
		return nil
	}
	stored, machine, err := request.Objects[talos.TalosMachine](a)
	if err != nil {
		return err
	}
	if machine.Spec.Endpoint == "" {
		return nil
	}
	switch a.GetOperation() {
	case admission.Create:
		// Do not check machines that the server has discovered. It searches only declared ranges, and those may have changed since the
		// search began.
		if p.server.Is(a.GetUserInfo()) {
			return nil
		}
	case admission.Update:
		// Check only a changed endpoint, so that a machine can keep its endpoint if the ranges change.
		if stored.Spec.Endpoint == machine.Spec.Endpoint {
			return nil
		}
	}

	declared, reason, lookupErr := p.isDeclared(ctx, a.GetNamespace(), machine.Spec.ClusterRef.Name, machine.Spec.Endpoint)
	if declared {
		return nil
	}
	needed := request.EndpointPermission(machine.Name)
	needed.To = fmt.Sprintf("set spec.endpoint to %q, %s", machine.Spec.Endpoint, reason)
	err = request.RequirePermission(ctx, p.authorizer, a, needed)
	if err != nil && lookupErr != nil {
		return apierrors.NewServiceUnavailable(
			fmt.Sprintf("could not read TalosCluster %q to check whether it declares spec.endpoint %q, try again: %v",
				machine.Spec.ClusterRef.Name, machine.Spec.Endpoint, lookupErr))
	}
	return err
}

// isDeclared reports whether the cluster declares the endpoint. If not, reason is the end of an error message. Before it returns false, it
// reads the cluster live, because the informer may be stale.
func (p *Plugin) isDeclared(ctx context.Context, namespace, name, endpoint string) (declared bool, reason string, err error) {
	if p.synced() {
		if cluster, err := p.clusters.TalosClusters(namespace).Get(name); err == nil && contains(cluster, endpoint) {
			return true, "", nil
		}
	}
	cluster, err := p.client.TalosV1alpha1().TalosClusters(namespace).Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return false, fmt.Sprintf("which TalosCluster %q must declare in spec.discovery, but that cluster does not exist", name), nil
	case err != nil:
		return false, fmt.Sprintf("but TalosCluster %q could not be read", name), err
	case contains(cluster, endpoint):
		return true, "", nil
	}
	return false, fmt.Sprintf("which spec.discovery of TalosCluster %q does not declare", name), nil
}

// contains reports whether a cluster declares an endpoint. It returns false if the declaration is invalid.
func contains(cluster *talos.TalosCluster, endpoint string) bool {
	set, err := ranges.Parse(cluster.Spec.Discovery.Addresses, cluster.Spec.Discovery.Cidrs)
	return err == nil && set.Contains(endpoint)
}
