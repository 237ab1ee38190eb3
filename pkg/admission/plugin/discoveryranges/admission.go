// Package discoveryranges refuses machine and device discovery ranges that are too large or not IPv4, and addresses on the server's own
// host or link. Otherwise a user could scan whole networks, or make the server connect to its local services.
package discoveryranges

import (
	"context"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/admission"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
	"github.com/fieldplane/fieldplane/pkg/validation/manifest"
)

// PluginName appears in errors and metrics.
const PluginName = "DiscoveryRanges"

// Plugin is the admission plugin DiscoveryRanges.
type Plugin struct {
	*admission.Handler
	addresses manifest.Addresses
}

// New returns the plugin. allowLoopback allows loopback addresses, for simulated machines.
func New(allowLoopback bool) *Plugin {
	addresses := manifest.Addresses{AllowLoopback: allowLoopback}
	return &Plugin{Handler: admission.NewHandler(admission.Create, admission.Update), addresses: addresses}
}

// Validate implements admission.ValidationInterface. It checks only changed fields, so that objects from before a new rule
// can still be written.
func (r *Plugin) Validate(_ context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	var (
		kind schema.GroupKind
		name string
		errs field.ErrorList
	)
	if request.IsAction(a) {
		return nil
	}
	switch a.GetResource().GroupResource() {
	case physical.Resource("devicescans"):
		scan, err := request.As[*physical.DeviceScan](a.GetObject())
		if err != nil {
			return err
		}
		if a.GetOperation() == admission.Create { // The specification is immutable.
			kind = physical.Kind("DeviceScan")
			name = scan.Name
			errs = r.addresses.CheckRanges(field.NewPath("spec"), scan.Spec.Addresses, scan.Spec.Cidrs)
		}
	case talos.Resource("talosclusters"):
		stored, cluster, err := request.Objects[talos.TalosCluster](a)
		if err != nil {
			return err
		}
		kind = talos.Kind("TalosCluster")
		name = cluster.Name
		if discovery := cluster.Spec.Discovery; !equality.Semantic.DeepEqual(stored.Spec.Discovery, discovery) {
			errs = r.addresses.CheckRanges(field.NewPath("spec", "discovery"), discovery.Addresses, discovery.Cidrs)
		}
	case talos.Resource("talosmachines"):
		stored, machine, err := request.Objects[talos.TalosMachine](a)
		if err != nil {
			return err
		}
		kind = talos.Kind("TalosMachine")
		name = machine.Name
		if stored.Spec.Endpoint != machine.Spec.Endpoint {
			errs = append(errs, r.addresses.CheckRemote(field.NewPath("spec", "endpoint"), machine.Spec.Endpoint)...)
		}
		if !equality.Semantic.DeepEqual(stored.Spec.Network, machine.Spec.Network) {
			errs = append(errs, r.addresses.CheckLinks(machine.Spec.Network)...)
		}
	}
	if len(errs) > 0 {
		return apierrors.NewInvalid(kind, name, errs)
	}
	return nil
}
