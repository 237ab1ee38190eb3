package modbus

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/line"
)

// Many physical devices (units) can share one gateway, which handles one request at a time. So each request first waits for the endpoint's
// line, which is a lock with priorities. This file implements that wait. Two kinds of request are special:
//   - A request to a suspect unit, which has missed its last response. It will probably block the line until its timeout, so it goes last.
//   - A request of a hold. It goes first.

// acquireLine waits for the line, as long as ctx leaves time for the request. Waiting does not count against the device, unless the whole
// endpoint is unresponsive meanwhile.
func (e *endpoint) acquireLine(ctx context.Context, d *device, q query, interrupt context.CancelCauseFunc) error {
	waitingSince := time.Now()
	waitCtx, cancel := d.waitContext(ctx)
	defer cancel()
	futile := func() bool { return e.isWaitFutile(ctx, d, waitingSince) }
	err := e.waitInQueue(waitCtx, d, q, futile, interrupt)
	switch {
	case err == nil:
		return nil
	case errors.Is(ctx.Err(), context.Canceled):
		return driver.LinkError(ctx.Err(), "unit %d at %s", d.unit.id, e.address)
	case futile():
		return e.noResponseError(d.unit)
	}
	return &driver.Error{Reason: driver.ReasonNotMeasured, Err: fmt.Errorf("the line to %s stayed busy", e.address)}
}

// waitContext returns the context for the wait. It ends early enough to leave time for the request, which could otherwise time out although
// the device works.
func (d *device) waitContext(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return ctx, func() {}
	}
	timeForRequest := min(driver.RequestTimeout(ctx, d.timeout), time.Until(deadline)/2)
	return context.WithDeadline(ctx, deadline.Add(-timeForRequest))
}

// waitInQueue returns nil once the request has the line. It gives up when ctx ends or futile returns true.
func (e *endpoint) waitInQueue(ctx context.Context, d *device, q query, futile func() bool, interrupt context.CancelCauseFunc) error {
	newRequest := func() line.Request {
		request := e.lineRequest(ctx, d, q)
		request.Futile = futile
		request.Interrupt = interrupt
		return request
	}
	if driver.OptionsOf(ctx).Hold {
		return e.line.Acquire(ctx, newRequest())
	}
	for {
		// Before asking an unresponsive unit, let the gateway finish the requests that have timed out. Otherwise they would pile up there.
		ready := e.awaitGateway(ctx, d.unit, futile)
		if !ready {
			return line.ErrFutile
		}
		request := newRequest()
		if err := e.line.Acquire(ctx, request); err != nil {
			return err
		}
		// We have the line. But if the unit has become suspect during the wait, give the line back and queue again with the lower priority.
		// Otherwise the working units would wait one timeout for each queued request of the dead unit.
		failedMeanwhile := request.Class != line.Suspect && e.isSuspect(d.unit)
		if !failedMeanwhile && !e.mustAwaitGateway(d.unit) {
			return nil
		}
		e.line.Release()
	}
}

// isWaitFutile reports whether the whole endpoint has been unresponsive for one and a half timeouts while a request of d was waiting. The
// unit of d then counts as unresponsive without being asked. Otherwise the last of many units behind a dead gateway would be reported only
// after the timeouts of all the others. A hold never gives up in this way.
func (e *endpoint) isWaitFutile(ctx context.Context, d *device, waitingSince time.Time) bool {
	if driver.OptionsOf(ctx).Hold {
		return false
	}
	// Keep waiting if holds have used the line and this unit is not suspect. The holds may have asked only dead units, so their timeouts
	// show nothing about this unit.
	if e.line.UsedByHoldSince(waitingSince) && !e.isSuspect(d.unit) {
		return false
	}
	waitedLongEnough := time.Since(e.listeningSince(waitingSince)) >= d.timeout*3/2
	return waitedLongEnough && e.noResponseSince(waitingSince, d.unit)
}

// mustAwaitGateway reports whether u is suspect and the gateway probably still works on requests that have timed out.
func (e *endpoint) mustAwaitGateway(u *unit) bool { return e.busyFor() > 0 && e.isSuspect(u) }

// awaitGateway waits while mustAwaitGateway is true. It returns false if ctx ends or waiting is futile.
func (e *endpoint) awaitGateway(ctx context.Context, u *unit, futile func() bool) bool {
	for e.mustAwaitGateway(u) {
		if futile() || !sleepUntil(ctx, time.Now().Add(min(e.busyFor(), line.PollPeriod))) {
			return false
		}
	}
	return true
}

func (e *endpoint) isSuspect(u *unit) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return u.suspect
}

// lineRequest returns the facts by which the queue orders a query: its priority, and how long it will probably block the line.
func (e *endpoint) lineRequest(ctx context.Context, d *device, q query) line.Request {
	e.mu.Lock()
	defer e.mu.Unlock()
	suspect := d.unit.suspect
	if driver.OptionsOf(ctx).Hold {
		// A hold may wait longer than other requests, so a miss of a very short timeout does not lower its priority.
		suspect = !d.unit.responsiveToHolds
	}
	// A request is risky if it may well get no response. A working unit may ignore an optional request, unless it responded last time.
	mayBeIgnored := q.optional && !q.proven
	risky := !d.unit.responsive || mayBeIgnored
	// d.cost is the measured time of one request, including the pause between requests.
	respondsSlowly := d.cost-e.pause() > d.timeout/4
	return line.Request{
		Class:       line.ClassOf(ctx, q.writes, suspect),
		Timeout:     driver.RequestTimeout(ctx, d.timeout) + e.pause(),
		Usual:       d.cost,
		Misses:      d.unit.misses,
		RequestedAt: d.unit.requestedAt,
		Risky:       risky,
		Slow:        risky || respondsSlowly,
	}
}
