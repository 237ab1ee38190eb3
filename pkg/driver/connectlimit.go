package driver

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"
)

// dialWaitLimit is how long a dial keeps its slot. A reachable peer accepts within milliseconds. Slower dials continue without a slot, so
// that unresponsive devices do not block the rest.
const dialWaitLimit = 50 * time.Millisecond

// ConnectLimit limits how many connections are established at once, so that a returning network is not overloaded.
//
// Peers that did not respond last time (suspects) get at most 70 % of the slots. So a failed switch with hundreds of devices does not delay
// healthy ones. The suspect that has waited longest for a slot goes first, so that each is tried in time.
type ConnectLimit struct {
	// Suspects may use suspectSlots of all slots.
	slots, suspectSlots int

	mu                  sync.Mutex
	inUse, suspectInUse int
	waiting             []*waiter
	// granted counts all slots that were ever granted.
	granted uint64
}

// QueuePosition is the position of one peer among the waiting ones. Its zero value is ready to use.
type QueuePosition struct {
	// last is the value that ConnectLimit.granted had when the peer last got a slot. The peer with the lowest value has been without a slot
	// for the longest time, and goes first.
	last uint64
}

type waiter struct {
	suspect  bool
	position *QueuePosition
	ready    chan struct{}
}

// NewConnectLimit returns a limit with n slots, n ≥ 1.
func NewConnectLimit(n int) *ConnectLimit {
	return &ConnectLimit{slots: n, suspectSlots: max(1, n*7/10)}
}

// Slot is the permission to establish a connection until Release.
type Slot struct {
	limit    *ConnectLimit
	position *QueuePosition

	// The limit's mu guards the following fields.

	// suspect is true if the slot counts against the share of the suspects.
	suspect bool
	// occupied is true while the slot counts as in use. A slow dial clears it, and Reacquire sets it again.
	occupied bool
	// released is true after Release. The slot is then never occupied again.
	released bool
	// dialling is true while Dial runs.
	dialling bool
}

// Acquire waits for a slot to connect to peer until ctx ends. suspect means that the peer did not respond last time.
// The caller must release the slot. Errors have ReasonNotMeasured, or ReasonTimeout for a suspect.
func (l *ConnectLimit) Acquire(ctx context.Context, peer string, suspect bool, position *QueuePosition) (*Slot, error) {
	s := &Slot{limit: l, position: position}
	if err := s.acquire(ctx, suspect); err != nil {
		reason := ReasonNotMeasured
		if suspect {
			// Keep reporting a timeout, because the peer did not respond last time and nothing newer is known.
			reason = ReasonTimeout
		}
		return nil, &Error{Reason: reason, Err: notAcceptedError{fmt.Errorf("connecting to %s: no free slot: %w", peer, err)}}
	}
	return s, nil
}

func (s *Slot) acquire(ctx context.Context, suspect bool) error {
	l := s.limit
	if err := ctx.Err(); err != nil {
		return err
	}
	w := &waiter{suspect: suspect, position: s.position, ready: make(chan struct{})}
	l.mu.Lock()
	l.waiting = append(l.waiting, w)
	l.grant()
	l.mu.Unlock()
	select {
	case <-w.ready:
	case <-ctx.Done():
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	// If the waiter is still in the queue, ctx has ended before it got a slot.
	for i, other := range l.waiting {
		if other == w {
			l.waiting = append(l.waiting[:i], l.waiting[i+1:]...)
			return ctx.Err()
		}
	}
	// The waiter has left the queue, so it has a slot, even if ctx ended at the same moment.
	s.suspect = suspect
	s.occupied = true
	if err := ctx.Err(); err != nil {
		s.free()
		return err
	}
	return nil
}

// grant gives free slots to waiting peers in their order. The caller holds mu.
func (l *ConnectLimit) grant() {
	for l.inUse < l.slots {
		next := l.nextWaiter()
		if next < 0 {
			return
		}
		w := l.waiting[next]
		l.waiting = append(l.waiting[:next], l.waiting[next+1:]...)
		l.granted++
		w.position.last = l.granted
		l.inUse++
		if w.suspect {
			l.suspectInUse++
		}
		close(w.ready)
	}
}

// nextWaiter returns the index of the waiter that goes first, or -1 if none may have a slot. The caller holds mu.
func (l *ConnectLimit) nextWaiter() int {
	next := -1
	for i, w := range l.waiting {
		if w.suspect && l.suspectInUse >= l.suspectSlots {
			continue
		}
		if next < 0 || w.goesBefore(l.waiting[next]) {
			next = i
		}
	}
	return next
}

// goesBefore prefers a healthy peer to a suspect, and otherwise the peer that has been without a slot for longer.
func (w *waiter) goesBefore(other *waiter) bool {
	if w.suspect != other.suspect {
		return other.suspect
	}
	return w.position.last < other.position.last
}

// Release releases the slot. Further calls do nothing.
func (s *Slot) Release() {
	s.limit.mu.Lock()
	defer s.limit.mu.Unlock()
	s.released = true
	s.free()
}

// free makes the slot available to others. The caller holds mu.
func (s *Slot) free() {
	if !s.occupied {
		return
	}
	s.occupied = false
	s.limit.inUse--
	if s.suspect {
		s.limit.suspectInUse--
	}
	s.limit.grant()
}

// Dial dials. If the peer does not accept the connection at once, the dial continues but loses its slot. Call Reacquire before further
// work on the connection.
func (s *Slot) Dial(
	ctx context.Context, dial func(ctx context.Context, network, address string) (net.Conn, error), network, address string,
) (net.Conn, error) {
	s.setDialling(true)
	defer s.setDialling(false)
	timer := time.AfterFunc(dialWaitLimit, func() {
		s.limit.mu.Lock()
		defer s.limit.mu.Unlock()
		// Keep the slot if the dial has ended just as the timer fired.
		if s.dialling {
			s.free()
		}
	})
	defer timer.Stop()
	return dial(ctx, network, address)
}

func (s *Slot) setDialling(dialling bool) {
	s.limit.mu.Lock()
	defer s.limit.mu.Unlock()
	s.dialling = dialling
}

// Reacquire waits for a new slot if Dial has lost its slot. The peer now counts as healthy.
func (s *Slot) Reacquire(ctx context.Context) error {
	s.limit.mu.Lock()
	needed := !s.occupied && !s.released
	s.limit.mu.Unlock()
	if !needed {
		return nil
	}
	return s.acquire(ctx, false)
}

// InUse returns how many connections are being established, without slow dials that have lost their slot.
func (l *ConnectLimit) InUse() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.inUse
}
