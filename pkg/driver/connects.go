package driver

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"
)

// dialPatience is how long a dial keeps its place. A reachable peer accepts within milliseconds. Other dials continue without a place, so
// that silent devices do not block the rest.
const dialPatience = 50 * time.Millisecond

// ConnectLimit limits how many connections are established at once, so that a returning network is not overloaded.
//
// Peers that did not answer last time (suspects) get at most 70 % of the places. So a failed switch with hundreds of devices does not delay
// healthy ones. The suspect that has waited longest for a place goes first, so that each is tried in time (P-16).
type ConnectLimit struct {
	places, suspects int

	mu                  sync.Mutex
	inUse, suspectInUse int
	waiting             []*waiter
	granted             uint64
}

// QueuePosition is the position of one peer among the waiting ones. Its zero value is ready to use.
type QueuePosition struct{ last uint64 }

type waiter struct {
	suspect  bool
	position *QueuePosition
	ready    chan struct{}
}

// NewConnectLimit returns a limit with n places, n ≥ 1.
func NewConnectLimit(n int) *ConnectLimit {
	return &ConnectLimit{places: n, suspects: max(1, n*7/10)}
}

// Place is the right to establish a connection until Release.
type Place struct {
	limit    *ConnectLimit
	position *QueuePosition

	// Guarded by the limit's mu.
	suspect, occupied, released, dialling bool
}

// Acquire waits for a place to connect to peer until ctx ends. suspect means that the peer did not answer last time.
// The caller must release the place. Errors have ReasonNotMeasured, or ReasonTimeout for a suspect.
func (l *ConnectLimit) Acquire(ctx context.Context, peer string, suspect bool, position *QueuePosition) (*Place, error) {
	p := &Place{limit: l, position: position}
	if err := p.acquire(ctx, suspect); err != nil {
		reason := ReasonNotMeasured
		if suspect {
			// There is no new information, and the last state was no response.
			reason = ReasonTimeout
		}
		return nil, &Error{Reason: reason, Err: fmt.Errorf("no free slot to connect to %s: %w", peer, err)}
	}
	return p, nil
}

func (p *Place) acquire(ctx context.Context, suspect bool) error {
	l := p.limit
	if err := ctx.Err(); err != nil {
		return err
	}
	w := &waiter{suspect: suspect, position: p.position, ready: make(chan struct{})}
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
	for i, other := range l.waiting {
		if other == w {
			l.waiting = append(l.waiting[:i], l.waiting[i+1:]...)
			return ctx.Err()
		}
	}
	// It has a place, even if ctx ended at the same moment.
	p.suspect = suspect
	p.occupied = true
	if err := ctx.Err(); err != nil {
		p.free()
		return err
	}
	return nil
}

// grant gives free places to waiting peers in their order. The caller holds mu.
func (l *ConnectLimit) grant() {
	for l.inUse < l.places {
		next := -1
		for i, w := range l.waiting {
			if w.suspect && l.suspectInUse >= l.suspects {
				continue
			}
			if next < 0 {
				next = i
				continue
			}
			best := l.waiting[next]
			healthier := best.suspect && !w.suspect
			waitedLonger := best.suspect == w.suspect && w.position.last < best.position.last
			if healthier || waitedLonger {
				next = i
			}
		}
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

// Release releases the place. Further calls do nothing.
func (p *Place) Release() {
	p.limit.mu.Lock()
	defer p.limit.mu.Unlock()
	p.released = true
	p.free()
}

// free makes the place available to others. The caller holds mu.
func (p *Place) free() {
	if !p.occupied {
		return
	}
	p.occupied = false
	p.limit.inUse--
	if p.suspect {
		p.limit.suspectInUse--
	}
	p.limit.grant()
}

// Dial dials. If the peer does not accept the connection at once, the dial continues but loses its place. Call Reacquire before further
// work on the connection.
func (p *Place) Dial(
	ctx context.Context, dial func(ctx context.Context, network, address string) (net.Conn, error), network, address string,
) (net.Conn, error) {
	p.set(true)
	defer p.set(false)
	timer := time.AfterFunc(dialPatience, func() {
		p.limit.mu.Lock()
		defer p.limit.mu.Unlock()
		// The peer may have accepted at this moment.
		if p.dialling {
			p.free()
		}
	})
	defer timer.Stop()
	return dial(ctx, network, address)
}

func (p *Place) set(dialling bool) {
	p.limit.mu.Lock()
	defer p.limit.mu.Unlock()
	p.dialling = dialling
}

// Reacquire waits for a new place if Dial has lost its place. The peer now counts as healthy.
func (p *Place) Reacquire(ctx context.Context) error {
	p.limit.mu.Lock()
	needed := !p.occupied && !p.released
	p.limit.mu.Unlock()
	if !needed {
		return nil
	}
	return p.acquire(ctx, false)
}

// InUse returns how many connections are being established, without slow dials that have lost their place.
func (l *ConnectLimit) InUse() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.inUse
}
