package line

import (
	"context"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// This file defines the priorities of the requests that wait for a line. A suspect device has not responded to its last request.

// Class is the priority of a request.
type Class int

// The classes, from the most urgent to the least urgent. A smaller number means a higher priority.
const (
	// HoldWrite and HoldRead are the requests of a hold to a device that responds.
	HoldWrite Class = iota
	HoldRead
	// delayed is the class to which Release promotes a Condition or Healthy request that has waited while a HoldSuspect request had the
	// line. Without this promotion, the retries of a hold to dead devices could keep all working devices off the line.
	delayed
	// HoldSuspect is a request of a hold to a suspect device.
	HoldSuspect
	// Condition is the read of a condition, such as an interlock.
	Condition
	// Healthy is any other request to a device that responds.
	Healthy
	// Suspect is any other request to a suspect device.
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

// Request describes a request that needs the line.
type Request struct {
	Class Class
	// Timeout is the request timeout. Usual is the time that the device usually needs for a response, or zero if that is unknown.
	Timeout, Usual time.Duration
	// Risky is true if the request is likely to get no response, and so to block the line for its whole timeout.
	Risky bool
	// Slow is true if the request is expected to take long. See quickPeriod. Slow has no effect on the wait of a hold or a condition.
	Slow bool
	// Misses is the number of requests in a row that got no response.
	Misses int
	// RequestedAt is the time of the last request to the device, or zero.
	RequestedAt time.Time
	// Futile is called in each PollPeriod of the wait. If it returns true, Acquire gives up with ErrFutile. It may be nil.
	Futile func() bool
	// Interrupt cancels the context of the request when a hold needs the line. If it is nil, the request cannot be interrupted.
	Interrupt context.CancelCauseFunc
}

// goesBefore reports whether r overtakes an older request.
func (r Request) goesBefore(older Request) bool {
	if r.Class == HoldSuspect && older.Class == HoldSuspect {
		// Prefer the device with fewer misses. A device that has ignored a single write probably still works, so its hold should not wait
		// for the timeouts of all dead devices.
		return r.Misses < min(older.Misses, deadAfter)
	}
	if r.Class == Suspect && older.Class == Suspect {
		// Prefer the device that was asked longest ago. Suspect requests often give up before their turn, and later join the queue again at
		// its end. In the order of arrival, the same devices could therefore miss their turn each time.
		return r.RequestedAt.Before(older.RequestedAt)
	}
	return r.Class < older.Class
}
