// Package machines holds what the controllers of TalosMachines share: addresses, conditions of other machines, and status updates.
package machines

import (
	"net/netip"

	"github.com/fieldplane/fieldplane/pkg/ranges"
)

// Target returns an address with the only port that the server dials.
func Target(addr netip.Addr) string {
	return netip.AddrPortFrom(addr, ranges.TalosPort).String()
}
