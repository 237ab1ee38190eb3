// Package deleteguard refuses to delete a TalosMachine that is approved or in an operation, a TalosCluster with approved machines, and a
// DeviceProfile that IOModules use: a running machine would lose its owner, and a device its channels. In a terminating namespace, it
// allows all deletions.
package deleteguard

import (
	"context"
	"errors"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/admission/lookup"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/talos/machinerisk"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// PluginName appears in errors and metrics.
const PluginName = "DeleteGuard"

// Plugin is the admission plugin DeleteGuard.
type Plugin struct {
	*admission.Handler
	client versioned.Interface
	lookup.Namespaces
}

// New returns the plugin.
func New(client versioned.Interface, namespaces lookup.Namespaces) *Plugin {
	return &Plugin{Handler: admission.NewHandler(admission.Delete), client: client, Namespaces: namespaces}
}

// Validate implements admission.ValidationInterface. For a deletecollection, it is called for each object, and the request
// has no name. Therefore it uses the name of the stored object.
func (g *Plugin) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	if a.GetSubresource() != "" {
		return nil
	}
	var (
		name    string
		refusal error
	)
	switch a.GetResource().GroupResource() {
	case talos.Resource("talosmachines"):
		machine, err := request.As[*talos.TalosMachine](a.GetOldObject())
		if err != nil {
			return err
		}
		name = machine.Name
		refusal = g.machineInUse(ctx, machine)
	case talos.Resource("talosclusters"):
		cluster, err := request.As[*talos.TalosCluster](a.GetOldObject())
		if err != nil {
			return err
		}
		name = cluster.Name
		if g.IsTerminatingCached(cluster.Namespace) {
			return nil
		}
		if refusal, err = g.clusterInUse(ctx, cluster); err != nil {
			return apierrors.NewServiceUnavailable(
				fmt.Sprintf("could not list the approved machines of TalosCluster %s/%s, try again: %v", cluster.Namespace, name, err))
		}
	case physical.Resource("deviceprofiles"):
		profile, err := request.As[*physical.DeviceProfile](a.GetOldObject())
		if err != nil {
			return err
		}
		name = profile.Name
		if g.IsTerminatingCached(profile.Namespace) {
			return nil
		}
		if refusal, err = g.profileInUse(ctx, profile); err != nil {
			return apierrors.NewServiceUnavailable(
				fmt.Sprintf("could not list the IOModules that use DeviceProfile %s/%s, try again: %v", profile.Namespace, name, err))
		}
	}
	if refusal == nil {
		return nil
	}

	terminating, err := g.IsTerminating(ctx, a.GetNamespace())
	switch {
	case terminating:
		return nil
	case err != nil:
		return apierrors.NewServiceUnavailable(fmt.Sprintf("%s %q: %v; could not read whether namespace %q is terminating, try again: %v",
			a.GetResource().Resource, name, refusal, a.GetNamespace(), err))
	}
	return apierrors.NewForbidden(a.GetResource().GroupResource(), name, refusal)
}

// machineInUse returns the reason why a machine must stay, or nil.
func (g *Plugin) machineInUse(ctx context.Context, machine *talos.TalosMachine) error {
	operation := machine.Status.Operation
	switch {
	case talos.IsApproved(machine) && talos.IsConfigured(machine):
		return errors.New("an approved machine cannot be deleted; " + machinerisk.HowToRemove(machine))
	case talos.IsApproved(machine):
		return errors.New("an approved machine cannot be deleted; withdraw the approval first: " +
			"set spec.approved to false, or run kubectl fieldplane machine withdraw " + machinename.Of(machine))
	case !operation.Underway():
		return nil
	}
	// An operation is underway. Allow the deletion anyway if the TalosCluster is gone, because then no controller can end the operation.
	cluster := machine.Spec.ClusterRef.Name
	_, err := g.client.TalosV1alpha1().TalosClusters(machine.Namespace).Get(ctx, cluster, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	return fmt.Errorf("the operation %s is in step %s, so the Node may be cordoned; wait until status.operation is gone. "+
		"If the whole cluster is lost, delete TalosCluster %s first", operation.Type, operation.Step, cluster)
}

// profileInUse returns a refusal that names the IOModules that use a profile, or nil if there are none. err is a failure to read them.
func (g *Plugin) profileInUse(ctx context.Context, profile *physical.DeviceProfile) (refusal, err error) {
	const maxNamed = 5
	modules, err := g.client.PhysicalV1alpha1().IOModules(profile.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	var users []string
	for i := range modules.Items {
		if plantconfig.ProfileName(&modules.Items[i].Spec) == profile.Name {
			users = append(users, modules.Items[i].Name)
		}
	}
	if len(users) == 0 {
		return nil, nil
	}
	names := shortlist.JoinWith(users, maxNamed, ", ")
	return fmt.Errorf("a profile in use cannot be deleted; change spec.profileRef of these IOModules first: %s", names), nil
}

// clusterInUse returns a refusal that lists the cluster's approved machines, or nil if there are none. err is a failure to read them.
func (g *Plugin) clusterInUse(ctx context.Context, cluster *talos.TalosCluster) (refusal, err error) {
	approved, err := lookup.ApprovedMachineNames(ctx, g.client, cluster.Namespace, cluster.Name)
	if err != nil || len(approved) == 0 {
		return nil, err
	}
	return fmt.Errorf("a cluster with approved machines cannot be deleted; withdraw their approval first: %s",
		shortlist.Join(approved, 3)), nil
}
