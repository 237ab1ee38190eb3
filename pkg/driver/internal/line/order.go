package line

import (
	"slices"
	"time"
)

// This file chooses the waiting request that gets a free line. A suspect device has not responded to its last request. The smallest Class
// goes first, except that:
//   - Just after a hold, risky requests wait (reservedFor).
//   - Just after a long request, slow requests wait for quick ones (quickPeriod).
//   - A request that was overtaken too often goes first (maxOvertakes).
//
// A risky request will probably get no response, and a slow request is expected to take long. The classes are, from the smallest:
//
//	HoldWrite, HoldRead   a hold to a device that responds
//	delayed               a Condition or Healthy request that has already waited for a HoldSuspect request
//	HoldSuspect           a hold to a suspect device
//	Condition             the read of a value that a Unit watches, such as an interlock
//	Healthy, Suspect      any other request to a device that responds, or to a suspect device

const (
	// maxOvertakes is how many requests in a row may overtake a waiting request of a less urgent class. Without a limit, a suspect device
	// on a busy line would never be asked, and its return would go unnoticed. preventStarvation has the exceptions.
	maxOvertakes = 8
	// reservedFor is how long risky requests (see Request.Risky) must wait after each request of a hold. A hold writes its outputs one by
	// one. Without the reservation, a risky request could take the line between two writes, and block the second write.
	reservedFor = 200 * time.Millisecond
	// A read of a quick device may consist of ten requests, and the line is free for a moment after each. If a slow device got the line in
	// each of these moments, the read would wait ten times for the slow device. So after a request that has taken quickPeriod or longer,
	// slow requests (see Request.Slow) let quick requests go first for up to one quickPeriod.
	quickPeriod = 250 * time.Millisecond
	// followUp is how long the line is then kept free after a quick request, so that the next request of the same read can arrive.
	followUp = 10 * time.Millisecond
)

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

// preventStarvation takes next, the index of the most urgent request, and returns the index of the request that gets the line.
//
// The result is usually next. But after maxOvertakes overtakes in a row, next "gives way": the oldest request of a less urgent class goes
// first. The first three cases of the switch are the exceptions to this rule. The caller holds mu.
func (l *Line) preventStarvation(next int) int {
	class := l.waiting[next].Class
	overtaken := slices.IndexFunc(l.waiting, func(w *waiter) bool { return w.Class > class })
	suspectHoldWaits := slices.ContainsFunc(l.waiting, func(w *waiter) bool { return w.Class == HoldSuspect })
	// A single read of a hold never gives way. Only the second and later reads of an unbroken series can give way.
	firstHoldRead := class == HoldRead && l.previous != HoldRead
	neverGivesWay := class == HoldWrite || firstHoldRead
	otherStarves := overtaken >= 0 && l.overtakes >= maxOvertakes
	switch {
	case class == Suspect || neverGivesWay:
		// Start counting again: either the least urgent class has its turn, or a hold must not be delayed.
		l.overtakes = 0
	case class == Condition && l.previous != Condition:
		// The first read of a condition does not give way, because an interlock may depend on it. Keep the count, so that a later request
		// gives way instead.
	case class > HoldSuspect && suspectHoldWaits:
		// next was chosen only because a more urgent HoldSuspect request must wait for reservedFor. If next gave way now, that time could
		// pass, and next would wait twice: for the overtaken request, and then for the hold. So let next go, and count the overtake. The
		// HoldSuspect request can give way instead when its turn comes.
		l.overtakes++
	case otherStarves && class != delayed:
		// Give way. A delayed request is exempt, because it has already waited for the hold of a suspect device.
		next = overtaken
		l.overtakes = 0
	case len(l.waiting) > 1:
		// The usual case: next goes while others keep waiting, which counts as an overtake.
		l.overtakes++
	}
	return next
}

// isQuickPeriod reports whether slow requests must wait now: a long request has recently ended, and a quick request is waiting or is likely
// to follow. The caller holds mu.
func (l *Line) isQuickPeriod(now time.Time) bool {
	if now.Sub(l.longEndedAt) >= quickPeriod {
		return false
	}
	return now.Sub(l.quickEndedAt) < followUp || slices.ContainsFunc(l.waiting, func(w *waiter) bool { return !w.Slow })
}

// recordEnd records how the end of the current request affects the order of the next ones. The caller holds mu.
func (l *Line) recordEnd() {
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
}
