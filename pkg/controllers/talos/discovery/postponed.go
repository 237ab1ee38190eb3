package discovery

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/fieldplane/fieldplane/pkg/talos/inventory"
)

// A sweep cannot store each response at once. The API server may be too slow (s.timeouts). Or a known machine responds at a new address,
// and it is not clear yet whether it still responds at the old one (s.possibleMoves). Both kinds are stored after all addresses were
// queried.

// store writes the result for a candidate. If the API calls time out, it keeps the response for another attempt.
func (s *sweep) store(ctx context.Context, r response) {
	err := s.registerOrUpdate(ctx, r)
	if err == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if isTransient(err) {
		s.timeouts = append(s.timeouts, r)
		s.lastTimeout = err
	} else {
		s.permanentErr = err
	}
}

// isTransient reports whether another attempt may succeed. That is assumed for all errors except the known refusals.
func isTransient(err error) bool {
	denied := apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err)
	malformed := apierrors.IsInvalid(err) || apierrors.IsBadRequest(err)
	if denied || malformed {
		return false
	}
	return !errors.As(err, new(*tooManyError))
}

// storePostponed stores the responses that could not be stored at once. It works in rounds: a response that times out again goes into the
// next round. It returns false if it was interrupted. The rest of the round then stays in s.retries for the next call.
func (s *sweep) storePostponed(ctx context.Context, suspend <-chan struct{}) (finished bool) {
	// query has made the first attempt, which leaves one round fewer than maxAttempts.
	const maxRounds = maxAttempts - 1
	for ctx.Err() == nil {
		if len(s.retries) == 0 && s.rounds < maxRounds {
			s.rounds++
			s.retries = s.takeRetries()
		}
		if len(s.retries) == 0 {
			break // Everything is stored, or all rounds are used up.
		}
		s.retries = forEach(ctx, suspend, s.retries, s.store)
		if len(s.retries) > 0 {
			return false
		}
	}
	return ctx.Err() == nil
}

// takeRetries returns the responses for the next round, and removes them from the sweep. They are those whose API calls timed out, and one
// for each known machine that has responded only at new addresses.
func (s *sweep) takeRetries() []response {
	s.mu.Lock()
	defer s.mu.Unlock()
	retries := s.timeouts
	s.timeouts = nil
	moves := s.possibleMoves
	s.possibleMoves = nil
	// If a machine has several new addresses, use the lowest, so that each sweep selects the same one. Keep the known address if the
	// machine responds there too.
	slices.SortFunc(moves, func(a, b response) int { return a.addr.Compare(b.addr) })
	moved := make(map[string]bool)
	for _, r := range moves {
		uuid := inventory.Identity(r.hardware).UUID
		machine := s.lookUpLocked(uuid)
		if machine == nil || moved[uuid] {
			continue
		}
		if known, err := netip.ParseAddr(machine.Status.ObservedEndpoint); err == nil && slices.Contains(s.machineAddresses[uuid], known) {
			continue
		}
		moved[uuid] = true
		r.moved = true
		retries = append(retries, r)
	}
	return retries
}
