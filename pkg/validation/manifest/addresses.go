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
		// A negative index means that the error is about the whole list.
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
	// CheckRemote checks only the first address of a range. That is enough, because a valid range is no larger than a forbidden block such
	// as 127.0.0.0/8, so it is either completely inside or completely outside.
	for i, cidr := range cidrs {
		errs = append(errs, a.CheckRemote(parent.Child(ranges.ListCIDRs).Index(i), cidr)...)
	}
	return errs
}

// CheckLinks refuses a loopback address among the static addresses of a machine, because the server would connect to itself. Unlike
// CheckRemote, it accepts link-local addresses, because the server never connects to those.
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

// CheckRemote checks that an address or range is not on the server's own host or link. Other code refuses invalid strings.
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
