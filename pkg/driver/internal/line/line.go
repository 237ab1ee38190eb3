// Package line decides which request uses a connection next, for devices and serial buses that handle one request at a time.
//
// Such a connection is called a line. The requests of a hold, which brings equipment into its safe state, go first and can interrupt a
// request that takes too long. Requests to devices that did not respond last time go last, but never starve.
package line

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Class is the priority of a request.
type Class int

// Classes, from first to last. A suspect device did not respond last time.
const (
	// HoldWrite and HoldRead are the requests of a hold to a device that responds.
	HoldWrite Class = iota
	HoldRead
	// delayed is a Condition or Healthy request that has waited for a HoldSuspect. So holds of dead devices cannot take all the time.
	delayed
	// HoldSuspect is a request of a hold to a suspect device.
	HoldSuspect
	// Condition is the read of a condition, such as an interlock.
	Condition
	// Healthy and Suspect are all other requests.
	Healthy
	Suspect
)

// ClassOf returns the class of a request.
func ClassOf(ctx context.Context, writes, suspect bool) Class {
	switch hold := driver.OptionsOf(ctx).Hold; {
	case hold && suspect:
		return HoldSuspect
	case hold && writes:
		return HoldWrite
	case hold:
		return HoldRead
	case suspect:
		return Suspect
	case driver.OptionsOf(ctx).Condition:
		return Condition
	default:
		return Healthy
	}
}

func (c Class) forHold() bool { return c <= HoldRead || c == HoldSuspect }

const (
	// maxOvertakes is how many requests in a row may overtake a later class. Without a limit, a busy gateway would never notice that a
	// unit is back. It does not apply to HoldWrite.
	maxOvertakes = 8
	// A device counts as dead after deadAfter unanswered requests. Further ones do not lower its priority.
	deadAfter = 4
	// PollPeriod is how often a waiting request decides whether it gives up or interrupts the current one.
	PollPeriod = 50 * time.Millisecond
	// reservedFor is how long risky requests wait after a request of a hold. Otherwise one could start between any two outputs.
	reservedFor = 200 * time.Millisecond
	// A request that takes at least quickPeriod is long. After a long request, slow requests wait for up to quickPeriod, as long as quick
	// ones keep arriving within followUp of each other. Otherwise a read with ten requests would wait ten times for a slow device.
	quickPeriod = 250 * time.Millisecond
	followUp    = 10 * time.Millisecond
)

var (
	// ErrHopeless means that Request.Hopeless returned true.
	ErrHopeless    = errors.New("nothing on the line responds")
	errInterrupted = errors.New("interrupted, because a hold needs the line")
)

// Request describes a request that needs the line.
type Request struct {
	Class Class
	// Timeout is the request timeout. Usual is the time that the device is known to need, or zero.
	Timeout, Usual time.Duration
	// Risky is true if the request may well take its whole timeout.
	Risky bool
	// Slow is true if the request lets quick ones go first, unless it is for a hold or a condition.
	Slow bool
	// Misses is the number of requests in a row that the device did not answer.
	Misses int
	// AskedAt is the time of the last request to the device, or zero.
	AskedAt time.Time
	// Hopeless reports whether the request should stop waiting. It may be nil.
	Hopeless func() bool
	// Interrupt cancels the context of the request. It may be nil.
	Interrupt context.CancelCauseFunc
}

// goesBefore reports whether r overtakes an older request.
func (r Request) goesBefore(older Request) bool {
	if r.Class == HoldSuspect && older.Class == HoldSuspect {
		// Prefer the device with fewer misses, so that one that has ignored a single write does not wait for all dead ones.
		return r.Misses < min(older.Misses, deadAfter)
	}
	if r.Class == Suspect && older.Class == Suspect {
		// Prefer the device that was asked longest ago. These requests soon give up, so by arrival the same ones could lose each time.
		return r.AskedAt.Before(older.AskedAt)
	}
	return r.Class < older.Class
}

// Interruption returns the error of a request that failed with err because a hold interrupted it, or nil. A write stays uncertain.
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
type Line struct {
	mu sync.Mutex
	// current has had the line since started. It is nil if the line is free.
	current *waiter
	started time.Time
	// waiting is in the order of arrival.
	waiting []*waiter
	// overtakes counts the requests in a row that went before a waiting one.
	overtakes int
	// reservedUntil is when risky requests may start again after the request of a hold.
	reservedUntil time.Time
	// longEndedAt and quickEndedAt are the ends of the last requests that took at least quickPeriod, and that were quick.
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
	for !l.poll(w) {
		select {
		case <-w.granted:
		case <-ctx.Done():
			l.leave(w)
			return ctx.Err()
		case <-time.After(PollPeriod):
			if r.Hopeless != nil && r.Hopeless() {
				l.leave(w)
				return ErrHopeless
			}
		}
	}
	return nil
}

// poll reports whether w has the line. It interrupts a request that has blocked a hold for too long.
func (l *Line) poll(w *waiter) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.grant()
	current := l.current
	if current == nil || current == w {
		return current == w
	}
	mayInterrupt := w.Class.forHold() && current.Interrupt != nil
	if mayInterrupt && time.Since(l.started) > patience(w.Request, current.Request) {
		current.Interrupt(errInterrupted)
	}
	return false
}

// patience returns how long the current request may take while a hold waits.
func patience(hold, current Request) time.Duration {
	limit := driver.MinHoldTimeout
	if current.Class <= HoldRead || current.Class == hold.Class {
		// Give another hold at least the timeout of the waiting one. Otherwise the holds of two slow devices would interrupt each other for
		// ever.
		limit = max(limit, hold.Timeout)
	}
	// Add PollPeriod, so that a request with exactly this timeout ends by itself and is not interrupted.
	return max(limit, current.Usual*3/2) + PollPeriod
}

// leave removes a waiter. If it got the line at the same moment, it passes the line on.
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
	if l.current.Class.forHold() {
		l.reservedUntil = time.Now().Add(reservedFor)
	}
	if time.Since(l.started) >= quickPeriod {
		l.longEndedAt = time.Now()
	} else if !l.current.Slow {
		l.quickEndedAt = time.Now()
	}
	// Promote the ordinary requests that have waited for this hold, so that they go before the next hold of a suspect device.
	if l.current.Class == HoldSuspect {
		for _, w := range l.waiting {
			ordinary := w.Class == Condition || w.Class == Healthy
			if ordinary && !w.Risky {
				w.Class = delayed
			}
		}
	}
	if len(l.waiting) == 0 {
		l.overtakes = 0
	}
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

// mostUrgent returns the index of the most urgent request that may start now, or -1. The caller holds mu.
func (l *Line) mostUrgent(now time.Time) int {
	next := -1
	reservedForHold := now.Before(l.reservedUntil)
	quickFirst := l.isQuickPeriod(now)
	for i, w := range l.waiting {
		mayBlockHold := w.Risky && w.Class > HoldRead
		if reservedForHold && mayBlockHold {
			continue
		}
		yieldsToQuick := w.Slow && w.Class >= Healthy
		if quickFirst && yieldsToQuick {
			continue
		}
		if next < 0 || w.goesBefore(l.waiting[next].Request) {
			next = i
		}
	}
	return next
}

// preventStarvation returns the index of the request that gets the line. That is usually next, the most urgent one. But after maxOvertakes
// overtakes in a row, next gives way: the oldest request of a less urgent class goes first. The caller holds mu.
func (l *Line) preventStarvation(next int) int {
	class := l.waiting[next].Class
	overtaken := slices.IndexFunc(l.waiting, func(w *waiter) bool { return w.Class > class })
	suspectHoldWaits := slices.ContainsFunc(l.waiting, func(w *waiter) bool { return w.Class == HoldSuspect })
	// The reads of a hold give way only if several of them follow each other.
	firstHoldRead := class == HoldRead && l.previous != HoldRead
	neverGivesWay := class == HoldWrite || firstHoldRead
	otherStarves := overtaken >= 0 && l.overtakes >= maxOvertakes
	switch {
	case class == Suspect || neverGivesWay:
		// Start counting again: either the least urgent class has its turn, or a hold must not be delayed.
		l.overtakes = 0
	case class == Condition && l.previous != Condition:
		// The first read of a condition does not give way. The count stays, so that suspect devices still get the line.
	case class > HoldSuspect && suspectHoldWaits:
		// If this request gave way, it would then also wait for that hold. The hold gives way instead.
		l.overtakes++
	case otherStarves && class != delayed:
		next = overtaken
		l.overtakes = 0
	case len(l.waiting) > 1:
		l.overtakes++
	}
	return next
}

// isQuickPeriod reports whether quick requests go first. The caller holds mu.
func (l *Line) isQuickPeriod(now time.Time) bool {
	if now.Sub(l.longEndedAt) >= quickPeriod {
		return false
	}
	return now.Sub(l.quickEndedAt) < followUp || slices.ContainsFunc(l.waiting, func(w *waiter) bool { return !w.Slow })
}

// UsedByHoldSince reports whether a hold has had the line since a time.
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
