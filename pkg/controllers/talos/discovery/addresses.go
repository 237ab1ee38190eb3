package discovery

import (
	"net/netip"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// addressBook remembers how each address has responded in earlier sweeps. With that, sweeps query configured nodes less often.
type addressBook struct {
	mu      sync.Mutex
	entries map[netip.Addr]*addressEntry
}

type addressEntry struct {
	// missingIdentities is the number of sweeps in a row without system information.
	missingIdentities int
	// idleAttempts is the number of attempts in a row at which a configured node responded.
	// skipUntil is the time of the next attempt.
	idleAttempts int
	skipUntil    time.Time
}

// maxSkip bounds the time for which sweeps skip an address after idle attempts. A wiped machine may be found that much later.
const maxSkip = 5 * time.Minute

// skip reports whether a periodic sweep leaves out an address. Each attempt writes a line into the log of a configured node.
func (b *addressBook) skip(addr netip.Addr, now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	entry := b.entries[addr]
	return entry != nil && now.Before(entry.skipUntil)
}

// record stores the result for an address: the class of its error, or "" if the identity was read. It returns the number of results in a
// row without system information.
func (b *addressBook) record(addr netip.Addr, class nodeerror.Class, now time.Time) (missingIdentities int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	entry := b.entries[addr]
	if entry == nil {
		// An address that has never responded needs no entry.
		if class == nodeerror.Unreachable {
			return 0
		}
		entry = &addressEntry{}
		b.entries[addr] = entry
	}

	entry.skipUntil = time.Time{}
	switch class {
	case nodeerror.Unreachable, nodeerror.NodeError:
		// Leave the counters as they are, because the machine may only be booting.
		return entry.missingIdentities
	case nodeerror.IdentityAbsent:
		entry.missingIdentities++
		entry.idleAttempts = 0
	case nodeerror.NotInMaintenance:
		entry.missingIdentities = 0
		entry.backOff(now)
	default: // The identity was read, or the peer is not Talos.
		entry.missingIdentities = 0
		entry.idleAttempts = 0
	}
	return entry.missingIdentities
}

// backOff skips the address for one more sweep after each idle attempt. With one sweep a minute, the pause is 30s after the first idle
// attempt, which skips no sweep. It is 90s after the second, which skips one, and so on up to maxSkip.
func (e *addressEntry) backOff(now time.Time) {
	e.idleAttempts++
	skippedSweeps := time.Duration(e.idleAttempts - 1)
	// The pause ends halfway between two sweeps, so that small delays do not change the number of skipped sweeps.
	e.skipUntil = now.Add(min(skippedSweeps*Interval+Interval/2, maxSkip))
}
