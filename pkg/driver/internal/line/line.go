// Package line decides which request uses a connection next, for devices and serial buses that handle one request at a time.
//
// Such a connection is called a line. Many devices can share one line, for example behind a Modbus gateway. A request to a dead device then
// blocks all other devices until its timeout. So the requests wait in a priority queue:
//   - A hold writes the values that bring equipment into its safe state. Its requests go first, and can interrupt a request that takes too
//     long.
//   - A suspect device has not responded to its last request. Ordinary requests to such a device go last, but never starve.
package line

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

const (
	// deadAfter is the number of unanswered requests after which a device counts as dead. All dead devices have the same priority.
	deadAfter = 4
	// PollPeriod is how often a waiting request decides whether to give up, or to interrupt the request that has the line.
	PollPeriod = 50 * time.Millisecond
)

var (
	// ErrFutile means that Request.Futile returned true.
	ErrFutile      = errors.New("nothing on the line responds")
	errInterrupted = errors.New("interrupted, because a hold needs the line")
)

// Interruption returns the error to report instead of err if a hold has interrupted the request. Otherwise it returns nil.
//
// An interrupted read is NotMeasured, so it does not count against the device. An interrupted write is a Timeout, because the caller must
// know that the device may have executed the write.
func Interruption(ctx context.Context, writes bool, err error) error {
	switch {
	case !errors.Is(context.Cause(ctx), errInterrupted) || !driver.MaybeDone(err):
		return nil
	case writes:
		return &driver.Error{Reason: driver.ReasonTimeout, Err: errInterrupted}
	default:
		return &driver.Error{Reason: driver.ReasonNotMeasured, Err: errInterrupted}
	}
}

// Line is a lock with priorities. Its zero value is ready to use.
//
// Acquire adds a request to waiting. Whenever the line is free, grant moves one request from waiting to current. That request has the line
// until its caller calls Release.
type Line struct {
	mu sync.Mutex
	// current is the request that has the line, or nil if the line is free.
	current *waiter
	// started is when current got the line.
	started time.Time
	// waiting is in the order of arrival.
	waiting []*waiter
	// overtakes counts the requests in a row that got the line while other requests kept waiting. See maxOvertakes.
	overtakes int
	// reservedUntil is when risky requests may start again after the request of a hold.
	reservedUntil time.Time
	// longEndedAt is the end of the last request that took at least quickPeriod. quickEndedAt is the end of the last request that took
	// less, and was not marked as Slow.
	longEndedAt, quickEndedAt time.Time
	// previous is the class that had the line last.
	previous Class
}

type waiter struct {
	Request
	granted chan struct{}
}

// Acquire waits for the line until ctx ends or waiting is hopeless.
func (l *Line) Acquire(ctx context.Context, r Request) error {
	w := &waiter{Request: r, granted: make(chan struct{})}
	l.mu.Lock()
	l.waiting = append(l.waiting, w)
	l.mu.Unlock()
	for {
		granted := l.poll(w)
		if granted {
			return nil
		}
		select {
		case <-w.granted:
		case <-ctx.Done():
			l.leave(w)
			return ctx.Err()
		case <-time.After(PollPeriod):
			if r.Futile != nil && r.Futile() {
				l.leave(w)
				return ErrFutile
			}
		}
	}
}

// poll grants a free line, and reports whether w has it. If w belongs to a hold, poll also interrupts
// a request that has had the line for too long.
func (l *Line) poll(w *waiter) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.grant()
	current := l.current
	if current == nil || current == w {
		return current == w
	}
	mayInterrupt := w.Class.forHold() && current.Interrupt != nil
	if mayInterrupt && time.Since(l.started) > waitLimit(w.Request, current.Request) {
		current.Interrupt(errInterrupted)
	}
	return false
}

// waitLimit returns how long the current request may have the line before a waiting hold interrupts it. This is at least MinHoldTimeout,
// and at least one and a half times the usual response time, so that a device that is only slow can finish.
func waitLimit(hold, current Request) time.Duration {
	limit := driver.MinHoldTimeout
	if current.Class <= HoldRead || current.Class == hold.Class {
		// The current request belongs to a hold that is no less important, so allow it the timeout of the waiting hold. Otherwise the holds
		// of two slow devices would interrupt each other forever.
		limit = max(limit, hold.Timeout)
	}
	// Add PollPeriod, so that a request with exactly this timeout ends by itself and is not interrupted.
	return max(limit, current.Usual*3/2) + PollPeriod
}

// leave removes a request that gives up waiting. If the request has got the line at the same moment, leave passes the line on.
func (l *Line) leave(w *waiter) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting = slices.DeleteFunc(l.waiting, func(other *waiter) bool { return other == w })
	if l.current == w {
		l.current = nil
	}
	l.grant()
}

// Release gives the line to the next request.
func (l *Line) Release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recordEnd()
	l.current = nil
	l.grant()
}

// grant gives a free line to the next request. The caller holds mu.
func (l *Line) grant() {
	if l.current != nil {
		return
	}
	now := time.Now()
	next := l.mostUrgent(now)
	if next < 0 {
		return
	}
	next = l.preventStarvation(next)
	l.current = l.waiting[next]
	l.previous = l.current.Class
	l.started = now
	l.waiting = slices.Delete(l.waiting, next, next+1)
	close(l.current.granted)
}

// UsedByHoldSince reports whether the line was used by a hold, or reserved for a hold, at any time after t.
func (l *Line) UsedByHoldSince(t time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	holdsNow := l.current != nil && l.current.Class.forHold()
	return holdsNow || l.reservedUntil.After(t)
}

// HasWaiters reports whether requests wait for the line.
func (l *Line) HasWaiters() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.waiting) > 0
}
