package discovery

import (
	"net/netip"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// classSilent is the class of an address that accepts connections but does not answer. Other packages treat it as unreachable.
const classSilent nodeerror.Class = "Silent"

// addressBook remembers how each address has answered in earlier sweeps. With that, a sweep gives known machines more time, and asks less
// often at addresses where it expects no new machine.
type addressBook struct {
	mu      sync.Mutex
	entries map[netip.Addr]*addressEntry
}

type addressEntry struct {
	// answered is true if Talos has answered at the address. Then the sweep skips the pre-dial, which is a quick check of the port.
	answered bool
	// missingIdentities is the number of sweeps in a row without system information.
	missingIdentities int
	// idleAttempts is the number of attempts in a row without a new machine: a configured node answered, or the connection was silent.
	// skipUntil is the time of the next attempt.
	idleAttempts int
	skipUntil    time.Time
}

// maxSkip bounds the time for which sweeps skip an address after idle attempts. A wiped machine may be found that much later.
const maxSkip = 5 * time.Minute

// answeredBefore reports whether an address gets the full time without a pre-dial.
func (b *addressBook) answeredBefore(addr netip.Addr) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	entry := b.entries[addr]
	return entry != nil && entry.answered
}

// skip reports whether a periodic sweep leaves out an address. Each attempt writes a line into the log of a configured node, or costs two
// seconds if the address is silent.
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
		// An address that has never accepted a connection needs no entry.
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
		entry.answered = true
		entry.missingIdentities++
		entry.idleAttempts = 0
	case nodeerror.NotInMaintenance:
		entry.answered = true
		entry.missingIdentities = 0
		entry.backOff(now)
	case classSilent:
		entry.backOff(now)
	case nodeerror.NotTalos:
		entry.missingIdentities = 0
		entry.idleAttempts = 0
	default: // The identity was read.
		entry.answered = true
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
