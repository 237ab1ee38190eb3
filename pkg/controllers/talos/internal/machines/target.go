// Package machines holds what the controllers of TalosMachines share: addresses, conditions of other machines, and status updates.
package machines

import (
	"cmp"
	"context"
	"errors"
	"net/netip"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/addresses"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/util/ranges"
)

// Target returns an address with the only port that the server dials.
func Target(addr netip.Addr) string {
	return netip.AddrPortFrom(addr, ranges.TalosPort).String()
}

// Connect opens a session at the first address at which a machine proves its identity. It returns the error of the first address.
func Connect(ctx context.Context, dial machine.Factory, m *v1alpha1.TalosMachine, access machine.Access) (machine.Client, error) {
	var first error
	for _, address := range addresses.Of(m) {
		session, err := machine.Connect(ctx, dial, Target(address), m.Spec.Identity.UUID, access)
		if err == nil {
			return session, nil
		}
		first = cmp.Or(first, err)
	}
	return nil, cmp.Or(first, errors.New("the machine has no address"))
}
