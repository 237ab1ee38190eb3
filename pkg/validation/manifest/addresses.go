package manifest

import (
	"net/netip"

	"k8s.io/apimachinery/pkg/util/validation/field"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/ranges"
)

// Addresses checks the addresses at which the server looks for machines and devices.
type Addresses struct{ AllowLoopback bool }

// CheckRanges checks each declared address and range.
func (a Addresses) CheckRanges(parent *field.Path, addresses, cidrs []string) field.ErrorList {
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
		errs = append(errs, a.CheckRemote(parent.Child(ranges.ListAddresses).Index(i), address)...)
	}
	// A range is never larger than the blocks that ranges.CheckRemote knows, so it is enough to check its first address.
	for i, cidr := range cidrs {
		errs = append(errs, a.CheckRemote(parent.Child(ranges.ListCIDRs).Index(i), cidr)...)
	}
	return errs
}

// CheckLinks checks the static addresses of a machine, because the server connects to them. It accepts link-local
// addresses, to which the server never connects.
func (a Addresses) CheckLinks(network *talos.MachineNetwork) field.ErrorList {
	var errs field.ErrorList
	if network == nil {
		return nil
	}
	for i, link := range network.Links {
		for j, address := range link.Addresses {
			if prefix, err := netip.ParsePrefix(address); err == nil && prefix.Addr().IsLoopback() {
				errs = append(errs,
					a.CheckRemote(field.NewPath("spec", "network", "links").Index(i).Child("addresses").Index(j), address)...)
			}
		}
	}
	return errs
}

// CheckRemote checks that an address or range is not on the server's own host or link. Other code refuses invalid texts.
func (a Addresses) CheckRemote(path *field.Path, text string) field.ErrorList {
	addr, err := netip.ParseAddr(text)
	if prefix, prefixErr := netip.ParsePrefix(text); prefixErr == nil {
		addr = prefix.Addr()
		err = nil
	}
	if err != nil {
		return nil
	}
	if rule := ranges.CheckRemote(addr, a.AllowLoopback); rule != "" {
		return field.ErrorList{field.Invalid(path, text, rule)}
	}
	return nil
}
