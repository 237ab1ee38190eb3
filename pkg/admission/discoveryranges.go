package admission

import (
	"context"
	"fmt"
	"net/netip"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/admission"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/ranges"
)

const discoveryRangesName = "DiscoveryRanges"

// DiscoveryRanges refuses ranges for the discovery of machines and devices that are too large or not IPv4, and addresses on the server's
// own host or link.
type DiscoveryRanges struct {
	*admission.Handler
	allowLoopback bool
}

// NewDiscoveryRanges returns the plugin DiscoveryRanges.
func NewDiscoveryRanges(d Dependencies) *DiscoveryRanges {
	return &DiscoveryRanges{Handler: admission.NewHandler(admission.Create, admission.Update), allowLoopback: d.LoopbackMachines}
}

// Validate implements admission.ValidationInterface. It checks only changed fields, so that objects from before a new rule
// can still be written.
func (r *DiscoveryRanges) Validate(_ context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	var (
		kind schema.GroupKind
		name string
		errs field.ErrorList
	)
	// The object of a created subresource is a request, not a machine or cluster.
	if a.GetSubresource() != "" && a.GetOperation() == admission.Create {
		return nil
	}
	switch a.GetResource().GroupResource() {
	case physical.Resource("devicescans"):
		scan, ok := a.GetObject().(*physical.DeviceScan)
		if !ok {
			return unexpected(a)
		}
		if a.GetOperation() == admission.Create { // The specification is immutable.
			kind = physical.Kind("DeviceScan")
			name = scan.Name
			errs = r.validateRanges(field.NewPath("spec"), scan.Spec.Addresses, scan.Spec.Cidrs)
		}
	case talos.Resource("talosclusters"):
		cluster, ok := a.GetObject().(*talos.TalosCluster)
		if !ok {
			return unexpected(a)
		}
		stored, ok := a.GetOldObject().(*talos.TalosCluster)
		if !ok {
			stored = &talos.TalosCluster{}
		}
		kind = talos.Kind("TalosCluster")
		name = cluster.Name
		if !equality.Semantic.DeepEqual(stored.Spec.Discovery, cluster.Spec.Discovery) {
			errs = r.validateRanges(field.NewPath("spec", "discovery"), cluster.Spec.Discovery.Addresses, cluster.Spec.Discovery.Cidrs)
		}
	case talos.Resource("talosmachines"):
		machine, ok := a.GetObject().(*talos.TalosMachine)
		if !ok {
			return unexpected(a)
		}
		stored, ok := a.GetOldObject().(*talos.TalosMachine)
		if !ok {
			stored = &talos.TalosMachine{}
		}
		kind = talos.Kind("TalosMachine")
		name = machine.Name
		if stored.Spec.Endpoint != machine.Spec.Endpoint {
			errs = append(errs, r.validateRemote(field.NewPath("spec", "endpoint"), machine.Spec.Endpoint)...)
		}
		if !equality.Semantic.DeepEqual(stored.Spec.Network, machine.Spec.Network) {
			errs = append(errs, r.validateLinks(machine.Spec.Network)...)
		}
	}
	if len(errs) > 0 {
		return apierrors.NewInvalid(kind, name, errs)
	}
	return nil
}

func unexpected(a admission.Attributes) error {
	return apierrors.NewInternalError(fmt.Errorf("%s: unexpected object %T for %s", discoveryRangesName, a.GetObject(),
		a.GetResource().Resource))
}

// validateRanges checks each declared address and range.
func (r *DiscoveryRanges) validateRanges(parent *field.Path, addresses, cidrs []string) field.ErrorList {
	var errs field.ErrorList
	for _, entry := range ranges.Validate(addresses, cidrs) {
		path := parent.Child(entry.List)
		if entry.Index >= 0 {
			path = path.Index(entry.Index)
		}
		errs = append(errs, field.Invalid(path, entry.Value, entry.Rule))
	}
	if len(errs) > 0 {
		return errs
	}
	for i, address := range addresses {
		errs = append(errs, r.validateRemote(parent.Child(ranges.ListAddresses).Index(i), address)...)
	}
	// A range is never larger than the blocks that CheckRemote knows, so it is enough to check its first address.
	for i, cidr := range cidrs {
		errs = append(errs, r.validateRemote(parent.Child(ranges.ListCIDRs).Index(i), cidr)...)
	}
	return errs
}

// validateLinks checks the static addresses of a machine, because the server connects to them. It accepts link-local
// addresses, to which the server never connects.
func (r *DiscoveryRanges) validateLinks(network *talos.MachineNetwork) field.ErrorList {
	var errs field.ErrorList
	if network == nil {
		return nil
	}
	for i, link := range network.Links {
		for j, address := range link.Addresses {
			if prefix, err := netip.ParsePrefix(address); err == nil && prefix.Addr().IsLoopback() {
				errs = append(errs,
					r.validateRemote(field.NewPath("spec", "network", "links").Index(i).Child("addresses").Index(j), address)...)
			}
		}
	}
	return errs
}

// validateRemote checks that an address or range is not on the server's own host or link. Other code refuses invalid texts.
func (r *DiscoveryRanges) validateRemote(path *field.Path, text string) field.ErrorList {
	addr, err := netip.ParseAddr(text)
	if prefix, prefixErr := netip.ParsePrefix(text); prefixErr == nil {
		addr = prefix.Addr()
		err = nil
	}
	if err != nil {
		return nil
	}
	if rule := ranges.CheckRemote(addr, r.allowLoopback); rule != "" {
		return field.ErrorList{field.Invalid(path, text, rule)}
	}
	return nil
}
